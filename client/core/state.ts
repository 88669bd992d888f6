import type { CacheRefusal, Failure } from '../../protocol/commands.ts'
import type { StoreError } from '../../protocol/errors.ts'
import {
  asMillis,
  type ChainId,
  type Epoch,
  type Millis,
  NO_EPOCH,
  type RequestId,
  type SessionId,
  type SessionRequestNumber,
} from '../../protocol/ids.ts'
import { ShortLivedMap } from '../../protocol/short-lived-map.ts'
import { ChainSession } from './chain-session.ts'
import { type EarlyAnswerOptions, EarlyAnswers } from './early-answers.ts'
import {
  type ClientOutbox,
  type ClientRng,
  type MirrorHandle,
  NO_CALL,
  type OperationResult,
  type SubmittedOperation,
} from './events.ts'
import { ServerHealthTracker } from './health.ts'
import { HotKeys } from './hot-keys.ts'
import { type LanePosition, Lanes } from './lanes.ts'
import { type ClientLimits, checkClientLimits } from './limits.ts'
import { LockPace } from './lock-pace.ts'
import type { MirrorItem } from './mirrors/item.ts'
import type { MirrorItems } from './mirrors/items.ts'
import { Outages } from './outages.ts'
import type { RequestPhase } from './phases.ts'
import { type CacheableRead, type CacheLimits, type DelegationExpiry, ReadCache } from './read-cache.ts'
import { RequestRouter } from './routing.ts'

/** The state of one operation, from its submission until it completes or fails. */
export interface PendingRequest {
  readonly operation: SubmittedOperation
  phase: RequestPhase
  deadlineMs: number
  /** How often the deadline was extended (`unheard-writes.ts`). */
  extensions: number
  /** When the request's current wait ends, for example the wait for a reply or for the end of a backoff. */
  wakeAtMs: number
  /** When the attempt in flight times out. */
  attemptUntilMs: number
  /** The attempts of a read that were hedged (the read was also sent to another replica), oldest first. */
  hedged: readonly SentAttempt[]
  /** The id of the attempt in flight, which the server's reply repeats, or `NO_CALL` if there is none. */
  call: number
  /**
   * The ids of earlier attempts that got no answer, or null if there are none. Each may still have been
   * applied, and a late answer to it is accepted.
   */
  unanswered: number[] | null
  /** Whether an attempt has failed with an error that leaves its outcome unknown. */
  inDoubt: boolean
  /**
   * Whether the next attempt is a `settle` command, which only asks the chain what became of the earlier
   * attempts. It is needed, for example, if the key has moved to another chain while an attempt is
   * unanswered. Sending the write straight to the new chain could apply it twice.
   */
  isSettling: boolean
  /** The server of the latest attempt. */
  server: string | null
  sentAtMs: number
  chain: ChainId | null
  /** The chain's epoch at the latest attempt. */
  epoch: Epoch
  /** Number of immediate retries since the last backoff. */
  immediateRetries: number
  /** How often the request has backed off. */
  backoffs: number
  /** The servers that have already discarded the changes that this request of a watch asks for. */
  serversWithoutChanges: readonly string[]
  session: ChainSession<PendingRequest> | null
  /** The session id and request number are the *identity* of a write. They are null while it has none. */
  sessionId: SessionId | null
  requestNumber: SessionRequestNumber | null
  /** Whether the write was admitted to the send window of `session`. */
  isInWindow: boolean
  /** The bytes that the write takes in the send window. A `held` message from the head frees them early. */
  windowBytes: number
  /** The write's position in each of its lanes (see `lanes.ts`). Empty if the request is not ordered. */
  positions: readonly LanePosition<PendingRequest>[]
  lastFailure: Omit<Failure, 'type'> | null
  /** The refusal of an earlier write in its lanes, if a forwarder must pass it on for this write too. */
  inheritedRefusal: PendingRequest['lastFailure']
  /** The session that an internal `open-session` request opens. It is null for all other requests. */
  readonly sessionToOpen: ChainSession<PendingRequest> | null
  /** The result or error of a mirror's own read. It is null until the read ends, and for other requests. */
  outcome: OperationResult | StoreError | null
}

export interface SentAttempt {
  readonly call: number
  readonly server: string
  readonly sentAtMs: number
}

