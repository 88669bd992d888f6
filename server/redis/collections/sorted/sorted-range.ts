/**
 * Ranges of a sorted set: by rank, by score, or by name where all scores are equal. Each is turned into a
 * range of ranks, without reading the members within it.
 */

import type { ScoredMember } from '../../../../protocol/sorted-set-layout.ts'
import { parseFloatOrNaN, parseIntegerArgument } from '../../resp/numbers.ts'
import { NotFloatError, ReplyError } from '../../resp/reply-error.ts'
import type { RespRequestArguments } from '../../resp/request-reader.ts'
import type { RankRange, SortedSet } from './sorted-set.ts'

export type SortedSetRangeType = 'rank' | 'score' | 'name'

interface Bound<T> {
  readonly at: T
  /** Whether a member at the bound itself is left out. */
  readonly isOpen: boolean
}

export type SortedSetRange =
  /** Both ranks are included. A negative rank counts from the end. */
  | { readonly type: 'rank'; readonly first: number; readonly last: number }
  | { readonly type: 'score'; readonly min: Bound<number>; readonly max: Bound<number> }
  /** A range by member name. A bound of null is greater than any name. */
  | { readonly type: 'name'; readonly min: Bound<string | null>; readonly max: Bound<string | null> }

/**
 * Parses a range from the arguments at the indices `min` and `max`.
 * @throws {ReplyError} they are not a valid range of this type.
 */
export function parseRangeArguments(
  args: RespRequestArguments,
  type: SortedSetRangeType,
  { min, max }: { min: number; max: number },
): SortedSetRange {
  if (type === 'rank')
    return { type, first: parseIntegerArgument(args, min), last: parseIntegerArgument(args, max) }
  if (type === 'score') return { type, min: scoreBound(args.text(min)), max: scoreBound(args.text(max)) }
  return { type, min: nameBound(args.text(min), 'min'), max: nameBound(args.text(max), 'max') }
}

function scoreBound(text: string): Bound<number> {
  const isOpen = text.startsWith('(')
  const number = isOpen ? text.slice(1) : text
  const at = number === '' ? 0 : parseFloatOrNaN(number) // Redis reads an empty bound as 0
  if (Number.isNaN(at)) throw new NotFloatError('ERR min or max is not a float')
  return { at, isOpen }
}

/** Parses one end of a range of names. `-` is less than any name, even the empty name. */
function nameBound(text: string, end: 'min' | 'max'): Bound<string | null> {
  if (text === '-') return { at: '', isOpen: end === 'max' }
  if (text === '+') return { at: null, isOpen: true }
  if (!/^[[(]/.test(text)) throw new ReplyError('ERR min or max not valid string range item')
  return { at: text.slice(1), isOpen: text.startsWith('(') }
}

export interface RangeDirectionAndLimit {
  readonly isReverse: boolean
  /** The number of members to skip, and the number to return after them. A negative count means all. */
  readonly offset: number
  readonly count: number
}

const FORWARD_WITHOUT_LIMIT: RangeDirectionAndLimit = { isReverse: false, offset: 0, count: -1 }

/** The members that a request selects. */
export interface SortedSetSelection extends RankRange {
  /** If present, a member within the ranks is selected only if it passes this test. */
  readonly admits?: ((member: ScoredMember) => boolean) | undefined
}

const EMPTY_SELECTION: SortedSetSelection = { from: 0, to: 0 }

/** Finds the members of a range. If `isReverse`, ranks and the offset count from the greatest member. */
export function selectSortedSetRange(
  zset: SortedSet,
  range: SortedSetRange,
  { isReverse, offset, count } = FORWARD_WITHOUT_LIMIT,
): SortedSetSelection {
  const { size } = zset
  if (range.type === 'rank') {
    const from = Math.max(0, range.first < 0 ? size + range.first : range.first)
    const to = Math.min(size, (range.last < 0 ? size + range.last : range.last) + 1)
    if (from >= to) return EMPTY_SELECTION
    return isReverse ? { from: size - to, to: size - from } : { from, to }
  }
  const { from, to, admits } = range.type === 'score' ? byScore(zset, range) : byName(zset, range)
  const length = Math.min(to - from - offset, count < 0 ? Infinity : count)
  if (offset < 0 || length <= 0) return EMPTY_SELECTION
  const first = isReverse ? to - offset - length : from + offset
  return { from: first, to: first + length, admits }
}

/** Returns the selected members, the greatest first if `isReverse`. */
export function readSelectedMembers(
  zset: SortedSet,
  selection: SortedSetSelection,
  isReverse = false,
): readonly ScoredMember[] {
  const all = zset.slice(selection)
  const members = selection.admits === undefined ? all : all.filter(selection.admits)
  return isReverse ? members.reverse() : members
}

/** Finds the members in a range of scores. For `countBelow`, '' is the least name, and null the greatest. */
const byScore = (zset: SortedSet, { min, max }: SortedSetRange & { type: 'score' }): SortedSetSelection => ({
  from: zset.countBelow(min.at, min.isOpen ? null : ''),
  to: zset.countBelow(max.at, max.isOpen ? '' : null),
})

/** Redis searches a set of up to this many members from its beginning, and a larger one by skipping. */
export const LINEAR_SEARCH_MEMBERS_MAX = 128

/**
 * Finds the members whose names are in the range. If the scores differ, the members need not be sorted by
 * name, and Redis leaves the result unspecified. This function then searches much as Redis does, but selects
 * no member outside the range.
 */
function byName(zset: SortedSet, { min, max }: SortedSetRange & { type: 'name' }): SortedSetSelection {
  if (min.at === null) return EMPTY_SELECTION
  // The range goes from `firstName` up to `endName`. Appending a 0 byte gives the next greater name.
  const firstName = min.isOpen ? `${min.at}\0` : min.at
  const endName = max.at === null || max.isOpen ? max.at : `${max.at}\0`
  const first = zset.at(0)
  const last = zset.at(zset.size - 1)
  if (first.score === last.score)
    return { from: zset.countBelow(first.score, firstName), to: zset.countBelow(first.score, endName) }
  const reachesMin = ({ name }: ScoredMember) => name >= firstName
  const exceedsMax = ({ name }: ScoredMember) => endName !== null && name >= endName
  if (exceedsMax(first) || !reachesMin(last)) return EMPTY_SELECTION
  const from = firstRank(zset, 0, reachesMin)
  return {
    from,
    to: firstRank(zset, from, exceedsMax),
    admits: (each) => reachesMin(each) && !exceedsMax(each),
  }
}

/**
 * Finds the first rank from `from` on whose member passes a test, or else the size of the set. In a large set
 * it bisects, which assumes that all later members pass too.
 */
function firstRank(zset: SortedSet, from: number, passes: (member: ScoredMember) => boolean): number {
  let low = from
  for (let high = zset.size; low < high;) {
    const probe = zset.size <= LINEAR_SEARCH_MEMBERS_MAX ? low : Math.floor((low + high) / 2)
    if (passes(zset.at(probe))) high = probe
    else low = probe + 1
  }
  return low
}
