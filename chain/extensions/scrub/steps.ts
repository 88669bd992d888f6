/**
 * The course of a scrub, at the member that leads it (docs/internals/scrub.md):
 * 1. It goes through all tables, range by range.
 * 2. If the members differ in a range, it halves the range until one row is left, and lists that row.
 *    A member refuses a listed key unless its row has won. A stale row, which has an older version, is
 *    repaired at once.
 * 3. At the end it reads the listed rows again, and only then *accuses* members, which orders their rebuild.
 *    By then each member has checked its own checksums and its row count, so a member that can detect its
 *    own damage does not vote.
 * 4. If a member that serves now has missed ranges, the scrub goes back for those (`gaps.ts`).
 *
 * This file sends no messages, so a member that checks only its own rows can use it, too.
 */
import { asKey, type Seq, type ServerId } from '../../../protocol/ids.ts'
import { isSameJson } from '../../../protocol/json.ts'
import {
  findRefusedRange,
  isCursorBefore,
  isInUncountedMajority,
  isRowBefore,
  type RefusedRange,
  SCRUB_START,
  SCRUB_TABLES,
  type ScrubDifference,
  type ScrubProgress,
  type ScrubRange,
  type ScrubRowId,
  type ScrubSummary,
  type ScrubTable,
  serverGivenUpBy,
  winnersOf,
} from '../../../protocol/scrub.ts'
import { hasOpenFindings, isListFull, namesSameRowAs, withoutVotesOf, withVerdict } from './findings.ts'
import { findMissedSpan, withOnlyReaders, withReaders } from './gaps.ts'
import { addOwedBytes, EXTRA_STEP_ROWS_FACTOR, isStepDue, isUnpaced, owesStep, pauseSteps } from './pace.ts'
import { readScrubRange } from './read-range.ts'
import {
  canCompareRange,
  withCountedRanges,
  withoutComparedKeys,
  withRefusedRange,
} from './refused-ranges.ts'
import type { RowVerdict, ScrubbedMember, ScrubConditions } from './scrub-state.ts'
import { accusedMembers, compareRow, membersOutsideMajority, type SummariesByMember } from './verdict.ts'

/**
 * The interval at which the leading member checks whether a new scrub is due, and compares the listed rows
 * again, while no scrub runs.
 */
const IDLE_CHECK_INTERVAL_MS = 60_000
/**
 * A scrub is *urgent* if the operator has ordered it, or if it has open findings. Its pauses are then divided
 * by this number.
 */
const URGENT_PAUSE_DIVISOR = 4
/** An urgent scrub takes up to this many steps after each pause while the server has few clients. */
const URGENT_STEPS = 1024
/**
 * The most steps that a scrub spends on one stale row; one is usually enough. After these, the key stays
 * listed, and the scrub goes on.
 */
const REPAIR_STEPS_MAX = 8
/** Only a step can end a scrub. So if nothing is left to read, the last step reads this empty range. */
export const EMPTY_RANGE: ScrubRange = { type: 'row', table: 'items', row: { number: 0, key: asKey('') } }
/** A placeholder for `ScrubProgress.copiesFrom`. `beginStep` replaces it with the next entry's seq. */
export const SEQ_NOT_CHOSEN = Number.MAX_SAFE_INTEGER
const NO_ACCUSATIONS: ReadonlyMap<ServerId, string> = new Map()

interface EndedStep {
  readonly range: ScrubRange
  /** The seq at which the members have read the range. */
  readonly at: Seq
  /** Whether the protocol may send all reads to one member, which then supplies copies even if outvoted. */
  readonly hasSoleReader: boolean
}

/**
 * Begins a scrub if one is due or ordered, and decides how many steps may follow. Called at each tick.
 *
 * @param voters - the members that serve now.
 * @returns the progress, or null if the pause between steps has not ended.
 */
