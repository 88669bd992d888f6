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

/** An operation on its way, from its submission to its end. */
export interface Request {
  readonly operation: Operation
  phase: Phase
  deadlineMs: number
  /** When the request has been in its phase for too long. */
  wakeAtMs: number
  /** Number of the try under way; 0 in the other phases. */
  call: number
  /**
   * Numbers of earlier tries without an answer. Each may still have taken effect, and its answer still
   * counts.
   */
  unanswered: number[] | null
  /** Whether a try has ended in a way that does not tell whether it took effect. */
  inDoubt: boolean
  /**
   * Whether its slot has moved while nobody knows whether an earlier try took effect. Only the chain that was
   * asked first can tell, so that one is asked, before the write goes to the new chain.
   */
  settles: boolean
  /** Where the latest try went. */
  server: string | null
  sentAtMs: number
  chain: ChainId | null
  /** The chain's epoch at the latest try. */
  epoch: Epoch
  /** How often it went to another replica at once since it last waited. */
  hops: number
  backoffs: number
  /** Servers that no longer keep the position to watch from. */
  lostAt: readonly string[]
  session: ChainSession<Request> | null
  sessionId: SessionId | null
  requestNumber: RequestNumber | null
  /** Where a write stands in its lanes. It is empty for a request that keeps no order. */
  positions: readonly LanePosition<Request>[]
  lastFailure: { readonly code: ErrorCode; readonly message: string } | null
  /** The session that this request opens for the client itself. Null: it is an application's request. */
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
  /** Servers that now belong to another cluster, as they have said. */
  readonly inOtherCluster: Set<string>
  readonly sessions: Map<ChainId, ChainSession<Request>>
  /** Requests by the number of each try that may still be answered. */
  readonly calls: ShortLivedMap<number, Request>
  readonly waiting: Set<Request>
  readonly lanes: Lanes<Request>
  /** Held writes that try again at the end of this step. */
  readonly released: Request[]
  /** Sessions whose queued writes may get numbers at the end of this step. */
  readonly draining: ChainSession<Request>[]
  /** Answers that this client may repeat by itself; null: it asks a replica each time. */
  readonly cache: ReadCache | null
  /** How long the delegations of each replica last, by its server and chain. */
  readonly delegations: Map<string, DelegationTime>
  /** When the machine was last seen to have slept. Earlier times cannot be compared with later ones. */
  sleptAtMs: number
  nowMs: Millis
  nextCall: number
  outstandingCount: number
  outstandingBytes: number
  refresh: Refresh | null
  mapWanted: boolean
  mapNotBeforeMs: number
  mapAtMs: number
  /** The server that gave the last map, and so will tell of new servers. Null: there is no link to one. */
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
  /** Default: null, it keeps nothing. */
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
 * Whether a write may have taken effect: a try is under way, was never answered, or was answered without a
 * verdict.
 */
export const mayHaveHappened = (request: Request): boolean =>
  request.operation.type === 'write' &&
  (request.inDoubt || request.phase === 'in-flight' || request.unanswered !== null)
