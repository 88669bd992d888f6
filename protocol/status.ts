/**
 * The status that a data server reports at `/status` and in a `status-reply`. This is its only definition:
 * commands, readiness checks, metrics and the live view all read this type.
 *
 * A field that a later release adds must be optional, so that newer tools can still read older servers.
 */

import * as v from 'valibot'
import { chainConfigSchema, memberSchema, serverIncarnationSchema } from './chain-config.ts'
import { clusterOptionsSchema, DURABILITY_MODES } from './cluster.ts'
import { healthReportSchema } from './health.ts'
import { chainIdSchema, incarnationSchema, portSchema, type SchemaOutput, serverIdSchema } from './json.ts'
import { reachedLimitSchema } from './reached-limits.ts'
import { SPACE_LEVELS } from './space.ts'

const number = v.number()
const flag = v.boolean()
const text = v.string()
const optional = v.exactOptional

/** The upper bounds of the buckets of every latency histogram, from 50 µs to 10 s. */
export const LATENCY_BUCKET_BOUNDS_MS = [
  0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000,
]

/**
 * A histogram of latencies since the process started. `atMost[i]` counts the latencies of at most
 * `LATENCY_BUCKET_BOUNDS_MS[i]`.
 */
export type CumulativeLatencyHistogram = SchemaOutput<typeof latenciesSchema>
const latenciesSchema = v.object({ count: number, sumMs: number, atMost: v.array(number) })

/**
 * The status of one replica. Some fields apply only to some replication protocols, and are omitted by the
 * others.
 */
export type ReplicaStatus = SchemaOutput<typeof replicaStatusSchema>
const replicaStatusSchema = v.object({
  chain: chainIdSchema,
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
  /**
   * Number of client sessions. For each one the replica stores the results of writes, so that it can answer
   * retries.
   */
  sessions: number,
  waitingReads: number,
  /** Counts since the process started. `barrierReads` counts the reads that a barrier served, and so on. */
  counters: v.object({
    writes: number,
    localReads: optional(number),
    versionQueries: optional(number),
    versionQueryReads: optional(number),
    barriers: optional(number),
    barrierReads: optional(number),
    /** ABD: the reads that ended after their query, and those that had to write back. */
    oneRoundReads: optional(number),
    writeBackReads: optional(number),
  }),

  // Only for replication protocols that put all writes into one ordered log.
  /** The seq of the newest entry. */
  last: optional(number),
  /** The seq of the newest entry that is durable at this replica. */
  durable: optional(number),
  /** The commit point. */
  commit: optional(number),
  /** Number of entries that wait for their commit. */
  dirty: optional(number),
  /** The position before the oldest entry in memory or on the disk, as a version. A watch can begin after it. */
  logStart: optional(number),
  /** Size of the entries in memory: the dirty ones, and recent clean ones. */
  retainedBytes: optional(number),
  receivingSnapshot: optional(flag),

  // Only for replication protocols in which a replica needs a lease to answer reads by itself.
  isLeaseValid: optional(flag),
  leaseMs: optional(number),

  // Only for chain replication and for primary/backup replication.
  /** The chain's joiner, or null. */
  joining: optional(v.nullable(serverIncarnationSchema)),
  /** Whether the configuration marks this member as leaving the chain. */
  leaving: optional(flag),
  /** The highest seq that is durable at all members before this one. */
  upstreamDurable: optional(number),
  /**
   * The replica's successor. `lag` is the number of entries that it is not yet known to have. `hopMs` is the
   * average round trip to it.
   */
  successor: optional(v.nullable(v.object({ server: serverIdSchema, lag: number, hopMs: number }))),
  /** The replica's predecessor. `linked` is true once the handshake with it is complete. */
  predecessor: optional(v.nullable(v.object({ server: serverIdSchema, linked: flag }))),
  /** The predecessor or successor with which replication has stalled, or null. */
  suspects: optional(v.nullable(serverIdSchema)),
  /** Number of rows that wait for their repair. */
  damagedRows: optional(number),
  /** Number of damaged rows of which no member has an undamaged copy. */
  lostRows: optional(number),
  /** Number of keys that this replica refuses because the members differ in them. Absent if there are none. */
  refusedKeys: optional(number),
  /** Number of differing rows that the head has compared again at the end of a scrub. Absent if none. */
  recheckedRows: optional(number),
  /** An entry that the replica cannot decode, with a text that names the sender and the reason. */
  unreadable: optional(v.nullable(v.object({ seq: number, text }))),
  /**
   * Whether the replica also stores keys that belong to another chain. That happens during and after a move
   * of keys between chains.
   */
  holdsForeign: optional(flag),
  /** Whether the replica has given slots up, so that their writes wait for the manager's next decision. */
  hasGivenSlotsUp: optional(flag),
  /** Number of keys and prefixes that clients may answer from their caches and mirrors. */
  delegations: optional(number),
  /** How often a write has had to wait for such a client. */
  recalls: optional(number),
  /** The total time that writes have waited for clients to drop the written keys from their caches. */
  delegationWaitMs: optional(number),
  /**
   * Present while a head paces or refuses mirrors: how many have a delegation, the time between two pages for
   * one of them, and whether it has lately refused any.
   */
  crowd: optional(v.object({ mirrors: number, paceMs: number, isRefusing: flag })),
})

