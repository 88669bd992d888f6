/**
 * Notes which ranges of a scrub each member has missed, so that only those are read again when the member is
 * back (docs/internals/scrub.md). The *voters* are the members that take part in the current step. The
 * *readers* are the members that have taken part in any step. A *gap* is the span that one reader has missed.
 */
import type { ServerId } from '../../../protocol/ids.ts'
import { isCursorBefore, SCRUB_START, type ScrubProgress, type ScrubSpan } from '../../../protocol/scrub.ts'

/** Returns the progress with its `readers` and `gaps` after `voters` have read `span`. */
export function withReaders(
  progress: ScrubProgress,
  span: ScrubSpan,
  voters: readonly ServerId[],
): ScrubProgress {
  const { readers = voters, gaps = [], until } = progress
  const newcomers = voters.filter((voter) => !readers.includes(voter))
  const allReaders = [...readers, ...newcomers]
  // A scrub that only fills gaps stops at `until`, so a newcomer to it also misses the ranges after that.
  const missedByNewcomer = { from: SCRUB_START, to: until === undefined ? span.from : null }
  return {
    ...progress,
    readers: allReaders,
    gaps: allReaders.flatMap((server) => {
      const missed: ScrubSpan[] = gaps.filter((gap) => gap.server === server)
      if (newcomers.includes(server)) missed.push(missedByNewcomer)
      if (!voters.includes(server)) missed.push(span)
      return missed.length === 0 ? [] : { ...missed.reduce(enclosingSpan), server }
    }),
  }
}

/** Returns the progress in which all other members count as having missed everything. */
export const withOnlyReaders = (progress: ScrubProgress, voters: readonly ServerId[]): ScrubProgress => ({
  ...progress,
  readers: [...voters],
  gaps: (progress.gaps ?? []).filter(({ server }) => voters.includes(server)),
})

/** Returns the smallest span with all ranges that a voter has missed, or null if there are none. */
export function findMissedSpan(
  { readers, gaps = [] }: ScrubProgress,
  voters: readonly ServerId[],
): ScrubSpan | null {
  if (readers === undefined) return null
  if (voters.some((voter) => !readers.includes(voter))) return { from: SCRUB_START, to: null }
  const missed: ScrubSpan[] = gaps.filter(({ server }) => voters.includes(server))
  return missed.length === 0 ? null : missed.reduce(enclosingSpan)
}

/** Returns the smallest span that contains both spans. */
const enclosingSpan = (a: ScrubSpan, b: ScrubSpan): ScrubSpan => ({
  from: isCursorBefore(a.from, b.from) ? a.from : b.from,
  to: isCursorBefore(a.to, b.to) ? b.to : a.to,
})
