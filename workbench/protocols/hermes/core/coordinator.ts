/**
 * The member that a client asks *coordinates* the update (Hermes §3.2, §3.6). An *update* is a plain write or
 * a read-modify-write (RMW). The member waits until the key is valid, and then runs a *round*: it stores the
 * new value under a higher tag, and sends an invalidation (INV) to all peers. Once all have sent an ACK, it
 * answers the client and sends a validation (VAL). This role has nothing to do with the coordinators of the
 * ensemble.
 *
 * Departs: the waiting plain writes of a key share one round, and so do its waiting RMWs. So a hot key can
 * take more than one update in a round trip. Each update gets its own tag, and only the last value is sent.
 * The updates are all concurrent, so they may take effect one directly after the other.
 */
import { type EvaluationContext, evaluateWriteCommand } from '../../../../chain/commands/evaluate.ts'
import { newFailure, validateWriteFields } from '../../../../chain/commands/validation.ts'
import type { Failure, WriteCommand, WriteResult } from '../../../../protocol/commands.ts'
import { asMillis, type RequestId } from '../../../../protocol/ids.ts'
import { registerToVersionedValue, type TaggedRegister, tagToWriteResult } from '../../leaderless/register.ts'
import { type LogicalTimestampTag, versionOfTag } from '../../leaderless/tag.ts'
import {
  REQUEST_OVERHEAD_BYTES,
  RMWS_PER_ROUND_MAX,
  TAG_COUNTER_MAX,
  TAG_COUNTER_STEP_PER_WRITE,
} from './limits.ts'
import { invalidationBytes, outgoingBatchForPeer } from './links.ts'
import {
  answerOnceMembershipConfirmed,
  answerWaitingReads,
  refuseUnlessServing,
  releaseUpdate,
} from './reads.ts'
import {
  type BusyKey,
  beginTrackingKey,
  dequeueWhile,
  type HermesOutbox,
  type HermesState,
  type InvalidationRound,
  type PendingUpdate,
} from './state.ts'

type Answer = InvalidationRound['answers'][number]

/** Queues a client's update at its key, or refuses it. Its round begins later. */
export function onWrite(
  state: HermesState,
  request: RequestId,
  command: WriteCommand,
  out: HermesOutbox,
): void {
  const refusal =
    refuseUnlessServing(state) ?? validateWriteFields(command, state.limits) ?? refuseOverload(state)
  if (refusal !== null) return out.reply(request, refusal)
  if (!('key' in command))
    return out.reply(request, newFailure('BAD_ARGUMENT', 'Hermes writes one key at a time'))
  const { key } = command
  const tracked = state.keys.get(key)
  const register = tracked?.register ?? state.registers.newest(key)
  if (register.tag.counter >= TAG_COUNTER_MAX)
    return out.reply(request, newFailure('TOO_LARGE', 'the key has used up its versions; use another key'))
  const busy = tracked ?? beginTrackingKey(state, key, register)
  if (tracked === undefined) state.keysWithNewUpdates.push(busy)
  const bytes = REQUEST_OVERHEAD_BYTES + key.length + ('value' in command ? (command.value?.length ?? 0) : 0)
  state.updateCount++
  state.updateBytes += bytes
  // A delete is a read-modify-write, because its answer says whether the key existed.
  const isPlainWrite = command.type === 'put' && command.condition === null
  const queue = isPlainWrite ? busy.writes : busy.rmws
  queue.push({ request, command, bytes, aborts: 0 })
}

function refuseOverload({ updateCount, updateBytes, limits, self, chain }: HermesState): Failure | null {
  if (updateCount < limits.dirtyEntriesMax && updateBytes < limits.dirtyBytesMax) return null
  return newFailure('OVERLOADED', `${self}: ${updateCount} writes of ${chain} wait; try again later`)
}

/** Begins the rounds of the updates that have just arrived for valid keys. */
export function beginRoundsForNewUpdates(state: HermesState, out: HermesOutbox): void {
  if (state.keysWithNewUpdates.length === 0) return
  for (const busy of state.keysWithNewUpdates.splice(0)) if (busy.isValid) beginNextRound(state, busy, out)
}

/** Makes a key valid, answers its waiting reads, and begins the round of its waiting updates. */
export function markKeyValid(state: HermesState, busy: BusyKey, out: HermesOutbox): void {
  busy.isValid = true
  answerWaitingReads(state, busy, out)
  beginNextRound(state, busy, out)
}

