/**
 * Takes a request through its attempts, in four steps:
 * 1. `dispatchRequest` finds its chain, and chooses a server. A write may first have to wait in a queue.
 * 2. `sendRequestAttempt` sends one attempt. `step.ts` handles the reply, or the lack of one.
 * 3. `backOffBeforeRetry` schedules the next attempt.
 * 4. `completeRequest` or `failRequest` ends the request, and frees what it has held.
 */
import type { ClientToServerMessage } from '../../protocol/client-messages.ts'
import { keysOfCommand } from '../../protocol/command-keys.ts'
import { type Failure, STRONG_READ_OPTIONS, type WriteCommand } from '../../protocol/commands.ts'
import { StoreError } from '../../protocol/errors.ts'
import { asSessionId, asVersion, type ChainId, type RequestId, type ServerId } from '../../protocol/ids.ts'
import { unreachable } from '../../protocol/invariants.ts'
import { withJitter } from '../../protocol/jitter.ts'
import { slotOfKey } from '../../protocol/slots.ts'
import type { ChainSession } from './chain-session.ts'
import { keyOfStrongGet, seekDelegation } from './delegated-reads.ts'
import { describeOperationForError } from './describe-operation.ts'
import {
  type ClientOutbox,
  NO_CALL,
  type OperationResult,
  type ReadOperation,
  type SubmittedOperation,
  type WriteOperation,
} from './events.ts'
import { chooseMemberForWrite } from './leaderless-writes.ts'
import { requestClusterMapIfDue } from './map-refresh.ts'
import { findLockout } from './refused-logins.ts'
import type { ChainRoute } from './routing.ts'
import {
  type ClientMirror,
  type ClientState,
  createPendingRequest,
  getChainSession,
  isUrgentWrite,
  mayWriteHaveBeenApplied,
  type PendingRequest,
  type SentAttempt,
  usesWriteSessions,
} from './state.ts'
import { isUnheard } from './unheard-writes.ts'
import {
  blockBehindEarlierWrite,
  buildWriteRequestIdentity,
  everyPrecedingWrite,
  hasLowerRequestNumber,
  isEarlierWriteInFlight,
  unblockNextWrites,
  willHaveLowerRequestNumber,
} from './write-order.ts'

/** The id of the client's internal requests, which no caller waits for. */
export const INTERNAL_REQUEST_ID = 0 as RequestId

/** This bound only keeps the power of 2 small. `backoffMaxMs` limits a backoff much earlier. */
const BACKOFF_DOUBLINGS_MAX = 16

const ASK_FOR_DELEGATION = { delegate: true } as const
const NO_DELEGATION = { delegate: false } as const

const TOO_MANY_WRITES = {
  code: 'OVERLOADED',
  message: 'more writes wait than the chain can take within their timeout',
} as const

/**
 * Sends a request to the server that the newest map names. If that is not possible yet, the request waits.
 */
export function dispatchRequest(state: ClientState, request: PendingRequest, out: ClientOutbox): void {
  // While the servers refuse our login, the next tick fails the request. If it failed at once, a caller's
  // retry loop would block the event loop.
  if (findLockout(state) !== null) return backOffBeforeRetry(state, request, { requestsMap: false }, out)
  const { operation, inheritedRefusal } = request
  if (inheritedRefusal !== null && !mayWriteHaveBeenApplied(request))
    return failRequest(state, request, inheritedRefusal, out)
  switch (operation.type) {
    case 'status':
      sendRequestAttempt(state, request, operation.server, out)
      break
    case 'read':
      if (routeToChain(state, request, operation, out)) dispatchRead(state, request, operation, out)
      break
    case 'write':
      if (routeToChain(state, request, operation, out)) dispatchWrite(state, request, out)
      break
    default:
      unreachable(operation)
  }
}

/**
 * Assigns the request to the chain that the newest map names. A write that must first settle stays with its
 * old chain.
 *
 * @returns false if the request cannot be sent now. This function has then made it back off, or failed it.
 */
