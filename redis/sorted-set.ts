/**
 * Sorted sets as collections. Each member keeps its score. A second part, named by the score and the member,
 * puts the members in order, so that a range of scores begins with one search.
 */
import { type Collection, NO_VALUE } from './collection.ts'
import { latin1, textOf } from './numbers.ts'

export interface Scored {
  readonly name: string
  readonly score: number
}

const ORDER = 'o'
const SCORE_BYTES = 8

/** The first bit, which is set in the places of positive numbers. */
const SIGN = 1n << 63n
/** This place is greater than the places of all scores. */
const END = (1n << 64n) - 1n

const view = new DataView(new ArrayBuffer(SCORE_BYTES))

/** Eight bytes, one for each character, that sort like the scores. 0 and -0 are the same score. */
function scoreText(score: number): string {
  view.setFloat64(0, score + 0)
  return positionText(view.getInt8(0) < 0 ? ~view.getBigUint64(0) : view.getBigUint64(0) | SIGN)
}

function scoreIn(text: string): number {
  const position = positionIn(text)
  view.setBigUint64(0, (position & SIGN) === 0n ? ~position : position ^ SIGN)
  return view.getFloat64(0)
}

/** The place of a score in the order of all numbers, as it stands at the beginning of an id. */
function positionIn(text: string): bigint {
  for (let i = 0; i < SCORE_BYTES; i++) view.setUint8(i, text.charCodeAt(i))
  return view.getBigUint64(0)
}

function positionText(position: bigint): string {
  view.setBigUint64(0, position)
  let text = ''
  for (let i = 0; i < SCORE_BYTES; i++) text += String.fromCharCode(view.getUint8(i))
  return text
}

/** Reads the score from the value of a member, which is its text, so that watchers of the key can read it. */
export const scoreOf = (value: Uint8Array): number => Number(textOf(value))

export function scoreAt(zset: Collection | null, name: string): number | null {
  const value = zset?.get(name) ?? null
  return value === null ? null : scoreOf(value)
}

export function setScore(zset: Collection, name: string, score: number): void {
  const old = scoreAt(zset, name)
  if (old !== null) zset.deletePart(ORDER, scoreText(old) + name)
  zset.putPart(ORDER, scoreText(score) + name, NO_VALUE)
  zset.set(name, latin1(String(score)))
}

/** @returns whether there was such a member. */
export function removeScored(zset: Collection, name: string): boolean {
  const old = scoreAt(zset, name)
  if (old === null) return false
  zset.deletePart(ORDER, scoreText(old) + name)
  return zset.delete(name)
}

/** Removes members that the set has, and closes it. */
export function removeMembers(zset: Collection, members: readonly Scored[]): void {
  const names = members.map(({ name }) => name)
  zset.removeAll(names, (name) => removeScored(zset, name))
}

/**
 * Yields the members by score and, where scores are equal, by name.
 *
 * @throws {ReplyError} these are too many for one command.
 */
export function* inOrder(
  zset: Collection,
  { score, name = '' }: { readonly score: number; readonly name?: string } = { score: -Infinity },
): Generator<Scored, void> {
  for (const { id } of zset.parts(ORDER, scoreText(score) + name))
    yield { name: id.slice(SCORE_BYTES), score: scoreIn(id) }
}

export function hasScoreAbove(zset: Collection, score: number): boolean {
  const [above] = zset.parts(ORDER, positionText(positionIn(scoreText(score)) + 1n))
  return above !== undefined
}

/** Members that are searched for at a time. */
const PAGE = 15

/**
 * Yields the members from the greatest down. The store only reads upwards, so this looks for a place where
 * few members are left, by halving the range of scores. A member costs some 30 times as much as upwards.
 */
export function* downwards(
  zset: Collection,
  highest: { readonly score: number; readonly isOpen: boolean } | null = null,
): Generator<Scored, void> {
  const [least] = zset.parts(ORDER, '')
  const bound = highest === null ? END : positionIn(scoreText(highest.score)) + (highest.isOpen ? 0n : 1n)
  for (let end = positionText(bound); least !== undefined && least.id < end; ) {
    const page = idsBelow(zset, end, positionIn(least.id))
    for (const id of page.toReversed()) yield { name: id.slice(SCORE_BYTES), score: scoreIn(id) }
    end = page[0] ?? ''
  }
}

/** Returns the greatest ids below one, in order: a page or, if they have one score, all of that score. */
function idsBelow(zset: Collection, end: string, least: bigint): readonly string[] {
  let [low, high] = [least, positionIn(end) + 1n]
  for (let from = low; high - low > 1n; from = (low + high) >> 1n) {
    const ids = idsBetween(zset, { from, end, limit: PAGE + 1 })
    if (ids.length > PAGE) low = from
    else if (ids.length === 0) high = from
    else return ids
  }
  return idsBetween(zset, { from: low, end, limit: Infinity })
}

function idsBetween(
  zset: Collection,
  { from, end, limit }: { readonly from: bigint; readonly end: string; readonly limit: number },
): readonly string[] {
  const ids: string[] = []
  for (const { id } of zset.parts(ORDER, positionText(from))) {
    if (id >= end || ids.push(id) >= limit) break
  }
  return ids
}
