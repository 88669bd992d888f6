/**
 * Redis's sorted sets. Each member is stored as two items. The first holds the member's score. The second is
 * an index entry whose key contains the score and then the name, so that a range of scores starts with one
 * lookup.
 */
import { type Collection, NO_VALUE } from './collection.ts'
import { latin1, textOf } from './numbers.ts'

export interface Scored {
  readonly name: string
  readonly score: number
}

const ORDER = 'o'
const SCORE_BYTES = 8

/**
 * The highest of 64 bits. Scores are encoded as integers that sort like the scores, and positive scores have
 * this bit set.
 */
const SIGN = 1n << 63n
/** A 64-bit integer that is greater than every encoded score. */
const END = (1n << 64n) - 1n

const view = new DataView(new ArrayBuffer(SCORE_BYTES))

/**
 * Encodes a score as eight bytes (one per character) that sort like the scores. 0 and -0 are the same score.
 */
function scoreText(score: number): string {
  view.setFloat64(0, score + 0)
  return positionText(view.getInt8(0) < 0 ? ~view.getBigUint64(0) : view.getBigUint64(0) | SIGN)
}

function scoreIn(text: string): number {
  const position = positionIn(text)
  view.setBigUint64(0, (position & SIGN) === 0n ? ~position : position ^ SIGN)
  return view.getFloat64(0)
}

/**
 * Reads the encoded score in the first eight characters of `text` as a 64-bit integer. These integers sort
 * like the scores.
 */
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

/**
 * Parses the score from a member's value. The score is stored as text, so that watchers of the key can read
 * it.
 */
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

/** Removes the given members, which must exist, and calls `close` on the collection. */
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

/** The number of members that are fetched at a time when a sorted set is read in descending order. */
const PAGE = 15

/**
 * Yields the members in descending order. The store scans only in ascending order. So for each page, this
 * searches the scores by bisection for a starting point that has only a few members after it. Reading a
 * member this way costs about 30 times as much as in ascending order.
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

/**
 * Returns the last page of a sorted set's index entries (score and name) before `end`, in ascending order. If
 * more than a page of members have the same score, it returns all of them.
 */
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
