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
import type { ChangesCommand, Failure, ReadCommand, ReadOptions, WriteResult } from '../protocol/commands.ts'
import {
  asMillis,
  asSeq,
  type ChainId,
  type Incarnation,
  type Key,
  type Millis,
  NO_SEQ,
  type Position,
  type RequestId,
  type Seq,
  type ServerId,
  type SessionId,
} from '../protocol/ids.ts'
import { ShortLivedMap } from '../protocol/short-lived-map.ts'
import { type Background, newBackground } from './background/background-state.ts'
import { Delegations } from './client-caches/delegation-table.ts'
import type { ClientRead, ClientRequest, Unread } from './events.ts'
import { Verdicts } from './expiry/verdict-table.ts'
import { CHAIN_LIMITS, type ChainLimits, checkLimits } from './limits.ts'
import { Log } from './log.ts'
import { noPrograms, type ProgramRunner } from './programs/programs.ts'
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

/**
 * How much of the store has been sent: first its keys, then its client sessions, each with its oldest results
 * first.
 */
export interface SnapshotCursor {
  /** The last key that was sent; null before the first. */
  readonly key: Key | null
  readonly keysDone: boolean
  /** The last client session that was sent. */
  readonly session: SessionId
  /** The session's results were sent up to this seq, and more follow; null: all were sent. */
  readonly result: Seq | null
}

/** A snapshot on its way to the successor. */
export interface OutgoingSnapshot {
  readonly transfer: number
  sent: SnapshotCursor
  sentLast: boolean
  nextPage: number
  /** Each page has the cursor before it: after a break, sending begins there again. */
  unconfirmed: SentPage[]
  /** Whether clients used this replica while the last confirmed page was on its way. */
  isBusy: boolean
  /** The next page is not sent before this time, which belongs to the clients. */
  pausedUntil: Millis
  /** During such a pause, new entries are gathered until this time. */
  gathersUntil: Millis
}

export interface SentPage {
  readonly page: number
  readonly before: SnapshotCursor
  readonly bytes: number
  readonly sentAt: Millis
  /** Number of requests that this replica had answered by then. */
  readonly requests: number
}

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

/**
 * A snapshot that is being received. Until it is whole and on the disk, nothing here is durable, clean or
 * servable.
 */
export interface IncomingSnapshot {
  readonly transfer: number
  readonly from: ServerId
  readonly incarnation: Incarnation
  nextPage: number
  /** Entries up to here must be applied over the pages. Null until the last page. */
  upTo: Seq | null
  flushing: boolean
  progressAt: Millis
}

/** A write whose answer leaves when its entry commits. */
export interface Waiter {
  readonly request: RequestId
  readonly result: WriteResult | Failure
}

export interface WaitingRead {
  readonly request: RequestId
  readonly command: ReadCommand
  readonly options: ReadOptions
  readonly since: Millis
  readonly verdictAtWallMs?: ClientRead['verdictAtWallMs']
}

/** A request that waits for the next configuration (see `parked.ts`). */
export interface ParkedRequest {
  readonly request: RequestId
  readonly since: Millis
  /** Sends the client to whoever the next configuration names. Nothing has happened here. */
  readonly answer: Failure
  /** Set if this replica may serve the request later: in the next epoch, or when it has yielded in vain. */
  readonly again?: ClientRequest
  /** Set if this replica may still answer this read, once `query` has been answered (`slot-reads.ts`). */
  readonly read?: ClientRead
  readonly query?: number
}

/** A question for changes after a position, whose asker has seen everything up to there. */
export interface WaitingChanges {
  readonly request: RequestId
  readonly command: ChangesCommand
  after: Position
  readonly since: Millis
}

/** At most one question is in flight; reads that arrive meanwhile share the next (ARCHITECTURE §3.3). */
export interface Question {
  readonly id: number
  readonly kind: 'version' | 'barrier'
  readonly askedAt: Millis
  readonly reads: readonly WaitingRead[]
}

