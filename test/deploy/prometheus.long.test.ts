/** Lets Prometheus's own `promtool` evaluate deploy/prometheus-rules.yaml. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'

const RULES = join(import.meta.dirname, '../../deploy/prometheus-rules.yaml')
const folder = mkdtempSync(join(tmpdir(), 'catenary-prometheus-'))
afterAll(() => rmSync(folder, { recursive: true }))

/** The value of each time series, by its name. */
type SeriesValues = Readonly<Record<string, number | null>>

interface Values {
  /** `null` if the series does not exist in a healthy cluster. */
  readonly healthy: number | null
  readonly failing: number
}

const HOUR_SECONDS = 3600
const DAY_SECONDS = 86_400

/**
 * The series of each alert, with a healthy and a failing value. Where an alert has a threshold, the two
 * values lie on either side of it. The value of a counter is its growth (see `samplesOf`).
 */
const SERIES_BY_ALERT: Readonly<Record<string, Readonly<Record<string, Values>>>> = {
  ProcessDown: { 'up{job="catenary"}': { healthy: 1, failing: 0 } },
  NoLeader: { catenary_raft_has_leader: { healthy: 1, failing: 0 } },
  NoCoordinators: {
    'catenary_hears_coordinators{instance="n1"}': { healthy: 1, failing: 0 },
    'catenary_hears_coordinators{instance="n2"}': { healthy: 1, failing: 0 },
  },
  DiskFailed: { catenary_storage_ok: { healthy: 1, failing: 0 } },
  DiskHung: { catenary_disk_hung: { healthy: 0, failing: 1 } },
  DiskFull: { catenary_disk_full: { healthy: 0, failing: 1 } },
  DiskShort: { catenary_disk_short: { healthy: 0, failing: 1 } },
  OtherCluster: { catenary_other_cluster: { healthy: 0, failing: 1 } },
  LoneMember: { 'catenary_chain_lone_member{chain="c0"}': { healthy: 0, failing: 1 } },
  ChainWaits: { catenary_manager_waiting_chains: { healthy: 0, failing: 1 } },
  ChainMisplaced: { catenary_manager_misplaced_chains: { healthy: 0, failing: 1 } },
  MemberDemoted: { catenary_manager_probations: { healthy: 0, failing: 1 } },
  TooFewMembers: {
    'catenary_chain_serving_members{chain="c0"}': { healthy: 3, failing: 2 },
    'catenary_chain_wanted_members{chain="c0"}': { healthy: 3, failing: 3 },
  },
  // Both error alerts fire if more than 1% of the requests fail. MOVED and NoNode do not count as failures.
  ClientErrors: {
    'catenary_client_request_seconds_count{listener="redis"}': { healthy: 1000, failing: 1000 },
    'catenary_client_errors_total{listener="redis",code="MOVED"}': { healthy: 500, failing: 500 },
    'catenary_client_errors_total{listener="redis",code="TRYAGAIN"}': { healthy: 9, failing: 11 },
  },
  // Both latency alerts fire if fewer than 99% of the 1000 requests in the row above them are fast.
  ClientLatency: {
    'catenary_client_request_seconds_bucket{listener="redis",le="0.5"}': { healthy: 991, failing: 989 },
  },
  CoordinatorErrors: {
    'catenary_coordinator_request_seconds_count{operation="create"}': { healthy: 1000, failing: 1000 },
    'catenary_coordinator_errors_total{code="NoNode"}': { healthy: 500, failing: 500 },
    'catenary_coordinator_errors_total{code="QuotaExceeded"}': { healthy: 9, failing: 11 },
  },
  CoordinatorLatency: {
    'catenary_coordinator_request_seconds_bucket{le="0.5"}': { healthy: 991, failing: 989 },
  },
  NotReady: { catenary_ready: { healthy: 1, failing: 0 } },
  // Only n1 fails, while n2 keeps its healthy value from `NoCoordinators`.
  NoLease: { 'catenary_hears_coordinators{instance="n1"}': { healthy: 1, failing: 0 } },
  ReplicaLags: { catenary_link_lag_entries: { healthy: 10_000, failing: 10_001 } },
  ConnectionsWait: { catenary_connections_waiting: { healthy: 50, failing: 51 } },
  ConnectionsRefused: { 'catenary_connections_refused_total{reason="limit"}': { healthy: 0, failing: 1 } },
  UnreadableEntry: { catenary_unreadable_entry: { healthy: null, failing: 7 } },
  ReplicaDamaged: { catenary_replica_damaged: { healthy: 0, failing: 1 } },
  ReplicaRepaired: { catenary_repairs_total: { healthy: 0, failing: 1 } },
  MembersDiffer: { 'catenary_scrub_differences{chain="c0"}': { healthy: 0, failing: 1 } },
  FilesAside: { catenary_aside_folders: { healthy: 0, failing: 1 } },
  ScrubOverdue: {
    'catenary_scrub_age_seconds{chain="c0"}': { healthy: 7 * DAY_SECONDS, failing: 7 * DAY_SECONDS + 1 },
  },
  BackupOverdue: {
    'catenary_backup_age_seconds{instance="n1"}': {
      healthy: 30 * HOUR_SECONDS,
      failing: 30 * HOUR_SECONDS + 1,
    },
    // A server that is cut off has not heard of the last backups.
    'catenary_backup_age_seconds{instance="n2"}': { healthy: 7 * DAY_SECONDS, failing: 7 * DAY_SECONDS },
  },
  LoginsRefused: { 'catenary_logins_refused_total{listener="redis"}': { healthy: 0, failing: 1 } },
  CertificateExpires: {
    catenary_certificate_seconds: { healthy: 14 * DAY_SECONDS, failing: 14 * DAY_SECONDS - 1 },
  },
  SeveralVersions: {
    'catenary_version{version="1"}': { healthy: 1, failing: 1 },
    'catenary_version{version="2"}': { healthy: null, failing: 1 },
  },
}

