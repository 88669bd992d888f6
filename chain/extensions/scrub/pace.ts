/**
 * Paces a scrub, so that it reads the whole store within `scrubIntervalMs`. `owedBytes` is how far the scrub
 * is behind that schedule: it grows with time, and shrinks with each range that is read. While the scrub is a
 * whole step behind, it takes extra steps without waiting for `scrubPauseMs`, even if the server is busy. The
 * pace depends only on the store's size, so nothing must be kept for a restart or a new head.
 */
import { type ScrubProgress, winnersOf } from '../../../protocol/scrub.ts'
import type { ScrubbedMember } from './scrub-state.ts'

/**
 * The store's keys and values are read in this share of `scrubIntervalMs`. The rest is for the expiry index,
 * which is smaller, and for pauses.
 */
const ITEMS_TIME_SHARE = 1 / 2
/** A scrub that was held up makes up for at most this much time, so that no burst delays clients. */
const CATCH_UP_MS = 1000
/** A row has at least this many bytes in the store's file, apart from its key and its value. */
export const ROW_OVERHEAD_BYTES = 24
/**
 * An extra step may have this many times `scrubRowsMax` rows. Each step takes a round trip through the
 * chain, so short steps could not keep the pace in a store of small rows.
 */
export const EXTRA_STEP_ROWS_FACTOR = 4

/** Adds the bytes that have become due since the last call. Called at each tick while a scrub runs. */
export function addOwedBytes({ scrub, store, limits, nowMs }: ScrubbedMember): void {
  const elapsedMs = nowMs - (scrub.pacedAtMs ?? nowMs)
  scrub.pacedAtMs = nowMs
  const bytesPerMs = (store.storedBytes ?? 0) / (ITEMS_TIME_SHARE * limits.scrubIntervalMs)
  const owedBytesMax = limits.scrubBytesMax + bytesPerMs * CATCH_UP_MS
  scrub.owedBytes = Math.min(scrub.owedBytes + bytesPerMs * elapsedMs, owedBytesMax)
}

/** Subtracts the bytes that a step has read. The scrub is never counted as more than one step ahead. */
export function payOwedBytes({ scrub }: ScrubbedMember, bytes: number): void {
  scrub.owedBytes = Math.max(scrub.owedBytes, 0) - bytes
}

/** Whether the scrub is a whole step behind its schedule, and therefore takes an extra step. */
export const owesStep = ({ scrub, limits }: ScrubbedMember): boolean =>
  scrub.owedBytes >= limits.scrubBytesMax

export const isStepDue = (member: ScrubbedMember): boolean => member.scrub.stepsLeft > 0 || owesStep(member)

/**
 * Whether a running scrub takes its steps without a pause, also beside busy clients. It does once it has
 * outvoted a member, because that member serves its other wrong rows until they are found.
 */
// Mutant: outvoting-scrub-is-paced
export function isUnpaced(progress: ScrubProgress | undefined): boolean {
  if (!progress?.isRunning) return false
  const { trusted = [], differences, refusedRanges = [] } = progress
  return trusted.length > 0 || [...differences, ...refusedRanges].some((one) => winnersOf(one).length > 0)
}

/** Lets no further step begin before the next tick. */
export function pauseSteps({ scrub }: ScrubbedMember): void {
  scrub.stepsLeft = 0
  scrub.owedBytes = 0
}
