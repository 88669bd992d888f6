/** The metrics of a data server. docs/operating/METRICS.md explains each one. */

import { desiredChainLength, lastBackupUnixSeconds } from '../../../protocol/cluster.ts'
import type { LinkHealth } from '../../../protocol/health.ts'
import { type DataServerStatus, type HostedReplicaStatus, msWithoutScrub } from '../../../protocol/status.ts'
import type { LatencyHistogram } from '../../../runtime/latency.ts'
import {
  CERTIFICATE_METRICS,
  type CertificateMetricsSource,
} from '../../../runtime/metrics/certificate-metrics.ts'
import { LOGIN_METRICS, type LoginMetricsSource } from '../../../runtime/metrics/login-metrics.ts'
import {
  defineCounter,
  defineGauge,
  type MetricFamily,
  type MetricSample,
  PrometheusMetricsPage,
} from '../../../runtime/metrics/metric-page.ts'
import { diskSpaceMetrics } from '../../../storage/files/disk-metrics.ts'
import type { ClientActivity } from '../activity/activity.ts'
import { whyServerNotSynced } from './readiness.ts'

export interface ServerMetricsSource extends CertificateMetricsSource, LoginMetricsSource {
  readonly status: DataServerStatus
  readonly syncTimes: LatencyHistogram
  readonly activity: ClientActivity
}

export const createServerMetricsPage = (
  readSource: () => ServerMetricsSource,
): PrometheusMetricsPage<ServerMetricsSource> =>
  new PrometheusMetricsPage(
    [...REQUESTS, ...SERVER, ...HEALTH, ...CERTIFICATE_METRICS, ...LOGIN_METRICS, ...REPLICAS, ...DAMAGE],
    readSource,
  )

const RECORDED_LISTENERS = ['native', 'redis', 'http'] as const

const REQUESTS: readonly MetricFamily<ServerMetricsSource>[] = [
  {
    type: 'histogram',
    name: 'catenary_client_request_seconds',
    help: 'Time from a request to its answer at the listener of its caller, with any forwarding',
    times: ({ activity }) =>
      RECORDED_LISTENERS.map((listener) => [{ listener }, activity[listener].latencies.summary]),
  },
  defineCounter(
    'catenary_client_errors_total',
    'Errors that callers were sent, by listener and code',
    ({ activity }) =>
      RECORDED_LISTENERS.flatMap((listener) =>
        Array.from(
          activity[listener].errorsByCode,
          ([code, count]): MetricSample => [{ listener, code }, count],
        ),
      ),
  ),
  {
    type: 'histogram',
    name: 'catenary_request_seconds',
    help: 'Time from a request to its answer, by operation and, for reads, consistency; without failures',
    times: ({ status }) =>
      status.requests.map(({ listener, operation, consistency, ...times }) => [
        { listener, operation, consistency },
        times,
      ]),
  },
  defineCounter(
    'catenary_requests_failed_total',
    'Refused requests by error code, with redirects',
    ({ status }) =>
      status.failures.map(({ listener, code, count }): MetricSample => [{ listener, code }, count]),
  ),
  defineCounter(
    'catenary_redis_too_large_total',
    'Redis requests that were refused because they would do too much work, by user',
    ({ status }) => (status.refusedWork ?? []).map(({ user, count }): MetricSample => [{ user }, count]),
  ),
  defineGauge(
    'catenary_requests_pending',
    'Requests that are not answered yet',
    ({ status }) => status.pendingRequests,
  ),
]