/** A read that no caller waits for. It only fetches a delegation. */
export interface CacheFill extends SentAttempt {
  readonly chain: ChainId
  readonly command: CacheableRead
}

/** The condition of a mirror, and the error that has caused it. Only `current` and `cut-off` have a copy. */
export type MirrorCondition =
  | { readonly type: 'opening' | 'current'; readonly error: null }
  | { readonly type: 'cut-off' | 'no-copy' | 'closed'; readonly error: StoreError }

/** A copy of all keys with one prefix, which answers strong reads. `mirrors/mirror.ts` implements it. */
export interface ClientMirror {
  readonly handle: MirrorHandle
  /** The newest known state of each key. The items stay while the keys are read again after a slot move. */
  readonly items: MirrorItems
  /** The memory that counts against `bytesMax`. It grows while the first copy is being read. */
  readonly neededBytes: number
  readonly condition: MirrorCondition
  /** Whether `items` has all keys. Otherwise a key that it lacks may exist. */
  readonly hasCopy: boolean
  /** Whether the mirror knows the chain of every slot. */
  readonly hasAllSlots: boolean
  /** When the copy was last known to be current, by the monotonic clock. */
  readonly currentAtMs: number
  /** Why the mirror must drop its copy at the end of this event, or null. */
  error: StoreError | null
  /** Why a head has refused the last delegation, or null. */
  readonly refusal: CacheRefusal | null
  /** Whether strong reads are so frequent that a delegation pays: a single one would never get its answer from it. */
  isBeingRead(state: ClientState): boolean
  /** Whether the head of a chain paces its mirrors. Reads that any replica can answer then avoid it. */
  isPacedBy(chain: ChainId): boolean
  /** Answers the application's `sync` in constant time. @returns false if the chains must be asked. */
  trySync(nowMs: number): boolean
  /**
   * Answers a strong read of the key with this name. A name is a key without the prefix.
   *
   * @returns null if the key is absent, and undefined if the chain must be asked.
   */
  find(name: string, nowMs: number): MirrorItem | null | undefined
  /** Takes a strong `get` of one key of the prefix, or a `scan`, which stands for all keys at once. */
  onRead(state: ClientState, request: PendingRequest, out: ClientOutbox): void
  /** Tells the mirror that a read which `onRead` has taken has ended. Other reads may share its outcome. */
  onReadEnded(
    state: ClientState,
    request: PendingRequest,
    outcome: OperationResult | StoreError,
    out: ClientOutbox,
  ): void
  /** Handles the answers to the mirror's own reads, and sends the next ones. It also runs at each tick. */
  advance(state: ClientState, out: ClientOutbox): void
  /** Returns the delegation of one chain, or of all. The mirror goes on, and asks for new ones. */
  returnDelegation(state: ClientState, out: ClientOutbox, chain?: ChainId | null): void
  /** Ends the mirror for good, and frees its memory. Reads that are on their way to a chain go on. */
  end(state: ClientState, error: StoreError, out: ClientOutbox): void
}

interface MapRequest {
  readonly call: number
  readonly peer: string
  readonly sentAtMs: number
}

