/** The state of one replica, and its position in the chain (CRAQ §2.2). */

import {
  type ChainConfig,
  findMember,
  type Member,
  predecessorOf,
  type ServerIncarnation,
  successorOf,
  tailOf,
} from '../protocol/chain-config.ts'
import type { ChainMessage } from '../protocol/chain-messages.ts'
import type { ReplicaReport } from '../protocol/cluster.ts'
import type { Failure, WriteResult } from '../protocol/commands.ts'
import {
  asMillis,
  asSeq,
  type ChainId,
  type Incarnation,
  type Millis,
  NO_SEQ,
  type RequestId,
  type RowId,
  type Seq,
  type ServerId,
} from '../protocol/ids.ts'
import type { DecodeFailure, WaitingRead } from './events.ts'
import type { ReplicaExtensionHooks } from './hooks.ts'
import type { JoinPace } from './join-pace-state.ts'
import type { ChainLimits } from './limits.ts'
import { InMemoryChainLog, type LogOnDisk } from './log.ts'
import type { DamagedRow } from './recovery/damaged-row.ts'
import type { IncomingSnapshot, OutgoingSnapshot, RowRecount } from './recovery/snapshot-state.ts'
import type { CleanStore } from './store/clean-store.ts'
import { GuardedStore } from './store/guarded-store.ts'

/** The link to the predecessor (or, while joining, to the tail). */
interface UpstreamLink {
  readonly server: ServerId
  readonly incarnation: Incarnation
  /** The number of the current handshake. Messages with an older number are ignored. */
  attempt: number
  linked: boolean
  /** When the last `link-request` was sent. */
  requestedAt: Millis
  heardAt: Millis
  /**
   * The predecessor's last seq at the handshake, or null until `link-accept`. This replica has caught up when
   * that entry is durable here. A new member then starts to serve, which is called the handoff.
   */
  target: Seq | null
  /**
   * Whether every append so far has ended before the sender's commit point. The `target` of a joiner follows
   * that point meanwhile, because writes would wait for a new member that is still far behind.
   */
  isBehind: boolean
  /**
   * Whether an append has arrived since the handshake, so that the predecessor's `upstreamDurable` is known.
   */
  hasReceivedAppend: boolean
  /**
   * The predecessor's timestamp in its newest append, or -1 before the first append. Every ack sends it back,
   * so that the predecessor can measure the round-trip time.
   */
  echo: Millis
  /** The round trip between the head and this replica, as the predecessor has reported it. */
  aboveMs: number
  /** The commit point at the last ack, and the part of it that the ack named (`commitToAck`). */
  ackedCommit: Seq
  ackedDurableCommit: Seq
  /** The last seq whose receipt an ack has confirmed, and the log's `addedBytes` at that time. */
  ackedReceived: Seq
  ackedBytes: number
  /** Whether the next flush sends an ack even if there is nothing new to report. */
  ackWanted: boolean
  /** When the last ack was sent. */
  ackedAt: Millis
}

type LinkAccept = Extract<ChainMessage, { type: 'link-accept' }>

/** A `sentDurable` below every seq, which makes the next flush send an append even without new entries. */
export const FORCE_APPEND = asSeq(-1)

/** The link to the successor (or, at the tail, to the joiner). */
export interface DownstreamLink {
  readonly server: ServerId
  readonly incarnation: Incarnation
  readonly attempt: number
  /** The reply to the successor's `link-request`. It is sent again if the request is repeated. */
  readonly accept: LinkAccept
  /** The last seq that was sent, and the last one that the successor has confirmed. */
  sent: Seq
  received: Seq
  /** Appends with entries that the successor has not confirmed, oldest first. */
  unconfirmed: { readonly last: Seq; readonly bytes: number }[]
  unconfirmedBytes: number
  /** The highest commit point that the successor has acked. */
  commit: Seq
  /** The durable seq and the commit point that the last append has carried. */
  sentDurable: Seq
  sentCommit: Seq
  sentAt: Millis
  heardAt: Millis
  /** The round trip to the successor, as a moving average. */
  hopMs: number
  /** The shortest round trip to the successor, or null before the first one. */
  leastHopMs: number | null
  /** The round trip between the successor and the tail, as the successor has reported it. */
  belowMs: number
  /** The rate of reads at the successor and at all members after it, as the successor has reported it. */
  readsPerSecond: number
  /** Set while the successor has not been sent all committed entries, or is behind (`catch-up.ts`). */
  catchUp: { committedBytesMax: number; confirmedAt: Millis } | null
  snapshot: OutgoingSnapshot | null
}