export function planScrubSteps(
  member: ScrubbedMember,
  conditions: ScrubConditions,
  voters: readonly ServerId[],
): ScrubProgress | null {
  const { scrub, store, limits, nowMs, wallMs } = member
  const { order } = conditions
  scrub.stepsLeft = 0
  scrub.nextStepAtMs ??= nowMs + limits.scrubDelayMs
  if (scrub.pacedAtMs !== null) addOwedBytes(member)
  // An order that this member has not seen yet ends the pause, even if an earlier head began its scrub.
  const isOrderUnseen = order !== null && order !== scrub.order
  let progress = store.meta.scrub
  const mustFillGaps = hasEndedWithGaps(progress, voters)
  if (nowMs < scrub.nextStepAtMs && !isOrderUnseen && !mustFillGaps && !isUnpaced(progress)) return null

  scrub.order = order
  const isOrderUnstarted = order !== null && order !== progress?.order
  // The elapsed time is negative if the wall clock was set back.
  const hasIntervalPassed = Math.abs(wallMs - (progress?.endedAtWallMs ?? 0)) >= limits.scrubIntervalMs
  const isDue = hasIntervalPassed || (progress !== undefined && canListMoreRows(progress, voters))
  const givenUpServer = isOrderUnstarted ? serverGivenUpBy(order) : null
  if (givenUpServer !== null && !voters.includes(givenUpServer))
    withdrawVotesOf(member, givenUpServer, { isOperatorDecision: true })
  if (progress === undefined || isOrderUnstarted || (isDue && !progress.isRunning))
    progress = beginScrub(member, order)
  else if (mustFillGaps) progress = resumeForGaps(member, progress, voters)
  scheduleSteps(member, progress, conditions)
  return progress
}

/** Sets how many steps may begin now, and how long the pause after them is. */
function scheduleSteps(
  { scrub, limits, nowMs }: ScrubbedMember,
  progress: ScrubProgress,
  { order, isBusy, runningCount }: ScrubConditions,
): void {
  const { isRunning, differences } = progress
  scrub.pacedAtMs = isRunning ? nowMs : null
  const isUrgent = (order !== null && order === progress.order) || hasOpenFindings(progress)
  const pauseMs = (limits.scrubPauseMs * Math.max(runningCount, 1)) / (isUrgent ? URGENT_PAUSE_DIVISOR : 1)
  // Keep the pauses short even after an ordered scrub: the operator waits until all members know of its end.
  const needsShortPause = isRunning || order !== null
  scrub.nextStepAtMs =
    nowMs + (needsShortPause ? pauseMs : Math.min(IDLE_CHECK_INTERVAL_MS, limits.scrubIntervalMs))
  if (isUnpaced(progress)) scrub.stepsLeft = Number.POSITIVE_INFINITY
  else if (isRunning) scrub.stepsLeft = isUrgent && !isBusy ? URGENT_STEPS : 1
  else scrub.stepsLeft = differences.length
}

/** Takes back the votes of a server that is damaged, or that the operator has given up. */
export function withdrawVotesOf(
  member: ScrubbedMember,
  server: ServerId,
  withdrawal: { readonly isOperatorDecision: boolean },
): void {
  const before = member.store.meta.scrub
  if (before === undefined) return
  const progress = withoutVotesOf(before, server, withdrawal)
  const makesTie = isInUncountedMajority(before, server)
  saveScrubProgress(member, makesTie ? restartCopies(member, { ...progress, trusted: [] }) : progress)
}

/** Whether `differences` is empty again, and a new scrub would find the rows for which it had no room. */
const canListMoreRows = (
  { differences, unlisted, refusedRanges = [] }: ScrubProgress,
  voters: readonly ServerId[],
): boolean =>
  differences.length === 0 &&
  (unlisted !== undefined || refusedRanges.some((range) => canCompareRange(range, voters)))

/** Whether a scrub has ended without reading all rows of one of the voters, because that one was away. */
// Mutant: scrub-skips-absent-member
function hasEndedWithGaps(progress: ScrubProgress | undefined, voters: readonly ServerId[]): boolean {
  return progress?.isRunning === false && findMissedSpan(progress, voters) !== null
}

