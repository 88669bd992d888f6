import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { createManagerMetricsPage } from '../../../coordinator/manager-process/metrics.ts'
import { createCoordinatorMetricsPage } from '../../../coordinator/process/metrics.ts'
import { asEpoch, asKey } from '../../../protocol/ids.ts'
import type { DataServerStatus } from '../../../protocol/status.ts'
import { LatencyHistogram } from '../../../runtime/latency.ts'
import { packageVersion } from '../../../runtime/package-version.ts'
import { ClientActivity } from '../../../server/data/activity/activity.ts'
import {
  collectLatenciesAndFailures,
  ListenerTimes,
  latencyCategoryOfRead,
  latencyCategoryOfWrite,
} from '../../../server/data/clients/listener-times.ts'
import { createServerMetricsPage } from '../../../server/data/status/metrics.ts'
import { whyServerNotSynced } from '../../../server/data/status/readiness.ts'
import { CLUSTER } from '../../support/cluster-options.ts'
import { environmentWithoutDisk } from '../../support/solo-server.ts'
import {
  type ReplicaFields,
  replicaFields,
  servingMembers,
  statusOfCoordinator,
  statusOfServer,
} from '../../support/statuses.ts'

const DOCS = join(import.meta.dirname, '..', '..', '..', 'docs')
const ALERT_RULES = readFileSync(join(DOCS, '..', 'deploy', 'prometheus-rules.yaml'), 'utf8')

const replica = replicaFields({
  role: 'head',
  commit: 41,
  dirty: 2,
  file: {
    bytes: 4096,
    freeBytes: 1024,
    freeShare: 0.25,
    compactions: 0,
    compactedShare: null,
    compactionProblem: null,
  },
  successor: { server: 'n2', lag: 2, hopMs: 1.5 },
  counters: { writes: 43, localReads: 10, versionQueries: 2, versionQueryReads: 5 },
})

const link = { incarnation: 1, state: 'answers', roundTripMs: 80, shortestMs: 79 } as const
const health = {
  server: 'n1',
  incarnation: 1,
  syncMs: 1,
  isDiskHung: false,
  lagMs: 0,
  loadMs: 0,
  isBusy: false,
  links: { n2: link },
}

/** Builds the status of the server n1. `fields` change its only replica, and `more` the server itself. */
const status = (fields: ReplicaFields = {}, more: Partial<DataServerStatus> = {}) =>
  statusOfServer('n1', {
    disk: { freeBytes: 1e9, reserveBytes: 1 },
    pendingRequests: 7,
    cluster: CLUSTER,
    replicas: [{ ...replica, ...fields }],
    health,
    ...more,
  })

/** More answers than `ListenerTimes` buffers, so that it has to empty its buffer within an iteration. */
const MANY_READS = 5000

/**
 * Records two iterations of the event loop, which begin 4 ms apart and take 0.2 ms each. A read and a write
 * arrive in the first, which answers only the read. The second answers the write and `MANY_READS` new reads,
 * and has one failure. So the write takes about 4 ms, and no read more than 0.2 ms.
 */
function timesOfTwoIterations(): ListenerTimes {
  const listener = new ListenerTimes()
  const read = latencyCategoryOfRead({ type: 'get', keys: [asKey('k')] }, { type: 'strong' })
  const write = latencyCategoryOfWrite({ type: 'append', key: asKey('k'), value: new Uint8Array() })
  const startMs = 1_000_000
  listener.arrived(startMs)
  const firstArrival = listener.timestamp
  listener.answered(read, firstArrival)
  listener.endIteration(startMs + 0.2)

  listener.arrived(startMs + 4)
  listener.answered(write, firstArrival)
  for (let i = 0; i < MANY_READS; i++) listener.answered(read, listener.timestamp)
  listener.failed('OVERLOADED')
  listener.endIteration(startMs + 4.2)
  return listener
}

const pageOfServer = () =>
  createServerMetricsPage(() => ({
    status: status(
      { adoptedConfigurations: 4 },
      collectLatenciesAndFailures({ native: timesOfTwoIterations() }),
    ),
    activity: new ClientActivity(environmentWithoutDisk(() => {})),
    syncTimes: new LatencyHistogram(),
    certificateSeconds: 86_400,
  }))

/** Returns the text of /metrics of a data server, a coordinator and a manager. */
async function allPages(): Promise<string> {
  const peers = [{ member: 'coordinator-2', match: 1, lag: 6 }]
  const coordinator = createCoordinatorMetricsPage(() => ({
    status: statusOfCoordinator('coordinator-1', { peers, disk: { freeBytes: 5, reserveBytes: 6 } }),
    operationTimes: new Map(),
    errorsByCode: new Map(),
    syncTimes: new LatencyHistogram(),
    certificateSeconds: null,
  }))
  const pages = [pageOfServer(), coordinator, createManagerMetricsPage(() => ({ status: { manager: null } }))]
  return (await Promise.all(pages.map((page) => page.text()))).join('\n')
}

