/** The state of one replica, and its position in the chain (CRAQ §2.2). */
import {
  type ChainConfig,
  type Joiner,
  type Member,
  memberOf,
  predecessorOf,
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
  type Seq,
  type ServerId,
} from '../protocol/ids.ts'
import { ShortLivedMap } from '../protocol/short-lived-map.ts'
import type { Unreadable, WaitingRead } from './events.ts'
import type { Hooks } from './hooks.ts'
import { CHAIN_LIMITS, type ChainLimits, checkLimits } from './limits.ts'
import { Log } from './log.ts'
import type { IncomingSnapshot, OutgoingSnapshot } from './recovery/snapshot-state.ts'
import type { CleanStore } from './store/clean-store.ts'

/** The link to the predecessor (or, while joining, to the tail). */
interface UpstreamLink {
  readonly server: ServerId
  readonly incarnation: Incarnation
  /** Numbers the handshakes of this incarnation. Messages under an older number are void. */
  attempt: number
  linked: boolean
  requestedAt: Millis
  heardAt: Millis
  /**
   * Seq that must be durable here before this replica has caught up or may serve. Null until `link-accept`.
   */
  target: Seq | null
  /** Whether the source serves. If so, reaching `target` as a member is a handoff. */
  handsOff: boolean
  /** Whether an append has come since the handshake, so that the source's `upstreamDurable` is known. */
  told: boolean
  /** `sentAt` of the newest append, which every ack echoes; -1 before the first append. */
  echo: Millis
  ackedCommit: Seq
  ackedReceived: Seq
  /** The log's `addedBytes` at the last ack. */
  ackedBytes: number
  ackWanted: boolean
  /** When the last ack was sent. */
  ackedAt: Millis
}

type LinkAccept = Extract<ChainMessage, { type: 'link-accept' }>

/** The link to the successor (or, at the tail, to the joiner). */
export interface DownstreamLink {
  readonly server: ServerId
  readonly incarnation: Incarnation
  readonly attempt: number
  /** The answer to the successor's request. A repeated request gets it again. */
  readonly accept: LinkAccept
  sent: Seq
  received: Seq
  /** Appends with entries that the successor has not confirmed, oldest first. */
  unconfirmed: { readonly last: Seq; readonly bytes: number }[]
  unconfirmedBytes: number
  commit: Seq
  /** `upstreamDurable` and `commit` as the successor was last told them. */
  toldDurable: Seq
  toldCommit: Seq
  sentAt: Millis
  heardAt: Millis
  hopMs: number
  snapshot: OutgoingSnapshot | null
}

/** A write whose answer leaves when its entry commits. */
export interface Waiter {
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

/** A request for the tail's commit point, and the reads that wait for the answer (`read-path.ts`). */
export interface Query {
  readonly id: number
  readonly kind: 'version' | 'barrier'
  readonly askedAt: Millis
  readonly reads: readonly WaitingRead[]
}

/**
 * The part of a replica that belongs to its extensions. Each of them adds its own state to this interface
 * with `declare module`. The core knows only the hooks.
 */
export interface Extensions {
  readonly hooks: Hooks<Replica>
}

/** Everything that one replica of one chain knows. Changed only by `step`. */
export interface Replica extends Extensions {
  readonly chain: ChainId
  readonly self: ServerId
  readonly limits: ChainLimits
  /**
   * Chain replication as first described, without apportioned queries: only the tail answers strong reads.
   */
  readonly tailReadsOnly: boolean
  nowMs: Millis
  wallMs: Millis
  readonly counters: ReplicaCounters

  // The data.
  /** The clean version of every key. */
  readonly store: CleanStore
  /** The dirty versions, which are the entries above the commit point, and some committed entries. */
  readonly log: Log
  /** Newest position that the write-ahead log would bring back after a power cut. */
  walDurable: Seq
  /** The least `durable` of all members above, as far as heard. It stays true across a new link. */
  upstreamDurable: Seq

  // Writes.
  /** Writes that the head must answer when their entry commits. */
  readonly waiters: ShortLivedMap<Seq, Waiter[]>
  /** Size of the values in the waiters' results. */
  waiterBytes: number

  // Reads.
  leaseUntil: Millis
  /** Strong reads that wait for the next query. */
  waitingReads: WaitingRead[]
  /** The one query that is in flight. */
  query: Query | null
  queries: number
  /** Whether the next query must be a barrier, because the tail declined or the lease here ended. */
  barrierNext: boolean
  /** Newest barrier of each replica that waits here for the next flush. */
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
  /** The last result of `selfMember`, kept because each request needs it several times. */
  selfCache: {
    readonly config: ChainConfig | null
    readonly incarnation: Incarnation
    readonly member: Member | null
  }
  /** Whether this replica is in service, as the paper calls it. `beginServing` and `caughtUp` set it. */
  serving: boolean
  /** False from the loss of the session, or a failure of the disk, until the next incarnation. */
  alive: boolean
  storageFailed: boolean
  /**
   * Whether its log may differ from the head's, although it is a member. It neither serves nor links then.
   */
  isOvertaken: boolean
  /** What it tells the manager about itself, and what it has told last. */
  reportState: ReplicaReport['state']
  lastReport: ReplicaReport | null