function routeToChain(
  state: ClientState,
  request: PendingRequest,
  operation: ReadOperation | WriteOperation,
  out: ClientOutbox,
): boolean {
  const { destination } = operation
  const chain = destination.type === 'chain' ? destination.chain : state.routing.chainOfSlot(destination.slot)
  if (chain === null || state.routing.route(chain) === null) {
    backOffBeforeRetry(state, request, { requestsMap: true }, out)
    return false
  }
  if (
    destination.type === 'chain' &&
    (state.routing.endOf(chain) !== null || haveSlotsMoved(state, operation, chain))
  ) {
    failRequest(state, request, { code: 'WRONG_CHAIN', message: `slots were moved to or from ${chain}` }, out)
    return false
  }
  const crossChainMessage =
    request.lastFailure?.code === 'WRONG_CHAIN' ? whyKeysCrossChains(state, operation) : null
  const needsOtherChain = chain !== request.chain || crossChainMessage !== null
  // The key may have moved to another chain while an earlier attempt of this write is unanswered. The new
  // chain does not know that attempt, so it could apply the write a second time. So first send a `settle`
  // command, which asks the old chain whether it has applied the write. A write that has begun to
  // settle goes on with that, because the head may still hold its first attempt.
  // Mutant: retry-elsewhere
  request.isSettling =
    (needsOtherChain || request.isSettling) && request.sessionId !== null && mayWriteHaveBeenApplied(request)
  if (request.isSettling && state.routing.endOf(request.chain) !== null) {
    const message = `${request.chain} was removed, so the result of an earlier try is unknown`
    failRequest(state, request, { code: 'SESSION_EXPIRED', message }, out)
    return false
  }
  if (request.isSettling) return true
  if (crossChainMessage !== null) {
    failRequest(state, request, { code: 'CROSS_CHAIN', message: crossChainMessage }, out)
    return false
  }
  if (needsOtherChain) assignToChain(state, request, chain)
  return true
}

/**
 * Assigns a request to a chain. A write loses its request number, and will get a new one in the session with
 * that chain. It keeps its order relative to the client's other writes.
 */
// Mutant: order-ends-at-chain
export function assignToChain(state: ClientState, request: PendingRequest, chain: ChainId): void {
  releaseAdmission(state, request)
  request.chain = chain
  request.session = getChainSession(state, chain)
}

/**
 * Whether keys have moved to or from this chain since a scan or watch chose it. The caller must then choose
 * its chains again from the newer map.
 */
const haveSlotsMoved = (
  { routing }: ClientState,
  { command }: ReadOperation | WriteOperation,
  chain: ChainId,
): boolean =>
  (command.type === 'scan' || command.type === 'changes') &&
  command.lastMove !== undefined &&
  command.lastMove !== routing.lastMoveOf(chain)

/** Returns an error message if a command's keys now belong to different chains, otherwise null. */
function whyKeysCrossChains(
  { routing }: ClientState,
  { command }: ReadOperation | WriteOperation,
): string | null {
  const [first, ...others] = command.type === 'changes' ? [] : keysOfCommand(command).map(slotOfKey)
  if (first === undefined) return null
  const other = others.find((slot) => routing.chainOfSlot(slot) !== routing.chainOfSlot(first))
  if (other === undefined) return null
  return `slots ${first} and ${other} belong to different chains since slots were moved; give all keys one {tag}`
}

/**
 * Sends a read to a replica, or backs off if there is none. Only a read that has not failed yet is redirected
 * to the tail because its key is hot, or asks for a delegation of its key.
 */
function dispatchRead(
  state: ClientState,
  request: PendingRequest,
  operation: ReadOperation,
  out: ClientOutbox,
): void {
  const route = request.chain === null ? null : state.routing.route(request.chain)
  const failedServer = request.lastFailure === null ? null : request.server
  state.routing.planNextRead(state)
  const key = failedServer === null ? keyOfStrongGet(operation) : null
  const hotKeyTail = route && key !== null ? state.hotKeys.redirect(key, route, operation.policy) : null
  // In a long outage a read is not hedged, so successive reads try each replica in turn.
  const isOutage = state.outages.pauseMs(request, state.nowMs) > 0
  const server =
    route &&
    (headForMirror(state, operation, route, failedServer) ??
      namedServer(operation, route, failedServer) ??
      (isOutage ? state.routing.chooseAnyReader(route, operation.policy) : hotKeyTail) ??
      state.routing.chooseReader(
        route,
        operation.policy,
        state.health,
        failedServer ?? crowdedHead(state, operation, route),
      ))
  if (route === null || server === null) return backOffBeforeRetry(state, request, { requestsMap: true }, out)
  request.epoch = route.config.epoch
  const head = failedServer === null ? seekDelegation(state, operation, { route, server }, out) : null
  if (head === null) sendRequestAttempt(state, request, server, out)
  else sendRequestAttempt(state, request, head, out, ASK_FOR_DELEGATION)
}

