/**
 * The client's part in the order of writes (PROTOCOL, "The order of writes"). Safety rests on one rule: each
 * try of a write names the unfinished writes right before it in its lanes, and a write that cannot name them
 * is not sent. The head checks the names. The rest of this file only saves tries that the head would refuse.
 */
import type { RequestIdentity } from '../../protocol/client-messages.ts'
import type { RequestNumber } from '../../protocol/ids.ts'
import { invariant } from '../../protocol/invariants.ts'
import type { ClientState, Request } from './state.ts'

/** Returns the identity for the next try of a write; null: it has none. */
export function identityOf(request: Request): RequestIdentity | null {
  const { session, sessionId, requestNumber } = request
  if (session === null || sessionId === null || requestNumber === null) return null
  // A `settle` has no effect on any key, so it need not keep an order.
  return session.identity(sessionId, requestNumber, request.settles ? null : numbersBefore(request))
}

/** Returns the numbers of the writes that a try has to name; null: there are none. */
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

/** Whether a relation holds between each write right before this one, and this one. */
export function allBefore(request: Request, holds: Relation): boolean {
  for (const { previous } of request.positions)
    if (previous !== null && !holds(previous.write, request)) return false
  return true
}

/**
 * Whether the later write can name the earlier one. The earlier one must have the lower number: a full
 * session and a full window only let the lowest number pass.
 */
export const isNumberedBefore: Relation = (earlier, later) =>
  earlier.session === later.session &&
  earlier.sessionId === later.sessionId &&
  (earlier.requestNumber ?? Number.POSITIVE_INFINITY) < (later.requestNumber ?? 0)

/** Whether the later write could name the earlier one if it asked for a number now. */
export const getsNumberFirst: Relation = (earlier, { session }) =>
  earlier.session === session &&
  (earlier.phase === 'queued' || (earlier.sessionId !== null && earlier.sessionId === session?.id))

/** Whether the head will probably have taken the earlier write when a try that leaves now arrives. */
export const isOnItsWay: Relation = (earlier) => earlier.phase === 'in-flight' && !earlier.settles

/** Lets a write wait until one right before it is sent, loses its number or ends. */
export function hold(state: ClientState, request: Request): void {
  request.phase = 'held'
  request.wakeAtMs = request.deadlineMs
  state.waiting.add(request)
}

/** Lets the held writes right behind this one try again, at the end of this step. */
export function releaseNext(state: ClientState, request: Request): void {
  for (const { next } of request.positions) if (next?.write.phase === 'held') state.released.push(next.write)
}