/** A write whose reply is sent when its entry commits. */
export interface WriteAwaitingCommit {
  readonly seq: Seq
  readonly request: RequestId
  readonly result: WriteResult | Failure
}

interface ReplicaCounters {
  writes: number
  localReads: number
  versionQueries: number
  versionQueryReads: number
  barriers: number
  barrierReads: number
}

/** A version query or barrier in flight, and the reads that wait for its reply (`read-path.ts`). */
export interface ReadQueryInFlight {
  readonly id: number
  readonly kind: 'version' | 'barrier'
  /** When the query was first sent. All its reads began before that. */
  readonly askedAt: Millis
  /** When the query was last sent. */
  requestedAt: Millis
  reads: readonly WaitingRead[]
}

/**
 * The state of a replica's extensions. Each extension adds its own fields to this interface with `declare
 * module`. The core uses only `hooks`.
 */
export interface ReplicaExtensionState {
  readonly hooks: ReplicaExtensionHooks<Replica>
}

/** Everything that one replica of one chain knows. Changed only by `step`. */
export interface Replica extends ReplicaExtensionState {
  readonly chain: ChainId
  readonly self: ServerId
  readonly limits: ChainLimits
  /** Selects plain chain replication, without apportioned queries: only the tail answers strong reads. */
  readonly tailReadsOnly: boolean
  /**
   * Whether this replica is part of primary/backup, which reuses this code. A backup is the tail of a chain
   * of two, but the primary decides what has committed.
   */
  readonly hasPrimary: boolean
  /** The monotonic time and the wall-clock time of the last `clock` event. */
  nowMs: Millis
  wallMs: Millis
  readonly counters: ReplicaCounters

  // The data.
  /** The clean version of every key. */
  readonly store: GuardedStore
  /** The dirty versions, which are the entries above the commit point, and some committed entries. */
  readonly log: InMemoryChainLog
  /** The last seq that is durable in this replica's write-ahead log. */
  walDurable: Seq
  /**
   * The last seq that is known to be durable at all upstream members. It stays valid when the link is
   * replaced.
   */
  upstreamDurable: Seq
  /** Whether the tail is holding commits back to let a joiner catch up. */
  isCommitHeld: boolean
  /** The measurements of a joiner that has linked to this replica, while two members serve. */
  joinPace: JoinPace | null

  // Writes.
  /** The writes that wait at the head for their commit, in the order of their seqs. */
  readonly writesAwaitingCommit: WriteAwaitingCommit[]
  /** Total size of the values in the results of the writes that wait for their commit. */
  awaitedResultBytes: number

  // Reads.
  leaseUntil: Millis
  /** Strong reads that wait for the next query. */
  waitingReads: WaitingRead[]
  /** The queries that are in flight, oldest first. Each change replaces the array. */
  queries: readonly ReadQueryInFlight[]
  lastQueryId: number
  /**
   * Whether the next query must be a barrier, because the tail or this replica had no lease at the last
   * version query.
   */
  barrierNext: boolean
  /**
   * The barriers that must still be sent to the successor. A barrier is the message with which a replica
   * without a lease checks its reads. The map has the id of the newest barrier of each such replica, because
   * the reply to it also answers the earlier ones.
   */
  readonly barriers: Map<ServerId, number>

  // Links.
  upstream: UpstreamLink | null
  downstream: DownstreamLink | null
  /** Number of handshakes that this replica has begun. */
  attempts: number
  /** A neighbour that has been silent for too long. */
  suspects: ServerId | null