const namedServer = (
  { server }: ReadOperation,
  route: ChainRoute,
  failedServer: string | null,
): ServerId | null =>
  server !== undefined && failedServer === null && route.allReaders.includes(server) ? server : null

/** Returns the head if this is a mirror's read, and the head has a crowd of mirrors to serve. */
const crowdedHead = (
  state: ClientState,
  operation: ReadOperation,
  { config, head }: ChainRoute,
): ServerId | null => (mirrorOfOperation(state, operation)?.isPacedBy(config.chain) ? head : null)

/** Whether this is a mirror's request for a delegation. Its other requests have no round, or round 0. */
export const asksForPrefixDelegation = (operation: SubmittedOperation): boolean =>
  operation.type === 'read' &&
  operation.command.type === 'changes' &&
  (operation.command.mirror?.round ?? 0) > 0

/**
 * Returns the head if a mirror asks for a delegation. Writes wait for that request, so it goes to the head
 * even if the head is slow. While the head is down, another replica keeps the mirror up to date.
 */
function headForMirror(
  { health }: ClientState,
  operation: ReadOperation,
  { head, allReaders }: ChainRoute,
  failedServer: string | null,
): ServerId | null {
  if (!asksForPrefixDelegation(operation) || head === null) return null
  return head !== failedServer && allReaders.includes(head) && !health.isSuspect(head) ? head : null
}

/**
 * Sends a write to the head of its chain. The write first gets a request number in the client's session, by
 * which the head recognises a retry. It must not overtake the writes that are ordered before it
 * (`write-order.ts`). A write that has to wait at one of these steps is dispatched again later.
 */
function dispatchWrite(state: ClientState, request: PendingRequest, out: ClientOutbox): void {
  const { chain, session } = request
  const route = chain === null ? null : state.routing.route(chain)
  if (route === null || session === null || chain === null)
    return backOffBeforeRetry(state, request, { requestsMap: true }, out)

  // 1. Give up a number that has become too low. If an attempt with that number may have been applied, a new
  //    number could apply the write twice. Then only ask the chain what became of that attempt.
  if (hasOutdatedNumber(request, session)) {
    if (mayWriteHaveBeenApplied(request)) request.isSettling = true
    else releaseAdmission(state, request)
  }

  // 2. Take a number and room in the send window, after the earlier writes have taken theirs.
  if (needsNumber(state, request, session)) {
    if (!everyPrecedingWrite(request, willHaveLowerRequestNumber))
      return blockBehindEarlierWrite(state, request)
    if (session.mustQueue) return enqueue(state, request, session, chain, out)
    admit(state, request, session)
  } else if (!usesWriteSessions(state) && !request.isInWindow && !isUrgentWrite(request.operation)) {
    if (session.queue.length > 0 || session.window.isFull) return enqueue(state, request, session, chain, out)
    admit(state, request, session)
  }

  // 3. Wait until the earlier writes are in flight, or the head would refuse this one.
  if (namesEarlierWrites(request) && !everyPrecedingWrite(request, isEarlierWriteInFlight))
    return blockBehindEarlierWrite(state, request)

  // 4. Send the write, and let the writes behind it follow.
  const server = route.isLeaderless ? chooseMemberForWrite(state, request, route, out) : route.head
  // A write is not queued for a server that refuses the login, so that its failure stays definite.
  const refusal = server === null ? undefined : state.loginRefusals.get(server)
  if (refusal !== undefined) request.lastFailure = refusal
  if (server === null || refusal !== undefined)
    return backOffBeforeRetry(state, request, { requestsMap: true }, out)
  request.epoch = route.config.epoch
  sendRequestAttempt(state, request, server, out)
  state.earlyAnswers.onWriteSent(state, request, route, out)
  unblockNextWrites(state, request)
}

/**
 * Handles a session that the chain has expired, or the client has abandoned. The write is retried in a new
 * session, unless one of its attempts may have been applied.
 */
