/**
 * Compares lists with arrays, at a head whose writes commit late and whose background work runs in between.
 * A small list has its items in its *root*, the value of its key. A large one has them in *chunks*.
 * The lengths of lists and items here cover both.
 */
import { expect, test } from 'vitest'
import { writesForChangefeed } from '../../../chain/extensions/changefeed/visible-writes.ts'
import {
  decodeCollectionPartKey,
  RESERVED_KEYS_START,
  TRIM_RECORD_KEY_PREFIX,
} from '../../../protocol/collections.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { checkNoLeakedCollectionParts } from '../../../workbench/sim/rules/collection-parts.ts'
import { RedisHead } from '../../support/redis-head.ts'

const SEEDS = Number(process.env['SEEDS'] ?? 5)
const BATCHES = 120
/** A list with more items than this grows by only one item at a time. */
const LONG_LIST_ITEMS = 2500
/**
 * Each seed pads its items to the lengths in one of these rows. They give chunks of 64 down to 4 items, and
 * items that are stored outside their chunk.
 */
const ITEM_LENGTHS = [
  [1],
  [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 200],
  [40, 60],
  [1, 1, 1, 700],
  [600, 600, 2100],
]

type Lists = Record<string, string[]>

/** A request, and the reply that the arrays predict for it. */
interface Step {
  readonly request: readonly (string | number)[]
  readonly reply: unknown
}

/** The random arguments of one command. Each function below applies its command to the arrays. */
interface Operands {
  readonly rng: Rng
  readonly lists: Lists
  readonly key: string
  readonly otherKey: string
  /** The array of `key`. */
  readonly list: string[]
  readonly count: number
  readonly index: number
  /** Whether the command works at the left end, or from it. For LINSERT, it means BEFORE. */
  readonly isLeft: boolean
  /** The item that LINSERT, LREM and LPOS search for. */
  readonly wanted: string
  readonly newItem: string
  readonly randomItem: () => string
}

function push({ key, list, count, isLeft, randomItem }: Operands): Step {
  const items = Array.from({ length: list.length > LONG_LIST_ITEMS ? 1 : count }, randomItem)
  if (isLeft) list.unshift(...items.toReversed())
  else list.push(...items)
  return { request: [isLeft ? 'LPUSH' : 'RPUSH', key, ...items], reply: list.length }
}

/** Cuts off the items to the left of `index`, or those to its right and up to two at the left end. */
function trim({ rng, key, list, index, isLeft }: Operands): Step {
  const first = isLeft ? index : rng.below(3)
  const last = isLeft ? list.length : index
  list.splice(0, list.length, ...list.slice(first, last + 1))
  return { request: ['LTRIM', key, first, last], reply: 'OK' }
}

function pop({ key, list, count, isLeft }: Operands): Step {
  const popped = isLeft ? list.splice(0, count) : list.splice(-count).reverse()
  return { request: [isLeft ? 'LPOP' : 'RPOP', key, count], reply: popped.length === 0 ? null : popped }
}

function readRange({ key, list, index, count }: Operands): Step {
  return { request: ['LRANGE', key, index, index + count], reply: list.slice(index, index + count + 1) }
}

function readItem({ key, list, index }: Operands): Step {
  return { request: ['LINDEX', key, index], reply: list[index] ?? null }
}

function setOrPush(operands: Operands): Step {
  const { key, list, index, newItem } = operands
  if (index >= list.length) return push(operands)
  list[index] = newItem
  return { request: ['LSET', key, index, newItem], reply: 'OK' }
}

function insert({ key, list, isLeft, wanted, newItem }: Operands): Step {
  const request = ['LINSERT', key, isLeft ? 'BEFORE' : 'AFTER', wanted, newItem]
  const at = list.indexOf(wanted)
  // Redis replies 0 if the key is missing, and -1 if the item is missing.
  if (at < 0) return { request, reply: list.length === 0 ? 0 : -1 }
  list.splice(isLeft ? at : at + 1, 0, newItem)
  return { request, reply: list.length }
}

const indexesOf = (list: readonly string[], wanted: string) =>
  list.flatMap((item, i) => (item === wanted ? [i] : []))

function remove({ key, list, count, isLeft, wanted }: Operands): Step {
  const matches = indexesOf(list, wanted)
  const removed = isLeft ? matches.slice(0, count) : matches.slice(-count)
  for (const at of removed.toReversed()) list.splice(at, 1)
  return { request: ['LREM', key, isLeft ? count : -count, wanted], reply: removed.length }
}

/** Finds the second to fourth match among the `count` items at one end of the list. */
function findPositions({ key, list, count, isLeft, wanted }: Operands): Step {
  const matches = indexesOf(list, wanted)
  const inReach = isLeft
    ? matches.filter((at) => at < count)
    : matches.filter((at) => at >= list.length - count).reverse()
  return {
    request: ['LPOS', key, wanted, 'RANK', isLeft ? 2 : -2, 'COUNT', 3, 'MAXLEN', count],
    reply: inReach.slice(1, 4),
  }
}

function move({ rng, lists, key, otherKey, list, isLeft }: Operands): Step {
  const target = rng.pick([key, otherKey])
  const moved = isLeft ? list.shift() : list.pop()
  if (moved !== undefined) lists[target]?.unshift(moved)
  return { request: ['LMOVE', key, target, isLeft ? 'LEFT' : 'RIGHT', 'LEFT'], reply: moved ?? null }
}