const SERVER: readonly MetricFamily<ServerMetricsSource>[] = [
  defineGauge('catenary_ready', '1 if /syncedz answers 200', ({ status }) =>
    whyServerNotSynced(status) === null ? 1 : 0,
  ),
  ...diskSpaceMetrics<ServerMetricsSource>(({ status }) => status.disk),
  defineGauge(
    'catenary_disk_room_bytes',
    'How much the data may grow before writes are refused; free pages of the stores count',
    ({ status }) => status.space?.roomBytes ?? null,
  ),
  defineGauge('catenary_disk_short', '1 while the room for data is running out', ({ status }) =>
    status.space ? Number(status.space.isShort) : null,
  ),
  defineGauge(
    'catenary_storage_ok',
    '0 after the disk has failed',
    ({ status }) => +(status.storage === 'ok'),
  ),
  defineGauge(
    'catenary_backup_timestamp_seconds',
    'When the last whole backup began; 0 if there was none',
    ({ status }) => lastBackupUnixSeconds(status.cluster ?? {}),
  ),
  defineGauge(
    'catenary_backup_age_seconds',
    'Time since the last whole backup began; the time since 1970 if there was none',
    ({ status }) => Date.now() / 1000 - lastBackupUnixSeconds(status.cluster ?? {}),
  ),
  defineGauge(
    'catenary_other_cluster',
    '1 while the reached coordinators serve another cluster',
    ({ status }) => (status.otherCluster === null ? 0 : 1),
  ),
  defineGauge(
    'catenary_hears_coordinators',
    '1 while this server is registered, and connected to a coordinator',
    ({ status }) => +status.hearsCoordinators,
  ),
  defineGauge(
    'catenary_lease_seconds',
    'Time for which strong reads may still be answered here without the chain; 0 without a lease',
    ({ status }) => status.leaseMs / 1000,
  ),
  defineGauge(
    'catenary_lease_margin_seconds',
    'Time that was left at the last renewal of the lease; below 0 if it had expired',
    ({ status }) => status.leaseMarginMs / 1000,
  ),
  defineCounter('catenary_lease_expiries_total', 'Expired leases', ({ status }) => status.leaseExpiries),
  {
    type: 'histogram',
    name: 'catenary_fsync_seconds',
    help: 'Duration of each fdatasync of the log',
    times: ({ syncTimes }) => [[{}, syncTimes.summary]],
  },
  defineGauge(
    'catenary_log_unsynced_records',
    'Records of the log that a power cut would lose',
    ({ status }) => status.unsyncedRecords,
  ),
  ...(['messages', 'payloads', 'bytes'] as const).map((unit) =>
    defineCounter<ServerMetricsSource>(
      `catenary_link_${unit}_total`,
      `Sent to other servers: ${unit}. Several messages share a payload`,
      ({ status }) => status.traffic?.[unit] ?? 0,
    ),
  ),
]

/** Builds one sample for each other server whose link has been measured. */
const eachPeer =
  (value: (link: LinkHealth) => number) =>
  ({ status }: ServerMetricsSource): MetricSample[] =>
    Object.entries(status.health?.links ?? {}).map(([peer, link]): MetricSample => [{ peer }, value(link)])

const HEALTH: readonly MetricFamily<ServerMetricsSource>[] = [
  defineGauge(
    'catenary_typical_sync_seconds',
    'Median of recent syncs, or the age of a running one; 0 unless the durability is sync',
    ({ status }) => (status.health?.syncMs ?? 0) / 1000,
  ),
  defineGauge('catenary_disk_hung', '1 while a sync has not ended for seconds', ({ status }) =>
    status.health?.isDiskHung ? 1 : 0,
  ),
  defineGauge(
    'catenary_idle_lag_seconds',
    'Median lag of the event loop while the process uses little CPU time',
    ({ status }) => (status.health?.lagMs ?? 0) / 1000,
  ),
  defineGauge('catenary_busy', '1 while the process uses over a quarter of a core', ({ status }) =>
    status.health?.isBusy ? 1 : 0,
  ),
  defineGauge(
    'catenary_peer_answers',
    '1 if the other server answers probes; 0 if it is silent or refuses connections',
    eachPeer(({ state }) => (state === 'answers' ? 1 : 0)),
  ),
  defineGauge(
    'catenary_peer_round_trip_seconds',
    'Median of the recent round trips to the other server',
    eachPeer(({ roundTripMs }) => roundTripMs / 1000),
  ),
]

type ReplicaValue = (replica: HostedReplicaStatus) => number | boolean | undefined

/** Builds one sample for each replica that reports the value. */
const eachReplica =
  (value: ReplicaValue) =>
  ({ status }: ServerMetricsSource): MetricSample[] =>
    status.replicas.flatMap((replica): MetricSample[] => {
      const reported = value(replica)
      return reported === undefined ? [] : [[{ chain: replica.chain }, Number(reported)]]
    })