export function onSessionExpired(state: ClientState, request: PendingRequest, out: ClientOutbox): void {
  const { session, sessionId } = request
  if (session !== null && session.id === sessionId) session.id = null
  if (mayWriteHaveBeenApplied(request)) {
    const message = 'its session expired, so the result of an earlier try is unknown'
    return failRequest(state, request, { code: 'SESSION_EXPIRED', message }, out)
  }
  releaseAdmission(state, request)
  dispatchRequest(state, request, out)
}

/**
 * Whether the next attempt names the writes that the head must execute before it. An attempt without a
 * request number cannot do so, and a `settle` command does not need to.
 */
const namesEarlierWrites = (request: PendingRequest): boolean =>
  request.requestNumber !== null && !request.isSettling

/**
 * Whether a write has a request number, but needs a higher one. That happens in two cases:
 * - An earlier write, which must be applied first, has lost its number or has got a higher one.
 * - The write has waited so long that it would soon block all new writes. A session may use only a limited
 *   range of numbers above its lowest unanswered one.
 */
function hasOutdatedNumber(request: PendingRequest, session: ChainSession<PendingRequest>): boolean {
  if (request.requestNumber === null || request.isSettling) return false
  return !everyPrecedingWrite(request, hasLowerRequestNumber) || session.isStalledBy(request.requestNumber)
}

/**
 * Whether a write still needs a request number, by which the head recognises a retry. A read-only transaction
 * is safe to retry without a number. But it gets one if the user may open a session, because the number also
 * orders the transaction after earlier writes.
 */
const needsNumber = (
  state: ClientState,
  request: PendingRequest,
  session: ChainSession<PendingRequest>,
): boolean =>
  usesWriteSessions(state) &&
  request.sessionToOpen === null &&
  request.requestNumber === null &&
  !isUrgentWrite(request.operation) &&
  (session.mayOpen || !onlyReads(request))

const onlyReads = ({ operation }: PendingRequest): boolean =>
  operation.type === 'write' &&
  operation.command.type === 'transaction' &&
  operation.command.writes.length === 0

/** Gives a write its room in the send window, and a request number if the client uses sessions. */
function admit(state: ClientState, request: PendingRequest, session: ChainSession<PendingRequest>): void {
  request.isInWindow = true
  request.windowBytes = state.lockPace.windowBytes(request.operation, state.nowMs)
  session.window.usedBytes += request.windowBytes
  if (!usesWriteSessions(state)) return
  request.sessionId = session.id
  request.requestNumber = session.takeNumber()
}

/** Lets a write wait until `drainQueue` admits it. Opens the session if it is needed and not open. */
function enqueue(
  state: ClientState,
  request: PendingRequest,
  session: ChainSession<PendingRequest>,
  chain: ChainId,
  out: ClientOutbox,
): void {
  request.wakeAtMs = request.deadlineMs
  request.phase = 'queued'
  state.waiting.add(request)
  session.queue.push(request)
  if (session.id === null && usesWriteSessions(state))
    openSession(state, { session, chain, deadlineMs: request.deadlineMs }, out)
}

/**
 * Opens this client's session with a chain, by sending an internal request. The chain's queued writes wait
 * for that session. If the request is already pending, its deadline is extended to `deadlineMs`.
 */
function openSession(
  state: ClientState,
  {
    session,
    chain,
    deadlineMs,
  }: { session: ChainSession<PendingRequest>; chain: ChainId; deadlineMs: number },
  out: ClientOutbox,
): void {
  if (session.opening !== null) {
    session.opening.deadlineMs = Math.max(session.opening.deadlineMs, deadlineMs)
    return
  }
  const operation: WriteOperation = {
    type: 'write',
    id: INTERNAL_REQUEST_ID,
    destination: { type: 'chain', chain },
    command: { type: 'open-session' },
    timeoutMs: deadlineMs - state.nowMs,
    bytes: 0,
  }
  session.opening = createPendingRequest(state, operation, session)
  dispatchRequest(state, session.opening, out)
}

/**
 * Runs after each event, and dispatches the waiting writes that may now be able to proceed. Sending one write
 * may unblock the next, thousands in a row, so this uses a loop instead of recursion.
 */
