/** Ranges of a sorted set: by rank, by score, or by name where all scores are equal. */
import type { Collection } from './collection.ts'
import { int64, toFloat } from './numbers.ts'
import { ReplyError } from './reply-error.ts'
import type { Args } from './request-reader.ts'
import { downwards, hasScoreAbove, inOrder, type Scored } from './sorted-set.ts'

export type RangeType = 'rank' | 'score' | 'name'

interface Bound<T> {
  readonly at: T
  /** Whether a member at the bound itself is left out. */
  readonly isOpen: boolean
}

export type Range =
  /** A negative rank counts from the end. */
  | { readonly type: 'rank'; readonly first: number; readonly last: number }
  | { readonly type: 'score'; readonly min: Bound<number>; readonly max: Bound<number> }
  /** A range by member name. A bound of null is greater than any name. */
  | { readonly type: 'name'; readonly min: Bound<string | null>; readonly max: Bound<string | null> }

/** Parses a range from two arguments. @throws {ReplyError} they are not a valid range of this type. */
export function rangeAt(args: Args, type: RangeType, { min, max }: { min: number; max: number }): Range {
  if (type === 'rank') return { type, first: Number(int64(args, min)), last: Number(int64(args, max)) }
  if (type === 'score') return { type, min: scoreBound(args.text(min)), max: scoreBound(args.text(max)) }
  return { type, min: nameBound(args.text(min), false), max: nameBound(args.text(max), true) }
}

function scoreBound(text: string): Bound<number> {
  const isOpen = text.startsWith('(')
  const number = isOpen ? text.slice(1) : text
  const at = number === '' ? 0 : toFloat(number)
  if (Number.isNaN(at)) throw new ReplyError('ERR min or max is not a float')
  return { at, isOpen }
}

/** Parses one end of a range of names. `-` is less than any name, even the empty name. */
function nameBound(text: string, isMax: boolean): Bound<string | null> {
  if (text === '-') return { at: '', isOpen: isMax }
  if (text === '+') return { at: null, isOpen: true }
  if (!/^[[(]/.test(text)) throw new ReplyError('ERR min or max not valid string range item')
  return { at: text.slice(1), isOpen: text.startsWith('(') }
}

/** Yields the members of a range, the least first. */
export function* within(zset: Collection, range: Range): Generator<Scored, void> {
  if (range.type === 'rank') yield* byRank(zset, ranksOf(range, zset.size))
  else if (range.type === 'name') yield* byName(zset, range)
  else {
    const { min, max } = range
    for (const member of inOrder(zset, { score: min.at })) {
      if (member.score > max.at || (max.isOpen && member.score === max.at)) return
      if (!min.isOpen || member.score > min.at) yield member
    }
  }
}

/**
 * Yields the members whose names are in the range. If the scores differ, the members are not sorted by name,
 * and Redis leaves the result unspecified. This function then returns what Redis returns for a small set,
 * without the members outside the range.
 */
function* byName(zset: Collection, { min, max }: Range & { type: 'name' }) {
  const [first] = inOrder(zset)
  if (min.at === null || first === undefined) return
  const least = min.at
  const isBelow = ({ name }: Scored) => (min.isOpen ? name <= least : name < least)
  const isAbove = ({ name }: Scored) => max.at !== null && (max.isOpen ? name >= max.at : name > max.at)
  const [last] = hasScoreAbove(zset, first.score) ? downwards(zset) : []
  if (isAbove(first) || (last !== undefined && isBelow(last))) return
  for (const member of inOrder(zset, { score: first.score, name: least })) {
    if (isAbove(member)) return
    if (!isBelow(member)) yield member
  }
}

/** Yields the members of a range of scores, the greatest first. */
function* withinDownwards(zset: Collection, { min, max }: Range & { type: 'score' }) {
  for (const member of downwards(zset, { score: max.at, isOpen: max.isOpen })) {
    if (member.score < min.at || (min.isOpen && member.score === min.at)) return
    yield member
  }
}

/** A range of zero-based ranks. `to` is exclusive. */
interface Ranks {
  readonly from: number
  readonly to: number
}

function ranksOf({ first, last }: Range & { type: 'rank' }, size: number): Ranks {
  const from = Math.max(0, first < 0 ? size + first : first)
  const to = Math.min(size, (last < 0 ? size + last : last) + 1)
  return from < to ? { from, to } : { from: 0, to: 0 }
}

/** The factor by which reading a member in descending order costs more than in ascending order. */
const DOWNWARDS_COST = 30

/** Returns the members between two ranks, the least first. */
function byRank(zset: Collection, { from, to }: Ranks): readonly Scored[] {
  if ((zset.size - from) * DOWNWARDS_COST >= to) return part(inOrder(zset), from, to)
  return part(downwards(zset), zset.size - to, zset.size - from).reverse()
}

/** Returns the items of an iteration from index `from` up to `to`, and then stops the iteration. */
function part<T>(walk: Iterable<T>, from: number, to: number): T[] {
  const found: T[] = []
  let at = 0
  if (from < to)
    for (const each of walk) {
      if (at >= from) found.push(each)
      if (++at >= to) break
    }
  return found
}

export interface Slice {
  readonly isReverse: boolean
  /** The number of members to skip, and the number to return after them. A negative count means all. */
  readonly offset: number
  readonly count: number
}

/** Returns the members of a range, the greatest first if `isReverse`. Ranks then count from the greatest. */
export function membersIn(
  zset: Collection,
  range: Range,
  { isReverse, offset, count }: Slice = { isReverse: false, offset: 0, count: -1 },
): readonly Scored[] {
  if (range.type === 'rank') {
    const { from, to } = ranksOf(range, zset.size)
    if (!isReverse) return byRank(zset, { from, to })
    return byRank(zset, { from: zset.size - to, to: zset.size - from }).toReversed()
  }
  if (offset < 0) return []
  const end = count < 0 ? Infinity : offset + count
  if (!isReverse) return part(within(zset, range), offset, end)
  if (range.type === 'score' && end * DOWNWARDS_COST < zset.size)
    return part(withinDownwards(zset, range), offset, end)
  return [...within(zset, range)].reverse().slice(offset, end)
}
