import { CHAIN_LIMITS } from '../../chain/extensions/limits.ts'
import type { ChainLimits } from '../../chain/limits.ts'
import type { EarlyAnswerOptions } from '../../client/core/early-answers.ts'
import type { Durability } from '../../protocol/cluster.ts'
import type { Key } from '../../protocol/ids.ts'
import type { ReplicationProtocolName } from '../../protocol/replication.ts'
import type { SimEnvironment } from './faults/plan.ts'
import { SSD_LATENCY_MODEL } from './kernel/disk.ts'
import { LAN_TIMING_MODEL } from './kernel/network-model.ts'
import type { SiteLayout } from './sites.ts'

/** The parts of a simulated cluster, and the behaviour of its clients. */
export interface SimClusterShape {
  readonly coordinators: number
  readonly servers: number
  /** An operator may add servers up to this number. */
  readonly serversMax: number
  readonly chains: number
  readonly replicationFactor: number
  /** Default: no server has a site, and all processes are near each other. */
  readonly sites?: SiteLayout
  readonly clients: number
  readonly durability: Durability
  readonly replication: ReplicationProtocolName
  readonly sessionTimeoutMs: number
  /** If set, servers keep a lease of this length even without readers. Default: as in production. */
  readonly steadyLeaseMs?: number
  /** If false, a server that is cut off goes on taking requests. Default: as in production. */
  readonly noticesCutOff?: boolean
  /** Range of a client's pause between an answer and its next request. */
  readonly thinkMs: readonly [number, number]
  /**
   * Share of the clients that write without a session. They cannot retry safely, so their writes may end with
   * an unknown outcome.
   */
  readonly plainClients: number
  /** Whether all clients log in as one user, as the instances of an application do. */
  readonly sharedUser: boolean
  /**
   * Number of clients that also pipeline writes: they send several without waiting for the answers. These
   * writes belong to a session, so they can be retried.
   */
  readonly pipeliningClients: number
  /**
   * Share of the clients that answer reads from their cache while they hold a delegation (a time-limited
   * permission to cache a key).
   */
  readonly cachingClients: number
  /** Number of clients that have a mirror, with or without a cache. */
  readonly mirroringClients: number
  /** The prefix that these clients mirror. Default: the keys of the workload. */
  readonly mirroredPrefix?: Key
  /** How long an unread mirror keeps its delegations. Default: a short time for half of the clients. */
  readonly mirrorUnreadMs?: number
  /** Limits that make a crowd of a few mirrors, so that heads pace or refuse them. Default: those that we ship. */
  readonly crowd?: Partial<Pick<ChainLimits, 'mirrorPagesPerSecond' | 'mirrorsMax'>>
  /**
   * Whether caching clients have the cluster's secret, so that servers trust them. If an untrusted client
   * misses an invalidation, servers forbid it to cache for a while. That would hide bugs in caching.
   */
  readonly trustedCaches: boolean
  /**
   * How long a client may cache a key (the length of a delegation). With a longer time, more faults happen
   * while keys are cached.
   */
  readonly delegationMs: number
  /** Whether the setting `history` covers the keys of the workload. Default: false. */
  readonly recordsHistory?: boolean
  /** Share of the recalls (messages that tell a client to stop caching a key) that never reach the client. */
  readonly lostRecalls: number
  /** Share of the writes that get an echo: the same client reads their key while they are in flight. */
  readonly echoShare: number
  /** Share of the operations that use a boundary value for a time, a number or a size. */
  readonly boundaryShare: number
  /** Whether some keys store their value in a hash (Redis's map type). */
  readonly hashes: boolean
  /**
   * Whether messages and log records are encoded to bytes and decoded again, instead of being passed as
   * objects.
   */
  readonly codec: boolean
  /** A coordinator takes a Raft snapshot each time that its log has grown by this many entries. */
  readonly snapshotEntries: number
  /**
   * A replica keeps this many bytes of committed entries, to resend them to replicas that lag. With a higher
   * limit, a lagging replica needs a snapshot less often.
   */
  readonly retainedBytesMax: number
  /** The limit on the size of a value. Default: a limit so low that simulated clients reach it. */
  readonly valueBytesMax?: number
  /**
   * The size of a segment of each log. One chain may delay the truncation of a server's log by this many
   * bytes. Default: as in production.
   */
  readonly segmentBytes?: number
  /** A server keeps old segments of its log up to this size. Default: 64 KiB. */
  readonly retainedLogBytesMax?: number
  /** The rate of reads at which a chain counts as busy, so that its head batches writes. */
  readonly busyReadsPerSecond: number
  /** Entries of this size count as large, so that heads hold them back. Default: as in production. */
  readonly largeWriteBytes?: number
  /**
   * One event-loop iteration handles all events that arrive within this many microseconds. With 0, each event
   * is a separate iteration.
   */
  readonly iterationUs: number
  /** Slows all periodic work down by this factor: ticks, heartbeats, retries and timeouts. */
  readonly pace: number
  /** Whether data servers tick less often while they have nothing to do, as real ones do. */
  readonly rests: boolean
  /** Whether clean reads take the fast paths of servers and clients, as real ones do. */
  readonly hasFastPath: boolean
  /** The budget of each server's tables, which holds all keys or only a few. Default: stores have no table. */
  readonly tableBytes?: number | undefined
  /** When the clients listen for early answers. Real clients use `if-sooner`. */
  readonly listens: NonNullable<EarlyAnswerOptions['listens']>
  /** Whether scrubs run all the time. If not, the first one begins after minutes, as in production. */
  readonly scrubsOften: boolean
  /** Number of clients that use the coordinators' znodes (see `addZnodeClients`). */
  readonly znodeClients: number
  /** Range of such a client's pause between an answer and its next request. */
  readonly znodeThinkMs: readonly [number, number]
}

