/** The metrics of a coordinator. docs/operating/METRICS.md explains each one. */

import type { LatencyHistogram } from '../../runtime/latency.ts'
import {
  CERTIFICATE_METRICS,
  type CertificateMetricsSource,
} from '../../runtime/metrics/certificate-metrics.ts'
import { LOGIN_METRICS, type LoginMetricsSource } from '../../runtime/metrics/login-metrics.ts'
import {
  defineCounter,
  defineGauge,
  type MetricFamily,
  type MetricSample,
  PrometheusMetricsPage,
} from '../../runtime/metrics/metric-page.ts'
import { diskSpaceMetrics } from '../../storage/files/disk-metrics.ts'
import { MANAGER_METRICS } from '../manager-process/metrics.ts'
import { type CoordinatorStatus, whyCoordinatorNotReady } from './status.ts'

export interface CoordinatorMetricsSource extends CertificateMetricsSource, LoginMetricsSource {
  readonly status: CoordinatorStatus
  /** Latencies by operation, from the arrival of the packet to the reply. */
  readonly operationTimes: ReadonlyMap<string, LatencyHistogram>
  /** The number of replies with each of ZooKeeper's errors. */
  readonly errorsByCode: ReadonlyMap<string, number>
  /** Durations of the log's fdatasync calls. */
  readonly syncTimes: LatencyHistogram
}

export const createCoordinatorMetricsPage = (
  readSource: () => CoordinatorMetricsSource,
): PrometheusMetricsPage<CoordinatorMetricsSource> =>
  new PrometheusMetricsPage(
    [...MEMBER_METRICS, ...CERTIFICATE_METRICS, ...LOGIN_METRICS, ...RAFT_METRICS, ...MANAGER_METRICS],
    readSource,
  )

type NumericFieldName<Status> = {
  [Name in keyof Status]-?: Status[Name] extends number ? Name : never
}[keyof Status]

/** Returns a function that reads one numeric field of the coordinator's status. */
const statusField =
  (name: NumericFieldName<CoordinatorStatus>) =>
  ({ status }: CoordinatorMetricsSource): number =>
    status[name]

const MEMBER_METRICS: readonly MetricFamily<CoordinatorMetricsSource>[] = [
  defineGauge('catenary_ready', '1 if /readyz answers 200', ({ status }) =>
    whyCoordinatorNotReady(status) === null ? 1 : 0,
  ),
  defineGauge('catenary_storage_ok', '0 after the disk has failed', ({ status }) =>
    status.failure === null ? 1 : 0,
  ),
  ...diskSpaceMetrics<CoordinatorMetricsSource>(({ status }) => status.disk),
  {
    type: 'histogram',
    name: 'catenary_coordinator_request_seconds',
    help: 'Time from a client’s packet to the reply, by operation',
    times: ({ operationTimes }) =>
      [...operationTimes].map(([operation, times]) => [{ operation }, times.summary] as const),
  },
  defineCounter('catenary_coordinator_errors_total', 'Replies with an error, by code', ({ errorsByCode }) =>
    Array.from(errorsByCode, ([code, count]) => [{ code }, count] as const),
  ),
  {
    type: 'histogram',
    name: 'catenary_fsync_seconds',
    help: 'Duration of each fdatasync of the log',
    times: ({ syncTimes }) => [[{}, syncTimes.summary]],
  },
  defineGauge(
    'catenary_coordinator_outstanding',
    'Requests that are not answered yet',
    statusField('outstanding'),
  ),
  defineGauge('catenary_coordinator_connections', 'Clients connected here', statusField('connections')),
  defineGauge('catenary_coordinator_sessions', 'Sessions of the ensemble', statusField('sessions')),
  defineGauge('catenary_coordinator_watches', 'Watches of clients connected here', statusField('watches')),
  defineGauge('catenary_coordinator_znodes', 'Znodes in the tree', statusField('znodes')),
  defineGauge('catenary_coordinator_ephemerals', 'Ephemeral znodes', statusField('ephemerals')),
  defineGauge('catenary_coordinator_data_bytes', 'Size of all paths and data', statusField('dataBytes')),
]

const RAFT_METRICS: readonly MetricFamily<CoordinatorMetricsSource>[] = [
  defineGauge('catenary_raft_term', 'Raft’s term', statusField('term')),
  defineGauge(
    'catenary_raft_role',
    '1 for the role of this member: leader, follower, candidate, pre-candidate',
    ({ status }): MetricSample[] => [[{ role: status.role }, 1]],
  ),
  defineGauge('catenary_raft_has_leader', '1 if a leader is known', ({ status }) =>
    status.leader === null ? 0 : 1,
  ),
  defineCounter('catenary_raft_elections_total', 'Leaders seen since the start', statusField('elections')),
  defineCounter('catenary_raft_commit_index', 'Newest entry known to be committed', statusField('commit')),
  defineCounter('catenary_raft_applied_index', 'Newest entry applied here', statusField('applied')),
  defineCounter('catenary_raft_last_index', 'Newest entry in the log here', statusField('lastIndex')),
  defineCounter('catenary_raft_snapshot_index', 'Newest entry in the snapshot', statusField('snapshotIndex')),
  defineGauge('catenary_raft_log_bytes', 'Size of the log after the snapshot', statusField('logBytes')),
  defineGauge('catenary_raft_peer_lag_entries', 'At the leader: entries that a member lacks', ({ status }) =>
    status.peers.map(({ member, lag }): MetricSample => [{ member }, lag]),
  ),
]