const gaugeOfEach = (name: string, help: string, value: ReplicaValue) =>
  defineGauge(name, help, eachReplica(value))
const counterOfEach = (name: string, help: string, value: ReplicaValue) =>
  defineCounter(name, help, eachReplica(value))

/** Builds a gauge with one sample for each replica that has a successor. */
const gaugeOfLinks = (
  name: string,
  help: string,
  value: (successor: NonNullable<HostedReplicaStatus['successor']>) => number,
) =>
  defineGauge(name, help, ({ status }: ServerMetricsSource) =>
    status.replicas.flatMap(({ chain, successor }): MetricSample[] =>
      successor ? [[{ chain, successor: successor.server }, value(successor)]] : [],
    ),
  )

const REPLICAS: readonly MetricFamily<ServerMetricsSource>[] = [
  defineGauge(
    'catenary_replica_role',
    '1 for the role of the replica: head, middle, tail, head and tail, joining, none',
    ({ status }) => status.replicas.map(({ chain, role }): MetricSample => [{ chain, role }, 1]),
  ),
  gaugeOfEach('catenary_replica_serving', '1 if it serves', (replica) => replica.serving),
  gaugeOfEach('catenary_chain_epoch', 'Number of the configuration', (replica) => replica.epoch),
  gaugeOfEach(
    'catenary_chain_serving_members',
    'Serving members of that configuration',
    (replica) => replica.members.filter(({ serving }) => serving).length,
  ),
  defineGauge('catenary_chain_wanted_members', 'Members that the chain should have', ({ status }) => {
    const { cluster, replicas } = status
    return cluster
      ? replicas.map(({ chain }): MetricSample => [{ chain }, desiredChainLength(cluster, chain)])
      : []
  }),
  defineGauge(
    'catenary_chain_lone_member',
    '1 if the chain takes no writes, because only one member is left',
    ({ status }) =>
      status.configurations.map(({ chain, lone }): MetricSample => [{ chain }, lone === undefined ? 0 : 1]),
  ),
  counterOfEach(
    'catenary_configurations_total',
    'Configurations adopted since the start',
    (replica) => replica.adoptedConfigurations,
  ),
  counterOfEach('catenary_commit_seq', 'Newest entry known to be committed', (replica) => replica.commit),
  gaugeOfEach('catenary_dirty_entries', 'Entries that wait for their commit', (replica) => replica.dirty),
  gaugeOfEach('catenary_keys', 'Keys in the store', (replica) => replica.keys),
  gaugeOfEach('catenary_client_sessions', 'Clients whose results are stored', (replica) => replica.sessions),
  counterOfEach('catenary_writes_total', 'Writes accepted by the head', (replica) => replica.counters.writes),
  counterOfEach(
    'catenary_local_reads_total',
    'Strong reads answered locally',
    (replica) => replica.counters.localReads,
  ),
  counterOfEach(
    'catenary_version_queries_total',
    'Version queries sent to the tail',
    (replica) => replica.counters.versionQueries,
  ),
  counterOfEach(
    'catenary_version_query_reads_total',
    'Strong reads of dirty keys, which needed the tail',
    (replica) => replica.counters.versionQueryReads,
  ),
  counterOfEach(
    'catenary_barriers_total',
    'Barriers, for reads without a lease',
    (replica) => replica.counters.barriers,
  ),
  counterOfEach(
    'catenary_barrier_reads_total',
    'Strong reads that travelled the chain',
    (replica) => replica.counters.barrierReads,
  ),
  gaugeOfEach(
    'catenary_delegations',
    'Keys and prefixes that clients may read from their own memory',
    (replica) => replica.delegations,
  ),
  counterOfEach(
    'catenary_recalls_total',
    'Delegations that a write has had to wait for',
    (replica) => replica.recalls,
  ),
  counterOfEach(
    'catenary_delegation_wait_seconds_total',
    'Time that writes waited for clients that cache their keys',
    (replica) => replica.delegationWaitMs && replica.delegationWaitMs / 1000,
  ),
  gaugeOfEach(
    'catenary_reads_waiting',
    'Reads that wait, mostly for the tail',
    (replica) => replica.waitingReads,
  ),
  gaugeOfEach(
    'catenary_store_backlog_bytes',
    'Changes that are not in the file of the store yet',
    (replica) => replica.storeBacklogBytes,
  ),
  gaugeOfEach(
    'catenary_table_bytes',
    'Memory of the keys and values in the table',
    ({ table }) => table?.bytes,
  ),
  gaugeOfEach(
    'catenary_table_complete',
    '1 if the table in memory has every key of the store',
    ({ table }) => table && Number(table.isComplete),
  ),
  gaugeOfEach('catenary_store_file_bytes', 'Size of the file of the store', (replica) => replica.file?.bytes),
  gaugeOfEach(
    'catenary_store_free_ratio',
    'Share of the file of the store that is free, from 0 to 1',
    (replica) => replica.file?.freeShare,
  ),
  gaugeOfEach(
    'catenary_store_compacting',
    '1 while the file of the store is compacted',
    (replica) => replica.file && replica.file.compactedShare !== null,
  ),
  counterOfEach(
    'catenary_store_compactions_total',
    'Finished compactions of the store',
    (replica) => replica.file?.compactions,
  ),
  gaugeOfEach(
    'catenary_receiving_snapshot',
    '1 while it receives a copy of all data',
    (replica) => replica.receivingSnapshot,
  ),
  gaugeOfEach(
    'catenary_unreadable_entry',
    'Seq of an entry, from a neighbour or its own log, that the replica cannot decode; 0 for another kind of message; absent if there is none',
    (replica) => replica.unreadable?.seq,
  ),
  gaugeOfEach('catenary_suspects', '1 while it suspects a neighbour', (replica) => Boolean(replica.suspects)),
  gaugeOfLinks(
    'catenary_link_lag_entries',
    'Entries that the successor is not known to have',
    ({ lag }) => lag,
  ),
  gaugeOfLinks(
    'catenary_link_hop_seconds',
    'Smoothed time until the successor confirms an entry',
    ({ hopMs }) => hopMs / 1000,
  ),
]