/** The work of a replica for moves of slots (see `slot-target.ts` and `slot-source.ts`). */
interface SlotWork {
  /** The question of another chain's head that is answered once these slots are given up for good. */
  heldRequest: {
    readonly from: ServerId
    readonly message: Extract<ChainMessage, { type: 'slots-request' }>
  } | null
  /** The other chain of this move needs none of the entries up to this seq. */
  copied: { readonly move: number; readonly upTo: Seq } | null
  /** The newest question to the source in this epoch, and whether it waits for its answer. */
  question: {
    readonly id: number
    readonly askedAt: Millis
    readonly isOpen: boolean
    /** Whether its answer led further through the keys, and did not only bring changes. */
    readonly broughtKeys: boolean
  } | null
  /** The search for keys of other chains after this move: the last key that was looked at. */
  sweep: {
    readonly ended: number
    readonly upTo: Key | null
    readonly isOver: boolean
    /** The end of the log after the last step. If the log has grown since, clients write. */
    readonly last: Seq
    /** Whether the last step has appended deletions. */
    readonly hasDeleted: boolean
  } | null
  /** The move of which this replica holds its whole part, and whether its disk has that. */
  kept: (NonNullable<ReplicaReport['took']> & { isOnDisk: boolean }) | null
  /** The number of the last query for reads of slots that were given up. */
  queries: number
}

interface ReplicaCounters {
  writes: number
  localReads: number
  versionQueries: number
  versionQueryReads: number
  barriers: number
  barrierReads: number
}

/** Everything that one replica of one chain knows. Changed only by `step`. */
export interface Replica {
  readonly chain: ChainId
  readonly self: ServerId
  readonly limits: ChainLimits
  /**
   * Chain replication as first described, without apportioned queries: only the tail answers strong reads.
   */
  readonly tailReadsOnly: boolean
  readonly store: CleanStore
  readonly programRunner: ProgramRunner
  readonly log: Log
  readonly delegations: Delegations
  incarnation: Incarnation
  config: ChainConfig | null
  /** The last result of `selfMember`, kept because each request needs it several times. */
  selfCache: {
    readonly config: ChainConfig | null
    readonly incarnation: Incarnation
    readonly member: Member | null
  }
  nowMs: Millis
  wallMs: Millis
  leaseUntil: Millis
  /** Whether this replica is in service, as the paper calls it. `beginServing` and `caughtUp` set it. */
  serving: boolean
  /** False from the loss of the session, or a failure of the disk, until the next incarnation. */
  alive: boolean
  storageFailed: boolean
  /** Newest position that the write-ahead log would bring back after a power cut. */
  walDurable: Seq
  /** Truncations and resets persisted in this incarnation (see the `durable` event). */
  rewrites: number
  /** `flushStore` calls not yet answered. */
  flushesPending: number
  /** The least `durable` of all members above, as far as heard. It stays true across a new link. */
  upstreamDurable: Seq
  upstream: UpstreamLink | null
  downstream: DownstreamLink | null
  incoming: IncomingSnapshot | null
  attempts: number
  transfers: number
  /** Writes that the head must answer when their entry commits. */
  readonly waiters: ShortLivedMap<Seq, Waiter[]>
  /** Size of the values in the waiters' results. */
  waiterBytes: number
  waitingReads: WaitingRead[]
  /** Weak reads whose client has seen more than this replica has. */
  behindReads: WaitingRead[]
  waitingChanges: WaitingChanges[]
  /** Every watcher that waits has been shown the commits up to here. */
  changesShown: Seq
  /** Entries that watchers' questions have looked at in this iteration. */
  changesLookedAt: number
  question: Question | null
  questions: number
  /** Whether the next question must be a barrier, because the tail declined or the lease here ended. */
  barrierNext: boolean
  /** Newest barrier of each replica that waits here for the next flush. */
  readonly barriers: Map<ServerId, number>
  /** When the head last heard each client session. */
  readonly sessionHeard: Map<SessionId, Millis>
  sessionsScannedAt: Millis
  lastReport: ReplicaReport | null
  reportState: ReplicaReport['state']
  readonly parked: ParkedRequest[]
  /** Since when it has been leaving the chain, or its place as the head; null: it is not. */
  leavingSince: Millis | null
  /** Whether it became the tail while it had dirty entries. Then it takes no part (see `leaving.ts`). */
  isOvertaken: boolean
  suspects: ServerId | null
  readonly slots: SlotWork
  readonly verdicts: Verdicts<WaitingRead>
  background: Background
  /** The newest thing that it could not read, sent by `server` or, if that is null, found in its own log. */
  unread:
    | (Unread & { readonly server: ServerId | null; readonly times: number; readonly atMs: Millis })
    | null
  readonly counters: ReplicaCounters
}

