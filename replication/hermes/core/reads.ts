/**
 * The read path (Hermes §3.2). A member answers from its own store if the key is valid and its lease lives.
 * Every consistency level gets this linearizable read, because nothing is cheaper while the key is valid.
 */
import { failure, refuseReadFields } from '../../../chain/commands/refusals.ts'
import type { Failure, ReadCommand, ReadResult, WriteResult } from '../../../protocol/commands.ts'
import type { RequestId } from '../../../protocol/ids.ts'
import { readResultOf } from '../../leaderless/register.ts'
import { sendProbe } from './links.ts'
import {
  type BusyKey,
  type Hermes,
  hasLease,
  isServing,
  type Outbox,
  takeWhile,
  type Update,
} from './state.ts'

export function onRead(state: Hermes, request: RequestId, command: ReadCommand, out: Outbox): void {
  const refusal = refuseClient(state) ?? refuseReadFields(command, state.limits) ?? refuseWaiting(state)
  if (refusal !== null) return out.reply(request, refusal)
  const key = command.type === 'get' && command.keys.length === 1 ? command.keys[0] : undefined
  if (key === undefined) return out.reply(request, failure('BAD_ARGUMENT', 'Hermes reads one key at a time'))
  const busy = state.keys.get(key)
  if (busy === undefined || busy.isValid)
    return answerAsMember(state, request, readResultOf(state.registers.newest(key)), null, out)
  busy.reads.push(request)
  state.waitingReads++
}

/** Refuses a request unless this member serves. One that leaves only finishes what it has begun. */
export function refuseClient(state: Hermes): Failure | null {
  if (isServing(state) && state.config?.members[state.position]?.leaving === false) return null
  return failure('NOT_SERVING', `${state.self} does not serve ${state.chain} now`)
}

function refuseWaiting({ waitingReads, unconfirmed, limits, self, chain }: Hermes): Failure | null {
  const count = waitingReads + unconfirmed.length
  if (count < limits.waitingReadsMax) return null
  return failure('OVERLOADED', `${self}: ${count} reads of ${chain} wait; try again later`)
}

/**
 * Answers the reads that have waited for a key, at the moment at which it becomes valid. If they looked again
 * later, the next INV of a hot key would always have come first.
 */
export function releaseReads(state: Hermes, busy: BusyKey, out: Outbox): void {
  if (busy.reads.length === 0) return
  const result = readResultOf(busy.register)
  for (const request of busy.reads) answerAsMember(state, request, result, null, out)
  state.waitingReads -= busy.reads.length
  busy.reads = []
}

/**
 * Sends an answer that was read from a valid key. It is right only if this server was still a member then,
 * because the keys of a member that was dropped stay valid for ever. The lease proves that. Without one, the
 * answer waits until all peers have confirmed the epoch, which needs no clock (Hermes §8).
 *
 * @param update - the read-modify-write that gets the answer, because it has changed nothing.
 */
export function answerAsMember(
  state: Hermes,
  request: RequestId,
  result: ReadResult | WriteResult,
  update: Update | null,
  out: Outbox,
): void {
  // Mutant: hermes-read-without-lease
  if (hasLease(state)) {
    state.counters.localReads++
    if (update !== null) forgetUpdate(state, update)
    out.reply(request, result)
  } else state.unconfirmed.push({ request, result, probe: state.lastProbe + 1, update })
}

/** Sends the answers that a new lease or the peers' echoes have confirmed, and probes for the others. */
export function confirmAnswers(state: Hermes, out: Outbox): void {
  const { unconfirmed, counters } = state
  if (unconfirmed.length === 0) return
  const upTo = hasLease(state) ? Infinity : Math.min(...state.peers.map(({ echoed }) => echoed))
  for (const { request, result, update } of takeWhile(unconfirmed, ({ probe }) => probe <= upTo)) {
    counters.barrierReads++
    if (update !== null) forgetUpdate(state, update)
    out.reply(request, result)
  }
  if ((unconfirmed.at(-1)?.probe ?? 0) <= state.lastProbe) return
  counters.barriers++
  sendProbe(state)
}

/** Gives back the memory that an update may use, because it gets its answer. */
export function forgetUpdate(state: Hermes, { bytes }: Update): void {
  state.updateCount--
  state.updateBytes -= bytes
}
