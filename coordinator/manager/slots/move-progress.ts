/**
 * Tracks the progress of a slot move, and decides when it has stalled (docs/internals/shards.md). A move
 * that stays stalled until its deadline is undone, and begins again after a pause.
 *
 * The deadline and the pause double with each attempt. So a move that is only slow ends eventually, and a
 * move that cannot end disturbs its chains less and less often.
 */
import { headOf, type SlotMove } from '../../../protocol/chain-config.ts'
import { formatSlotRanges, rangesContainRanges } from '../../../protocol/slots.ts'
import type { PlannerState, SlotMoveProgress } from '../planner-state.ts'
import { currentReplicaReport, type ManagerClusterView, type SlotMoveStatusNote } from '../view.ts'

/** The deadline and the pause stop doubling after this many failed attempts. */
export const SLOT_MOVE_BACKOFF_DOUBLINGS_MAX = 4
/**
 * The time between two plans counts as at most this long. During a longer gap the manager was cut off from
 * the coordinators, or did not run, so it could not have seen any progress.
 */
const PLAN_GAP_MS_MAX = 1_000

export const describeSlotMove = ({ number, from, to, slots }: SlotMove): string =>
  `move ${number}: slots ${formatSlotRanges(slots)} go from ${from} to ${to}`

/** Updates `state.moveProgress` and `state.moveBackoff` from the znodes. It is called once in each plan. */
export function trackSlotMoveProgress(view: ManagerClusterView, state: PlannerState): void {
  // Read the move from its source chain, because only that configuration shows the handover.
  const [move] = [...view.chains].flatMap(([chain, { config }]) =>
    config?.moving?.from === chain ? config.moving : [],
  )
  if (state.moveProgress !== null && state.moveProgress.move.number !== move?.number)
    stopTracking(view, state, state.moveProgress)
  if (move === undefined) return
  const { nowMs } = view
  state.moveProgress ??= { move, steps: 0, copiedBytes: 0, idleMs: 0, seenAtMs: nowMs }
  const progress = state.moveProgress
  progress.idleMs += Math.min(nowMs - progress.seenAtMs, PLAN_GAP_MS_MAX)
  progress.seenAtMs = nowMs
  if (move.handover !== progress.move.handover) progress.idleMs = 0
  progress.move = move
  const copied = reportedCopyProgress(view, move)
  if (copied === null || copied.steps === progress.steps) return
  progress.steps = copied.steps
  progress.copiedBytes = copied.bytes
  // Writes wait during the handover, so its deadline is not extended even if the copy makes progress.
  if (!move.handover) progress.idleMs = 0
}

/** Returns how far the head of the target chain has got with copying, or null if it has not reported that. */
function reportedCopyProgress(view: ManagerClusterView, { number, to }: SlotMove) {
  const { config = null, reports = [] } = view.chains.get(to) ?? {}
  const head = config && headOf(config)
  const copied = config && head && currentReplicaReport(reports, config, head)?.copied
  return copied?.move === number ? copied : null
}

/** Stops tracking a move that is over. If the move was undone as stalled, its pause begins. */
function stopTracking(view: ManagerClusterView, state: PlannerState, { move }: SlotMoveProgress): void {
  const isUndone =
    isSlotMoveOverdue(state) &&
    rangesContainRanges(view.chains.get(move.from)?.config?.slots ?? [], move.slots)
  const pauseMs = withBackoff(state, move, state.limits.moveBackoffMs)
  const attempts = failedAttempts(state, move) + 1
  state.moveBackoff = isUndone ? { move, attempts, pauseMs, untilMs: view.nowMs + pauseMs } : null
  state.moveProgress = null
}

/** Returns how many moves in a row between the same two chains were undone as stalled. */
const failedAttempts = ({ moveBackoff }: PlannerState, { from, to }: SlotMove): number =>
  moveBackoff?.move.from === from && moveBackoff.move.to === to ? moveBackoff.attempts : 0

/** Doubles `ms` for each failed attempt between the two chains of this move. */
const withBackoff = (state: PlannerState, move: SlotMove, ms: number): number =>
  ms * 2 ** Math.min(failedAttempts(state, move), SLOT_MOVE_BACKOFF_DOUBLINGS_MAX)

const deadlineMsOf = (state: PlannerState, move: SlotMove): number =>
  withBackoff(state, move, move.handover ? state.limits.handoverDeadlineMs : state.limits.copyDeadlineMs)

/** Whether the present move has reached its deadline, and must be undone. */
export const isSlotMoveOverdue = (state: PlannerState): boolean =>
  state.moveProgress !== null && state.moveProgress.idleMs >= deadlineMsOf(state, state.moveProgress.move)

/**
 * Describes the present move for operators, or returns null if there is none. The text contains no elapsed
 * time, because each new text is a write at the coordinators.
 */
export function currentSlotMoveStatus(state: PlannerState): SlotMoveStatusNote | null {
  if (state.moveProgress === null) return null
  const { move, steps, copiedBytes, idleMs } = state.moveProgress
  const { from, to, handover } = move
  const deadlineMs = deadlineMsOf(state, move)
  // A move counts as stalled at half its deadline at the latest, so operators see that before it is undone.
  // A repeated attempt counts as stalled until it shows progress, so that an alert stays on meanwhile.
  const isStalled =
    idleMs >= Math.min(state.limits.moveStalledMs, deadlineMs / 2) ||
    (failedAttempts(state, move) > 0 && steps === 0 && !handover)
  const progressText = `${to} has copied ${copiedBytes} bytes${handover ? `, and ${from} takes no writes in the slots` : ''}`
  const reason = isStalled
    ? `${describeSlotMove(move)}, and it has stalled: ${progressText}. Can the two heads reach each other, and is there room on the disks of ${to}? The manager undoes the move after ${deadlineMs / 1000} s without progress`
    : `${describeSlotMove(move)}: ${progressText}`
  return { chain: to, reason, copiedBytes, isStalled }
}

/** Returns why this move may not begin yet, or null if it may. */
export function whySlotMoveMustWait(
  view: ManagerClusterView,
  state: PlannerState,
  move: SlotMove,
): SlotMoveStatusNote | null {
  const { moveBackoff: backoff } = state
  if (backoff === null || failedAttempts(state, move) === 0 || view.nowMs >= backoff.untilMs) return null
  const reason = `${describeSlotMove(backoff.move)}, but it stalled, and was undone: ${move.from} serves the slots. The manager tries again after a pause of ${backoff.pauseMs / 1000} s, unless you run \`catenary slots cancel\``
  return { chain: move.to, reason, copiedBytes: 0, isStalled: true }
}