export function dispatchUnblockedWrites(state: ClientState, out: ClientOutbox): void {
  const { unblocked, draining } = state
  while (unblocked.length > 0 || draining.length > 0) {
    const request = unblocked.pop()
    const session = request === undefined ? draining.pop() : undefined
    if (request?.phase === 'blocked' && state.waiting.has(request)) dispatchRequest(state, request, out)
    if (session !== undefined) drainQueue(state, session, out)
  }
}

/**
 * Admits the session's queued writes and sends them, for as long as the session has room. A write that has
 * waited too long to be answered in time fails with OVERLOADED, if the window is half full and the newest
 * queued write still has enough time.
 */
function drainQueue(state: ClientState, session: ChainSession<PendingRequest>, out: ClientOutbox): void {
  const isLate = ({ deadlineMs, operation }: PendingRequest) =>
    deadlineMs - state.nowMs < session.window.neededMs(operation.timeoutMs)
  while ((session.id !== null || !usesWriteSessions(state)) && session.queue.length > 0 && session.hasRoom) {
    const request = session.queue.shift()
    if (request === undefined || !state.waiting.has(request)) continue // the write has failed meanwhile
    const isShed = session.window.isHalfFull && isLate(request) && !isLate(session.queue.at(-1) ?? request)
    if (isShed && !isUnheard(request, out)) {
      failRequest(state, request, TOO_MANY_WRITES, out)
      continue
    }
    admit(state, request, session)
    dispatchRequest(state, request, out)
  }
}

/** Sends one attempt. With `delegate`, a read also asks for a delegation (`delegated-reads.ts`). */
export function sendRequestAttempt(
  state: ClientState,
  request: PendingRequest,
  server: string,
  out: ClientOutbox,
  { delegate }: { readonly delegate: boolean } = NO_DELEGATION,
): void {
  const call = state.nextCall++
  noteAttemptSent(state, request, { server, call, sentAtMs: state.nowMs })
  out.send(server, buildAttemptMessage(request, call, delegate))
}

/** Records the attempt in flight, its timeout, and when a tick must next check it. */
export function noteAttemptSent(
  state: ClientState,
  request: PendingRequest,
  { server, call, sentAtMs }: SentAttempt,
): void {
  state.waiting.delete(request)
  state.calls.set(call, request)
  request.phase = 'in-flight'
  request.call = call
  request.server = server
  request.sentAtMs = sentAtMs
  const { operation } = request
  // A server holds a watch's `changes` request for up to `waitMs` if nothing changes. Add that time to the
  // timeout of the attempt.
  const isLongPoll = operation.type === 'read' && operation.command.type === 'changes'
  const waitMs = isLongPoll ? operation.command.waitMs : 0
  const waitsUntilDeadline = operation.type === 'status' || !isRequestSafeToRetry(state, request)
  const { limits, health } = state
  // Wait longer during an outage. If the transport loses no messages, a retry would only queue behind the
  // work that delays this attempt.
  const outageMs = state.mayLoseMessages ? 0 : 2 * state.outages.pauseMs(request, sentAtMs)
  const attemptMs = waitMs + Math.max(limits.tryTimeoutMs, health.latencyBoundMs(server), outageMs)
  request.attemptUntilMs = waitsUntilDeadline
    ? request.deadlineMs
    : Math.min(request.deadlineMs, sentAtMs + attemptMs)
  // Check for silence before the attempt times out, unless the server may hold the request on purpose.
  request.wakeAtMs = isLongPoll
    ? request.attemptUntilMs
    : Math.min(request.attemptUntilMs, sentAtMs + limits.hedgeMinMs)
}

/**
 * Whether a retry is harmless, whatever the outcome of the last attempt. Reads have no effect, and the head
 * recognises a repeated write by its session id and request number.
 */
export const isRequestSafeToRetry = (state: ClientState, request: PendingRequest): boolean =>
  request.operation.type === 'read' ||
  request.sessionToOpen !== null ||
  (request.operation.type === 'write' && usesWriteSessions(state))

function buildAttemptMessage(
  request: PendingRequest,
  call: number,
  delegate: boolean,
): ClientToServerMessage {
  const { operation, chain, session } = request
  if (operation.type === 'status') return { type: 'status-request', call }
  if (chain === null || session === null) throw new Error('a request was sent before it had a chain')
  if (operation.type === 'write') {
    const command: WriteCommand = request.isSettling ? { type: 'settle' } : operation.command
    const identity = buildWriteRequestIdentity(request)
    const { author } = operation
    return author === undefined
      ? { type: 'write', call, chain, identity, command }
      : { type: 'write', call, chain, identity, command, author }
  }
  const { command, consistency } = operation
  if (command.type === 'changes') return { type: 'changes', call, chain, command }
  const options =
    consistency.type === 'strong' ? STRONG_READ_OPTIONS : { consistency, atLeast: asVersion(session.atLeast) }
  const read = { type: 'read', call, chain, command, options } as const
  return delegate ? { delegate, ...read } : read
}