/** The file of a replica's store. Deletions free pages in it, and a compaction returns them to the disk. */
export type StoreFileStatus = SchemaOutput<typeof storeFileSchema>
const storeFileSchema = v.object({
  bytes: number,
  freeBytes: number,
  /** The share of the file that is free, from 0 to 1. */
  freeShare: number,
  /** Number of compactions since the process started. */
  compactions: number,
  /** How much the running compaction has copied, from 0 to 1. Null if none runs. */
  compactedShare: v.nullable(number),
  /** Why the last compaction was not finished, or null. */
  compactionProblem: v.nullable(text),
})

/** The running or the last scrub of a chain, as one of its replicas knows it. */
export type ScrubStatus = SchemaOutput<typeof scrubStatusSchema>
const scrubStatusSchema = v.object({
  /** The id of the operator's order for which the scrub began, or null. */
  order: v.nullable(text),
  isRunning: flag,
  /** The number of rows that the scrub has read. */
  rows: number,
  /** An estimate of the scrub's progress, from 0 to 1. */
  share: number,
  /** How much of the store's file the scrub has read from the device. */
  deviceBytes: optional(number),
  beganAtWallMs: number,
  /** When the last whole scrub ended, or 0 if none has. */
  endedAtWallMs: number,
  /** Describes some rows in which the members differ. */
  differences: v.array(text),
  /** The number of key ranges that are refused as a whole, because too many keys differ. */
  refusedRanges: optional(number),
  /** The members that serve all keys that differ, as a majority that has yet to count its rows. */
  majority: optional(v.array(v.string())),
})

/** The status of a replica, with what the server knows about its storage. */
export type HostedReplicaStatus = SchemaOutput<typeof hostedReplicaSchema>
const hostedReplicaSchema = v.object({
  ...replicaStatusSchema.entries,
  /** Whether the server's disk has data of the chain. */
  holdsData: flag,
  /**
   * The last epoch in which this server was a member of the chain, according to the data on its disk. It is 0
   * if there is no such data.
   */
  heldEpoch: number,
  /** Size of the changes that are not in the file of the store yet. */
  storeBacklogBytes: number,
  /** The memory of the records in the store's table, and whether that has all keys. Absent without a table. */
  table: optional(v.object({ bytes: number, isComplete: flag })),
  /** The store's file. It is absent on a simulated server. */
  file: optional(storeFileSchema),
  /** Null if the replica knows of no scrub yet. */
  scrub: optional(v.nullable(scrubStatusSchema)),
  /** Number of configurations of the chain that this process has adopted. */
  adoptedConfigurations: number,
})

/** Returns the time since the last scrub ended, or else since the first one began, or else the uptime. */
export function msWithoutScrub(
  { scrub }: HostedReplicaStatus,
  { uptimeMs, wallMs }: { readonly uptimeMs: number; readonly wallMs: number },
): number {
  return scrub ? Math.max(0, wallMs - (scrub.endedAtWallMs || scrub.beganAtWallMs)) : uptimeMs
}

/** Free disk space. A server with less than `reserveBytes` free accepts no further chain. */
export const diskSpaceSchema = v.object({ freeBytes: number, reserveBytes: number })

/** The room on a data server's disk, for the store that has the least (docs/internals/storage.md). */
export type SpaceStatus = SchemaOutput<typeof spaceStatusSchema>
const spaceStatusSchema = v.object({
  level: v.picklist(SPACE_LEVELS),
  /** How much the data may grow before writes are refused. Free pages of the store count. */
  roomBytes: number,
  /** Whether an operator should make room soon. */
  isShort: flag,
})

/**
 * A note for operators, in which the chain manager explains what it is waiting for before it can change this
 * chain. A note with `isProgress` describes work that goes well, and is not a problem.
 */
export const chainStatusNoteSchema = v.object({
  chain: chainIdSchema,
  reason: text,
  isProgress: optional(flag),
  isShortage: optional(flag),
  needsServers: optional(flag),
})

/** A folder with a store or a log that a server no longer uses. Only an operator removes a `diverged` one. */
export type FilesSetAside = SchemaOutput<typeof filesSetAsideSchema>
const filesSetAsideSchema = v.object({
  path: text,
  cause: v.picklist(['damaged', 'unopenable', 'diverged', 'log']),
  /** Null for a log, which belongs to all chains. */
  chain: v.nullable(chainIdSchema),
  bytes: number,
})