export interface ReplicaOptions {
  readonly chain: ChainId
  readonly self: ServerId
  readonly incarnation: Incarnation
  readonly store: CleanStore
  readonly limits?: Partial<ChainLimits>
  /** Default: false. */
  readonly tailReadsOnly?: boolean
  /** Default: none. */
  readonly programRunner?: ProgramRunner
}

/**
 * Makes a replica that belongs to no chain yet. `restore` must bring back what its disk holds before the
 * first step.
 */
export function createReplica(options: ReplicaOptions): Replica {
  return {
    chain: options.chain,
    self: options.self,
    limits: checkLimits({ ...CHAIN_LIMITS, ...options.limits }),
    tailReadsOnly: options.tailReadsOnly ?? false,
    store: options.store,
    programRunner: options.programRunner ?? noPrograms,
    log: new Log(),
    delegations: new Delegations(),
    incarnation: options.incarnation,
    config: null,
    selfCache: { config: null, incarnation: options.incarnation, member: null },
    nowMs: asMillis(0),
    wallMs: asMillis(0),
    leaseUntil: asMillis(0),
    serving: false,
    alive: true,
    storageFailed: false,
    walDurable: NO_SEQ,
    rewrites: 0,
    flushesPending: 0,
    upstreamDurable: NO_SEQ,
    upstream: null,
    downstream: null,
    incoming: null,
    attempts: 0,
    transfers: 0,
    waiters: new ShortLivedMap(),
    waiterBytes: 0,
    waitingReads: [],
    behindReads: [],
    waitingChanges: [],
    changesShown: NO_SEQ,
    changesLookedAt: 0,
    question: null,
    questions: 0,
    barrierNext: false,
    barriers: new Map(),
    sessionHeard: new Map(),
    // It must not begin as a small integer. Its first fraction, a minute later, would change the layout of
    // every replica, and Node.js would compile the whole core again while clients wait.
    sessionsScannedAt: asMillis(0.5),
    lastReport: null,
    reportState: 'member',
    suspects: null,
    parked: [],
    leavingSince: null,
    isOvertaken: false,
    slots: {
      heldRequest: null,
      copied: null,
      question: null,
      sweep: null,
      kept: null,
      queries: 0,
    },
    verdicts: new Verdicts(),
    background: newBackground(),
    unread: null,
    counters: {
      writes: 0,
      localReads: 0,
      versionQueries: 0,
      versionQueryReads: 0,
      barriers: 0,
      barrierReads: 0,
    },
  }
}

/** Returns this replica's member record if the configuration lists this incarnation of it. */
export function selfMember(replica: Replica): Member | null {
  const { config, incarnation, selfCache } = replica
  if (config === null || !replica.alive) return null
  if (selfCache.config === config && selfCache.incarnation === incarnation) return selfCache.member
  const named = memberOf(config, replica.self)
  const member = named?.incarnation === incarnation ? named : null
  replica.selfCache = { config, incarnation, member }
  return member
}

export const isJoiner = (replica: Replica): boolean =>
  replica.alive &&
  replica.config?.joining?.server === replica.self &&
  replica.config.joining.incarnation === replica.incarnation

export const isHead = (replica: Replica): boolean =>
  selfMember(replica) !== null && replica.config?.members[0]?.server === replica.self

/** Whether this replica is a head whose successor may take its place, or has done so unnoticed. */
export const yields = (replica: Replica): boolean => replica.config?.yielding === true && isHead(replica)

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

/** Newest entry that would survive a power cut here, and for which no client has to return a delegation. */
export const durableOf = ({ incoming, walDurable, delegations }: Replica): Seq =>
  incoming === null ? asSeq(Math.min(walDurable, delegations.freeUpTo)) : NO_SEQ

/** Newest entry that would survive a power cut here and at every member above. */
export const chainDurableOf = (replica: Replica): Seq =>
  isHead(replica) ? durableOf(replica) : asSeq(Math.min(durableOf(replica), replica.upstreamDurable))

export const isLeaseValid = (replica: Replica): boolean => replica.nowMs < replica.leaseUntil
