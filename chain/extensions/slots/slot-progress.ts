/**
 * Decides what the two heads tell the manager while keys are copied between their chains. The target's head
 * reports its progress, so that the manager can tell a slow copy from a stalled one. The source's head
 * reports when the copy has caught up, so that the manager can order the handover.
 */

import type { ReplicaReport } from '../../../protocol/cluster.ts'
import { isHead, type Replica } from '../../state.ts'
import { isInSlots } from '../client-caches/delegations.ts'
import { durableSlotMoveReport } from './slot-durability.ts'
import { decodeStoredSlotMoveState, SLOT_MOVE_STATE_KEY } from './slot-records.ts'

/** Counts one step that has brought the copy of slots to this chain nearer to its end. */
export function recordSlotCopyStep({ config, chain, slots, nowMs }: Replica): void {
  if (config?.moving?.to !== chain) return
  const move = config.moving.number
  if (slots.progress?.move !== move) slots.progress = { move, steps: 0, report: undefined, reportedAt: nowMs }
  slots.progress.steps++
}

/**
 * Updates what the head reports about a move. It is called at each tick. Each new report is a write at the
 * coordinators, so the progress is updated only once per `moveReportMs`. The source forgets that the copy
 * has caught up if no request has shown this for `stallMs`.
 */
export function updateSlotMoveProgress({ slots, store, limits, nowMs }: Replica): void {
  const { progress, caughtUp } = slots
  if (caughtUp !== null && nowMs - caughtUp.heardAt >= limits.stallMs) slots.caughtUp = null
  if (progress === null || progress.steps === progress.report?.steps) return
  if (nowMs - progress.reportedAt < limits.moveReportMs) return
  const { move, steps } = progress
  const { copy } = decodeStoredSlotMoveState(store.get(SLOT_MOVE_STATE_KEY))
  progress.report = { move, steps, bytes: copy?.move === move ? copy.bytes : 0 }
  progress.reportedAt = nowMs
}

/** Adds this replica's progress in a move of slots to its report, if it has any. */
export function withSlotMoveProgress(replica: Replica, report: ReplicaReport): ReplicaReport {
  const took = durableSlotMoveReport(replica)
  const copied = copyProgressToReport(replica)
  const caughtUp = caughtUpMoveToReport(replica)
  if (took === undefined && copied === undefined && caughtUp === undefined) return report
  return {
    ...report,
    ...(took !== undefined && { took }),
    ...(copied !== undefined && { copied }),
    ...(caughtUp !== undefined && { caughtUp }),
  }
}

/** Returns the progress that the target's head reports. Any other replica reports none. */
function copyProgressToReport(replica: Replica): ReplicaReport['copied'] {
  const { progress } = replica.slots
  if (progress === null || progress.move !== replica.config?.moving?.number) return undefined
  return isHead(replica) ? progress.report : undefined
}

/**
 * Returns the number of the move for which the source's head awaits the order to hand the slots over. The
 * head asks for the order only when no client caches keys of those slots, because all later entries would
 * wait for that client.
 */
function caughtUpMoveToReport(replica: Replica): ReplicaReport['caughtUp'] {
  const { caughtUp } = replica.slots
  const move = replica.config?.moving
  if (caughtUp === null || caughtUp.move !== move?.number || !isHead(replica)) return undefined
  // Mutant: handover-waits-for-caches
  if (replica.delegations.hasOpenRecallOrMirror(isInSlots(move.slots))) return undefined
  return caughtUp.move
}
