/**
 * The native client's core decides which server each request goes to, when it is tried again, and when its
 * outcome is unknown. It is pure: the runtime gives it events and the time, and does what it puts into the
 * outbox. A request has one or more attempts. The id of an attempt is named `call`, and its reply repeats it.
 *
 * A strong read may be tried anywhere, any number of times. A write is tried again only under its identity
 * (session and request number), for which the head repeats the first result (docs/internals/PROTOCOL.md,
 * trap 13). Without an identity, as in a cluster without a leader, a write that got no answer ends as
 * indefinite.
 */

import type { EarlyAnswer, ServerToClientMessage } from '../../protocol/client-messages.ts'
import type { ClusterMap } from '../../protocol/cluster.ts'
import type { Failure } from '../../protocol/commands.ts'
import { ERRORS, StoreError } from '../../protocol/errors.ts'
import { asMillis, type ChainId, type Millis } from '../../protocol/ids.ts'
import { unreachable } from '../../protocol/invariants.ts'
import type { SuspendDetector } from '../../protocol/suspend-detector.ts'
import {
  asksForPrefixDelegation,
  backOffBeforeRetry,
  completeRequest,
  dispatchRequest,
  dispatchUnblockedWrites,
  endRequestAttempt,
  failRequest,
  isRequestSafeToRetry,
  mirrorOfOperation,
  onSessionExpired,
  outageBackoffMs,
  releaseWindowBytes,
  restartAsNewWrite,
  sendRequestAttempt,
} from './attempts.ts'
import {
  cacheDelegatedRead,
  keyOfStrongGet,
  onCacheFilled,
  onDelegationRecall,
  returnAllDelegations,
  tryAnswerFromCache,
} from './delegated-reads.ts'
import { describeOperationForError } from './describe-operation.ts'
import type { ClientOutbox, ClientStateMachineEvent, OperationResult, SubmittedOperation } from './events.ts'
import {
  isLateMapReply,
  mergeClusterMap,
  onClusterMapArrived,
  onClusterMapRequestLost,
  refreshStaleClusterMap,
  releaseBootstrapPeer,
  requestClusterMapIfDue,
  sendClusterMapRequest,
} from './map-refresh.ts'
import { MirrorState } from './mirrors/mirror.ts'
import { isUnfinished } from './mirrors/own-reads.ts'
import { REQUEST_PHASE_TRANSITIONS } from './phases.ts'
import { findLockout } from './refused-logins.ts'
import { noteWriteProgress, tryExtendWait } from './resends.ts'
import { countReadCandidates } from './routing.ts'
import {
  type ClientState,
  createPendingRequest,
  isUrgentWrite,
  mayWriteHaveBeenApplied,
  type PendingRequest,
  setClientTime,
  usesWriteSessions,
} from './state.ts'
import { checkUnansweredAttempt, recordHedgedReadWinner } from './unanswered-attempts.ts'
import { isUnheard, tryExtendDeadline } from './unheard-writes.ts'
import { blockBehindEarlierWrite, everyPrecedingWrite, hasLowerRequestNumber } from './write-order.ts'

/**
 * Applies one event. The same state and event always give the same effects. Mutates only `state` and `out`.
 */
export function step(state: ClientState, event: ClientStateMachineEvent, out: ClientOutbox): void {
  setClientTime(state, event.nowMs)
  switch (event.type) {
    case 'start':
      requestClusterMapIfDue(state, out)
      break
    case 'submit':
      onSubmit(state, event, out)
      break
    case 'abort':
      onAbort(state, event, out)
      break
    case 'message':
      onMessage(state, event.from, event.message, out)
      break
    case 'down':
      onDown(state, event.peer, event.reason, out)
      break
    case 'login-refused':
      onLoginRefused(state, event, out)
      break
    case 'tick':
      onTick(state, out)
      break
    case 'slow-tick':
      refreshStaleClusterMap(state, out)
      break
    case 'suspended':
      distrustDelegations(state, out)
      break
    case 'mirror':
      onMirror(state, event, out)
      break
    case 'close':
      onClose(state, event, out)
      break
    default:
      unreachable(event)
  }
  if (state.dueMirrors.size > 0) advanceMirrors(state, out)
  dispatchUnblockedWrites(state, out)
}

