/**
 * The course of a scrub, at the member that leads it (docs/architecture/damage.md):
 * 1. It goes through all tables, range by range.
 * 2. If the members differ in a range, it halves the range until one row is left, and lists that row.
 * 3. At the end it reads the listed rows again, and only then accuses anybody. By then each member has checked
 *    its own checksums and its row count, so a member that can know of its damage does not vote.
 * 4. If a member that serves now has missed ranges, the scrub goes back for those (`gaps.ts`).
 *
 * This file knows no messages, so it also serves a member that only checks itself.
 */
import type { ServerId } from '../../../protocol/ids.ts'
import {
  isCursorBefore,
  isRowBefore,
  isSameRow,
  SCRUB_START,
  SCRUB_TABLES,
  type ScrubDifference,
  type ScrubProgress,
  type ScrubRange,
  type ScrubRowId,
} from '../../../protocol/scrub.ts'
import { findMissedSpan, withReaders } from './gaps.ts'
import { addOwedBytes, isStepDue, OWED_ROWS_FACTOR, owesStep, pauseSteps } from './pace.ts'
import { readScrubRange } from './read-range.ts'
import type { RowVerdict, ScrubbedMember, ScrubConditions } from './scrub-state.ts'
import { accusedMembers, compareRow, type SummariesByMember } from './verdict.ts'

/** Between two scrubs, the leader looks this often whether one is due, and reads the listed rows again. */
const LOOK_EVERY_MS = 60_000
/** An urgent scrub has pauses that are this many times shorter. */
const URGENT_FACTOR = 4
/** An urgent scrub takes up to this many steps after each pause while the server has few clients. */
const URGENT_STEPS = 1024
/** Further differences are not listed. One is enough to rebuild a member, or to warn the operator. */
const DIFFERENCES_MAX = 16
const NOBODY: ReadonlyMap<ServerId, string> = new Map()

/**
 * Begins a scrub if one is due or ordered, and decides how many steps may follow. Called at each tick.
 *
 * @param voters - the members that serve now.
 * @returns the progress, or null if it is too early for anything.
 */
export function planScrubSteps(
  member: ScrubbedMember,
  conditions: ScrubConditions,
  voters: readonly ServerId[],
): ScrubProgress | null {
  const { scrub, store, limits, nowMs, wallMs } = member
  const { order, isBusy, runningCount } = conditions
  scrub.stepsLeft = 0
  scrub.nextStepAtMs ??= nowMs + limits.scrubDelayMs
  if (scrub.pacedAtMs !== null) addOwedBytes(member)
  const isNewOrder = order !== null && order !== scrub.order
  let progress = store.meta.scrub
  const mustRepeat = hasSkippedVoter(progress, voters)
  if (nowMs < scrub.nextStepAtMs && !isNewOrder && !mustRepeat) return null
  scrub.order = order
  const isOrdered = order !== null && order !== progress?.order
  // The difference is negative if the wall clock was set back.
  const isDue = Math.abs(wallMs - (progress?.endedAtWallMs ?? 0)) >= limits.scrubIntervalMs
  if (progress === undefined || isOrdered || (isDue && !progress.isRunning)) progress = begin(member, order)
  else if (mustRepeat) progress = goBack(member, progress, voters)
  const { isRunning, differences } = progress
  scrub.pacedAtMs = isRunning ? nowMs : null
  const isUrgent =
    (order !== null && order === progress.order) || differences.some((one) => !one.wasUndecided)
  const pauseMs = (limits.scrubPauseMs * Math.max(runningCount, 1)) / (isUrgent ? URGENT_FACTOR : 1)
  // An operator who waits for the order also waits until every member has heard of the scrub's end.
  const isAwaited = isRunning || order !== null
  scrub.nextStepAtMs = nowMs + (isAwaited ? pauseMs : Math.min(LOOK_EVERY_MS, limits.scrubIntervalMs))
  if (isRunning) scrub.stepsLeft = isUrgent && !isBusy ? URGENT_STEPS : 1
  else scrub.stepsLeft = differences.length
  return progress
}

/** Whether a scrub has ended without reading all rows of one of the voters, because that one was away. */
// Mutant: scrub-skips-absent-member
function hasSkippedVoter(progress: ScrubProgress | undefined, voters: readonly ServerId[]): boolean {
  return progress?.isRunning === false && findMissedSpan(progress, voters) !== null
}

/**
 * Lets a scrub that has ended go on with the ranges that voters have missed. Those voters cannot check their
 * row counts in this way, and so nobody may be accused. If the members differ, a whole scrub begins instead.
 */
function goBack(member: ScrubbedMember, ended: ScrubProgress, voters: readonly ServerId[]): ScrubProgress {
  const span = findMissedSpan(ended, voters)
  const isNewcomer = (voter: ServerId) => !ended.readers?.includes(voter)
  if (span === null || ended.differences.length > 0 || voters.some(isNewcomer))
    return begin(member, ended.order)
  const gaps = (ended.gaps ?? []).filter(({ server }) => !voters.includes(server))
  const progress = { ...ended, isRunning: true, cursor: span.from, until: span.to, gaps }
  member.store.setMeta({ scrub: progress })
  return progress
}

function begin({ scrub, store, wallMs }: ScrubbedMember, order: string | null): ScrubProgress {
  const { endedAtWallMs = 0, differences = [] } = store.meta.scrub ?? {}
  const progress: ScrubProgress = {
    order,
    isRunning: true,
    cursor: SCRUB_START,
    rows: 0,
    beganAtWallMs: wallMs,
    endedAtWallMs,
    differences: differences.filter(({ wasUndecided }) => wasUndecided).slice(0, DIFFERENCES_MAX / 2),
  }
  store.setMeta({ scrub: progress })
  Object.assign(scrub, { narrowedLimit: null, rechecked: [], round: null })
  return progress
}