const DAMAGE: readonly MetricFamily<ServerMetricsSource>[] = [
  defineGauge('catenary_replica_damaged', '1 from the discovery of damage until the repair', ({ status }) => {
    const damaged = new Set(status.damage?.marks.map(({ chain }) => chain))
    for (const { chain, damagedRows } of status.replicas) if (damagedRows) damaged.add(chain)
    const chains = new Set([...status.replicas.map(({ chain }) => chain), ...damaged])
    return Array.from(chains, (chain): MetricSample => [{ chain }, damaged.has(chain) ? 1 : 0])
  }),
  defineCounter(
    'catenary_damage_found_total',
    'Replicas and single rows that were found damaged',
    ({ status }) => status.damage?.found ?? 0,
  ),
  defineCounter(
    'catenary_repairs_total',
    'Damaged replicas that were rebuilt, and single rows that were repaired',
    ({ status }) => status.damage?.repairs ?? 0,
  ),
  defineGauge(
    'catenary_aside_folders',
    'Folders with a store or a log that was set aside',
    ({ status }) => status.damage?.aside.length ?? 0,
  ),
  defineGauge(
    'catenary_aside_bytes',
    'Size of the files that were set aside',
    ({ status }) => status.damage?.aside.reduce((sum, { bytes }) => sum + bytes, 0) ?? 0,
  ),
  gaugeOfEach(
    'catenary_scrub_running',
    '1 while a scrub runs',
    (replica) => replica.scrub?.isRunning ?? false,
  ),
  gaugeOfEach(
    'catenary_scrub_ended_timestamp_seconds',
    'When the last scrub ended; 0 if none has',
    (replica) => (replica.scrub?.endedAtWallMs ?? 0) / 1000,
  ),
  defineGauge('catenary_scrub_age_seconds', 'Time without a finished scrub', (source) => {
    const now = { uptimeMs: source.status.uptimeMs, wallMs: Date.now() }
    return eachReplica((replica) => msWithoutScrub(replica, now) / 1000)(source)
  }),
  gaugeOfEach('catenary_scrub_differences', 'Listed rows in which the members differ', (replica) =>
    replica.serving ? (replica.scrub?.differences.length ?? 0) : 0,
  ),
]