/** Advances each mirror that is due. A mirror that becomes due again meanwhile waits for the next tick. */
function advanceMirrors(state: ClientState, out: ClientOutbox): void {
  for (const handle of [...state.dueMirrors]) state.mirrors.get(handle)?.advance(state, out)
  state.dueMirrors.clear()
}

function onMirror(
  state: ClientState,
  { mirror, isOpen, error }: ClientStateMachineEvent & { type: 'mirror' },
  out: ClientOutbox,
): void {
  if (!isOpen)
    return state.mirrors
      .get(mirror)
      ?.end(state, error ?? new StoreError('CLOSED', 'the mirror was closed'), out)
  if (state.closed) return
  state.mirrors.set(mirror, new MirrorState(mirror, state.nowMs))
  state.dueMirrors.add(mirror)
}

function onSubmit(
  state: ClientState,
  event: ClientStateMachineEvent & { type: 'submit' },
  out: ClientOutbox,
): void {
  const { operation } = event
  const { limits, outstandingCount, outstandingBytes } = state
  const refuse = (code: 'CLOSED' | 'OVERLOADED', why: string) =>
    out.fail(
      operation.id,
      new StoreError(code, `${describeOperationForError(operation)}: ${why}`, { outcome: 'definite' }),
    )
  if (state.closed && !(state.isFinishingWrites && operation.finishesWrite))
    return refuse('CLOSED', 'the client is closed')
  if (tryAnswerFromCache(state, operation, out)) return
  const isUrgent = isUrgentWrite(operation)
  if (outstandingCount >= limits.outstandingMax && !isUrgent) {
    return refuse(
      'OVERLOADED',
      `${outstandingCount} requests of this client wait for an answer; that is its limit`,
    )
  }
  if (outstandingCount > 0 && outstandingBytes + operation.bytes > limits.outstandingBytesMax && !isUrgent) {
    return refuse(
      'OVERLOADED',
      `${outstandingBytes} bytes wait for an answer; the limit is ${limits.outstandingBytesMax}`,
    )
  }
  if (operation.type === 'write' && operation.lockStep !== undefined)
    state.lockPace.onLockWrite(operation, state.nowMs)
  state.outstandingCount++
  state.outstandingBytes += operation.bytes
  if (state.nowMs - state.mapAtMs > limits.mapAgeMaxMs) requestClusterMapIfDue(state, out)
  const request = createPendingRequest(state, operation, null)
  if (operation.type === 'write' && usesWriteSessions(state) && !isUrgent)
    request.positions = state.lanes.join(operation, request)
  if (event.isAbortable) state.abortable.set(operation.id, request)
  const mirror = mirrorOfOperation(state, operation)
  if (mirror !== undefined) mirror.onRead(state, request, out)
  else dispatchRequest(state, request, out)
}

/**
 * Ends requests as their deadlines would: they are never sent again, and later writes no longer wait for
 * them. One event names all requests of an `AbortSignal`. With one event each, the end of one write would
 * send the write that waits behind it, although that write is aborted too.
 */
function onAbort(
  state: ClientState,
  { ids, reason }: ClientStateMachineEvent & { type: 'abort' },
  out: ClientOutbox,
): void {
  for (const id of ids) {
    const request = state.abortable.get(id)
    if (request === undefined) continue
    const { phase, server, call } = request
    if (phase === 'in-flight' && server !== null && out.unsend?.(server, call)) {
      state.calls.delete(call)
      endRequestAttempt(request, { mayBeAnswered: false })
    }
    failRequest(state, request, { code: 'ABORTED', message: 'the call was aborted', cause: reason }, out)
  }
}