  // Membership.
  incarnation: Incarnation
  config: ChainConfig | null
  /** The last result of `ownMemberRecord`, kept because each request needs it several times. */
  selfCache: {
    readonly config: ChainConfig | null
    readonly incarnation: Incarnation
    readonly member: Member | null
  }
  /** Whether this replica may answer clients. `beginServing` and `onCaughtUp` set it. */
  serving: boolean
  /**
   * Whether this replica would serve, but its chain was down and waits for a second member
   * (`recovery/second-member.ts`). It passes its log on meanwhile, and does nothing else.
   */
  standsBy: boolean
  /**
   * False after the coordinator session has expired or the disk has failed. It becomes true again with the
   * next incarnation, when the server has a new session.
   */
  alive: boolean
  /** The incarnation in which this process served until its coordinator session expired, or null. */
  servedAs: Incarnation | null
  storageFailed: boolean
  /**
   * Whether this replica was replaced as the head while it had uncommitted entries, so that its log may
   * differ from the new head's (see `leaving/`). It then serves no clients and connects to no neighbour.
   */
  isOvertaken: boolean
  /** The state that this replica reports to the manager. `lastReport` is the last report that it has sent. */
  reportState: ReplicaReport['state']
  /** Why this replica has failed to join in this epoch, if an operator must know. */
  joinRefusal: string | null
  lastReport: ReplicaReport | null

  // Recovery.
  /** Why this replica's data is damaged, or null. Only a checked snapshot makes it null again. */
  damage: string | null
  /** The rows whose values are damaged, and that wait for their repair. */
  readonly damagedRows: Map<RowId, DamagedRow>
  /** Number of damaged rows that were found since the process started, or since the last rebuild began. */
  damagedRowCount: number
  /** Whether a recount has found that rows are missing. No copy of the store can be complete then. */
  lacksRows: boolean
  /** The counts of the store's rows that are under way or kept up to date, by their purpose. */
  readonly recounts: Map<string, RowRecount>
  incoming: IncomingSnapshot | null
  /** Number of links over which this replica has begun to send a snapshot. */
  transfers: number
  /** Number of truncations and resets of the log since the process started (see the `durable` event). */
  rewrites: number
  /** Number of `flushStore` calls that have not completed. */
  flushesPending: number
  /**
   * The last message or entry that could not be decoded. It came from `server`, or from the replica's own log
   * if `server` is null.
   */
  decodeFailure:
    | (DecodeFailure & { readonly server: ServerId | null; readonly times: number; readonly atMs: Millis })
    | null
}

export interface ReplicaCoreOptions {
  readonly chain: ChainId
  readonly self: ServerId
  readonly incarnation: Incarnation
  readonly store: CleanStore
  /** Default: the log has only the entries in memory. */
  readonly logOnDisk?: LogOnDisk | undefined
  readonly limits: ChainLimits
  /** Default: false. */
  readonly tailReadsOnly?: boolean
  /** Default: false. */
  readonly hasPrimary?: boolean
}

/** Creates the initial state of a replica. `createReplica` calls it. */
export function newReplicaState(options: ReplicaCoreOptions, extensions: ReplicaExtensionState): Replica {
  return {
    chain: options.chain,
    self: options.self,
    limits: options.limits,
    tailReadsOnly: options.tailReadsOnly ?? false,
    hasPrimary: options.hasPrimary ?? false,
    nowMs: asMillis(0),
    wallMs: asMillis(0),
    counters: {
      writes: 0,
      localReads: 0,
      versionQueries: 0,
      versionQueryReads: 0,
      barriers: 0,
      barrierReads: 0,
    },
    store: new GuardedStore(options.store, options.self),
    log: new InMemoryChainLog(options.logOnDisk),
    walDurable: NO_SEQ,
    upstreamDurable: NO_SEQ,
    isCommitHeld: false,
    joinPace: null,
    writesAwaitingCommit: [],
    awaitedResultBytes: 0,
    leaseUntil: asMillis(0),
    waitingReads: [],
    queries: [],
    lastQueryId: 0,
    barrierNext: false,
    barriers: new Map(),
    upstream: null,
    downstream: null,
    attempts: 0,
    suspects: null,
    incarnation: options.incarnation,
    config: null,
    selfCache: { config: null, incarnation: options.incarnation, member: null },
    serving: false,
    standsBy: false,
    alive: true,
    servedAs: null,
    storageFailed: false,
    isOvertaken: false,
    reportState: 'member',
    joinRefusal: null,
    lastReport: null,
    damage: null,
    damagedRows: new Map(),
    damagedRowCount: 0,
    lacksRows: false,
    recounts: new Map(),
    incoming: null,
    transfers: 0,
    rewrites: 0,
    flushesPending: 0,
    decodeFailure: null,
    ...extensions,
  }
}