/**
 * Lets a scrub that has ended go on with the ranges that voters have missed. Those voters cannot check their
 * row counts in this way, so nobody may be accused. If members differ or are new, a full scrub begins.
 */
function resumeForGaps(
  member: ScrubbedMember,
  ended: ScrubProgress,
  voters: readonly ServerId[],
): ScrubProgress {
  const span = findMissedSpan(ended, voters)
  const isNewcomer = (voter: ServerId) => !ended.readers?.includes(voter)
  if (span === null || hasOpenFindings(ended) || voters.some(isNewcomer))
    return beginScrub(member, ended.order)
  const gaps = (ended.gaps ?? []).filter(({ server }) => !voters.includes(server))
  const { trusted: _, ...resumed } = ended
  const progress = { ...resumed, isRunning: true, cursor: span.from, until: span.to, gaps }
  member.store.setMeta({ scrub: progress })
  return progress
}

function beginScrub({ scrub, store, wallMs }: ScrubbedMember, order: string | null): ScrubProgress {
  const {
    endedAtWallMs = 0,
    differences = [],
    settled,
    stale,
    refusedRanges,
    copiesFrom,
  } = store.meta.scrub ?? {}
  const progress: ScrubProgress = {
    order,
    isRunning: true,
    cursor: SCRUB_START,
    rows: 0,
    beganAtWallMs: wallMs,
    endedAtWallMs,
    // Listed keys must stay refused, and a tie must be remembered. Other differences are found again.
    differences: differences.filter(({ table, wasUndecided }) => table === 'items' || wasUndecided),
    ...(settled && { settled }),
    ...(stale && { stale }),
    ...(refusedRanges && { refusedRanges }),
    ...(copiesFrom !== undefined && { copiesFrom }),
  }
  store.setMeta({ scrub: progress })
  scrub.narrowedLimit = null
  scrub.rechecked = []
  scrub.repairing = null
  scrub.trustedForCopies = null
  scrub.pendingStep = null
  return progress
}

/** Uses up one of the steps that are due, and returns its range. Returns null if no step may begin now. */
export function takeNextScrubRange(member: ScrubbedMember): ScrubRange | null {
  const { scrub, store, limits } = member
  const progress = store.meta.scrub
  if (!progress?.cursor) scrub.owedBytes = 0 // the pace applies only while ranges are left to read
  if (progress === undefined || !isStepDue(member)) return null
  scrub.stepsLeft = Math.max(scrub.stepsLeft - 1, 0)
  const rowsMax = limits.scrubRowsMax * (owesStep(member) ? EXTRA_STEP_ROWS_FACTOR : 1)
  if (scrub.repairing !== null) return { type: 'row', table: 'items', row: scrub.repairing.row }
  const limit = Math.max(rowsMax, progress.cursor?.table === 'items' ? limits.scrubItemsMax : 0)
  if (progress.cursor !== null)
    return { type: 'rows', ...progress.cursor, limit: scrub.narrowedLimit ?? limit }
  const listed = nextRowToRecheck(member, progress)
  if (listed !== undefined) return { type: 'row', table: listed.table, row: listed.row }
  return progress.isRunning || scrub.rechecked.length > 0 ? EMPTY_RANGE : null
}

const nextRowToRecheck = ({ scrub }: ScrubbedMember, { differences }: ScrubProgress) =>
  differences.find((listed) => !scrub.rechecked.some(({ difference }) => namesSameRowAs(listed)(difference)))

/**
 * Ends a step with the summaries of all members.
 *
 * @returns the members to rebuild, each with the reason.
 */