function onMessage(
  state: ClientState,
  from: string,
  message: ServerToClientMessage,
  out: ClientOutbox,
): void {
  if (state.inOtherCluster.size > 0) state.inOtherCluster.delete(from)
  if (state.loginRefusals.size > 0) state.loginRefusals.delete(from)
  switch (message.type) {
    case 'read-reply':
      onResult(state, from, message.call, message.result, out)
      break
    case 'write-reply':
      state.earlyAnswers.onHeadAnswer(state, message.call, out)
      onResult(state, from, message.call, message.result, out)
      break
    case 'early-answer':
      onEarlyAnswer(state, from, message, out)
      break
    case 'changes-reply':
      onResult(state, from, message.call, message.result, out)
      break
    case 'status-reply':
      onResult(state, from, message.call, { type: 'status', json: message.json }, out)
      break
    case 'recall':
      onDelegationRecall(state, from, message, out)
      break
    case 'held': {
      const request = state.calls.get(message.call)
      // Mutant: held-write-fills-window
      if (request !== undefined) releaseWindowBytes(state, request)
      break
    }
    case 'map-reply':
      onMapReply(state, from, message, out)
      break
    case 'failed':
      if (message.failure.code === 'OTHER_CLUSTER') {
        state.inOtherCluster.add(from)
        state.health.suspect(from)
      } else state.health.onReply(from)
      if (message.map !== null) onMap(state, message.map, out)
      if (message.call === state.mapRequest?.call) onClusterMapRequestLost(state, out)
      else onFailed(state, message.call, message.failure, out)
      break
    default:
      unreachable(message)
  }
}

function onMapReply(
  state: ClientState,
  from: string,
  message: ServerToClientMessage & { type: 'map-reply' },
  out: ClientOutbox,
): void {
  onMap(state, message.map, out)
  if (message.call === state.mapRequest?.call) {
    if (state.routing.accepts(message.map)) onClusterMapArrived(state, from)
    else onClusterMapRequestLost(state, out)
  } else if (isLateMapReply(state, message)) onClusterMapArrived(state, from)
  releaseBootstrapPeer(state, from, out)
  if (state.routing.isLeaderless) onLeaderlessMemberReached(state, from, out)
}

/** Sends the writes that have waited until a member answers (`leaderless-writes.ts`). */
function onLeaderlessMemberReached(state: ClientState, server: string, out: ClientOutbox): void {
  const wasConnected = state.health.contact(server) !== 'none'
  state.health.onMapReply(server)
  if (wasConnected) return
  for (const request of [...state.waiting]) {
    if (request.phase === 'queued') continue // it waits for the send window, and would be queued twice
    if (request.operation.type === 'write' && request.server === null) dispatchRequest(state, request, out)
  }
}

/** Ends a write whose commit a member other than the head reports. The head's later answer is ignored. */
function onEarlyAnswer(state: ClientState, from: string, answer: EarlyAnswer, out: ClientOutbox): void {
  state.health.onReply(from)
  const call = state.earlyAnswers.onEarlyAnswer(state, from, answer)
  const request = state.calls.get(call)
  // A write with an earlier attempt in doubt waits for the head, which also settles that attempt.
  if (request?.call !== call || request.unanswered !== null || request.inDoubt) return
  // Some results name no version, such as that of a condition that has found its key deleted. But the members
  // nearer to the head may still show the state before this write, so remember its seq.
  // Mutant: early-answer-forgets-version
  request.session?.sawCommitted(answer.at)
  noteWriteProgress(state, request, call)
  completeRequest(state, request, answer.result, out)
}

type ServerResult = Exclude<OperationResult, { type: 'status' | 'mirrored' }>

const READ_RESULTS: ReadonlySet<OperationResult['type']> = new Set(['values', 'page', 'changes'])

function operationTypeOf({ type }: OperationResult): SubmittedOperation['type'] {
  if (READ_RESULTS.has(type)) return 'read'
  return type === 'status' ? 'status' : 'write'
}

