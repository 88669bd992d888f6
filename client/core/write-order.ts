/**
 * The client's part in applying writes in the order of their calls (docs/internals/sessions.md). Writes
 * that must stay in order, such as those to one key, are in the same queue, called a lane.
 *
 * Safety depends on one rule: each attempt of a write lists the request numbers of the unfinished writes just
 * before it in its lanes. The head refuses the write unless it has executed those. A write that cannot list
 * them is not sent. The rest of this file only avoids attempts that the head would refuse.
 */
import type { ExactlyOnceWriteId } from '../../protocol/client-messages.ts'
import type { SessionRequestNumber } from '../../protocol/ids.ts'
import { invariant } from '../../protocol/invariants.ts'
import type { ClientState, PendingRequest } from './state.ts'

/**
 * Returns the session id and request number for the next attempt of a write, with the numbers of the writes
 * that must precede it. Returns null if the write has no request number.
 */
export function buildWriteRequestIdentity(request: PendingRequest): ExactlyOnceWriteId | null {
  const { session, sessionId, requestNumber } = request
  if (session === null || sessionId === null || requestNumber === null) return null
  // A `settle` command only asks whether an earlier attempt of this write was applied. It changes no key, so
  // it need not be ordered after other writes.
  return session.identity(sessionId, requestNumber, request.isSettling ? null : numbersBefore(request))
}

/**
 * Returns the request numbers of the writes that the head must execute before this one: the previous write in
 * each of its lanes. Null if there are none.
 */
function numbersBefore(request: PendingRequest): SessionRequestNumber[] | null {
  let numbers: SessionRequestNumber[] | null = null
  for (const { previous } of request.positions) {
    if (previous === null) continue
    const earlier = previous.write
    invariant(
      'WriteOrder',
      earlier.requestNumber !== null && hasLowerRequestNumber(earlier, request),
      () => `request ${request.requestNumber} cannot name the write before it`,
    )
    if (numbers === null) numbers = [earlier.requestNumber]
    else numbers.push(earlier.requestNumber)
  }
  return numbers === null || numbers.length === 1 ? numbers : [...new Set(numbers)]
}

type Relation = (earlier: PendingRequest, later: PendingRequest) => boolean

/**
 * Whether `relation(earlier, request)` is true for every write that directly precedes `request`. There is at
 * most one such write in each of its lanes.
 */
export function everyPrecedingWrite(request: PendingRequest, relation: Relation): boolean {
  for (const { previous } of request.positions)
    if (previous !== null && !relation(previous.write, request)) return false
  return true
}

/**
 * Whether both writes are in one session, and the earlier write has the lower request number. Only then may
 * the later write name the earlier one as a write that the head must execute first. Otherwise the two could
 * deadlock, because a session that has no free numbers accepts only the write with the lowest number.
 */
export const hasLowerRequestNumber: Relation = (earlier, later) =>
  earlier.session === later.session &&
  earlier.sessionId === later.sessionId &&
  (earlier.requestNumber ?? Number.POSITIVE_INFINITY) < (later.requestNumber ?? 0)

/**
 * Whether the earlier write will have a lower request number than the later write, if the later write asks
 * for its number now. That is so if the earlier write already has a number in the same session, or is queued
 * for one.
 */
export const willHaveLowerRequestNumber: Relation = (earlier, { session }) =>
  earlier.session === session &&
  (earlier.phase === 'queued' || (earlier.sessionId !== null && earlier.sessionId === session?.id))

/**
 * Whether the earlier write is in flight, so that it will probably reach the head before a write that is sent
 * now.
 */
export const isEarlierWriteInFlight: Relation = (earlier) =>
  earlier.phase === 'in-flight' && !earlier.isSettling

/**
 * Blocks a write, because an earlier write must be applied first. The blocked write is tried again when the
 * earlier write is sent, loses its request number, or finishes.
 */
export function blockBehindEarlierWrite(state: ClientState, request: PendingRequest): void {
  request.phase = 'blocked'
  request.wakeAtMs = request.deadlineMs
  state.waiting.add(request)
}

/**
 * Unblocks the writes that were waiting directly for this one. They are dispatched once the current event has
 * been handled.
 */
export function unblockNextWrites(state: ClientState, request: PendingRequest): void {
  for (const { next } of request.positions)
    if (next?.write.phase === 'blocked') state.unblocked.push(next.write)
}
