/** Lets Prometheus's own `promtool` evaluate deploy/prometheus-rules.yaml. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'

const RULES = join(import.meta.dirname, '../../deploy/prometheus-rules.yaml')
const folder = mkdtempSync(join(tmpdir(), 'catenary-prometheus-'))
afterAll(() => rmSync(folder, { recursive: true }))

type Series = Readonly<Record<string, number>>

/** The series of each alert, with a healthy value and a value that is a problem. */
const ALERTS: Readonly<Record<string, Readonly<Record<string, readonly [number, number]>>>> = {
  ProcessDown: { 'up{job="catenary"}': [1, 0] },
  NoLeader: { catenary_raft_has_leader: [1, 0] },
  NoCoordinators: {
    'catenary_hears_coordinators{instance="n1"}': [1, 0],
    'catenary_hears_coordinators{instance="n2"}': [1, 0],
  },
  DiskFailed: { catenary_storage_ok: [1, 0] },
  DiskHung: { catenary_disk_hung: [0, 1] },
  DiskFull: { catenary_disk_full: [0, 1] },
  DiskShort: { catenary_disk_short: [0, 1] },
  OtherCluster: { catenary_other_cluster: [0, 1] },
  ChainWaits: { catenary_manager_waiting_chains: [0, 1] },
  ChainMisplaced: { catenary_manager_misplaced_chains: [0, 1] },
  MemberDemoted: { catenary_manager_probations: [0, 1] },
  TooFewMembers: {
    'catenary_chain_serving_members{chain="c0"}': [3, 2],
    'catenary_chain_wanted_members{chain="c0"}': [3, 3],
  },
  NotReady: { catenary_ready: [1, 0] },
  NoLease: { 'catenary_hears_coordinators{instance="n1"}': [1, 0] },
  ReplicaLags: { catenary_link_lag_entries: [10_000, 10_001] },
  UnreadableEntry: { catenary_unreadable_entry: [Number.NaN, 7] },
  ReplicaDamaged: { catenary_replica_damaged: [0, 1] },
  ReplicaRepaired: { catenary_repairs_total: [0, 1] },
  MembersDiffer: { 'catenary_scrub_differences{chain="c0"}': [0, 1] },
  FilesAside: { catenary_aside_folders: [0, 1] },
  ScrubOverdue: { 'catenary_scrub_age_seconds{chain="c0"}': [7 * 86_400, 7 * 86_400 + 1] },
  CertificateExpires: { catenary_certificate_seconds: [14 * 86_400, 14 * 86_400 - 1] },
  SeveralVersions: {
    'catenary_version{version="1"}': [1, 1],
    'catenary_version{version="2"}': [Number.NaN, 1],
  },
}

const seriesOf = (alerts: readonly string[], which: 0 | 1): Series =>
  Object.fromEntries(
    alerts
      .flatMap((alert) => Object.entries(ALERTS[alert] ?? {}))
      .map(([name, values]) => [name, values[which]]),
  )

/**
 * Expects that exactly these alerts fire after 70 minutes. A series with the value NaN does not exist, and a
 * counter begins at 0.
 */
function expectAlerts(alerts: readonly string[]): void {
  const input = Object.entries({ ...seriesOf(Object.keys(ALERTS), 0), ...seriesOf(alerts, 1) })
    .filter(([, value]) => !Number.isNaN(value))
    .map(([series, value]) => ({
      series,
      // In promtool's notation, `5+0x70` is the value 5, followed by 70 more samples that each add 0.
      values: series.endsWith('_total') ? `0 ${value}+0x69` : `${value}+0x70`,
    }))
  const firing = {
    expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
    eval_time: '70m',
    exp_samples: alerts.map((alert) => ({ labels: `{alertname="Catenary${alert}"}`, value: 1 })),
  }
  const file = join(folder, 'test.json')
  const tests = [{ interval: '1m', input_series: input, promql_expr_test: [firing] }]
  writeFileSync(file, JSON.stringify({ rule_files: [RULES], tests }))
  const { status, stdout, stderr, error } = spawnSync('promtool', ['test', 'rules', file], {
    encoding: 'utf8',
  })
  expect(error, 'scripts/install-test-servers.sh --long installs promtool').toBeUndefined()
  expect(status, stdout + stderr).toBe(0)
}

test('every alert has a test in this file', () => {
  expect(readFileSync(RULES, 'utf8').match(/(?<=alert: Catenary)\w+/g)).toEqual(Object.keys(ALERTS))
})

test('a healthy cluster has no alerts', () => expectAlerts([]))

test.each(Object.keys(ALERTS))('%s fires for its problem, and no other alert does', (alert) =>
  expectAlerts([alert]),
)
