/**
 * Compares lists with arrays, at a head whose writes commit late and whose background work runs in between.
 * The lengths of lists and items cross every threshold of the layout.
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
const STEPS = 120
/** The lengths of items in each run. They lead to chunks of 64 down to 4 items, and to items of their own. */
const LENGTHS = [[1], [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 200], [40, 60], [1, 1, 1, 700], [600, 600, 2100]]

type Lists = Record<string, string[]>
/** A request, and what it does to the arrays. The function returns the reply. */
type Step = readonly [readonly (string | number)[], () => unknown]

function drawStep(rng: Rng, lists: Lists, item: () => string): Step {
  const key = rng.chance(0.8) ? 'a' : 'b'
  const other = key === 'a' ? 'b' : 'a'
  const list = lists[key] ?? []
  const size = list.length
  const count = rng.pick([1, 1, 2, 5, 64, 130, rng.between(1, 300), rng.between(1000, 1300)])
  const index = rng.pick([0, rng.below(size + 1), Math.min(size, count), Math.max(0, size - count)])
  const [isLeft, known] = [rng.chance(0.5), list[index] ?? 'absent']
  const matches = () => list.flatMap((each, i) => (each === known ? [i] : []))
  const push = (): Step => {
    const items = Array.from({ length: size > 2500 ? 1 : count }, item)
    if (isLeft) return [['LPUSH', key, ...items], () => list.unshift(...items.toReversed())]
    return [['RPUSH', key, ...items], () => list.push(...items)]
  }
  const trim = (): Step => {
    const [from, to] = isLeft ? [index, size] : [rng.below(3), index + 1]
    return [
      ['LTRIM', key, from, to - 1 + (isLeft ? 1 : 0)],
      () => ok(list.splice(0, size, ...list.slice(from, to))),
    ]
  }
  const value = item()
  const steps: (() => Step)[] = [
    push,
    push,
    push,
    push,
    trim,
    trim,
    () => [
      [isLeft ? 'LPOP' : 'RPOP', key, count],
      () => (size === 0 ? null : isLeft ? list.splice(0, count) : list.splice(-count).reverse()),
    ],
    () => [['LRANGE', key, index, index + count], () => list.slice(index, index + count + 1)],
    () => [['LINDEX', key, index], () => list[index] ?? null],
    () => (index < size ? [['LSET', key, index, value], () => ok(list.splice(index, 1, value))] : push()),
    () => [
      ['LINSERT', key, isLeft ? 'BEFORE' : 'AFTER', known, value],
      () => {
        const at = list.indexOf(known)
        if (at >= 0) list.splice(isLeft ? at : at + 1, 0, value)
        return at >= 0 || size === 0 ? list.length : -1
      },
    ],
    () => [
      ['LREM', key, isLeft ? count : -count, known],
      () => {
        const gone = isLeft ? matches().slice(0, count) : matches().slice(-count)
        for (const at of gone.toReversed()) list.splice(at, 1)
        return gone.length
      },
    ],
    () => [
      ['LPOS', key, known, 'RANK', isLeft ? 2 : -2, 'COUNT', 3, 'MAXLEN', count],
      () =>
        (isLeft ? matches() : matches().reverse())
          .filter((at) => (isLeft ? at : size - 1 - at) < count)
          .slice(1, 4),
    ],
    () => {
      const target = rng.pick([key, other])
      return [
        ['LMOVE', key, target, isLeft ? 'LEFT' : 'RIGHT', 'LEFT'],
        () => {
          const moved = isLeft ? list.shift() : list.pop()
          if (moved !== undefined) lists[target]?.unshift(moved)
          return moved ?? null
        },
      ]
    },
    () =>
      rng.chance(0.3)
        ? [['DEL', key], () => Math.min(1, list.splice(0).length)]
        : [
            ['COPY', key, other, 'REPLACE'],
            () => {
              if (size > 0) lists[other] = [...list]
              return Math.min(1, size)
            },
          ],
  ]
  return rng.pick(steps)()
}

const ok = (_: unknown) => 'OK'

test.each(Array.from({ length: SEEDS }, (_, seed) => seed))('lists behave like arrays, seed %i', (seed) => {
  const rng = new Rng(seed + 1)
  const head = new RedisHead({ backgroundItemsMax: 100 })
  const lists: Lists = { a: [], b: [] }
  const lengths = LENGTHS[seed % LENGTHS.length] ?? []
  const item = () => String(rng.below(rng.pick([2, 1000]))).padEnd(rng.pick(lengths), '\r\n$-')
  for (let i = 0; i < STEPS; i++) {
    const batch = Array.from({ length: rng.pick([1, 1, 1, 3]) }, () => {
      const [request, apply] = drawStep(rng, lists, item)
      return { request: request.map(String), reply: apply() }
    })
    const replies = head.send(...batch.map(({ request }) => request))
    const names = batch.map(({ request }) => request.slice(0, 4).join(' ').slice(0, 40))
    expect(replies, `step ${i}: ${names.join('; ')}`).toEqual(batch.map(({ reply }) => reply))
    if (rng.chance(0.3)) head.run({ type: 'tick' })
    if (rng.chance(0.3)) head.commit()
  }
  head.finishBackgroundWork()
  expect(head.send(['LRANGE', 'a', '0', '-1'], ['LRANGE', 'b', '0', '-1'])).toEqual([lists['a'], lists['b']])
  expect(head.keysIn(TRIM_RECORD_KEY_PREFIX)).toEqual([])
  checkNoLeakedCollectionParts(head.store, 'the head')
  head.send(['DEL', 'a', 'b'])
  head.finishBackgroundWork()
  expect(head.keysIn(RESERVED_KEYS_START)).toEqual([])
})

const numbers = (count: number) => Array.from({ length: count }, (_, i) => `${i}`)

/** Returns what watchers are shown from an entry on: the value of each item, or null for a removal. */
const shownFrom = ({ entries }: RedisHead, from: number) =>
  entries
    .slice(from)
    .flatMap(({ writes }) => writesForChangefeed(writes))
    .map(({ key, value }) =>
      decodeCollectionPartKey(key) === null ? key : value && Buffer.from(value).toString(),
    )

test('watchers are shown only the pushed item when a list moves into chunks', () => {
  const head = new RedisHead()
  head.send(['RPUSH', 'a', 'x'.repeat(3000), 'y'])
  expect(
    head.entries.flatMap(({ writes }) => writes.filter(({ key }) => decodeCollectionPartKey(key) !== null)),
  ).toEqual([])
  head.send(['LPUSH', 'a', 'z'.repeat(3000)])
  expect(shownFrom(head, 1)).toEqual(['z'.repeat(3000)])
})

test('a trim of 40,000 items writes little at once, and watchers are shown each item once', () => {
  const head = new RedisHead()
  for (let i = 0; i < 4; i++) head.send(['RPUSH', 'a', ...numbers(10_001)])
  const from = head.entries.length
  expect(head.send(['LTRIM', 'a', '20000', '20003'], ['LLEN', 'a'])).toEqual(['OK', 4])
  expect(head.entries[from]?.writes.length).toBeLessThan(300)
  head.finishBackgroundWork()
  expect(shownFrom(head, from)).toEqual(Array(40_000).fill(null))
  expect(head.keysIn(RESERVED_KEYS_START).length).toBeLessThanOrEqual(2)
})