function onResult(
  state: ClientState,
  from: string,
  call: number,
  result: OperationResult,
  out: ClientOutbox,
): void {
  const request = state.calls.get(call)
  // No request waits for this reply. There are two possible reasons:
  // - It answers an internal read that only fetches a delegation.
  // - It is late: its request has timed out, or another attempt was answered first.
  if (request === undefined) {
    state.health.onReply(from, call)
    return onCacheFilled(state, call, result, out)
  }
  const { operation } = request
  const kind = operationTypeOf(result)
  // Ignore a reply of the wrong kind.
  if (operation.type !== kind || (request.sessionToOpen !== null && result.type !== 'written')) return

  // Do not measure the latency of a watch's `changes` request, because the replica holds that request until a
  // key changes.
  const isTimed = kind === 'read' && result.type !== 'changes' && call === request.call
  const latencyMs = state.nowMs - request.sentAtMs
  if (isTimed) state.health.onReadReply(from, latencyMs, call)
  else state.health.onReply(from, call)
  const key = isTimed ? keyOfStrongGet(operation) : null
  if (key !== null && result.type === 'values')
    state.hotKeys.onReadReply(key, from, latencyMs, result.cleanAt)
  if (kind === 'write') noteWriteProgress(state, request, call)
  if (request.hedged.length > 0) recordHedgedReadWinner(state, request, call)

  if (result.type === 'refused' && result.code === 'WRONG_CHAIN')
    return restartAsNewWrite(state, request, out)
  // Without a leader there is no common log, and a version is not a position in one.
  if (kind !== 'status' && !state.routing.isLeaderless) noteSeen(request, result as ServerResult)
  cacheDelegatedRead(state, { request, call, from }, result, out)
  completeRequest(state, request, result, out)
}

/**
 * Remembers the newest seq that the client has seen in this chain. Later eventual or bounded reads send it,
 * so that they never return an older state (docs/internals/chain.md).
 */
function noteSeen({ session }: PendingRequest, result: ServerResult): void {
  if (session === null) return
  switch (result.type) {
    case 'values':
    case 'page':
      if (result.committed) session.sawCommitted(result.at)
      else session.sawUncommitted(result.at)
      break
    case 'written':
    case 'read-back':
      session.sawCommitted(result.version)
      break
    case 'unmatched':
      if (result.current !== null) session.sawCommitted(result.current.version)
      break
    case 'changes':
      session.sawCommitted(result.next.version)
      break
    case 'refused':
      break
    default:
      unreachable(result)
  }
}

/**
 * Adopts a map. Requests that wait for a newer configuration of their chain are sent at once, and so are
 * those that wait for a server which has lost its role. A reset of the cluster ends delegations.
 */
function onMap(state: ClientState, map: ClusterMap, out: ClientOutbox): void {
  const { hasMap: hadMap, resetCount } = state.routing
  const reconfigured = new Set<ChainId | null>(mergeClusterMap(state, map, out))
  // The cluster was moved, recovered or restored. Delegations from before that are no longer valid.
  if (hadMap && state.routing.resetCount > resetCount) distrustDelegations(state, out)
  if (reconfigured.size === 0) return
  for (const chain of reconfigured) state.outages.onNewConfig(chain, state.nowMs)
  // End all these attempts before any is repeated. A write then waits until the one before it was resent.
  for (const [call, request] of [...state.calls]) {
    if (request.call !== call || !reconfigured.has(request.chain) || !isAtFormerServer(state, request))
      continue
    endRequestAttempt(request, { mayBeAnswered: true })
    request.lastFailure = { code: 'TIMEOUT', message: `no reply from ${request.server}, which was replaced` }
    state.waiting.add(request)
  }
  for (const request of [...state.waiting]) {
    if (!state.waiting.has(request) || REQUEST_PHASE_TRANSITIONS[request.phase]['newer-map'] !== 'send')
      continue
    if (request.lastFailure?.code === 'OVERLOADED') continue // a new configuration does not end an overload
    if (hadMap && !reconfigured.has(request.chain) && request.chain !== null) continue
    request.backoffs = 0 // retry quickly, because the new head may get the configuration a moment later
    dispatchRequest(state, request, out)
  }
}

/** Empties the cache, and ignores all delegations that were requested up to now. */
function distrustDelegations(state: ClientState, out: ClientOutbox): void {
  state.distrustedAtMs = state.nowMs
  returnAllDelegations(state, out)
  // Forget each replica's expiry time too. Otherwise its next cached key would share that time.
  state.delegations.clear()
  // Mutant: mirror-survives-suspension
  for (const mirror of state.mirrors.values()) mirror.returnDelegation(state, out)
}

/** Whether the attempt in flight may be repeated, and went to a server that no longer takes such requests. */
function isAtFormerServer(state: ClientState, request: PendingRequest): boolean {
  const { operation, chain, server } = request
  const route = chain === null ? null : state.routing.route(chain)
  if (route === null || route.head === null || !isRequestSafeToRetry(state, request)) return false
  return operation.type === 'write'
    ? route.head !== server
    : !route.allReaders.some((name) => name === server)
}

