/**
 * The client's part in ordering writes (PROTOCOL, "The order of writes"). Safety depends on one rule: each
 * attempt of a write lists the request numbers of the unfinished writes just before it in its lanes. A write
 * that cannot list them is not sent. The head checks the list. The rest of this file only avoids attempts
 * that the head would refuse.
 */
import type { RequestIdentity } from '../../protocol/client-messages.ts'
import type { RequestNumber } from '../../protocol/ids.ts'
import { invariant } from '../../protocol/invariants.ts'
import type { ClientState, Request } from './state.ts'

/** Returns the identity for the next attempt of a write, or null if the write has no identity. */
export function identityOf(request: Request): RequestIdentity | null {
  const { session, sessionId, requestNumber } = request
  if (session === null || sessionId === null || requestNumber === null) return null
  // A `settle` has no effect on any key, so it need not keep an order.
  return session.identity(sessionId, requestNumber, request.settles ? null : numbersBefore(request))
}

/** Returns the request numbers of the writes just before this one in its lanes, or null if there are none. */
function numbersBefore(request: Request): RequestNumber[] | null {
  let numbers: RequestNumber[] | null = null
  for (const { previous } of request.positions) {
    if (previous === null) continue
    const earlier = previous.write
    invariant(
      'WriteOrder',
      earlier.requestNumber !== null && isNumberedBefore(earlier, request),
      () => `request ${request.requestNumber} is sent, and cannot name the write before it`,
    )
    if (numbers === null) numbers = [earlier.requestNumber]
    else numbers.push(earlier.requestNumber)
  }
  return numbers === null || numbers.length === 1 ? numbers : [...new Set(numbers)]
}

type Relation = (earlier: Request, later: Request) => boolean

/** Whether `holds(earlier, request)` is true for the write just before `request` in each of its lanes. */
export function allBefore(request: Request, holds: Relation): boolean {
  for (const { previous } of request.positions)
    if (previous !== null && !holds(previous.write, request)) return false
  return true
}

/**
 * Whether both writes are in one session and the earlier write has the lower request number. Only then can
 * the later write refer to it: a full session or a full window accepts only the lowest number.
 */
export const isNumberedBefore: Relation = (earlier, later) =>
  earlier.session === later.session &&
  earlier.sessionId === later.sessionId &&
  (earlier.requestNumber ?? Number.POSITIVE_INFINITY) < (later.requestNumber ?? 0)

/**
 * Whether the earlier write would have the lower number in the same session, if the later write asked for a
 * number now.
 */
export const getsNumberFirst: Relation = (earlier, { session }) =>
  earlier.session === session &&
  (earlier.phase === 'queued' || (earlier.sessionId !== null && earlier.sessionId === session?.id))

/**
 * Whether the earlier write is in flight, so that it will probably reach the head before a write that is sent
 * now.
 */
export const isOnItsWay: Relation = (earlier) => earlier.phase === 'in-flight' && !earlier.settles

/** Holds a write back until a write just before it is sent, loses its request number, or finishes. */
export function hold(state: ClientState, request: Request): void {
  request.phase = 'held'
  request.wakeAtMs = request.deadlineMs
  state.waiting.add(request)
}

/** Releases the held writes just after this one. They are dispatched at the end of this step. */
export function releaseNext(state: ClientState, request: Request): void {
  for (const { next } of request.positions) if (next?.write.phase === 'held') state.released.push(next.write)
}