export function endScrubStep(
  member: ScrubbedMember,
  step: EndedStep,
  summaries: SummariesByMember,
): ReadonlyMap<ServerId, string> {
  const { scrub, store, wallMs } = member
  const { range, at } = step
  let progress = store.meta.scrub
  if (progress === undefined) return NO_ACCUSATIONS
  const voters = [...summaries.keys()].sort()
  if (range.type === 'rows') {
    progress = advanceCursor(member, progress, range, step, summaries)
    const from = { table: range.table, after: range.after }
    progress = stopAfterLastGap(withReaders(progress, { from, to: progress.cursor }, voters))
  } else {
    const listed = progress.differences.find(namesSameRowAs(range))
    const haveCounted = progress.cursor === null && findMissedSpan(progress, voters) === null
    const isFinal = haveCounted || !mayBeProvisional(range.table)
    const verdict = listed && compareRow({ at, ...listed }, summaries, isFinal)
    if (verdict) progress = withVerdict(progress, verdict, wallMs)
    // The others agree because the outvoted member is away. All its rows are compared again when it returns.
    // Mutant: absent-loser-is-forgotten
    if (verdict?.type === 'agreed' && listed?.majority !== undefined)
      progress = withOnlyReaders(progress, voters)
    // A row that members have served is no longer known to be right.
    if (listed?.rightDigest !== undefined && listed.rightDigest !== verdict?.difference.rightDigest)
      progress = restartCopies(member, { ...progress, trusted: [] })
    if (verdict && progress.cursor === null) scrub.rechecked.push(verdict)
    countRepairTry(member, verdict)
  }

  let accused = NO_ACCUSATIONS
  const hasReadEverything = progress.cursor === null && nextRowToRecheck(member, progress) === undefined
  if (hasReadEverything) {
    const verdicts = scrub.rechecked.splice(0)
    // Accuse nobody while a voter has missed a range: an accused member may have the only good copy there.
    if (findMissedSpan(progress, voters) === null) {
      progress = withCountedRanges(progress, voters)
      accused = accusedMembers(verdicts, progress, voters)
      if (progress.stale !== undefined) progress = { ...progress, stale: [] }
    }
    // After an accusation the scrub goes on until those rows agree. So a lost accusation is repeated.
    if (progress.isRunning && accused.size === 0) progress = endScrub(member, progress)
    pauseSteps(member)
  }
  saveScrubProgress(member, progress)
  // Resume now and not at the next tick, so that an operator never sees a scrub end that skipped a member.
  if (hasEndedWithGaps(progress, voters)) resumeForGaps(member, progress, voters)
  return accused
}

/** Whether a majority may win before the counts. Only keys are refused, so other rows gain nothing by it. */
// Mutant: majority-serves-after-counts
function mayBeProvisional(table: ScrubTable): boolean {
  return table === 'items'
}

/** Ends the repair of a stale row once the row is no longer stale, or the tries are used up. */
function countRepairTry({ scrub }: ScrubbedMember, verdict: RowVerdict | undefined): void {
  if (scrub.repairing === null) return
  const isStillStale = verdict?.type === 'newest-wins'
  if (isStillStale) scrub.repairing.triesLeft--
  if (!isStillStale || scrub.repairing.triesLeft === 0) scrub.repairing = null
}

/** Ends a scrub, and forgets the keys that were settled a whole interval before it began. */
function endScrub({ wallMs, limits }: ScrubbedMember, progress: ScrubProgress): ScrubProgress {
  const settled = progress.settled?.filter(
    ({ sinceWallMs }) => progress.beganAtWallMs - sinceWallMs < limits.scrubIntervalMs,
  )
  return { ...progress, isRunning: false, endedAtWallMs: wallMs, ...(settled && { settled }) }
}

/**
 * Stops a scrub that was resumed for missed ranges, once it has passed the last of them. If it has found a
 * difference, it starts again and reads all rows.
 */
function stopAfterLastGap(progress: ScrubProgress): ScrubProgress {
  const { until, readers: _, gaps: __, ...withoutGaps } = progress
  if (until === undefined) return progress
  if (hasOpenFindings(progress)) return { ...withoutGaps, cursor: SCRUB_START, rows: 0 }
  return isCursorBefore(progress.cursor, until) ? progress : { ...progress, cursor: null }
}

/**
 * Moves the cursor past a range in which the members agree. Otherwise it narrows down their difference by
 * setting `narrowedLimit` for the next step, and lists the row once only one is left.
 */
