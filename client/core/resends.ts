/**
 * Decides whether an attempt that has timed out is resent. On a narrow link it may only be waiting behind
 * earlier requests, and a resend would take the link away from the others.
 */
import type { ClientOutbox } from './events.ts'
import { requestClusterMapIfDue } from './map-refresh.ts'
import { OUTAGE_PAUSE_MS_MAX } from './outages.ts'
import type { ClientState, PendingRequest } from './state.ts'

/** The pause between resends that bring no answer doubles, up to this multiple of `tryTimeoutMs`. */
const PAUSE_FACTOR_MAX = 8

/**
 * Lets an attempt that has timed out go on waiting, if a resend would not help. For a write, this also
 * updates the session's `progress`, and may ask for the map.
 *
 * @returns false if the caller must give the attempt up.
 */
// Mutant: resends-while-waiting
export function tryExtendWait(state: ClientState, request: PendingRequest, out: ClientOutbox): boolean {
  const { operation, server, session, call } = request
  const { nowMs, limits, health } = state
  if (server === null || session === null) return false
  // A read tries another replica, unless its server is still answering earlier requests.
  if (operation.type === 'read')
    return health.answeredCall(server) < call && nowMs - health.heardAtMs(server) < limits.tryTimeoutMs

  const { progress } = session
  // The head answers writes in order, unless a client caches their keys. So this write, or its answer, is
  // probably lost if a later write was answered.
  if (state.mayLoseMessages && progress.call > call) return false
  if (nowMs - progress.atMs < limits.tryTimeoutMs * 2 ** progress.resends) return true
  const waitedMs = nowMs - Math.max(progress.atMs, request.sentAtMs)
  if (!state.mayLoseMessages && waitedMs < expectedSilenceMs(state, request)) return true
  progress.atMs = nowMs
  if (state.mayLoseMessages) {
    // Resend only this write. If the resend is answered, `progress.call` becomes higher than the calls of the
    // other writes, so they are resent too.
    if (2 ** progress.resends < PAUSE_FACTOR_MAX) progress.resends++
    return false
  }
  // A connection loses nothing unless it breaks. Send something small, so that the transport notices if the
  // server has gone silent. Also find out whether the chain has another head.
  out.send(server, { type: 'map-request', call: state.nextCall++ })
  requestClusterMapIfDue(state, out)
  return true
}

/**
 * Returns for how long a request may go unanswered before that suggests a failover. If every write to a slow
 * chain asked for the map, those requests would keep the chain slow.
 */
export function expectedSilenceMs({ outages, nowMs }: ClientState, request: PendingRequest): number {
  const { operation, session } = request
  const lastWriteMs = operation.type === 'write' ? (session?.window.latencyMs ?? 0) : 0
  const expectedMs = Math.max(2 * lastWriteMs, outages.pauseMs(request, nowMs))
  return Math.min(expectedMs, operation.timeoutMs / 2, OUTAGE_PAUSE_MS_MAX)
}

/** Notes that an attempt of a write was answered, and adapts the send window to its latency. */
export function noteWriteProgress(state: ClientState, request: PendingRequest, call: number): void {
  const { session, operation } = request
  if (session === null) return
  const { progress, window } = session
  progress.call = Math.max(progress.call, call)
  progress.atMs = state.nowMs
  progress.resends = 0
  state.lockPace.adaptWindow(window, operation, state.nowMs - request.sentAtMs, state.nowMs)
}
