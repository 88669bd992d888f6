/**
 * The course of a scrub, at the member that leads it (docs/architecture/damage.md):
 * 1. It goes through all tables, range by range.
 * 2. If the members differ in a range, it halves the range until one row is left, and lists that row.
 * 3. At the end it reads the listed rows again, and only then accuses anybody. By then each member has checked
 *    its own checksums and its row count, so a member that can know of its damage does not vote.
 * 4. If a member that serves now has missed a range, the next scrub begins at once.
 *
 * This file knows no messages, so it also serves a member that only checks itself.
 */
import type { ServerId } from '../../../protocol/ids.ts'
import {
  isRowBefore,
  isSameRow,
  SCRUB_TABLES,
  type ScrubDifference,
  type ScrubProgress,
  type ScrubRange,
  type ScrubRowId,
} from '../../../protocol/scrub.ts'
import { readScrubRange } from './read-range.ts'
import type { RowVerdict, ScrubbedMember, ScrubConditions } from './scrub-state.ts'
import { accusedMembers, compareRow, type SummariesByMember } from './verdict.ts'

/** Between two scrubs, the leader looks this often whether one is due, and reads the listed rows again. */
const LOOK_EVERY_MS = 60_000
/** An urgent scrub has pauses that are this many times shorter. */
const URGENT_FACTOR = 4
/** An urgent scrub takes this many steps after each pause while the server has few clients. */
const URGENT_STEPS = 32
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
  const isNewOrder = order !== null && order !== scrub.order
  let progress = store.meta.scrub
  const mustRepeat = hasSkippedVoter(progress, voters)
  if (nowMs < scrub.nextStepAtMs && !isNewOrder && !mustRepeat) return null
  scrub.order = order
  const isOrdered = order !== null && order !== progress?.order
  // The difference is negative if the wall clock was set back.
  const isDue = Math.abs(wallMs - (progress?.endedAtWallMs ?? 0)) >= limits.scrubIntervalMs
  if (progress === undefined || isOrdered || mustRepeat || (isDue && !progress.isRunning))
    progress = begin(member, order)
  const { isRunning, differences } = progress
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
  const readers = progress?.isRunning === false ? progress.readers : undefined
  return readers !== undefined && voters.some((voter) => !readers.includes(voter))
}

function begin({ scrub, store, wallMs }: ScrubbedMember, order: string | null): ScrubProgress {
  const { endedAtWallMs = 0, differences = [] } = store.meta.scrub ?? {}
  const progress: ScrubProgress = {
    order,
    isRunning: true,
    cursor: { table: 'items', after: null },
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
export function takeNextScrubRange({ scrub, store, limits }: ScrubbedMember): ScrubRange | null {
  const progress = store.meta.scrub
  if (progress === undefined || scrub.stepsLeft === 0) return null
  scrub.stepsLeft--
  if (progress.cursor !== null)
    return { type: 'rows', ...progress.cursor, limit: scrub.narrowedLimit ?? limits.scrubRowsMax }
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
    const readers = (progress.readers ?? voters).filter((reader) => summaries.has(reader))
    progress = { ...advance(member, progress, range, summaries), readers }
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
    scrub.stepsLeft = 0
  }
  saveScrubProgress(member, progress)
  // This does not wait for the next tick, so that an operator never sees an end that leaves a member out.
  if (hasSkippedVoter(progress, voters)) begin(member, progress.order)
  return accused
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
 * Takes the steps that are due at a replica that is compared with no other one. Called at each tick.
 *
 * @returns why the member is damaged, or null.
 */
export function scrubOwnRows(
  member: ScrubbedMember,
  conditions: ScrubConditions,
  mayWork: () => boolean,
): string | null {
  planScrubSteps(member, conditions, [member.self])
  while (member.scrub.stepsLeft > 0 && mayWork()) {
    const range = takeNextScrubRange(member)
    if (range === null) break
    const summary = readScrubRange(member, range)
    if (summary === null) return member.scrub.damage
    endScrubStep(member, range, new Map([[member.self, summary]]))
  }
  return null
}
