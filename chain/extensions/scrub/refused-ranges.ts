/**
 * Remembers the differing keys that do not fit into a scrub's list of differences, as a few ranges of keys
 * (docs/internals/scrub.md). A member refuses to read any key in such a range, unless it has won in all that
 * differ. That lasts until a later scrub has compared the key again. The key is then *released*.
 */
import { asKey, type Key, type ServerId } from '../../../protocol/ids.ts'
import { GREATEST_KEY } from '../../../protocol/limits.ts'
import { type RefusedRange, type ScrubProgress, winnersOf } from '../../../protocol/scrub.ts'

const RANGES_MAX = 8
/**
 * The *closeness* of two neighbouring ranges is the length of the prefix that the last key of one shares with
 * the first key of the next. This value is lower than any closeness.
 */
const NOT_MERGEABLE = -1
/** Added to the closeness of ranges with the same winners, because their merger makes no winner refuse keys. */
const SAME_WINNERS_BONUS = GREATEST_KEY.length + 1

/** Returns the progress with one more range. If that makes too many, the two closest ones are merged. */
export function withRefusedRange(progress: ScrubProgress, added: RefusedRange): ScrubProgress {
  const ranges = [...(progress.refusedRanges ?? []), added].sort((a, b) => (a.first < b.first ? -1 : 1))
  if (ranges.length > RANGES_MAX) {
    // Never merge the added range with the next one. The scrub is about to compare that one, and can release
    // a range only from its beginning.
    const closeness = ranges.map((range, i) => {
      const next = ranges[i + 1]
      if (next === undefined || range === added) return NOT_MERGEABLE
      const haveSameWinners = winnersOf(range).join() === winnersOf(next).join()
      return commonPrefixLength(range.last, next.first) + (haveSameWinners ? SAME_WINNERS_BONUS : 0)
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
  ...(a.winners && b.winners && { winners: a.winners.filter((one) => winnersOf(b).includes(one)) }),
  ...((a.majority ?? b.majority) && {
    majority: [...new Set([...(a.majority ?? []), ...(b.majority ?? [])])],
  }),
})

/**
 * Notes that the voters have counted their rows. Where that confirms a majority, the rows of the outvoted
 * members no longer hold up their rebuild.
 */
export function withCountedRanges(progress: ScrubProgress, voters: readonly ServerId[]): ScrubProgress {
  const refusedRanges = progress.refusedRanges?.map((range) => {
    const { majority, ...counted } = range
    if (!majority?.every((member) => voters.includes(member))) return range
    const [winner] = winnersOf(range)
    return { ...counted, holders: range.holders.filter((group) => !winner || group.includes(winner)) }
  })
  return { ...progress, ...(refusedRanges && { refusedRanges }) }
}

function commonPrefixLength(a: Key, b: Key): number {
  let length = 0
  while (length < a.length && a[length] === b[length]) length++
  return length
}