/** Whether some clients answer reads by themselves, from a cache or a mirror. */
export const hasCachesOrMirrors = (shape: SimClusterShape): boolean =>
  shape.cachingClients > 0 || shape.mirroringClients > 0

/** One chain of three servers with a few busy clients. Servers and clients have the settings that we ship. */
export const SMALL_CLUSTER_SHAPE: SimClusterShape = {
  coordinators: 1,
  servers: 3,
  serversMax: 5,
  chains: 1,
  replicationFactor: 3,
  clients: 4,
  durability: 'sync',
  replication: 'craq',
  sessionTimeoutMs: 2_000,
  thinkMs: [5, 50],
  plainClients: 0,
  sharedUser: false,
  pipeliningClients: 0,
  cachingClients: 0,
  mirroringClients: 0,
  trustedCaches: false,
  delegationMs: 1_000,
  lostRecalls: 0,
  echoShare: 0,
  boundaryShare: 0,
  hashes: false,
  codec: false,
  snapshotEntries: 10_000,
  retainedBytesMax: 64 * 1024 * 1024,
  busyReadsPerSecond: CHAIN_LIMITS.busyReadsPerSecond,
  iterationUs: 0,
  pace: 1,
  rests: true,
  hasFastPath: true,
  listens: 'if-sooner',
  scrubsOften: false,
  znodeClients: 0,
  znodeThinkMs: [50, 800],
}

/** Fast links and disks, and clocks that agree. */
export const FAULT_FREE_ENVIRONMENT: SimEnvironment = {
  latencyUs: LAN_TIMING_MODEL.latencyUs,
  slowMessageShare: LAN_TIMING_MODEL.slowShare,
  breakAfterUs: LAN_TIMING_MODEL.breakAfterUs,
  fsyncUs: SSD_LATENCY_MODEL.fsyncUs,
  slowSyncShare: SSD_LATENCY_MODEL.slowShare,
  clockRates: {},
}
