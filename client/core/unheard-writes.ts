/**
 * A write is *unheard* if a server forwards it for a Redis client that has switched its replies off, or has
 * closed its connection. That client cannot repeat the write. So the forwarder does not shed it in an overload,
 * but retries it, and its lane keeps the order.
 */
import type { ClientOutbox } from './events.ts'
import type { ClientState, PendingRequest } from './state.ts'

const EXTENSIONS_MAX = 5

export const isUnheard = ({ operation }: PendingRequest, out: ClientOutbox): boolean =>
  out.isUnheard?.(operation.id) === true

/**
 * Gives an unheard write its timeout once more, if a server has shed load within the last one. An outage
 * extends nothing: the client may have closed its connection because it has given the write up.
 *
 * @returns false if the deadline stands.
 */
export function tryExtendDeadline(state: ClientState, request: PendingRequest, out: ClientOutbox): boolean {
  const { timeoutMs } = request.operation
  const isOverload = state.nowMs - state.overdueAtMs <= timeoutMs
  if (!isOverload || request.extensions === EXTENSIONS_MAX || !isUnheard(request, out)) return false
  request.extensions++
  request.deadlineMs = state.nowMs + timeoutMs
  if (request.phase === 'blocked' || request.phase === 'queued') request.wakeAtMs = request.deadlineMs
  return true
}