function onFailed(state: ClientState, call: number, failure: Failure, out: ClientOutbox): void {
  const request = state.calls.get(call)
  if (request === undefined) return
  const { code } = failure
  const isDefinite = ERRORS[code].outcome === 'definite'
  state.calls.delete(call)
  if (!isDefinite) request.inDoubt = true
  if (call !== request.call) {
    // This failure belongs to an earlier attempt of the request. Just remove that attempt from the list of
    // unanswered attempts. The request keeps waiting for its latest attempt, or for its backoff to end.
    const others = request.unanswered?.filter((other) => other !== call) ?? []
    request.unanswered = others.length > 0 ? others : null
    return
  }
  endRequestAttempt(request, { mayBeAnswered: false })
  if (code !== 'OUT_OF_ORDER') request.lastFailure = failure
  // A head that is leaving the chain refuses a mirror's request, and waits until the delegation is returned.
  const { operation } = request
  if (code === 'NOT_SERVING' && asksForPrefixDelegation(operation))
    mirrorOfOperation(state, operation)?.returnDelegation(state, out, request.chain)
  if (code === 'OTHER_CLUSTER') return onOtherCluster(state, request, failure, out)
  if (code === 'SESSION_EXPIRED') return onSessionExpired(state, request, out)
  if (code === 'POSITION_LOST') return onPositionLost(state, request, failure, out)
  // Do not ask another replica. Its log may have grown past the position again, and would skip changes.
  if (code === 'LOG_SET_BACK') return failRequest(state, request, { ...failure, code: 'POSITION_LOST' }, out)
  switch (ERRORS[code].retry) {
    case 'never':
      return failRequest(state, request, failure, out)
    case 'after-backoff':
      if (failure.kind === 'overdue') state.overdueAtMs = state.nowMs
      if (mustPassOnRefusal(state, request, failure) && !isUnheard(request, out))
        return passOnRefusal(state, request, failure, out)
      return backOffBeforeRetry(state, request, { requestsMap: false }, out)
    case 'after-earlier':
      return onWriteOutOfOrder(state, request, call, out)
    case 'after-refresh':
    case 'if-idempotent':
      return onAttemptFailed(state, request, isDefinite ? 'refused' : 'lost', out)
    default:
      return unreachable(ERRORS[code])
  }
}

/**
 * Whether a forwarder fails a request that a server has refused as overdue. With retries, its callers would
 * learn of the overload only at the deadline, and no load would be shed. A scan keeps its retries, because
 * its earlier pages would be lost.
 */
const mustPassOnRefusal = (state: ClientState, request: PendingRequest, { kind }: Failure): boolean =>
  state.isForwarder &&
  kind === 'overdue' &&
  request.operation.type !== 'status' &&
  request.operation.command.type !== 'scan' &&
  !mayWriteHaveBeenApplied(request) &&
  request.positions.every(({ previous }) => previous === null)

/**
 * Fails a request. The writes behind it in its lanes fail too, instead of their next attempt, because they
 * would overtake the caller's retry. The head refuses those in flight, which name a write that it never got.
 */
function passOnRefusal(
  state: ClientState,
  request: PendingRequest,
  failure: Failure,
  out: ClientOutbox,
): void {
  const refused = [request]
  for (const { positions } of refused)
    for (const { next } of positions) {
      if (next === null || next.write.inheritedRefusal !== null) continue
      next.write.inheritedRefusal = failure
      refused.push(next.write)
    }
  failRequest(state, request, failure, out)
}

/**
 * Handles a write that the head has refused because an earlier write had not arrived. Normally it now waits
 * until the earlier writes are resent. It is dispatched at once in two cases:
 * - The earlier writes have finished, or were resent after this attempt. The wait would never end.
 * - An earlier write has given up its request number. This write must then give up its own, which could
 *   otherwise keep the session from having a free number for the earlier write.
 */
