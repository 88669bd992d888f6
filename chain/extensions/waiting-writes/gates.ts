/**
 * Lists the seven gates that can hold a write at the head, in their order, and says what ends each wait.
 *
 * A gate returns true if it has held or refused the write. A held write has had no effect, and waits in the
 * one queue (`queue.ts`). After its release it begins again at the first gate, so an early release is safe.
 */
import type { Failure } from '../../../protocol/commands.ts'
import { unreachable } from '../../../protocol/invariants.ts'
import { encodeKeyEvents } from '../../../protocol/key-events.ts'
import type { CommandOutcome } from '../../commands/evaluate.ts'
import type { ClientWrite, ReplicaOutbox } from '../../events.ts'
import type { ProposedEntry, WriteEvaluationContext } from '../../hooks.ts'
import { isServingHead, type Replica } from '../../state.ts'
import { forgetUncachedKeys, holdWriteOfCachedKeys } from '../client-caches/cached-key-writes.ts'
import { eventsOfWrite, withExpiryDeletions } from '../expiry/expiry.ts'
import { adoptHistoryPrefixes } from '../key-history/key-history.ts'
import { askNextHeadFailure, holdWriteWhileLeaving, isDrainingWrites } from '../leaving/leaving.ts'
import { refuseOrHoldWriteForUndeclaredKeys } from '../programs/program-writes.ts'
import { answerRetryOrRefuseWrite, entryOriginForWrite } from '../sessions/exactly-once.ts'
import { openSessionAtHead } from '../sessions/opening.ts'
import { validateSessionQuota, validateStoredResultQuota } from '../sessions/quotas.ts'
import { validateWriteOrder } from '../sessions/write-order.ts'
import { wrongChainFailure } from '../slots/parked-reads.ts'
import { refuseOrHoldIfNotSlotOwner } from '../slots/slot-owner.ts'
import { holdWriteIfWindowFull, isSpaceWindowFull, outcomeWithinSpace } from '../space/space-limits.ts'
import { raiseVersionsToFloor } from '../versions/raise-versions.ts'
import { isNextConfigLate } from '../waiting-requests.ts'
import { holdWriteBehindEarlierOnes } from './earlier-writes.ts'
import { cancelUnwantedWrites, releaseWrites, resumeWrite } from './hold-and-release.ts'
import { hasRoomForLargeWrite, holdLargeWrite } from './large-writes.ts'
import type { WaitingWrite } from './queue.ts'

/** Runs the checks and gates that come before a write is evaluated. @returns whether the write has passed. */
export function admitWrite(replica: Replica, write: ClientWrite, out: ReplicaOutbox): boolean {
  const { identity } = write
  if (refuse(write, validateSessionQuota(replica, write.command, write.owner), out)) return false
  // The refusal of an unknown session needs an entry, so this step may also send a write through gate 2.
  if (identity !== null && answerRetryOrRefuseWrite(replica, identity, write, out)) return false
  // Gate 1 holds for 'incoming-slots' or 'outgoing-slots'.
  if (refuseOrHoldIfNotSlotOwner(replica, write, out)) return false
  // Gate 2 holds for 'yielding-head' or 'leaving-head'.
  if (holdWriteWhileLeaving(replica, write, out)) return false
  raiseVersionsToFloor(replica, out) // a write may come before the first flush in a configuration
  // Gate 3 holds for 'disk-space'.
  if (holdWriteIfWindowFull(replica, write, out)) return false
  // Gate 4 holds for 'earlier-write'.
  if (holdWriteBehindEarlierOnes(replica, write, out)) return false
  return !refuse(write, validateWriteOrder(replica, identity), out)
}

/**
 * Runs the checks and gates that must know what a write changes. If one holds the write, the outcome is
 * discarded.
 *
 * @returns the entry to append and the client's result, or null if the write has not passed.
 */
export function admitOutcome(
  replica: Replica,
  write: ClientWrite,
  evaluated: CommandOutcome,
  context: WriteEvaluationContext,
  out: ReplicaOutbox,
): (ProposedEntry & Pick<CommandOutcome, 'result'>) | null {
  const outcome = outcomeWithinSpace(replica, evaluated)
  if (!('writes' in outcome)) {
    out.reply(write.request, outcome)
    return null
  }
  const { identity, owner, command } = write
  const opening = command.type === 'open-session' ? openSessionAtHead(replica, write) : null
  const { result } = opening ?? outcome
  // Gate 5 repeats gate 1 for the keys that a script has used without declaring them.
  if (refuseOrHoldWriteForUndeclaredKeys(replica, write, context.usedKeys, out)) return null
  if (identity !== null && refuse(write, validateStoredResultQuota(replica, owner, identity, result), out))
    return null
  const writes = withExpiryDeletions(outcome.writes, context.hiddenKeys, replica.wallMs)
  // Gate 6 holds for 'cached-key'.
  if (holdWriteOfCachedKeys(replica, write, writes, out)) return null
  // Gate 7 holds for 'large-write'. It must be the last, because it counts a write that passes as appended.
  if (holdLargeWrite(replica, write, writes, out)) return null
  adoptHistoryPrefixes(replica, out)
  const events = eventsOfWrite(replica, command, outcome, context.hiddenKeys)
  return {
    origin: entryOriginForWrite(write, result),
    writes,
    sessions: opening?.sessions ?? null,
    author: write.author,
    result,
    ...(events.length > 0 && { events: encodeKeyEvents(events) }),
  }
}