export type DamageStatus = SchemaOutput<typeof damageStatusSchema>
const damageStatusSchema = v.object({
  /** The chains whose data on this server is damaged and not rebuilt yet. */
  marks: v.array(v.object({ chain: chainIdSchema, reason: text })),
  /** Number of replicas and single rows that were found damaged, and repaired, since the process started. */
  found: number,
  repairs: number,
  lastRepair: v.nullable(v.object({ chain: chainIdSchema, reason: text, atWallMs: number })),
  aside: v.array(filesSetAsideSchema),
})

export type DataServerStatus = SchemaOutput<typeof dataServerStatusSchema>
export const dataServerStatusSchema = v.object({
  server: serverIdSchema,
  incarnation: incarnationSchema,
  /** The release of Catenary that the server runs. A simulated server has none. */
  version: optional(text),
  /** The address for native clients. */
  address: v.nullable(v.object({ host: text, port: portSchema })),
  httpPort: portSchema,
  uptimeMs: number,
  residentBytes: number,

  // The cluster, as this server knows it.
  clusterId: text,
  /**
   * The id of the coordinators' cluster, if that is not the cluster to which this server's data belongs.
   * Otherwise null.
   */
  otherCluster: v.nullable(text),
  cluster: v.nullable(clusterOptionsSchema),
  /** The newest configuration of every chain, including chains without a replica on this server. */
  configurations: v.array(chainConfigSchema),
  managerNotes: v.nullable(v.object({ zxid: number, notes: v.array(chainStatusNoteSchema) })),

  /** True if the cluster's secret was not generated. Otherwise absent. */
  hasGuessableSecret: optional(flag),
  /** The number of Redis logins without TLS since the start. Absent unless the server is part of a node. */
  node: optional(v.object({ plainRedisLogins: number })),
  /** The Redis requests that were too large, by user. `isRecent` is true if one came in the last hour. */
  refusedWork: optional(v.array(v.object({ user: text, count: number, isRecent: flag }))),
  /** The limits on connections that clients have reached since the start. */
  reachedLimits: optional(v.array(reachedLimitSchema)),

  // The server's session with the coordinators.
  /** The client addresses of the coordinators, as this server dials them. Commands find them this way. */
  coordinators: optional(v.array(text)),
  /** Whether the server has registered with the coordinators in its current session. */
  admitted: flag,
  /** Whether the server is registered, and connected to a coordinator of its cluster. */
  hearsCoordinators: flag,
  /** Says what the server cannot reach, if it refuses clients for that reason. Otherwise null. */
  cutOff: v.optional(v.nullable(text)),
  /**
   * The time left on the server's lease, which lets it answer strong reads by itself. It is 0 if the server
   * has no lease, which is normal while it has no readers.
   */
  leaseMs: number,
  /**
   * The time that was left on the lease when it was last renewed. It is negative if the lease had expired.
   */
  leaseMarginMs: number,
  /** How often the lease had expired when it was renewed, since the process started. */
  leaseExpiries: number,

  /** The time on the server's wall clock. Keys expire by the clock of their chain's head. */
  wallMs: optional(number),

  // The server's disk.
  /** `ok`, or the storage error that made the server leave all its chains. */
  storage: text,
  durability: v.picklist(DURABILITY_MODES),
  /** Number of records of the log that a power cut would lose. */
  unsyncedRecords: number,
  disk: v.nullable(diskSpaceSchema),
  /** Whether the disk has no room for another chain. */
  isFull: flag,
  space: optional(v.nullable(spaceStatusSchema)),
  damage: optional(damageStatusSchema),

  /** The server's measurements of its disk, its event loop and its links. */
  health: optional(healthReportSchema),

  /** The users who have kept writes waiting, so that their new connections may not cache for now. */
  usersWithoutCache: optional(v.array(text)),
  /**
   * The client that was most often late to give a delegation back, among those that now get none for that
   * reason. Its prefixes are left out, because every user may read the status.
   */
  lateHolder: optional(
    v.nullable(v.object({ name: text, user: text, address: text, lateCount: number, longestWaitMs: number })),
  ),
  /**
   * The number of clients for which writes lately spend most of their time waiting, and the worst of them.
   * `waitMs` is the mean of the long waits for one client.
   */
  slowHolders: optional(
    v.nullable(
      v.object({
        count: number,
        worst: v.array(v.object({ name: text, user: text, address: text, waitMs: number })),
      }),
    ),
  ),

  // The server's load.
  pendingRequests: number,
  /**
   * Latency histograms of the successful requests, by listener, operation and consistency. `consistency` is
   * empty for writes.
   */
  requests: v.array(
    v.object({ listener: text, operation: text, consistency: text, ...latenciesSchema.entries }),
  ),
  /** The number of refused requests, by listener and error code. Redirects to another server are included. */
  failures: v.array(v.object({ listener: text, code: text, count: number })),
  /** Totals since the start: the traffic sent to other servers, and the syncs of the log. */
  traffic: optional(v.object({ messages: number, payloads: number, bytes: number, syncs: number })),
  replicas: v.array(hostedReplicaSchema),
})
