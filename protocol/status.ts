/**
 * The status that a data server reports at `/status` and in a `status-reply`. This is its only definition:
 * commands, readiness checks, metrics and the live view all read this type.
 *
 * A field that a later release adds must be optional, so that newer tools can still read older servers.
 */
import * as v from 'valibot'
import { chainConfigSchema, joinerSchema, memberSchema } from './chain-config.ts'
import { clusterOptionsSchema, DURABILITIES } from './cluster.ts'
import { chainId, incarnation, type Parsed, port, serverId } from './json.ts'

const number = v.number()
const flag = v.boolean()
const text = v.string()
const optional = v.exactOptional

/** The bounds of every histogram of latencies, from 50 µs to 10 s. */
export const LATENCY_BOUNDS_MS = [
  0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000,
]

/** A histogram since the start of the process. `atMost` has one count for each of `LATENCY_BOUNDS_MS`. */
export type Latencies = Parsed<typeof latenciesSchema>
const latenciesSchema = v.object({ count: number, sumMs: number, atMost: v.array(number) })

/** The status of one replica. A protocol omits the groups of fields that do not apply to it. */
export type ReplicaStatus = Parsed<typeof replicaStatusSchema>
const replicaStatusSchema = v.object({
  chain: chainId,
  /**
   * The protocol's name for the role, such as `head` or `follower`. It is `none` if this server is not a
   * member.
   */
  role: text,
  /** The epoch of the newest configuration that this replica knows, or 0 if it knows none. */
  epoch: number,
  members: v.array(memberSchema),
  serving: flag,
  keys: number,
  /** Number of clients whose results are stored. */
  sessions: number,
  waitingReads: number,
  /** Counts since the process started. */
  counters: v.object({
    writes: number,
    localReads: optional(number),
    versionQueries: optional(number),
    versionQueryReads: optional(number),
    barriers: optional(number),
    barrierReads: optional(number),
  }),

  // Fields of protocols with one ordered log.
  last: optional(number),
  durable: optional(number),
  commit: optional(number),
  /** Number of entries that wait for their commit. */
  dirty: optional(number),
  receivingSnapshot: optional(flag),

  // Fields of protocols with leases.
  isLeaseValid: optional(flag),
  leaseMs: optional(number),

  // Fields of chains and of primary/backup.
  joining: optional(v.nullable(joinerSchema)),
  leaving: optional(flag),
  upstreamDurable: optional(number),
  /** `lag` is the number of entries that the successor is not known to have. */
  successor: optional(v.nullable(v.object({ server: serverId, lag: number, hopMs: number }))),
  predecessor: optional(v.nullable(v.object({ server: serverId, linked: flag }))),
  /** The neighbour whose link has stalled. */
  suspects: optional(v.nullable(serverId)),
  /** An entry that the replica cannot decode, with a text that names the sender and the reason. */
  unreadable: optional(v.nullable(v.object({ seq: number, text }))),
  /** Whether the replica also stores keys of other chains' slots, because of a slot move. */
  holdsForeign: optional(flag),
  /** Number of keys that clients may answer from their caches. */
  delegations: optional(number),
  /** The total time that writes have waited for delegations to be returned. */
  delegationWaitMs: optional(number),
})

/** The status of a replica, with what the server knows about its storage. */
export type HostedReplicaStatus = Parsed<typeof hostedReplicaSchema>
const hostedReplicaSchema = v.object({
  ...replicaStatusSchema.entries,
  holdsData: flag,
  /** The last epoch in which the data on the disk belonged to a member; 0: there is no such data. */
  heldEpoch: number,
  /** Size of the changes that are not in the file of the store yet. */
  storeBacklogBytes: number,
  /** Number of configurations of the chain that this process has adopted. */
  adoptedConfigurations: number,
})

/** Free disk space. A server with less than `reserveBytes` free accepts no further chain. */
export const diskSchema = v.object({ freeBytes: number, reserveBytes: number })

/** The manager's explanation of what a chain waits for. */
export const chainNoteSchema = v.object({ chain: chainId, reason: text })

export type DataServerStatus = Parsed<typeof dataServerStatusSchema>
export const dataServerStatusSchema = v.object({
  server: serverId,
  incarnation,
  /** The version of the program. A simulated server has none. */
  version: optional(text),
  /** The address for native clients. */
  address: v.nullable(v.object({ host: text, port })),
  httpPort: port,
  uptimeMs: number,
  residentBytes: number,

  // The cluster, as this server knows it.
  clusterId: text,
  /** The cluster that the coordinators serve, if it is not the one of this server's data. */
  otherCluster: v.nullable(text),
  cluster: v.nullable(clusterOptionsSchema),
  /** The newest configuration of every chain, including chains without a replica on this server. */
  configurations: v.array(chainConfigSchema),
  managerNotes: v.nullable(v.object({ zxid: number, notes: v.array(chainNoteSchema) })),

  // The server's session with the coordinators.
  /** Whether this incarnation is registered. */
  admitted: flag,
  /** Time for which it may still answer strong reads by itself; 0: it has no lease. */
  leaseMs: number,
  /**
   * The time that was left on the lease when it was last renewed. It is negative if the lease had expired.
   */
  leaseMarginMs: number,
  leaseExpiries: number,

  // The server's disk.
  /** `ok`, or the storage error that made the server leave all its chains. */
  storage: text,
  durability: v.picklist(DURABILITIES),
  /** Number of records of the log that a power cut would lose. */
  unsyncedRecords: number,
  disk: v.nullable(diskSchema),
  isFull: flag,

  // The server's load.
  pendingRequests: number,
  /** Time from a request to its answer, without failures. `consistency` is empty for writes. */
  requests: v.array(
    v.object({ listener: text, operation: text, consistency: text, ...latenciesSchema.entries }),
  ),
  /** Refused requests by error code, with redirects. */
  failures: v.array(v.object({ listener: text, code: text, count: number })),
  /** Totals since the start: the traffic sent to other servers, and the syncs of the log. */
  traffic: optional(v.object({ messages: number, payloads: number, bytes: number, syncs: number })),
  replicas: v.array(hostedReplicaSchema),
})