const seriesOf = (alerts: readonly string[], state: keyof Values): SeriesValues =>
  Object.fromEntries(
    alerts
      .flatMap((alert) => Object.entries(SERIES_BY_ALERT[alert] ?? {}))
      .map(([name, values]) => [name, values[state]]),
  )

/**
 * Returns 71 samples. In promtool's notation, `5+0x70` is the value 5, followed by 70 more samples that each
 * add 0. A counter with labels grows by `value` in every minute. A counter without labels grows only once.
 */
function samplesOf(series: string, value: number | null): string {
  if (/_(total|count|bucket)\{/.test(series)) return `0+${value}x70`
  return series.endsWith('_total') ? `0 ${value}+0x69` : `${value}+0x70`
}

/**
 * Expects that exactly these alerts fire after 70 minutes. Their series have the failing values, and all
 * others the healthy ones, unless `overrides` gives a value. A series with the value null does not exist.
 */
function expectAlerts(alerts: readonly string[], overrides: SeriesValues = {}): void {
  const input = Object.entries({
    ...seriesOf(Object.keys(SERIES_BY_ALERT), 'healthy'),
    ...seriesOf(alerts, 'failing'),
    ...overrides,
  })
    .filter(([, value]) => value !== null)
    .map(([series, value]) => ({
      series,
      values: samplesOf(series, value),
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
  expect(readFileSync(RULES, 'utf8').match(/(?<=alert: Catenary)\w+/g)).toEqual(Object.keys(SERIES_BY_ALERT))
})

test('a healthy cluster has no alerts', () => expectAlerts([]))

test.each([
  // Without a backup, the age counts from 1970.
  ['there never was a backup', Date.UTC(2030, 0) / 1000],
  ['the last backup is dated far ahead', -7 * DAY_SECONDS],
])('BackupOverdue fires if %s', (_, age) =>
  expectAlerts(['BackupOverdue'], {
    'catenary_backup_age_seconds{instance="n1"}': age,
    'catenary_backup_age_seconds{instance="n2"}': age,
  }),
)

test.each(Object.keys(SERIES_BY_ALERT))('%s fires for its problem, and no other alert does', (alert) =>
  expectAlerts([alert]),
)