/** Begins the next round of a valid key, or stops tracking the key if no update waits. */
function beginNextRound(state: HermesState, busy: BusyKey, out: HermesOutbox): void {
  while (busy.isValid && busy.writes.length + busy.rmws.length > 0) {
    // If both plain writes and read-modify-writes wait, their rounds alternate.
    const isRmwRound = busy.writes.length === 0 || (busy.rmws.length > 0 && !busy.hadRmws)
    busy.hadRmws = isRmwRound
    if (isRmwRound) beginRmws(state, busy, out)
    else beginWrites(state, busy)
  }
  if (busy.isValid) state.keys.delete(busy.key)
}

/** Begins one round for all waiting plain writes of a key. The value of the last write is stored. */
function beginWrites(state: HermesState, busy: BusyKey): void {
  // Mutant: hermes-write-ties-with-rmw
  const counterStep = TAG_COUNTER_STEP_PER_WRITE
  let { tag, value } = busy.register
  let counter = tag.counter + counterStep
  const answers: Answer[] = []
  for (const update of busy.writes) {
    tag = ownTag(state, counter++)
    if (update.command.type === 'put') value = update.command.value
    answers.push({ update, result: tagToWriteResult(tag) })
  }
  busy.writes = []
  beginRound(state, busy, { tag, value, isRmw: false }, answers)
}

/**
 * Evaluates the waiting read-modify-writes one after the other, and begins a round if any of them changes the
 * key. If several members begin a round from the same value, the round with the highest tag wins. So a round
 * gets higher counters the more often its oldest update was aborted. Otherwise the same member could win
 * every time.
 */
function beginRmws(state: HermesState, busy: BusyKey, out: HermesOutbox): void {
  const updates = busy.rmws.splice(0, RMWS_PER_ROUND_MAX)
  const aborts = Math.min(updates[0]?.aborts ?? 0, RMWS_PER_ROUND_MAX - 1)
  let { register } = busy
  // If all updates of a retry write, they raise the counter by `RMWS_PER_ROUND_MAX + aborts`. That is more
  // than any first attempt adds. It is less than `TAG_COUNTER_STEP_PER_WRITE`, so a plain write still wins.
  const retryBonus = aborts === 0 ? 0 : RMWS_PER_ROUND_MAX + aborts - updates.length
  let counter = register.tag.counter + retryBonus
  const answers: Answer[] = []
  for (const update of updates) {
    const tag = ownTag(state, counter + 1)
    const { writes, result } = evaluateWriteCommand(update.command, evaluationContext(state, register, tag))
    const [write] = writes
    if (write !== undefined) {
      register = { tag, value: write.value, isRmw: true }
      counter++
    }
    // Until the first update changes the key, the updates have only read the valid value, and need no round.
    if (register === busy.register) answerOnceMembershipConfirmed(state, update.request, result, update, out)
    else answers.push({ update, result })
  }
  if (answers.length > 0) beginRound(state, busy, register, answers)
}

const evaluationContext = (
  { limits }: HermesState,
  register: TaggedRegister,
  tag: LogicalTimestampTag,
): EvaluationContext => ({
  newest: () => registerToVersionedValue(register),
  version: versionOfTag(tag),
  wallMs: asMillis(0), // registers never expire, so the time does not matter
  limits,
  keepsResult: false,
  call: () => {
    throw new RangeError('Hermes runs no programs; `onWrite` should have refused this command')
  },
})

/**
 * Returns a tag that no other write of the key has. A server that joins again has forgotten its counters, so
 * its new tags must differ in the field `incarnation`. That field holds the epoch here. The server's own
 * incarnation is not enough, because a server can be dropped and join again without a restart.
 */
function ownTag({ config, position }: HermesState, counter: number): LogicalTimestampTag {
  // Mutant: hermes-tag-without-epoch
  const epoch = config?.epoch ?? 0
  return { counter, incarnation: epoch, member: position }
}

/** Stores a new register, which makes its key invalid, and opens the round that sends it to the peers. */
function beginRound(
  state: HermesState,
  busy: BusyKey,
  register: TaggedRegister,
  answers: readonly Answer[],
): void {
  state.registers.put(busy.key, register)
  busy.register = register
  busy.isValid = false
  openInvalidationRound(state, busy, answers)
}

/** Opens a round for the newest register of an invalid key. Without answers, it is a replay (Hermes §3.4). */
export function openInvalidationRound(state: HermesState, busy: BusyKey, answers: readonly Answer[]): void {
  const { key, register } = busy
  const round: InvalidationRound = {
    number: ++state.lastRound,
    key,
    register,
    tag: register.tag,
    answers,
    acks: 0,
    isOvertaken: false,
    sentAtMs: null,
    sentAfterProbe: 0,
  }
  busy.round = round
  state.rounds.set(round.number, round)
  queueInvalidationRound(state, round)
}