/** Returns the range of the next step, or null if no step may begin now. */
export function takeNextScrubRange(member: ScrubbedMember): ScrubRange | null {
  const { scrub, store, limits } = member
  const progress = store.meta.scrub
  if (!progress?.cursor) scrub.owedBytes = 0
  if (progress === undefined || !isStepDue(member)) return null
  scrub.stepsLeft = Math.max(scrub.stepsLeft - 1, 0)
  const rowsMax = limits.scrubRowsMax * (owesStep(member) ? OWED_ROWS_FACTOR : 1)
  if (progress.cursor !== null)
    return { type: 'rows', ...progress.cursor, limit: scrub.narrowedLimit ?? rowsMax }
  const listed = progress.differences[scrub.rechecked.length]
  return listed === undefined ? null : { type: 'row', table: listed.table, row: listed.row }
}

/** Ends a step with the summaries of all members. @returns the members to rebuild, each with the reason. */
export function endScrubStep(
  member: ScrubbedMember,
  range: ScrubRange,
  summaries: SummariesByMember,
): ReadonlyMap<ServerId, string> {
  const { scrub, store, wallMs } = member
  let progress = store.meta.scrub
  if (progress === undefined) return NOBODY
  const voters = [...summaries.keys()].sort()
  if (range.type === 'rows') {
    progress = advance(member, progress, range, summaries)
    const from = { table: range.table, after: range.after }
    progress = endAtGap(withReaders(progress, { from, to: progress.cursor }, voters))
  } else {
    const listed = progress.differences[scrub.rechecked.length]
    if (listed !== undefined) scrub.rechecked.push(compareRow(listed, summaries))
  }
  let accused = NOBODY
  if (progress.cursor === null && scrub.rechecked.length === progress.differences.length) {
    const verdicts = scrub.rechecked.splice(0).filter((verdict) => verdict !== null)
    accused = accusedMembers(verdicts, summaries.size)
    progress = { ...progress, differences: verdicts.map(withoutVotes) }
    // After an accusation the scrub goes on until those rows agree. That also repeats a lost verdict.
    if (progress.isRunning && accused.size === 0)
      progress = { ...progress, isRunning: false, endedAtWallMs: wallMs }
    pauseSteps(member)
  }
  saveScrubProgress(member, progress)
  // This does not wait for the next tick, so that an operator never sees an end that leaves a member out.
  if (hasSkippedVoter(progress, voters)) goBack(member, progress, voters)
  return accused
}

/**
 * Ends a scrub that has gone back where the gaps end. If it has found a difference, it reads all rows again.
 */
function endAtGap(progress: ScrubProgress): ScrubProgress {
  const { until, readers: _, gaps: __, ...whole } = progress
  if (until === undefined) return progress
  if (progress.differences.length > 0) return { ...whole, cursor: SCRUB_START, rows: 0 }
  return isCursorBefore(progress.cursor, until) ? progress : { ...progress, cursor: null }
}

/** Moves the cursor past a range in which the members agree, or narrows down their difference. */
function advance(
  { scrub, limits }: ScrubbedMember,
  progress: ScrubProgress,
  { table, limit }: Extract<ScrubRange, { type: 'rows' }>,
  summaries: SummariesByMember,
): ScrubProgress {
  const all = [...summaries.values()]
  let row: ScrubRowId | null = null
  let count = 0
  for (const summary of all)
    if (summary.last !== null && (row === null || isRowBefore(summary.last, row)))
      ({ last: row, count } = summary)
  if (row === null) {
    scrub.narrowedLimit = null
    const next = SCRUB_TABLES[SCRUB_TABLES.indexOf(table) + 1]
    return { ...progress, cursor: next === undefined ? null : { table: next, after: null } }
  }
  let { differences } = progress
  const mustList = differences.length < DIFFERENCES_MAX && all.some(({ digest }) => digest !== all[0]?.digest)
  if (mustList) {
    const mostRows = Math.max(...all.map((summary) => summary.count))
    scrub.narrowedLimit = Math.ceil(mostRows / 2)
    if (mostRows > 1) return progress
    const found = row
    const verdict = compareRow({ table, row, wasUndecided: false }, summaries)
    if (verdict !== null && !differences.some((one) => one.table === table && isSameRow(one.row, found)))
      differences = [...differences, withoutVotes(verdict)]
  } else scrub.narrowedLimit = 2 * limit < limits.scrubRowsMax ? 2 * limit : null
  return { ...progress, cursor: { table, after: row }, rows: progress.rows + count, differences }
}

const withoutVotes = ({ outvoted: _, ...difference }: RowVerdict): ScrubDifference => difference

/** Stores the progress if it has changed, so that an idle member does not write to its disk. */
export function saveScrubProgress({ store }: ScrubbedMember, progress: ScrubProgress): void {
  if (JSON.stringify(store.meta.scrub) !== JSON.stringify(progress)) store.setMeta({ scrub: progress })
}

/**
 * Takes the steps that are due at a replica that is compared with no other one.
 *
 * @returns why the member is damaged, or null.
 */
export function scrubOwnRows(member: ScrubbedMember, mayWork: () => boolean): string | null {
  while (isStepDue(member) && mayWork()) {
    const range = takeNextScrubRange(member)
    if (range === null) break
    const summary = readScrubRange(member, range)
    if (summary === null) return member.scrub.damage
    endScrubStep(member, range, new Map([[member.self, summary]]))
  }
  return null
}
