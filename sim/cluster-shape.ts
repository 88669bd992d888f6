import type { Durability } from '../protocol/cluster.ts'
import type { Replication } from '../protocol/replication.ts'
import type { Environment } from './faults/plan.ts'
import { SSD } from './kernel/disk.ts'
import { LAN } from './kernel/network-model.ts'

/** The parts of a simulated cluster, and the behaviour of its clients. */
export interface ClusterShape {
  readonly coordinators: number
  readonly servers: number
  /** An operator may add servers up to this number. */
  readonly serversMax: number
  readonly chains: number
  readonly replicationFactor: number
  readonly clients: number
  readonly durability: Durability
  readonly replication: Replication
  readonly sessionTimeoutMs: number
  /** Whether data servers follow the session timeout of the cluster. Default: they do not. */
  readonly followsTimeout?: boolean
  /** A client rests between an answer and its next request: from, to. */
  readonly thinkMs: readonly [number, number]
  /** Share of the clients that have no session: their writes may end with an unknown outcome. */
  readonly plainClients: number
  /** Number of clients that also pipeline writes. Their writes carry an identity. */
  readonly pipeliningClients: number
  /** Share of the clients that answer reads by themselves for which they have a delegation. */
  readonly cachingClients: number
  /**
   * Whether clients that cache have the cluster's secret. A mere user gets no delegation for a while after a
   * lost recall, which hides what its client would do with one.
   */
  readonly trustedCaches: boolean
  /** How long a delegation lasts. A longer one shows more often what happens while it lasts. */
  readonly delegationMs: number
  /** Share of the requests to return a delegation that a client never hears. */
  readonly lostRecalls: number
  /** Share of the writes that another client reads while they are on their way. */
  readonly echoShare: number
  /** Share of the operations that have a time, a number or a size at one of its bounds. */
  readonly edgeShare: number
  /** True: some keys hold hashes. */
  readonly hashes: boolean
  /** True: messages and log records are encoded and decoded. */
  readonly codec: boolean
  /** A coordinator takes a snapshot after this many entries. */
  readonly snapshotEntries: number
  /**
   * A replica keeps committed entries up to this size for those who lack them. More means fewer snapshots.
   */
  readonly retainedBytesMax: number
  /**
   * An iteration of a process gathers what arrives within this time, in microseconds. 0: each event is an
   * iteration of its own.
   */
  readonly iterationUs: number
  /**
   * Everything that comes at intervals is this many times slower than usual: ticks, heartbeats, retries and
   * timeouts.
   */
  readonly pace: number
  /** Whether data servers tick less often while they have nothing to do, as real ones do. */
  readonly rests: boolean
  /** Clients of the coordinators' tree, and how long they rest between two operations: from, to. */
  readonly znodeClients: number
  readonly znodeThinkMs: readonly [number, number]
}

/** One chain of three servers with a few busy clients. */
export const SMALL_CLUSTER: ClusterShape = {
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
  pipeliningClients: 0,
  cachingClients: 0,
  trustedCaches: false,
  delegationMs: 1_000,
  lostRecalls: 0,
  echoShare: 0,
  edgeShare: 0,
  hashes: false,
  codec: false,
  snapshotEntries: 10_000,
  retainedBytesMax: 64 * 1024 * 1024,
  iterationUs: 0,
  pace: 1,
  rests: false,
  znodeClients: 0,
  znodeThinkMs: [50, 800],
}

/** Fast links and disks, and clocks that agree. */
export const CALM: Environment = {
  latencyUs: LAN.latencyUs,
  slowMessageShare: LAN.slowShare,
  breakAfterUs: LAN.breakAfterUs,
  fsyncUs: SSD.fsyncUs,
  slowSyncShare: SSD.slowShare,
  clockRates: {},
}