function onWriteOutOfOrder(
  state: ClientState,
  request: PendingRequest,
  call: number,
  out: ClientOutbox,
): void {
  const wereEarlierResent = everyPrecedingWrite(request, (earlier) => earlier.call > call)
  if (wereEarlierResent || !everyPrecedingWrite(request, hasLowerRequestNumber))
    dispatchRequest(state, request, out)
  else blockBehindEarlierWrite(state, request)
}

/**
 * Handles a reply from a server that belongs to another cluster, but listens at an address of our cluster.
 * The request is retried at another server. It fails only if all known servers belong to another cluster.
 */
function onOtherCluster(
  state: ClientState,
  request: PendingRequest,
  failure: Failure,
  out: ClientOutbox,
): void {
  if (state.routing.servers.every((server) => state.inOtherCluster.has(server)))
    return failRequest(state, request, failure, out)
  retryElsewhere(state, request, out)
}

/**
 * Handles a replica's reply that it has discarded the changes that a watch asks for. The request fails only
 * after every replica was tried, because replicas keep different amounts of history. A replica that joined
 * the chain by copying a snapshot keeps the least.
 */
function onPositionLost(
  state: ClientState,
  request: PendingRequest,
  failure: Failure,
  out: ClientOutbox,
): void {
  const { chain, server } = request
  if (server !== null) request.serversWithoutChanges = [...request.serversWithoutChanges, server]
  const route = chain === null ? null : state.routing.route(chain)
  const other = route?.allReaders.find((name) => !request.serversWithoutChanges.includes(name))
  if (other === undefined) return failRequest(state, request, failure, out)
  sendRequestAttempt(state, request, other, out)
}

const NO_ANSWER = { code: 'CONNECTION_LOST', message: 'no answer' } as const

/** Retries at once if the map names another server to ask, otherwise after a backoff. */
function retryElsewhere(state: ClientState, request: PendingRequest, out: ClientOutbox): void {
  const { operation, chain } = request
  if (operation.type === 'status') {
    return failRequest(state, request, request.lastFailure ?? NO_ANSWER, out)
  }
  const route = chain === null ? null : state.routing.route(chain)
  const hasNewerConfig = route !== null && route.config.epoch > request.epoch
  const hasSlotMoved =
    operation.destination.type === 'slot' && state.routing.chainOfSlot(operation.destination.slot) !== chain
  const hasChoice = route !== null && (operation.type === 'read' || route.isLeaderless)
  const otherServerCount = hasChoice ? countReadCandidates(route, operation.policy ?? 'spread') - 1 : 0
  if (
    !hasNewerConfig &&
    !hasSlotMoved &&
    (request.immediateRetries >= otherServerCount || outageBackoffMs(state, request) > 0)
  )
    return backOffBeforeRetry(state, request, { requestsMap: true }, out)
  if (!hasNewerConfig && state.outages.tryAdmitMapRequest(request, state.nowMs))
    requestClusterMapIfDue(state, out)
  request.immediateRetries++
  dispatchRequest(state, request, out)
}

/**
 * Retries or fails a request whose attempt has failed. `lastFailure` holds the reason.
 *
 * @param how - `refused`: the attempt had no effect. `lost`: its outcome is unknown.
 */
function onAttemptFailed(
  state: ClientState,
  request: PendingRequest,
  how: 'refused' | 'lost',
  out: ClientOutbox,
): void {
  const mayRetry =
    REQUEST_PHASE_TRANSITIONS['in-flight'][how] === 'retry' || isRequestSafeToRetry(state, request)
  if (mayRetry) retryElsewhere(state, request, out)
  else failRequest(state, request, request.lastFailure ?? NO_ANSWER, out)
}

/** Gives up on the attempt in flight. If its answer still arrives, it is accepted. */
function onAttemptLost(
  state: ClientState,
  request: PendingRequest,
  failure: Omit<Failure, 'type'>,
  out: ClientOutbox,
): void {
  endRequestAttempt(request, { mayBeAnswered: true })
  request.lastFailure = failure
  onAttemptFailed(state, request, 'lost', out)
}