/**
 * Backs off: the request waits for a pause to end or for a newer configuration of its chain, whichever comes
 * first. The backoff counts as a failure in `outages`.
 *
 * @param options.requestsMap - whether to ask for a newer map meanwhile.
 */
export function backOffBeforeRetry(
  state: ClientState,
  request: PendingRequest,
  { requestsMap }: { requestsMap: boolean },
  out: ClientOutbox,
): void {
  const { backoffFirstMs, backoffMaxMs } = state.limits
  state.outages.onFailure(request, state.nowMs)
  const exponentialMs = Math.min(
    backoffMaxMs,
    backoffFirstMs * 2 ** Math.min(request.backoffs++, BACKOFF_DOUBLINGS_MAX),
  )
  const backoffMs = Math.max(exponentialMs, outageBackoffMs(state, request))
  request.phase = 'backing-off'
  request.immediateRetries = 0
  request.wakeAtMs = Math.min(request.deadlineMs, state.nowMs + withJitter(backoffMs, state.rng.next()))
  state.waiting.add(request)
  if (requestsMap && state.outages.tryAdmitMapRequest(request, state.nowMs))
    requestClusterMapIfDue(state, out)
}

/**
 * Returns the backoff during a long outage, or 0. It is short enough to leave time for another attempt. It is
 * 0 after a lost connection too, because the transport has its own backoff for dialling.
 */
export function outageBackoffMs({ outages, nowMs }: ClientState, request: PendingRequest): number {
  if (request.lastFailure?.code === 'CONNECTION_LOST') return 0
  return Math.min(outages.pauseMs(request, nowMs), request.operation.timeoutMs / 2)
}

/** Lets the requests of a chain that works again end their backoffs at the next tick. */
function endBackoffs(state: ClientState, chain: ChainId | null): void {
  for (const request of state.waiting)
    if (request.chain === chain && request.phase === 'backing-off' && request.backoffs > 0)
      request.wakeAtMs = state.nowMs
}

/**
 * Ends the attempt in flight.
 * @param mayBeAnswered - whether an answer to it may still arrive. Such an answer is accepted.
 */
export function endRequestAttempt(
  request: PendingRequest,
  { mayBeAnswered }: { readonly mayBeAnswered: boolean },
): void {
  if (mayBeAnswered) request.unanswered = [...(request.unanswered ?? []), request.call]
  request.call = NO_CALL
  request.phase = 'backing-off'
}

/**
 * Starts a write again as if it had never been sent, with a new request number. It is called when the key has
 * moved, and its old chain has answered WRONG_CHAIN. The restart is safe: the old chain has applied no
 * attempt of this write, and has logged that it never will.
 */
export function restartAsNewWrite(state: ClientState, request: PendingRequest, out: ClientOutbox): void {
  for (const call of [request.call, ...(request.unanswered ?? [])]) state.calls.delete(call)
  state.waiting.delete(request)
  endRequestAttempt(request, { mayBeAnswered: false })
  request.unanswered = null
  request.inDoubt = false
  request.lastFailure = { code: 'WRONG_CHAIN', message: 'its slot has moved to another chain' }
  releaseAdmission(state, request)
  dispatchRequest(state, request, out)
}

/** Frees a write's room in the send window, so that queued writes can be sent. */
export function releaseWindowBytes(state: ClientState, request: PendingRequest): void {
  const { session } = request
  if (session === null) return
  session.window.usedBytes -= request.windowBytes
  request.windowBytes = 0
  if (session.queue.length > 0) state.draining.push(session)
}

/** Undoes `admit`: frees a write's room in the send window, and its request number if it has one. */
export function releaseAdmission(state: ClientState, request: PendingRequest): void {
  const { session, sessionId, requestNumber } = request
  if (session === null || !request.isInWindow) return
  request.isInWindow = false
  releaseWindowBytes(state, request)
  if (sessionId === null || requestNumber === null) return
  session.retire(sessionId, requestNumber)
  unblockNextWrites(state, request)
  request.sessionId = null
  request.requestNumber = null
}

