/**
 * Parks the reads of slots that are changing their owner, until it is known which chain answers them. Writes
 * of such slots wait in another queue (`waiting-writes/`).
 */

import type { Failure } from '../../../protocol/commands.ts'
import type { Millis } from '../../../protocol/ids.ts'
import { newFailure } from '../../commands/validation.ts'
import type { ClientRead, ReplicaOutbox } from '../../events.ts'
import { onRead } from '../../read-path.ts'
import { timeoutWithRoundTripMs } from '../../round-trip.ts'
import type { Replica } from '../../state.ts'
import { isNextConfigLate } from '../waiting-requests.ts'

type ParkReason =
  /** This chain is about to own the slots. The read begins again in the next configuration. */
  | { readonly type: 'incoming-slots' }
  /** This chain has handed the slots over. The read is redirected in the next configuration. */
  | { readonly type: 'outgoing-slots' }
  /**
   * This chain has handed the slots over, but answers the read if the target chain confirms, in its reply to
   * `query`, that it has not written them (`slot-reads.ts`).
   */
  | { readonly type: 'unconfirmed'; readonly query: number }

interface ParkedRead {
  readonly read: ClientRead
  readonly reason: ParkReason
  readonly since: Millis
}

declare module '../../state.ts' {
  interface ReplicaExtensionState {
    /** The parked reads, oldest first. */
    readonly parkedReads: ParkedRead[]
  }
}

export function parkRead(replica: Replica, read: ClientRead, reason: ParkReason): void {
  replica.parkedReads.push({ read, reason, since: replica.nowMs })
}

/** Removes and returns the unconfirmed reads that were parked before query number `answered` was sent. */
export const takeConfirmedReads = (replica: Replica, answered: number): ClientRead[] =>
  take(replica, ({ reason }) => reason.type === 'unconfirmed' && reason.query <= answered)

/** Ends all waits in a new configuration. It retries reads of incoming slots, and redirects the rest. */
export function retryOrRedirectParkedReads(replica: Replica, out: ReplicaOutbox): void {
  const retried = take(replica, ({ reason }) => reason.type === 'incoming-slots')
  redirectParkedReads(replica, out)
  for (const { request, command, options } of retried) {
    const event = { type: 'read', request, command, options } as const
    if (out.defer === undefined) onRead(replica, event, out)
    else out.defer(event)
  }
}

export function redirectParkedReads(replica: Replica, out: ReplicaOutbox): void {
  for (const { read } of replica.parkedReads.splice(0)) out.reply(read.request, wrongChainFailure(replica))
}

/**
 * Redirects the parked reads if the next configuration does not arrive in time. A read that waits for
 * another chain's reply is not redirected with them, because that reply may be under way. Such a read waits
 * for `stallMs` plus a few round trips.
 */
export function timeOutParkedReads(replica: Replica, out: ReplicaOutbox): void {
  const { parkedReads, nowMs, limits } = replica
  if (parkedReads.length === 0) return
  const oldest = parkedReads.find(({ reason }) => reason.type !== 'unconfirmed')
  const isLate = oldest !== undefined && isNextConfigLate(replica, oldest.since)
  const hasTimedOut = ({ reason, since }: ParkedRead) =>
    reason.type === 'unconfirmed' ? nowMs - since >= timeoutWithRoundTripMs(replica, limits.stallMs) : isLate
  for (const { request } of take(replica, hasTimedOut)) out.reply(request, wrongChainFailure(replica))
}

export const wrongChainFailure = ({ chain }: Replica): Failure =>
  newFailure('WRONG_CHAIN', `${chain} does not have all of these slots; ask for a newer map`)

function take({ parkedReads }: Replica, matches: (parked: ParkedRead) => boolean): ClientRead[] {
  const taken: ClientRead[] = []
  for (const parked of parkedReads.splice(0)) {
    if (matches(parked)) taken.push(parked.read)
    else parkedReads.push(parked)
  }
  return taken
}