/** Notes a refused password, and retries the requests that have waited for this login. None was sent. */
function onLoginRefused(
  state: ClientState,
  { peer, reason }: ClientStateMachineEvent & { type: 'login-refused' },
  out: ClientOutbox,
): void {
  if (!state.routing.servers.some((server) => server === peer)) return
  const message = `${state.routing.describe(peer)} refuses the login ${reason}`
  const refusal = { code: 'UNAUTHENTICATED', message } as const
  state.loginRefusals.set(peer, refusal)
  state.health.onDisconnected(peer)
  for (const [call, request] of [...state.calls]) {
    if (state.calls.get(call) !== request || request.call !== call || request.server !== peer) continue
    out.unsend?.(peer, call) // it would otherwise leave over the next connection
    state.calls.delete(call)
    endRequestAttempt(request, { mayBeAnswered: false })
    request.lastFailure = refusal
    retryElsewhere(state, request, out)
  }
}

/** Fails all requests during a lockout. A write in flight first waits to learn whether it was ever sent. */
function failIfLockedOut(state: ClientState, out: ClientOutbox): void {
  const lockout = findLockout(state)
  if (lockout === null) return
  const reads = [...state.calls.values()].filter(({ operation }) => operation.type !== 'write')
  for (const request of [...reads, ...state.waiting])
    if (isUnfinished(state, request)) failRequest(state, request, lockout, out)
}

function onDown(state: ClientState, peer: string, reason: string, out: ClientOutbox): void {
  state.health.onDisconnected(peer)
  state.earlyAnswers.onDown(state, peer)
  // This request makes the transport log in again, and its answer shows that the password is valid again.
  if (state.loginRefusals.has(peer) && !state.closed)
    out.send(peer, { type: 'map-request', call: state.nextCall++ })
  if (state.mapFrom === peer) state.mapFrom = null
  if (state.mapRequest?.peer === peer) onClusterMapRequestLost(state, out)
  for (const [call, request] of [...state.calls]) {
    if (state.calls.get(call) !== request || request.call !== call || request.server !== peer) continue
    onAttemptLost(
      state,
      request,
      {
        code: 'CONNECTION_LOST',
        message: `the connection to ${state.routing.describe(peer)} was lost (${reason})`,
      },
      out,
    )
  }
}

function onTick(state: ClientState, out: ClientOutbox): void {
  const { nowMs } = state
  failIfLockedOut(state, out)
  const due: PendingRequest[] = []
  for (const [call, request] of state.calls)
    if (request.wakeAtMs <= nowMs && request.call === call) due.push(request)
  for (const request of state.waiting) if (request.wakeAtMs <= nowMs) due.push(request)
  for (const request of due) {
    const hasEnded =
      request.phase === 'in-flight' ? !state.calls.has(request.call) : !state.waiting.has(request)
    if (!hasEnded) onDue(state, request, out)
  }
  if (state.outstandingCount > 0 && nowMs - state.mapAtMs > state.limits.mapAgeMaxMs) state.mapWanted = true
  sendClusterMapRequest(state, out)
  for (const handle of state.mirrors.keys()) state.dueMirrors.add(handle)
  state.tickedAtMs = nowMs
}

/** Handles a request whose `wakeAtMs` has come: its deadline, the end of a backoff, or a silent server. */
function onDue(state: ClientState, request: PendingRequest, out: ClientOutbox): void {
  const { nowMs } = state
  if (request.wakeAtMs > nowMs) return // the request was already resent during this tick
  if (request.deadlineMs <= nowMs && !tryExtendDeadline(state, request, out))
    return onDeadline(state, request, out)
  const next = REQUEST_PHASE_TRANSITIONS[request.phase].woken
  if (next === 'send') return dispatchRequest(state, request, out)
  if (next === 'stay') return
  if (stallsSession(state, request)) {
    // The next attempt settles this one, and the write then gets a new number.
    endRequestAttempt(request, { mayBeAnswered: true })
    return dispatchRequest(state, request, out)
  }
  if (nowMs < request.attemptUntilMs || tryExtendWait(state, request, out))
    return checkUnansweredAttempt(state, request, out)
  const { server, session, operation } = request
  state.outages.onFailure(request, nowMs)
  if (server !== null) state.health.suspect(server)
  if (operation.type === 'read') session?.forgetUncommitted()
  onAttemptLost(
    state,
    request,
    { code: 'TIMEOUT', message: `no reply from ${state.routing.describe(server)}` },
    out,
  )
}