function advanceCursor(
  member: ScrubbedMember,
  progress: ScrubProgress,
  { table, after, limit }: Extract<ScrubRange, { type: 'rows' }>,
  step: EndedStep,
  summaries: SummariesByMember,
): ScrubProgress {
  const { scrub, limits } = member
  const all = [...summaries.values()]
  const { row, count } = earliestEnd(all)
  const keys = { after: after?.key ?? null, upTo: row?.key ?? null }
  const compared = table === 'items' ? withoutComparedKeys(progress, keys, [...summaries.keys()]) : progress
  if (row === null) {
    scrub.narrowedLimit = null
    const next = SCRUB_TABLES[SCRUB_TABLES.indexOf(table) + 1]
    return { ...compared, cursor: next === undefined ? null : { table: next, after: null } }
  }
  const advanced = { ...compared, cursor: { table, after: row }, rows: progress.rows + count }
  const differs = all.some(({ digest }) => digest !== all[0]?.digest)
  // Find each differing key even if the list is full: it must be refused, and any member may have the only
  // good copy.
  const mustFindRow = differs && (table === 'items' || !isListFull(progress.differences))
  if (mustFindRow) {
    const mostRows = Math.max(...all.map((summary) => summary.count))
    scrub.narrowedLimit = Math.ceil(mostRows / 2)
    if (mostRows > 1) return progress // the cursor stays, and the next step reads half of the range
    const refusedIn = table === 'items' ? findRefusedRange(progress.refusedRanges ?? [], row.key) : undefined
    return listRow(member, advanced, { ...step, table, row, refusedIn }, summaries)
  }
  // After a narrowed range, the limit doubles in each step until it is back to normal.
  scrub.narrowedLimit = 2 * limit < limits.scrubRowsMax ? 2 * limit : null
  return differs ? withUnlisted(advanced, membersOutsideMajority(summaries)) : advanced
}

/**
 * Returns the last row that all members have reached, because their ranges may end at different rows. `count`
 * is the number of rows in the range that ends there. `row` is null if no member has read any.
 */
function earliestEnd(summaries: readonly ScrubSummary[]): { row: ScrubRowId | null; count: number } {
  let row: ScrubRowId | null = null
  let count = 0
  for (const summary of summaries) {
    if (summary.last !== null && (row === null || isRowBefore(summary.last, row))) {
      row = summary.last
      count = summary.count
    }
  }
  return { row, count }
}

interface FoundRow extends EndedStep {
  readonly table: ScrubTable
  readonly row: ScrubRowId
  /** The range in which the key has been refused until now. */
  readonly refusedIn: RefusedRange | undefined
}

/**
 * Lists a row in which the members differ. If it is a newly listed key, the next step begins at once, because
 * its request tells the members to refuse the key.
 */
function listRow(
  member: ScrubbedMember,
  progress: ScrubProgress,
  found: FoundRow,
  summaries: SummariesByMember,
): ScrubProgress {
  const { scrub, wallMs } = member
  const { differences, settled = [] } = progress
  const known = [...differences, ...settled].find(namesSameRowAs(found))
  const verdict = compareFoundRow(progress, found, known, summaries)
  const isRepairable = verdict.type === 'newest-wins' && found.table === 'items'
  // A row that is about to be repaired may exceed the limit by one, so one listed row is not counted.
  const hasRoom =
    differences.some(namesSameRowAs(found)) || !isListFull(differences.slice(isRepairable ? 1 : 0))
  if (isRepairable && hasRoom) scrub.repairing = { row: found.row, triesLeft: REPAIR_STEPS_MAX }
  // A majority that may not serve yet is listed without its digest, so that all members refuse the key.
  const { rightDigest, ...unproved } = verdict.difference
  const isNewMajority = verdict.type === 'majority-wins' && rightDigest !== known?.rightDigest
  const mustWait = isNewMajority && !mayBeProvisional(found.table)
  const winners = winnersOf(verdict.difference)
  const trusted = (progress.trusted ?? winners).filter((one) => winners.includes(one) || !summaries.has(one))
  const noted = { ...progress, trusted }
  const listed = hasRoom
    ? withVerdict(noted, mustWait ? { type: 'undecided', difference: unproved } : verdict, wallMs)
    : withOverflow(noted, verdict, [...summaries.keys()])
  if (found.table !== 'items') return listed
  scrub.stepsLeft = Math.max(scrub.stepsLeft, 1)
  // Only trusted members have supplied copies since they last began again (`isUnfitToCopy`). If those are
  // right in this key, too, the copies go on. Otherwise none could finish while many keys are found.
  // Mutant: each-key-restarts-copies
  const suppliesOnlyTrusted = trusted.some((one) => summaries.has(one)) && !found.hasSoleReader
  const isNew = known?.at === undefined || known.rightDigest !== (mustWait ? undefined : rightDigest)
  const mayCopiesBeWrong = suppliesOnlyTrusted ? trusted.join() !== scrub.trustedForCopies : isNew
  return mayCopiesBeWrong ? restartCopies(member, listed) : listed
}

