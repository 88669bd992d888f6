/**
 * The read path (Hermes §3.2). A member answers from its own store if the key is valid and it has a lease.
 * Every consistency level gets this linearizable read, because nothing is cheaper while the key is valid.
 */
import { newFailure, validateReadFields } from '../../../../chain/commands/validation.ts'
import type { Failure, ReadCommand, ReadResult, WriteResult } from '../../../../protocol/commands.ts'
import type { RequestId } from '../../../../protocol/ids.ts'
import { registerToReadResult } from '../../leaderless/register.ts'
import { sendProbeToPeers } from './links.ts'
import {
  type BusyKey,
  dequeueWhile,
  type HermesOutbox,
  type HermesState,
  hasLease,
  isServing,
  type PendingUpdate,
} from './state.ts'

export function onRead(
  state: HermesState,
  request: RequestId,
  command: ReadCommand,
  out: HermesOutbox,
): void {
  const refusal =
    refuseUnlessServing(state) ?? validateReadFields(command, state.limits) ?? refuseOverload(state)
  if (refusal !== null) return out.reply(request, refusal)
  const key = command.type === 'get' && command.keys.length === 1 ? command.keys[0] : undefined
  if (key === undefined)
    return out.reply(request, newFailure('BAD_ARGUMENT', 'Hermes reads one key at a time'))
  const busy = state.keys.get(key)
  if (busy === undefined || busy.isValid)
    return answerOnceMembershipConfirmed(
      state,
      request,
      registerToReadResult(state.registers.newest(key)),
      null,
      out,
    )
  busy.reads.push(request)
  state.waitingReads++
}

/** Refuses a request unless this member serves. A leaving member takes no new requests. */
export function refuseUnlessServing(state: HermesState): Failure | null {
  if (isServing(state) && state.config?.members[state.position]?.leaving === false) return null
  return newFailure('NOT_SERVING', `${state.self} does not serve ${state.chain} now`)
}

function refuseOverload({ waitingReads, unconfirmed, limits, self, chain }: HermesState): Failure | null {
  const count = waitingReads + unconfirmed.length
  if (count < limits.waitingReadsMax) return null
  return newFailure('OVERLOADED', `${self}: ${count} reads of ${chain} wait; try again later`)
}

/**
 * Answers the reads that have waited for a key, at the moment at which it becomes valid. If they checked the
 * key again later, the next INV of a hot key could already have made it invalid, and they would starve.
 */
export function answerWaitingReads(state: HermesState, busy: BusyKey, out: HermesOutbox): void {
  if (busy.reads.length === 0) return
  const result = registerToReadResult(busy.register)
  for (const request of busy.reads) answerOnceMembershipConfirmed(state, request, result, null, out)
  state.waitingReads -= busy.reads.length
  busy.reads = []
}

/**
 * Sends an answer that was read from a valid key. It is right only if this server was still a member then,
 * because the keys of a member that was dropped stay valid for ever. A lease proves the membership. Without a
 * lease, the answer waits until all peers have confirmed the epoch, which needs no clock (Hermes §8).
 *
 * @param update - the read-modify-write that gets the answer and has changed nothing, or null for a read.
 */
export function answerOnceMembershipConfirmed(
  state: HermesState,
  request: RequestId,
  result: ReadResult | WriteResult,
  update: PendingUpdate | null,
  out: HermesOutbox,
): void {
  // Mutant: hermes-read-without-lease
  if (hasLease(state)) {
    state.counters.localReads++
    if (update !== null) releaseUpdate(state, update)
    out.reply(request, result)
  } else state.unconfirmed.push({ request, result, probe: state.lastProbe + 1, update })
}

/** Sends the answers that a new lease or the peers' echoes have confirmed, and probes for the others. */
export function sendMembershipConfirmedAnswers(state: HermesState, out: HermesOutbox): void {
  const { unconfirmed, counters } = state
  if (unconfirmed.length === 0) return
  const upTo = hasLease(state) ? Infinity : Math.min(...state.peers.map(({ echoed }) => echoed))
  for (const { request, result, update } of dequeueWhile(unconfirmed, ({ probe }) => probe <= upTo)) {
    counters.barrierReads++
    if (update !== null) releaseUpdate(state, update)
    out.reply(request, result)
  }
  if ((unconfirmed.at(-1)?.probe ?? 0) <= state.lastProbe) return
  counters.barriers++
  sendProbeToPeers(state)
}

/** Stops counting an answered update towards the limits on waiting updates. */
export function releaseUpdate(state: HermesState, { bytes }: PendingUpdate): void {
  state.updateCount--
  state.updateBytes -= bytes
}