export interface ClientState {
  readonly limits: ClientLimits
  readonly rng: ClientRng
  /**
   * Whether writes carry a session id and a request number. The head recognises a repeated write by them, so
   * a retry is safe.
   */
  readonly exactlyOnce: boolean
  /** Whether a message can be lost without a `down` event, as over NATS. */
  readonly mayLoseMessages: boolean
  /** Whether this client passes on the requests of a server's Redis or HTTP clients. */
  readonly isForwarder: boolean
  /** When a server last refused a request as overdue. */
  overdueAtMs: number
  /**
   * The servers that were given to `connect`. They are asked for the cluster map while no other server is
   * known, or no known server answers.
   */
  readonly bootstrap: readonly string[]
  readonly routing: RequestRouter
  readonly health: ServerHealthTracker
  readonly outages: Outages
  readonly hotKeys: HotKeys
  readonly lockPace: LockPace
  readonly earlyAnswers: EarlyAnswers
  /** Servers that have answered that they belong to another cluster. */
  readonly inOtherCluster: Set<string>
  /** The servers that have refused the password and have not answered since, each with its refusal. */
  readonly loginRefusals: Map<string, NonNullable<PendingRequest['lastFailure']>>
  readonly sessions: Map<ChainId, ChainSession<PendingRequest>>
  /**
   * The request of each attempt that may still be answered, by the attempt's id. A reply repeats that id as
   * `call`.
   */
  readonly calls: ShortLivedMap<number, PendingRequest>
  /** The requests that are not in flight: they are queued, blocked, or backing off. */
  readonly waiting: Set<PendingRequest>
  /** The unfinished requests that their callers may abort. */
  readonly abortable: Map<RequestId, PendingRequest>
  readonly lanes: Lanes<PendingRequest>
  /**
   * Writes that waited for an earlier write, and may now be able to proceed. They are dispatched again once
   * the current event has been handled.
   */
  readonly unblocked: PendingRequest[]
  /**
   * Sessions in which a request number or room in the send window has become free. Their queued writes are
   * sent once the current event has been handled.
   */
  readonly draining: ChainSession<PendingRequest>[]
  /** The read cache, or null if caching is off. */
  readonly cache: ReadCache | null
  /**
   * The expiry time of the delegations (leases on cached keys) that each replica has granted. A replica is
   * looked up by the names of its server and its chain.
   */
  readonly delegations: Map<string, DelegationExpiry>
  /** The unanswered reads that only fetch a delegation, by their calls, oldest first. */
  readonly cacheFills: Map<number, CacheFill>
  readonly mirrors: Map<MirrorHandle, ClientMirror>
  /** The mirrors that have something to do once the current event has been handled. */
  readonly dueMirrors: Set<MirrorHandle>
  /**
   * A delegation or a mirror's listing that was requested up to this time is not trusted. It is set when the
   * machine was suspended, which stops the clock, and when the cluster has a new generation or history.
   */
  distrustedAtMs: number
  nowMs: Millis
  /** The time of the last tick that has been handled. */
  tickedAtMs: number
  /** The id of the next attempt or other message that expects a reply. Ids begin at 1. */
  nextCall: number
  /** The number and the size of the unfinished requests, without those that open a session. */
  outstandingCount: number
  outstandingBytes: number
  /** The unanswered request for a cluster map, or null. */
  mapRequest: MapRequest | null
  /** Whether to ask for a map as soon as `mapNotBeforeMs` has come. */
  mapWanted: boolean
  mapNotBeforeMs: number
  /** When the last map that we asked for arrived. */
  mapAtMs: number
  /** The server that sent the last map, and so will announce new servers. Null if it is not connected. */
  mapFrom: string | null
  /** The number of requests for a map that have failed in a row. */
  mapFailures: number
  /** The position of the round-robin over the servers that are asked for a map. */
  mapCursor: number
  /** When the members of each chain were last asked for the map, because one of them was silent. */
  readonly membersAskedAtMs: Map<ChainId, number>
  /**
   * Why a client that was returned before it had a map still has none. Otherwise null. The runtime looks for
   * the cluster meanwhile. With the code `TIMEOUT`, requests wait; with any other, they fail.
   */
  startFailure: PendingRequest['lastFailure']
  closed: boolean
  /** Whether the client is closed, but still lets its earlier writes finish. */
  isFinishingWrites: boolean
}

interface ClientOptions extends EarlyAnswerOptions {
  readonly bootstrap: readonly string[]
  readonly rng: ClientRng
  readonly zone: string | null
  readonly site?: string | undefined
  readonly exactlyOnce: boolean
  /** Default: true. */
  readonly mayLoseMessages?: boolean
  /** Default: false. */
  readonly isForwarder?: boolean
  readonly limits: ClientLimits
  /** The only cluster that this client may read and write. Default: that of the first map. */
  readonly clusterId?: string | undefined
  /** Limits of the read cache. Default: null, no cache. */
  readonly cache?: CacheLimits | null
}