/** Compares a row that a range has been narrowed down to. `known` is what the lists say about it. */
function compareFoundRow(
  progress: ScrubProgress,
  found: FoundRow,
  known: ScrubDifference | undefined,
  summaries: SummariesByMember,
): RowVerdict {
  const { table, row, at, refusedIn } = found
  const listed = { text: '', wasUndecided: refusedIn?.wasUndecided ?? false, table, row, at, ...known }
  const verdict = compareRow(listed, summaries, !mayBeProvisional(table))
  const { wasUndecided, witnesses = [] } = verdict.difference
  if (listed.wasUndecided || !wasUndecided) return verdict
  // The voters are tied. If a trusted member is away, its vote may still decide when it returns.
  // Mutant: absence-makes-lasting-tie
  const absent = (progress.trusted ?? []).filter((one) => !summaries.has(one))
  const postponed = { ...verdict.difference, wasUndecided: false, witnesses: [...witnesses, ...absent] }
  return absent.length > 0 ? { type: 'undecided', difference: postponed } : verdict
}

/** Makes mirrors, slot moves and backups begin again, unless they are known to be right (`beginStep`). */
function restartCopies({ scrub }: ScrubbedMember, progress: ScrubProgress): ScrubProgress {
  scrub.trustedForCopies = progress.trusted?.join() ?? null
  return { ...progress, copiesFrom: SEQ_NOT_CHOSEN }
}

/** Notes a differing row for which the list has no room. A key is refused as part of a range instead. */
function withOverflow(progress: ScrubProgress, verdict: RowVerdict, voters: ServerId[]): ScrubProgress {
  const { table, row, wasUndecided, witnesses = [], holders = [], majority } = verdict.difference
  const noted = withUnlisted(progress, 'outvoted' in verdict ? verdict.outvoted : voters)
  const range = {
    first: row.key,
    last: row.key,
    wasUndecided,
    witnesses: [...new Set([...voters, ...witnesses])],
    holders,
    ...(mayBeProvisional(table) && { winners: [...winnersOf(verdict.difference)] }),
    ...(majority && { majority }),
  }
  // Mutant: unlisted-key-served
  if (table === 'items') return withRefusedRange(noted, range)
  return noted
}

/** Notes that these members may be wrong in rows for which the list had no room. */
const withUnlisted = (progress: ScrubProgress, members: readonly ServerId[]): ScrubProgress => ({
  ...progress,
  unlisted: [...new Set([...(progress.unlisted ?? []), ...members])],
})

/** Stores the progress if it has changed, so that an idle member does not write to its disk. */
export function saveScrubProgress({ store }: ScrubbedMember, progress: ScrubProgress): void {
  if (!isSameJson(store.meta.scrub, progress)) store.setMeta({ scrub: progress })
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
    const step = { range, at: member.store.meta.applied.seq, hasSoleReader: false }
    endScrubStep(member, step, new Map([[member.self, summary]]))
  }
  return null
}