/** Sends the refusal if there is one. @returns whether it did. */
function refuse({ request }: ClientWrite, refusal: Failure | null, out: ReplicaOutbox): boolean {
  if (refusal !== null) out.reply(request, refusal)
  return refusal !== null
}

// The following functions end a wait.

/** Releases the oldest writes for which commits have made room. It is called in each `flush`. */
export function releaseWritesThatFit(replica: Replica, out: ReplicaOutbox): void {
  const { waitingWrites } = replica
  if (waitingWrites.count === 0) return
  // These writes bypass the scheduler, because each must be appended before we know whether the next one
  // fits. A replica that is no longer the head resumes all of them, so that they are refused.
  while (!isServingHead(replica) || !isSpaceWindowFull(replica)) {
    const oldest = waitingWrites.oldest('disk-space')
    if (oldest === undefined) break
    resumeWrite(replica, oldest.write.request, out)
  }
  const large = waitingWrites.oldest('large-write')
  if (large === undefined || !hasRoomForLargeWrite(replica)) return
  // An older write at gate 3 may take the room, and this one would then be evaluated in vain.
  if (!waitingWrites.wouldOvertake(large.write, 'disk-space')) releaseWrites(replica, [large], out)
}

/**
 * Cancels, redirects or releases each write whose wait is over. It is called at each tick, with each new
 * configuration, and when the replica stops serving.
 */
export function reviewWaitingWrites(replica: Replica, out: ReplicaOutbox): void {
  if (replica.waitingWrites.count === 0) return
  cancelUnwantedWrites(replica, out)
  forgetUncachedKeys(replica)
  const ready: WaitingWrite[] = []
  const awaitingConfig: WaitingWrite[] = []
  for (const waiting of replica.waitingWrites.all) {
    if (waiting.isReleased) continue
    if (mayRelease(replica, waiting)) ready.push(waiting)
    else if (waiting.kind === 'configuration') awaitingConfig.push(waiting)
  }
  redirectIfWaitIsOver(replica, awaitingConfig, out)
  releaseWrites(replica, ready, out)
}

function mayRelease(replica: Replica, { reason, epoch, earlier, cachedKeys }: WaitingWrite): boolean {
  const hasNewConfig = epoch !== replica.config?.epoch
  switch (reason) {
    case 'incoming-slots':
      return replica.serving && hasNewConfig
    case 'yielding-head':
      return replica.serving && (hasNewConfig || !isDrainingWrites(replica))
    case 'outgoing-slots':
    case 'leaving-head':
      return false // `redirectIfWaitIsOver` ends this wait
    case 'disk-space':
      return false // `releaseWritesThatFit` ends this wait
    case 'earlier-write':
      return earlier.size === 0 // `resumeWrite` usually sees this first
    case 'cached-key':
      return cachedKeys.size === 0 // `releaseWritesOfKey` usually sees this first
    case 'large-write':
      return !isServingHead(replica) // at the head, `releaseWritesThatFit` ends this wait
    default:
      return unreachable(reason)
  }
}

/**
 * Redirects the clients of these writes if the next configuration has come or is late, or if the replica has
 * stopped serving. The oldest write decides for all, so that no later write runs without the earlier ones.
 */
function redirectIfWaitIsOver(replica: Replica, writes: readonly WaitingWrite[], out: ReplicaOutbox): void {
  const [oldest] = writes
  if (oldest === undefined) return
  const hasNewConfig = oldest.epoch !== replica.config?.epoch
  if (replica.serving && !hasNewConfig && !isNextConfigLate(replica, oldest.since)) return
  for (const waiting of writes) {
    replica.waitingWrites.delete(waiting)
    const isSlotMove = waiting.reason === 'incoming-slots' || waiting.reason === 'outgoing-slots'
    out.reply(waiting.write.request, isSlotMove ? wrongChainFailure(replica) : askNextHeadFailure(replica))
  }
}
