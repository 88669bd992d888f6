import type { ErrorCode } from '../../protocol/errors.ts'
import {
  asMillis,
  type ChainId,
  type Epoch,
  type Millis,
  NO_EPOCH,
  type RequestNumber,
  type SessionId,
} from '../../protocol/ids.ts'
import { ShortLivedMap } from '../../protocol/short-lived-map.ts'
import { ChainSession } from './chain-session.ts'
import type { Operation, Rng } from './events.ts'
import { Health } from './health.ts'
import { type LanePosition, Lanes } from './lanes.ts'
import { type ClientLimits, checkLimits } from './limits.ts'
import type { Phase } from './phases.ts'
import { type CacheLimits, type DelegationTime, ReadCache } from './read-cache.ts'
import { Routing } from './routing.ts'

/** The state of one operation, from its submission until it completes or fails. */
export interface Request {
  readonly operation: Operation
  phase: Phase
  deadlineMs: number
  /** When the current phase times out. */
  wakeAtMs: number
  /** The call number of the attempt in flight, or 0 in the other phases. */
  call: number
  /**
   * Call numbers of earlier attempts that got no answer. Each may still have been applied, and a late answer
   * to it is accepted.
   */
  unanswered: number[] | null
  /** Whether an attempt has failed with an error that leaves its outcome unknown. */
  inDoubt: boolean
  /**
   * Whether the write's slot has moved while the outcome of an earlier attempt is unknown. Only the old chain
   * knows that outcome, so it is asked with a `settle` before the write goes to the new chain.
   */
  settles: boolean
  /** The server of the latest attempt. */
  server: string | null
  sentAtMs: number
  chain: ChainId | null
  /** The chain's epoch at the latest attempt. */
  epoch: Epoch
  /** Number of immediate retries since the last backoff. */
  hops: number
  backoffs: number
  /** For a watch: the servers that no longer have the changes at its position. */
  lostAt: readonly string[]
  session: ChainSession<Request> | null
  sessionId: SessionId | null
  requestNumber: RequestNumber | null
  /** The write's position in each of its lanes. Empty for a request that is not ordered. */
  positions: readonly LanePosition<Request>[]
  lastFailure: { readonly code: ErrorCode; readonly message: string } | null
  /** For an internal `open-session` request: the session that it opens. Null for an application's request. */
  readonly opens: ChainSession<Request> | null
}

interface Refresh {
  readonly call: number
  readonly peer: string
  readonly sentAtMs: number
}

export interface ClientState {
  readonly limits: ClientLimits
  readonly rng: Rng
  /** Whether writes carry an identity, so that they can be tried again. */
  readonly exactlyOnce: boolean
  /** Peers to ask for a map while no server is known, or no known server answers. */
  readonly bootstrap: readonly string[]
  readonly routing: Routing
  readonly health: Health
  /** Servers that have answered that they belong to another cluster. */
  readonly inOtherCluster: Set<string>
  readonly sessions: Map<ChainId, ChainSession<Request>>
  /** Requests, by the call number of each attempt that may still be answered. */
  readonly calls: ShortLivedMap<number, Request>
  readonly waiting: Set<Request>
  readonly lanes: Lanes<Request>
  /** Held writes that are dispatched again at the end of this step. */
  readonly released: Request[]
  /** Sessions whose queued writes may get request numbers at the end of this step. */
  readonly draining: ChainSession<Request>[]
  /** The read cache, or null if caching is off. */
  readonly cache: ReadCache | null
  /** How long the delegations of each replica last, by its server and chain. */
  readonly delegations: Map<string, DelegationTime>
  /** When a suspension of the machine was last detected. Earlier times cannot be compared with later ones. */
  sleptAtMs: number
  nowMs: Millis
  nextCall: number
  outstandingCount: number
  outstandingBytes: number
  refresh: Refresh | null
  mapWanted: boolean
  mapNotBeforeMs: number
  mapAtMs: number
  /** The server that sent the last map, and so will announce new servers. Null if we have no link to it. */
  mapFrom: string | null
  /** Requests for a map that have failed in a row. */
  mapFailures: number
  mapCursor: number
  closed: boolean
}

interface ClientOptions {
  readonly bootstrap: readonly string[]
  readonly rng: Rng
  readonly zone: string | null
  readonly exactlyOnce: boolean
  readonly limits: ClientLimits
  /** The only cluster that this client may read and write. Default: that of the first map. */
  readonly clusterId?: string | undefined
  /** Limits of the read cache. Default: null, no cache. */
  readonly cache?: CacheLimits | null
}

export function createClientState(options: ClientOptions): ClientState {
  const { rng, zone, exactlyOnce, bootstrap } = options
  const limits = checkLimits(options.limits)
  return {
    limits,
    rng,
    exactlyOnce,
    bootstrap,
    routing: new Routing({ zone, rng, clusterId: options.clusterId ?? null }),
    health: new Health(limits.suspectMs),
    inOtherCluster: new Set(),
    sessions: new Map(),
    calls: new ShortLivedMap(),
    waiting: new Set(),
    lanes: new Lanes(),
    released: [],
    draining: [],
    cache: options.cache ? new ReadCache(options.cache) : null,
    delegations: new Map(),
    sleptAtMs: Number.NEGATIVE_INFINITY,
    nowMs: asMillis(0),
    nextCall: 1,
    outstandingCount: 0,
    outstandingBytes: 0,
    refresh: null,
    mapWanted: false,
    mapNotBeforeMs: 0,
    mapAtMs: 0,
    mapFrom: null,
    mapFailures: 0,
    // Clients that start together must not all ask the same server.
    mapCursor: Math.floor(rng.next() * bootstrap.length),
    closed: false,
  }
}

const NOBODY: readonly string[] = []
const NO_POSITIONS: readonly LanePosition<Request>[] = []

export const createRequest = (
  state: ClientState,
  operation: Operation,
  opens: ChainSession<Request> | null,
): Request => ({
  operation,
  phase: 'backing-off',
  deadlineMs: state.nowMs + operation.timeoutMs,
  wakeAtMs: 0,
  call: 0,
  unanswered: null,
  inDoubt: false,
  settles: false,
  server: null,
  sentAtMs: 0,
  chain: null,
  epoch: NO_EPOCH,
  hops: 0,
  backoffs: 0,
  lostAt: NOBODY,
  session: null,
  sessionId: null,
  requestNumber: null,
  positions: NO_POSITIONS,
  lastFailure: null,
  opens,
})

export function sessionOf(state: ClientState, chain: ChainId): ChainSession<Request> {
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
export const mayHaveHappened = (request: Request): boolean =>
  request.operation.type === 'write' &&
  (request.inDoubt || request.phase === 'in-flight' || request.unanswered !== null)