/** Returns this replica's record in the configuration, or null unless its current incarnation is a member. */
export function ownMemberRecord(replica: Replica): Member | null {
  const { config, incarnation, selfCache } = replica
  if (config === null || !replica.alive) return null
  if (selfCache.config === config && selfCache.incarnation === incarnation) return selfCache.member
  const named = findMember(config, replica.self)
  // Mutant: earlier-incarnation-counts
  const member = named?.incarnation === incarnation ? named : null
  replica.selfCache = { config, incarnation, member }
  return member
}

export const isJoiner = (replica: Replica): boolean =>
  replica.alive &&
  replica.config?.joining?.server === replica.self &&
  replica.config.joining.incarnation === replica.incarnation

/** Whether the configuration lists this incarnation, as a member or as the joiner. */
export const isMemberOrJoiner = (replica: Replica): boolean =>
  ownMemberRecord(replica) !== null || isJoiner(replica)

export const isHead = (replica: Replica): boolean =>
  ownMemberRecord(replica) !== null && replica.config?.members[0]?.server === replica.self

export const isServingHead = (replica: Replica): boolean => replica.serving && isHead(replica)

/**
 * Whether this replica may answer reads of any kind: it is a member that serves and is not leaving. A strong
 * read also needs a lease or a barrier.
 */
export function mayAnswerReads(replica: Replica): boolean {
  // Mutant: fast-read-before-serving
  if (!replica.serving) return false
  // Mutant: leaving-tail-answers, fast-read-while-leaving
  if (ownMemberRecord(replica)?.leaving !== false) return false
  return true
}

/** Whether this replica is the last member. It commits entries only once it serves. */
export const isTail = (replica: Replica): boolean =>
  ownMemberRecord(replica) !== null && replica.config?.members.at(-1)?.server === replica.self

/**
 * Returns the server that sends entries to this replica: the predecessor, or the tail if this replica is
 * joining. Returns null for the head. It also returns null for a former head that was replaced while it had
 * uncommitted entries, because its log must stay unchanged.
 */
export function upstreamServer(replica: Replica): ServerIncarnation | null {
  if (replica.config === null || replica.isOvertaken) return null
  if (ownMemberRecord(replica) !== null) return predecessorOf(replica.config, replica.self)
  return isJoiner(replica) ? tailOf(replica.config) : null
}

/**
 * Returns the server to which this replica sends entries: the successor, or the joiner if this is the tail.
 */
export function downstreamServer(replica: Replica): ServerIncarnation | null {
  if (replica.config === null || ownMemberRecord(replica) === null) return null
  return successorOf(replica.config, replica.self) ?? replica.config.joining
}

/**
 * Returns the last seq that this replica reports as durable. This may be less than what is on the disk,
 * because an extension can hold entries back, for example while a client still caches a key that they write.
 */
export const localDurableSeq = (replica: Replica): Seq =>
  replica.incoming === null
    ? asSeq(Math.min(replica.walDurable, replica.hooks.durableBound(replica)))
    : NO_SEQ

/** Returns the last seq that is durable here and at every upstream member. */
// Mutant: own-durable-only
export const durableSeqFromHeadToHere = (replica: Replica): Seq =>
  isHead(replica)
    ? localDurableSeq(replica)
    : asSeq(Math.min(localDurableSeq(replica), replica.upstreamDurable))

export const isLeaseValid = (replica: Replica): boolean => replica.nowMs < replica.leaseUntil
