/**
 * Parks requests until the next configuration arrives, because only that configuration says which replica
 * serves them.
 */

import type { Failure } from '../../../protocol/commands.ts'
import type { Millis, RequestId } from '../../../protocol/ids.ts'
import type { ClientRead, ClientRequest, ReplicaOutbox, ResumedRequestEvent } from '../../events.ts'
import { onRead } from '../../read-path.ts'
import { timeoutWithRoundTripMs } from '../../round-trip.ts'
import type { Replica } from '../../state.ts'
import { onWrite } from '../../write-path.ts'

/** A request that waits for the next configuration. */
export interface ParkedRequest {
  readonly request: RequestId
  readonly isWrite: boolean
  readonly since: Millis
  /**
   * The failure that redirects the client if this replica does not serve the request. The request has had no
   * effect.
   */
  readonly failure: Failure
  /**
   * The whole request, if this replica may still execute it later. That can happen after the next
   * configuration has arrived, or if a head that planned to step down remains the head.
   */
  readonly clientRequest?: ClientRequest
  /**
   * Set for a read of keys that are moving to another chain. This replica may still answer it, once that
   * chain has confirmed in its reply to `query` that it has not written them (`slot-reads.ts`).
   */
  readonly read?: ClientRead
  readonly query?: number
}

declare module '../../state.ts' {
  interface ReplicaExtensionState {
    readonly parkedRequests: ParkedRequest[]
    /** Number of the parked requests that are writes. */
    parkedWriteCount: number
  }
}

export function parkRequestUntilNextConfig(
  replica: Replica,
  clientRequest: ClientRequest,
  failure: Failure,
): void {
  park(replica, clientRequest, { failure })
}

/**
 * Holds a request until the next configuration arrives. Unlike `parkRequestUntilNextConfig`, it keeps the whole request,
 * because this replica may then execute it instead of redirecting the client.
 */
export function parkRequestForRetry(replica: Replica, clientRequest: ClientRequest, failure: Failure): void {
  park(replica, clientRequest, { failure, clientRequest })
}

/**
 * Holds a read of keys that this chain is handing over to another chain. The read waits until that chain
 * confirms that it has not written them yet.
 */
export function parkReadOfMovingSlots(replica: Replica, read: ClientRead, failure: Failure): void {
  const query = replica.slots.queries + 1
  park(replica, read, { failure, read, query })
}

function park(
  replica: Replica,
  clientRequest: ClientRequest,
  fields: Omit<ParkedRequest, 'request' | 'isWrite' | 'since'>,
): void {
  const isWrite = !('options' in clientRequest)
  if (isWrite) replica.parkedWriteCount++
  replica.parkedRequests.push({ request: clientRequest.request, isWrite, since: replica.nowMs, ...fields })
}

/**
 * Removes and returns the requests that `parkRequestForRetry` has parked, in order. The caller handles them again.
 */
export const takeRequestsParkedForRetry = (replica: Replica): ClientRequest[] =>
  take(replica, ({ clientRequest }) => clientRequest)

/**
 * Removes and returns the held reads that may now be answered. They read keys that are moving to another
 * chain, and that chain has just confirmed that it has not written the keys. Its reply to query number
 * `answered` covers the reads that arrived before that query was sent.
 */
export const takeAnswerableMovingSlotReads = (replica: Replica, answered: number): ClientRead[] =>
  take(replica, ({ read, query = 0 }) => (query <= answered ? read : undefined))

function take<Taken>(replica: Replica, pick: (parked: ParkedRequest) => Taken | undefined): Taken[] {
  const taken: Taken[] = []
  for (const parked of replica.parkedRequests.splice(0)) {
    const picked = pick(parked)
    if (picked === undefined) replica.parkedRequests.push(parked)
    else {
      taken.push(picked)
      if (parked.isWrite) replica.parkedWriteCount--
    }
  }
  return taken
}

export function redirectAllParkedRequests(replica: Replica, out: ReplicaOutbox): void {
  for (const { request, failure } of take(replica, (parked) => parked)) out.reply(request, failure)
}

/**
 * Redirects the parked requests if the next configuration does not arrive in time. A read that waits for
 * another chain's reply is not redirected with them, because that reply may be under way. It waits until that
 * chain has been silent for as long as a neighbour that counts as failed.
 */
export function timeOutParkedRequests(replica: Replica, out: ReplicaOutbox): void {
  const { parkedRequests, nowMs, limits } = replica
  if (parkedRequests.length === 0) return
  const oldest = parkedRequests.find(({ read }) => read === undefined)
  const isLate = oldest !== undefined && nowMs - oldest.since >= limits.stallMs / 2
  const isOver = ({ read, since }: ParkedRequest) =>
    read === undefined ? isLate : nowMs - since >= timeoutWithRoundTripMs(replica, limits.stallMs)
  for (const { request, failure } of take(replica, (parked) => (isOver(parked) ? parked : undefined)))
    out.reply(request, failure)
}

/**
 * Redirects the clients of the requests that have waited for a new configuration. Requests that this replica
 * may serve in the new epoch are kept.
 */
export function redirectUnservableParkedRequests(replica: Replica, out: ReplicaOutbox): void {
  const released = take(replica, (parked) => (parked.clientRequest === undefined ? parked : undefined))
  for (const { request, failure } of released) out.reply(request, failure)
}

/** Handles requests that have waited for a configuration, as if they had just arrived. */
export function retryParkedRequests(
  replica: Replica,
  requests: readonly ClientRequest[],
  out: ReplicaOutbox,
): void {
  for (const clientRequest of requests)
    if (out.defer !== undefined) out.defer(eventOf(clientRequest))
    else if ('options' in clientRequest) onRead(replica, clientRequest, out)
    else onWrite(replica, clientRequest, out)
}

/**
 * Converts a parked request to an event. A read starts again from the beginning, so only its original fields
 * are kept.
 */
const eventOf = (clientRequest: ClientRequest): ResumedRequestEvent =>
  'options' in clientRequest
    ? {
        type: 'read',
        request: clientRequest.request,
        command: clientRequest.command,
        options: clientRequest.options,
      }
    : { ...clientRequest, type: 'write' }