/** Ends a request that has succeeded. If it has opened a session, the session's queued writes are sent. */
export function completeRequest(
  state: ClientState,
  request: PendingRequest,
  result: OperationResult,
  out: ClientOutbox,
): void {
  forget(state, request)
  if (state.outages.onSuccess(request)) endBackoffs(state, request.chain)
  if (request.sessionToOpen === null) report(state, request, result, out)
  else if (result.type === 'written') {
    request.sessionToOpen.opening = null
    request.sessionToOpen.open(asSessionId(result.number ?? result.version))
    drainQueue(state, request.sessionToOpen, out)
  }
}

/**
 * Fails a request. The error's `outcome` is `definite` (it did not happen) unless it is a write, and one of
 * its attempts may have been applied. If the request was to open a session, see `failQueue`.
 */
export function failRequest(
  state: ClientState,
  request: PendingRequest,
  failure: Omit<Failure, 'type'> & { readonly cause?: unknown },
  out: ClientOutbox,
): void {
  const isInDoubt = mayWriteHaveBeenApplied(request)
  forget(state, request)
  if (request.sessionToOpen !== null) failQueue(state, request.sessionToOpen, failure, out)
  else {
    const warning = isInDoubt ? '; the write may have happened' : ''
    const message = `${describeOperationForError(request.operation)}: ${failure.message}${warning}`
    const outcome = isInDoubt ? 'indefinite' : 'definite'
    // The kind describes only the last attempt. `overdue` would deny that an earlier one had an effect.
    const kind = isInDoubt ? undefined : failure.kind
    report(
      state,
      request,
      new StoreError(failure.code, message, { outcome, cause: failure.cause, kind }),
      out,
    )
  }
}

/** Passes the outcome of a request to its caller, or to the mirror that made the request. */
function report(
  state: ClientState,
  request: PendingRequest,
  outcome: OperationResult | StoreError,
  out: ClientOutbox,
): void {
  const { operation } = request
  if (operation.id === INTERNAL_REQUEST_ID && operation.type === 'read' && operation.mirror !== undefined) {
    request.outcome = outcome
    state.dueMirrors.add(operation.mirror)
  } else if ('type' in outcome) out.complete(operation.id, outcome)
  else out.fail(operation.id, outcome)
  if (operation.id !== INTERNAL_REQUEST_ID)
    mirrorOfOperation(state, operation)?.onReadEnded(state, request, outcome, out)
}

/** Returns the open mirror that has made a read, or through which the application has made it. */
export const mirrorOfOperation = (
  { mirrors }: ClientState,
  operation: SubmittedOperation,
): ClientMirror | undefined =>
  operation.type === 'read' && operation.mirror !== undefined ? mirrors.get(operation.mirror) : undefined

/**
 * Called when the session with a chain could not be opened. Fails the queued writes that need this session,
 * and dispatches the others again.
 */
function failQueue(
  state: ClientState,
  session: ChainSession<PendingRequest>,
  failure: Omit<Failure, 'type'>,
  out: ClientOutbox,
): void {
  session.opening = null
  if (failure.code === 'FORBIDDEN') session.mayOpen = false
  for (const request of session.queue.splice(0)) {
    if (!state.waiting.has(request)) continue
    const isChainRemoved = state.routing.endOf(request.chain) !== null
    if (!isChainRemoved && needsNumber(state, request, session)) failRequest(state, request, failure, out)
    else dispatchRequest(state, request, out)
  }
}

/** Removes a finished request from all tables, and lets the writes behind it go on. */
function forget(state: ClientState, request: PendingRequest): void {
  if (request.call !== NO_CALL) state.calls.delete(request.call)
  if (request.unanswered !== null) for (const call of request.unanswered) state.calls.delete(call)
  state.waiting.delete(request)
  releaseAdmission(state, request)
  unblockNextWrites(state, request)
  for (const position of request.positions) state.lanes.leave(position)
  if (request.sessionToOpen !== null) return
  if (state.abortable.size > 0) state.abortable.delete(request.operation.id)
  state.outstandingCount--
  state.outstandingBytes -= request.operation.bytes
}