function deleteOrCopy({ rng, lists, key, otherKey, list }: Operands): Step {
  const exists = list.length > 0
  if (rng.chance(0.3)) {
    lists[key] = []
    return { request: ['DEL', key], reply: Number(exists) }
  }
  if (exists) lists[otherKey] = [...list]
  return { request: ['COPY', key, otherKey, 'REPLACE'], reply: Number(exists) }
}

/** A command that is listed several times is drawn more often. */
const COMMANDS = [
  push,
  push,
  push,
  push,
  trim,
  trim,
  pop,
  readRange,
  readItem,
  setOrPush,
  insert,
  remove,
  findPositions,
  move,
  deleteOrCopy,
]

function applyRandomCommand(rng: Rng, lists: Lists, randomItem: () => string): Step {
  const key = rng.chance(0.8) ? 'a' : 'b'
  const otherKey = key === 'a' ? 'b' : 'a'
  const list = lists[key] ?? []
  const size = list.length
  // The counts range from one item, over one and two chunks of 64, to many chunks.
  const count = rng.pick([1, 1, 2, 5, 64, 130, rng.between(1, 300), rng.between(1000, 1300)])
  const index = rng.pick([0, rng.below(size + 1), Math.min(size, count), Math.max(0, size - count)])
  const isLeft = rng.chance(0.5)
  const wanted = list[index] ?? 'absent'
  const newItem = randomItem()
  const apply = rng.pick(COMMANDS)
  return apply({ rng, lists, key, otherKey, list, count, index, isLeft, wanted, newItem, randomItem })
}

test.each(Array.from({ length: SEEDS }, (_, seed) => seed))('lists behave like arrays, seed %i', (seed) => {
  const rng = new Rng(seed + 1)
  const head = new RedisHead({ backgroundItemsMax: 100 })
  const lists: Lists = { a: [], b: [] }
  const lengths = ITEM_LENGTHS[seed % ITEM_LENGTHS.length] ?? []
  // Many items are equal, so that searches find them. The padding looks like RESP syntax.
  const randomItem = () => String(rng.below(rng.pick([2, 1000]))).padEnd(rng.pick(lengths), '\r\n$-')

  for (let i = 0; i < BATCHES; i++) {
    const batch = Array.from({ length: rng.pick([1, 1, 1, 3]) }, () => {
      const { request, reply } = applyRandomCommand(rng, lists, randomItem)
      return { request: request.map(String), reply }
    })
    const replies = head.send(...batch.map(({ request }) => request))
    const names = batch.map(({ request }) => request.slice(0, 4).join(' ').slice(0, 40))
    expect(replies, `batch ${i}: ${names.join('; ')}`).toEqual(batch.map(({ reply }) => reply))
    if (rng.chance(0.3)) head.run({ type: 'tick' })
    if (rng.chance(0.3)) head.commit()
  }

  // The lists are right in the end, and no unfinished trim and no unused chunk is left.
  head.finishBackgroundWork()
  expect(head.send(['LRANGE', 'a', '0', '-1'], ['LRANGE', 'b', '0', '-1'])).toEqual([lists['a'], lists['b']])
  expect(head.keysIn(TRIM_RECORD_KEY_PREFIX)).toEqual([])
  checkNoLeakedCollectionParts(head.store, 'the head')

  head.send(['DEL', 'a', 'b'])
  head.finishBackgroundWork()
  expect(head.keysIn(RESERVED_KEYS_START)).toEqual([])
})

const numbers = (count: number) => Array.from({ length: count }, (_, i) => `${i}`)

/**
 * Returns what the change feed shows from the entry `from` on: the value of each written item, null for each
 * removed item, and the key for a change of a whole key.
 */
const shownInChangefeed = ({ entries }: RedisHead, from: number) =>
  entries
    .slice(from)
    .flatMap(({ writes }) => writesForChangefeed(writes))
    .map(({ key, value }) =>
      decodeCollectionPartKey(key) === null ? key : value && Buffer.from(value).toString(),
    )

test('the change feed shows only the pushed item when a list moves into chunks', () => {
  const head = new RedisHead()
  head.send(['RPUSH', 'a', 'x'.repeat(3000), 'y'])
  head.commit()
  expect(head.keysIn(RESERVED_KEYS_START), 'the list fits into its root').toEqual([])
  const from = head.entries.length

  head.send(['LPUSH', 'a', 'z'.repeat(3000)])
  head.commit()

  expect(head.keysIn(RESERVED_KEYS_START), 'the list has chunks').not.toEqual([])
  expect(shownInChangefeed(head, from)).toEqual(['z'.repeat(3000)])
})

test('a trim of 40,000 items writes little at once, and the change feed shows 40,000 removals', () => {
  const head = new RedisHead()
  // The list has 40,004 items, and the trim keeps the four in the middle.
  for (let i = 0; i < 4; i++) head.send(['RPUSH', 'a', ...numbers(10_001)])
  const from = head.entries.length

  expect(head.send(['LTRIM', 'a', '20000', '20003'], ['LLEN', 'a'])).toEqual(['OK', 4])
  // Deleting all chunks of 64 items at once would take over 600 writes.
  expect(head.entries[from]?.writes.length).toBeLessThan(300)

  head.finishBackgroundWork()
  expect(shownInChangefeed(head, from)).toEqual(Array(40_000).fill(null))
  // The remaining items lie in one chunk, or across two.
  expect(head.keysIn(RESERVED_KEYS_START).length).toBeLessThanOrEqual(2)
})