export function createClientState(options: ClientOptions): ClientState {
  const { rng, zone, site, exactlyOnce, bootstrap } = options
  const limits = checkClientLimits(options.limits)
  const health = new ServerHealthTracker(limits.suspectMs)
  return {
    limits,
    rng,
    exactlyOnce,
    mayLoseMessages: options.mayLoseMessages ?? true,
    isForwarder: options.isForwarder ?? false,
    overdueAtMs: Number.NEGATIVE_INFINITY,
    bootstrap,
    routing: new RequestRouter({ zone, site, rng, clusterId: options.clusterId ?? null }),
    health,
    outages: new Outages(),
    hotKeys: new HotKeys(health, !options.cache),
    lockPace: new LockPace(),
    earlyAnswers: new EarlyAnswers(options),
    inOtherCluster: new Set(),
    loginRefusals: new Map(),
    sessions: new Map(),
    calls: new ShortLivedMap(),
    waiting: new Set(),
    abortable: new Map(),
    lanes: new Lanes(),
    unblocked: [],
    draining: [],
    cache: options.cache ? new ReadCache(options.cache) : null,
    delegations: new Map(),
    cacheFills: new Map(),
    mirrors: new Map(),
    dueMirrors: new Set(),
    distrustedAtMs: Number.NEGATIVE_INFINITY,
    nowMs: asMillis(0),
    tickedAtMs: 0,
    nextCall: 1,
    outstandingCount: 0,
    outstandingBytes: 0,
    mapRequest: null,
    mapWanted: false,
    mapNotBeforeMs: 0,
    mapAtMs: 0,
    mapFrom: null,
    mapFailures: 0,
    // Start at a random address. Otherwise clients that start together would all ask the same server for the
    // cluster map.
    mapCursor: Math.floor(rng.next() * bootstrap.length),
    membersAskedAtMs: new Map(),
    startFailure: null,
    closed: false,
    isFinishingWrites: false,
  }
}

const NO_SERVERS: readonly string[] = []
const NO_ATTEMPTS: readonly SentAttempt[] = []
const NO_POSITIONS: readonly LanePosition<PendingRequest>[] = []

export const createPendingRequest = (
  state: ClientState,
  operation: SubmittedOperation,
  sessionToOpen: ChainSession<PendingRequest> | null,
): PendingRequest => ({
  operation,
  phase: 'backing-off',
  deadlineMs: state.nowMs + operation.timeoutMs,
  extensions: 0,
  wakeAtMs: 0,
  attemptUntilMs: 0,
  hedged: NO_ATTEMPTS,
  call: NO_CALL,
  unanswered: null,
  inDoubt: false,
  isSettling: false,
  server: null,
  sentAtMs: 0,
  chain: null,
  epoch: NO_EPOCH,
  immediateRetries: 0,
  backoffs: 0,
  serversWithoutChanges: NO_SERVERS,
  session: null,
  sessionId: null,
  requestNumber: null,
  isInWindow: false,
  windowBytes: 0,
  positions: NO_POSITIONS,
  lastFailure: null,
  inheritedRefusal: null,
  sessionToOpen,
  outcome: null,
})

export function setClientTime(state: ClientState, nowMs: Millis): void {
  state.nowMs = nowMs
  state.health.setNow(nowMs)
}

/** Whether the client's limits allow one more request of this size. */
export const hasRoomForRequest = (
  { limits, outstandingCount, outstandingBytes }: ClientState,
  bytes: number,
): boolean =>
  outstandingCount < limits.outstandingMax && outstandingBytes + bytes <= limits.outstandingBytesMax

export const isUrgentWrite = (operation: SubmittedOperation): boolean =>
  operation.type === 'write' && operation.lockStep === 'renew'

/** Whether writes carry an identity, keep their order, and may be retried. That needs a leader. */
export const usesWriteSessions = ({ exactlyOnce, routing }: ClientState): boolean =>
  exactlyOnce && !routing.isLeaderless

export function getChainSession(state: ClientState, chain: ChainId): ChainSession<PendingRequest> {
  let session = state.sessions.get(chain)
  if (session === undefined) {
    session = new ChainSession(state.limits.sessionWindowMax)
    state.sessions.set(chain, session)
  }
  return session
}

/**
 * Whether a write may have been applied: an attempt is in flight, was never answered, or failed with an
 * unknown outcome.
 */
export const mayWriteHaveBeenApplied = (request: PendingRequest): boolean =>
  request.operation.type === 'write' &&
  (request.inDoubt || request.phase === 'in-flight' || request.unanswered !== null)