/**
 * Whether a write in flight will soon use up the request numbers of its session. That happens if the head
 * holds it for a client that caches its key, and answers thousands of later writes meanwhile.
 */
// Mutant: held-write-blocks-session
function stallsSession({ tickedAtMs, limits }: ClientState, request: PendingRequest): boolean {
  const { session, sessionId, requestNumber, isSettling, call, sentAtMs } = request
  if (requestNumber === null || isSettling || session?.id !== sessionId) return false
  // Measure up to the previous tick. If this process has been paused, the reply may wait in its socket now.
  if (tickedAtMs - sentAtMs < limits.hedgeMinMs) return false
  return session.progress.call > call && session.isStalledBy(requestNumber)
}

function onDeadline(state: ClientState, request: PendingRequest, out: ClientOutbox): void {
  const failure = failureAtDeadline(state, request)
  state.outages.onFailure(request, state.nowMs)
  if (awaitedRequest(request).phase === 'in-flight' && state.outages.pauseMs(request, state.nowMs) > 0) {
    // In a long outage an attempt may last until the deadline, so do here what its timeout would have done.
    if (request.operation.type === 'read') request.session?.forgetUncommitted()
    if (state.outages.tryAdmitMapRequest(request, state.nowMs)) requestClusterMapIfDue(state, out)
  }
  if (request.isInWindow) request.session?.window.adapt(request.operation, request.operation.timeoutMs)
  failRequest(state, request, failure, out)
}

/** Returns the request that opens the session if a write waits for it, and otherwise the request itself. */
const awaitedRequest = (request: PendingRequest): PendingRequest =>
  (request.phase === 'queued' ? request.session?.opening : null) ?? request

/** Says why a request has missed its deadline. It prefers an earlier attempt's error to a bare timeout. */
function failureAtDeadline(state: ClientState, request: PendingRequest): Omit<Failure, 'type'> {
  const { lastFailure, phase, server } = awaitedRequest(request)
  const refusal = state.startFailure ?? findLockout(state) ?? state.loginRefusals.get(server ?? '')
  if (refusal !== undefined) return refusal
  const inTime = request.sessionToOpen === null ? ` in ${request.operation.timeoutMs} ms` : ''
  if (lastFailure !== null && phase !== 'in-flight')
    return { ...lastFailure, message: `no success${inTime}: ${lastFailure.message}` }
  if (phase === 'blocked' || phase === 'queued')
    return { code: 'TIMEOUT', message: `an earlier write has not ended${inTime}` }
  const reason =
    server === null ? 'no server to ask was found' : `no reply from ${state.routing.describe(server)}`
  return { code: 'TIMEOUT', message: `${reason}${inTime}` }
}

function onClose(
  state: ClientState,
  { letsWritesFinish = false }: ClientStateMachineEvent & { type: 'close' },
  out: ClientOutbox,
): void {
  if (state.closed && letsWritesFinish) return
  state.closed = true
  state.isFinishingWrites = letsWritesFinish
  returnAllDelegations(state, out)
  for (const mirror of state.mirrors.values())
    mirror.end(state, new StoreError('CLOSED', 'the client was closed'), out)
  const requests = new Set([...state.calls.values(), ...state.waiting])
  if (!letsWritesFinish) for (const session of state.sessions.values()) session.queue.length = 0
  for (const request of requests) {
    const { type, finishesWrite } = request.operation
    if (request.sessionToOpen !== null || (letsWritesFinish && (type === 'write' || finishesWrite))) continue
    failRequest(state, request, { code: 'CLOSED', message: 'the client was closed' }, out)
  }
  if (letsWritesFinish) return
  state.mapRequest = null
  state.mapWanted = false
  state.calls.clear()
  state.waiting.clear()
}

/** Returns the monotonic time. If the machine was suspended, this first gives up all delegations. */
export function readClockAndDetectSuspend(
  state: ClientState,
  clock: SuspendDetector,
  out: ClientOutbox,
): Millis {
  const nowMs = asMillis(clock.nowMs())
  // Mutant: cache-survives-suspension
  if (clock.wokeAtMs > state.distrustedAtMs) step(state, { type: 'suspended', nowMs }, out)
  return nowMs
}