  // Recovery.
  incoming: IncomingSnapshot | null
  /** Number of snapshots that this replica has begun to send. */
  transfers: number
  /** Truncations and resets persisted in this incarnation (see the `durable` event). */
  rewrites: number
  /** `flushStore` calls not yet answered. */
  flushesPending: number
  /** The newest thing that it could not read, sent by `server` or, if that is null, found in its own log. */
  unreadable:
    | (Unreadable & { readonly server: ServerId | null; readonly times: number; readonly atMs: Millis })
    | null
}

export interface CoreOptions {
  readonly chain: ChainId
  readonly self: ServerId
  readonly incarnation: Incarnation
  readonly store: CleanStore
  readonly limits?: Partial<ChainLimits>
  /** Default: false. */
  readonly tailReadsOnly?: boolean
}

/** Makes the first state of a replica. `createReplica` in `extensions.ts` calls it. */
export function newReplica(options: CoreOptions, extensions: Extensions): Replica {
  return {
    chain: options.chain,
    self: options.self,
    limits: checkLimits({ ...CHAIN_LIMITS, ...options.limits }),
    tailReadsOnly: options.tailReadsOnly ?? false,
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
    store: options.store,
    log: new Log(),
    walDurable: NO_SEQ,
    upstreamDurable: NO_SEQ,
    waiters: new ShortLivedMap(),
    waiterBytes: 0,
    leaseUntil: asMillis(0),
    waitingReads: [],
    query: null,
    queries: 0,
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
    alive: true,
    storageFailed: false,
    isOvertaken: false,
    reportState: 'member',
    lastReport: null,
    incoming: null,
    transfers: 0,
    rewrites: 0,
    flushesPending: 0,
    unreadable: null,
    ...extensions,
  }
}

/** Returns this replica's member record if the configuration lists this incarnation of it. */
export function selfMember(replica: Replica): Member | null {
  const { config, incarnation, selfCache } = replica
  if (config === null || !replica.alive) return null
  if (selfCache.config === config && selfCache.incarnation === incarnation) return selfCache.member
  const named = memberOf(config, replica.self)
  // Rule: earlier-incarnation-counts
  const member = named?.incarnation === incarnation ? named : null
  replica.selfCache = { config, incarnation, member }
  return member
}

export const isJoiner = (replica: Replica): boolean =>
  replica.alive &&
  replica.config?.joining?.server === replica.self &&
  replica.config.joining.incarnation === replica.incarnation

/** Whether the configuration lists this incarnation, as a member or as the joiner. */
export const isListed = (replica: Replica): boolean => selfMember(replica) !== null || isJoiner(replica)

export const isHead = (replica: Replica): boolean =>
  selfMember(replica) !== null && replica.config?.members[0]?.server === replica.self

/** Whether this replica is the last member. Once the last member serves, it decides what has committed. */
export const isTail = (replica: Replica): boolean =>
  selfMember(replica) !== null && replica.config?.members.at(-1)?.server === replica.self

/**
 * Returns the server that this replica gets its log from: the predecessor, or the tail while it joins. The
 * head has none, and neither has an overtaken one, whose log must stay as it is.
 */
export function sourceOf(replica: Replica): Joiner | null {
  if (replica.config === null || replica.isOvertaken) return null
  if (selfMember(replica) !== null) return predecessorOf(replica.config, replica.self)
  return isJoiner(replica) ? tailOf(replica.config) : null
}

/** Returns the server that this replica sends its log to: the successor, or at the tail the joiner. */
export function targetOf(replica: Replica): Joiner | null {
  if (replica.config === null || selfMember(replica) === null) return null
  return successorOf(replica.config, replica.self) ?? replica.config.joining
}

/** Newest entry that would survive a power cut here, and that no extension holds back. */
export const durableOf = (replica: Replica): Seq =>
  replica.incoming === null
    ? asSeq(Math.min(replica.walDurable, replica.hooks.durableBound(replica)))
    : NO_SEQ

/** Newest entry that would survive a power cut here and at every member above. */
// Rule: own-durable-only
export const chainDurableOf = (replica: Replica): Seq =>
  isHead(replica) ? durableOf(replica) : asSeq(Math.min(durableOf(replica), replica.upstreamDurable))

export const isLeaseValid = (replica: Replica): boolean => replica.nowMs < replica.leaseUntil