/** Queues a round for the peers and for the local disk. The INV does not wait for the local sync. */
export function queueInvalidationRound(state: HermesState, round: InvalidationRound): void {
  // Mutant: hermes-answer-before-own-sync
  const syncPoint = state.registers.syncPoint
  state.unsent.push(round)
  state.unsynced.push({ round, syncPoint })
}

/** Counts this member's own ACK for each round that its log has synced. */
export function countOwnAcks(state: HermesState, out: HermesOutbox): void {
  if (state.unsynced.length === 0) return
  const { durable } = state.registers
  for (const { round } of dequeueWhile(state.unsynced, ({ syncPoint }) => syncPoint <= durable))
    if (state.rounds.has(round.number)) onInvalidationAck(state, round, 1 << state.position, out)
}

/**
 * Counts a member's ACK, and ends the round once all members have acknowledged. A write that a higher tag has
 * overtaken succeeds, too: it counts as having taken effect just before the write with that tag.
 *
 * @param memberBit - the member's bit in `round.acks`.
 */
export function onInvalidationAck(
  state: HermesState,
  round: InvalidationRound,
  memberBit: number,
  out: HermesOutbox,
): void {
  round.acks |= memberBit
  const allMembersMask = 2 ** (state.peers.length + 1) - 1
  if (round.acks >>> 0 !== allMembersMask) return // `>>> 0` reads the mask as unsigned
  completeInvalidationRound(state, round, out)
  const busy = state.keys.get(round.key)
  if (busy === undefined) return
  const isNewest = busy.round === round
  if (isNewest) {
    // If the key stays invalid below, the wait before a replay starts now (`repair.ts`).
    busy.round = null
    busy.invalidatedBy = null
    busy.invalidSinceMs = state.nowMs
  }
  // Mutant: hermes-overtaken-write-validates
  if (!isNewest || round.isOvertaken) return
  for (const peer of state.peers) outgoingBatchForPeer(peer).vals.push(round)
  markKeyValid(state, busy, out)
}

/**
 * Counts the ACK of a member that has a higher tag. The round then does not validate its key.
 *
 * Departs: in the paper, the round validates its key unless the higher INV has reached the coordinator. That
 * is too early:
 * 1. n1 writes x, and n2 writes y with a higher tag. n2 acknowledges x, but its INV of y to n1 is late.
 * 2. n1 validates x, and begins to increment it. That tag is higher than the tag of y.
 * 3. n1 acknowledges y as an older write. n2 validates y, and a client reads it.
 * 4. The increment commits on top of x, although y was read after x had been written.
 */
export function onAckWithHigherTag(
  state: HermesState,
  round: InvalidationRound,
  memberBit: number,
  out: HermesOutbox,
): void {
  // Mutant: hermes-ack-hides-higher-tag
  round.isOvertaken = true
  onInvalidationAck(state, round, memberBit, out)
}

/** Ends a round, and answers its clients. */
export function completeInvalidationRound(
  state: HermesState,
  round: InvalidationRound,
  out: HermesOutbox,
): void {
  closeInvalidationRound(state, round)
  for (const { update, result } of round.answers) answerUpdate(state, update, result, out)
  state.counters.writes += round.answers.length
}

export function answerUpdate(
  state: HermesState,
  update: PendingUpdate,
  result: WriteResult | Failure,
  out: HermesOutbox,
): void {
  releaseUpdate(state, update)
  out.reply(update.request, result)
}

/**
 * Ends the round of a read-modify-write that a higher tag has overtaken (Hermes §3.6). Its clients are not
 * told, because it may still take effect: if all members that have the higher write fail, another member may
 * replay the aborted round. Once the key is valid here, no such replay can commit, and the updates are
 * evaluated again.
 *
 * @param _out - only the mutant, which tells the clients, uses it.
 */
// Mutant: hermes-abort-is-told
export function abortInvalidationRound(
  state: HermesState,
  busy: BusyKey,
  round: InvalidationRound,
  _out: HermesOutbox,
): void {
  closeInvalidationRound(state, round)
  const updates = round.answers.map(({ update }) => update)
  for (const update of updates) update.aborts++
  busy.rmws.unshift(...updates)
}

/** Removes a round from the open rounds. It does not answer the round's clients. */
export function closeInvalidationRound(state: HermesState, round: InvalidationRound): void {
  state.rounds.delete(round.number)
  if (round.sentAtMs !== null) state.inFlightBytes -= invalidationBytes(round)
}