/** Returns the names of the metrics that a page declares. A histogram adds three more names. */
function namesIn(text: string): Set<string> {
  const names = new Set<string>()
  for (const [, name = '', type] of text.matchAll(/^# TYPE (\S+) (\S+)$/gm)) {
    names.add(name)
    if (type === 'histogram') for (const end of ['bucket', 'sum', 'count']) names.add(`${name}_${end}`)
  }
  return names
}

describe('/metrics', () => {
  test('has every metric that the dashboard uses', async () => {
    const names = namesIn(await allPages())
    const dashboard = readFileSync(join(DOCS, 'operating', 'grafana.json'), 'utf8')
    const used = new Set(dashboard.match(/\b(?:catenary|nodejs|process)_[a-z0-9_]+/g))
    expect(used.size, 'the names were found').toBeGreaterThan(30)
    expect([...used].filter((name) => !names.has(name))).toEqual([])
  })

  test('has every metric that the alerts use', async () => {
    const names = namesIn(await allPages())
    const used = ALERT_RULES.match(/\bcatenary_[a-z0-9_]+/g) ?? []
    expect(used.length, 'the names were found').toBeGreaterThan(12)
    expect(used.filter((name) => !names.has(name))).toEqual([])
  })

  test('reports a coordinator’s disk as full if its free space is below the reserve', async () => {
    // In `allPages`, only the coordinator has less free space than its reserve.
    expect(await allPages()).toContain('catenary_disk_full 1')
  })

  test('has exactly the metrics that docs/operating/METRICS.md explains', async () => {
    const names = namesIn(await allPages())
    const docsPage = readFileSync(join(DOCS, 'operating/METRICS.md'), 'utf8')
    const own = [...names].filter((name) => /^catenary_/.test(name) && !/_(bucket|sum|count)$/.test(name))
    expect(own).not.toEqual([])
    expect(own.filter((name) => !docsPage.includes(`\`${name}\``))).toEqual([])
    const documented = docsPage.match(/`catenary_[a-z0-9_]+`/g) ?? []
    expect(documented.map((name) => name.slice(1, -1)).filter((name) => !names.has(name))).toEqual([])
  })

  test('has the latencies of requests by operation and consistency, and counts failures', async () => {
    const text = await pageOfServer().text()
    const get = 'listener="native",operation="get",consistency="strong"'
    expect(text).toContain(`catenary_request_seconds_count{${get}} ${1 + MANY_READS}`)
    expect(text).toContain(`catenary_request_seconds_bucket{${get},le="0.005"} ${1 + MANY_READS}`)
    // The write took more than 2.5 ms, and at most 5 ms.
    const append = 'listener="native",operation="append",consistency=""'
    expect(text).toContain(`catenary_request_seconds_bucket{${append},le="0.0025"} 0`)
    expect(text).toContain(`catenary_request_seconds_bucket{${append},le="0.005"} 1`)
    expect(text).toContain('catenary_requests_failed_total{listener="native",code="OVERLOADED"} 1')
  })

  test('shows the status of a data server', async () => {
    const text = await pageOfServer().text()
    // The numbers are those of `replica`, `link` and `pageOfServer` above.
    expect(text).toContain('catenary_link_lag_entries{chain="c0",successor="n2"} 2')
    expect(text).toContain('catenary_peer_round_trip_seconds{peer="n2"} 0.08')
    expect(text).toContain('catenary_version_query_reads_total{chain="c0"} 5')
    expect(text).toContain('catenary_configurations_total{chain="c0"} 4')
    expect(text).toContain('catenary_replica_role{chain="c0",role="head"} 1')
    expect(text).toContain(`catenary_version{version="${packageVersion()}"} 1`)
    expect(text).toContain('catenary_disk_full 0')
  })
})

test('each alert has an expression, a severity, a summary and an action', () => {
  const alerts = ALERT_RULES.split('- alert: ').slice(1)
  expect(alerts).not.toEqual([])
  for (const alert of alerts)
    for (const field of ['expr: ', 'severity: ', 'summary: ', 'action: '])
      expect(alert.split(field).length - 1, `${field} in ${alert}`).toBe(1)
})

// The chain should have three members. The server is n1, so it was dropped if `members` does not list it.
describe('/syncedz of a data server', () => {
  test.each([
    ['a member that serves', status()],
    ['a spare', status({}, { replicas: [] })],
    ['an admitted server without a lease', status({}, { leaseMs: 0 })],
    [
      'a dropped member whose chain is complete',
      status({ members: servingMembers('n2', 'n3', 'n4'), serving: false }),
    ],
  ])('succeeds for %s', (_, serverStatus) => {
    expect(whyServerNotSynced(serverStatus)).toBeNull()
  })

  test.each([
    ['a server that is not admitted', status({}, { admitted: false }), /is not registered/],
    ['a spare with a full disk', status({}, { replicas: [], isFull: true }), /its disk is full/],
    ['a failed disk', status({}, { storage: 'EIO' }), /the disk failed: EIO/],
    ['a joining member', status({ role: 'joining' }), /c0: joining/],
    ['a leaving member', status({ leaving: true }), /c0: leaving/],
    ['a member that waits for its handoff', status({ serving: false }), /not serving yet/],
    [
      'a member that has just restarted',
      status({ epoch: asEpoch(0), members: [], serving: false }),
      /not known here yet/,
    ],
    [
      'a dropped member that its chain needs again',
      status({ members: servingMembers('n2'), serving: false }),
      /lacks members/,
    ],
  ])('fails for %s', (_, serverStatus, reason) => {
    expect(whyServerNotSynced(serverStatus)).toMatch(reason)
  })
})
