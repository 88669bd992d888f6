/**
 * Remembers the differing keys that do not fit into a scrub's list of differences, as a few ranges of keys
 * (docs/internals/scrub.md). All members refuse to read any key in such a range, until a later scrub has
 * compared that key again. The key is then *released*.
 */
import { asKey, type Key, type ServerId } from '../../../protocol/ids.ts'
import type { RefusedRange, ScrubProgress } from '../../../protocol/scrub.ts'

const RANGES_MAX = 8
/**
 * The *closeness* of two neighbouring ranges is the length of the prefix that the last key of one shares with
 * the first key of the next. This value is lower than any closeness.
 */
const NOT_MERGEABLE = -1

/** Returns the progress with one more range. If that makes too many, the two closest ones are merged. */
export function withRefusedRange(progress: ScrubProgress, added: RefusedRange): ScrubProgress {
  const ranges = [...(progress.refusedRanges ?? []), added].sort((a, b) => (a.first < b.first ? -1 : 1))
  if (ranges.length > RANGES_MAX) {
    // Never merge the added range with the next one. The scrub is about to compare that one, and can release
    // a range only from its beginning.
    const closeness = ranges.map((range, i) => {
      const next = ranges[i + 1]
      return next === undefined || range === added
        ? NOT_MERGEABLE
        : commonPrefixLength(range.last, next.first)
    })
    const index = closeness.lastIndexOf(Math.max(...closeness))
    ranges.splice(index, 2, ranges.slice(index, index + 2).reduce(mergeRefusedRanges))
  }
  return { ...progress, refusedRanges: ranges }
}

/** Whether all members that were compared in a range vote now, so that their agreement proves something. */
// Mutant: survivors-release-range
export function canCompareRange({ witnesses }: RefusedRange, voters: readonly ServerId[]): boolean {
  return witnesses.every((witness) => voters.includes(witness))
}

/** Releases the keys that the voters have just compared. A null bound means that there is no bound. */
export function withoutComparedKeys(
  progress: ScrubProgress,
  { after, upTo }: { readonly after: Key | null; readonly upTo: Key | null },
  voters: readonly ServerId[],
): ScrubProgress {
  const refusedRanges = progress.refusedRanges?.flatMap((range) => {
    const isReached = (after === null || after < range.first) && (upTo === null || range.first <= upTo)
    if (!isReached || !canCompareRange(range, voters)) return range
    // `upTo` plus a zero byte is the least key after `upTo`.
    return upTo === null || range.last <= upTo ? [] : { ...range, first: asKey(`${upTo}\0`) }
  })
  return { ...progress, ...(refusedRanges && { refusedRanges }) }
}

const mergeRefusedRanges = (a: RefusedRange, b: RefusedRange): RefusedRange => ({
  first: a.first,
  // biome-ignore lint/complexity/useMathMinMax: keys are strings
  last: a.last > b.last ? a.last : b.last,
  wasUndecided: a.wasUndecided || b.wasUndecided,
  witnesses: [...new Set([...a.witnesses, ...b.witnesses])],
  holders: [...new Map([...a.holders, ...b.holders].map((group) => [group.join(), group])).values()],
})

function commonPrefixLength(a: Key, b: Key): number {
  let length = 0
  while (length < a.length && a[length] === b[length]) length++
  return length
}
