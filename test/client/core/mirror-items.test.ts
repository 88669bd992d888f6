/** Tests the table in which a mirror (a client's copy of a prefix) keeps its keys, values and expiries. */
import { expect, test } from 'vitest'
import { ALL_KEYS, rangeWithin } from '../../../client/core/key-range.ts'
import { newMirrorItem } from '../../../client/core/mirrors/item.ts'
import { MirrorItems } from '../../../client/core/mirrors/items.ts'
import { asKey, asMillis, NO_SEQ } from '../../../protocol/ids.ts'

/** The expiry time of a key that does not expire. */
const NEVER = 0

function put(items: MirrorItems, name: string, { expiresAtMs = NEVER } = {}): void {
  const stored = { value: Buffer.from('[1,{}]'), version: NO_SEQ, expiresAtWallMs: asMillis(expiresAtMs) }
  items.set(name, newMirrorItem(stored))
}

const remove = (items: MirrorItems, name: string) => items.set(name, null)
const namesOf = (items: MirrorItems) => [...items.namesIn(ALL_KEYS)]

/** Returns a table for the empty prefix, in which the name of an item is its whole key. */
function itemsNamed(...names: string[]): MirrorItems {
  const items = new MirrorItems(asKey(''))
  for (const name of names) put(items, name)
  return items
}

test('the set of names keeps its id if only a value changes', () => {
  const items = itemsNamed('d', 'b', 'c')
  const { nameSetId } = items
  put(items, 'b')
  expect(items.nameSetId).toBe(nameSetId)
  remove(items, 'b')
  expect(items.nameSetId).not.toBe(nameSetId)
})

test.each<[string, (n: number) => string]>([
  ['numbers', (n) => `a long name, number ${(n * 7919) % 3001}`],
  ['ascending', (n) => String(n * 7).padStart(5, '0')],
  ['descending', (n) => String(9000 - n)],
  [
    'bytes with equal heads',
    (n) => ((n * 7919) % 3001).toString(3).replaceAll('0', '\0').replaceAll('2', '\xff'),
  ],
])('ranges and lookups agree with a sorted array, while thousands of names come and go: %s', (_, nameOf) => {
  const items = itemsNamed()
  const check = () => {
    const sorted = [...items.byName.keys()].sort()
    const isRight = (wanted: string) => {
      const [found, name] = [items.atOrBefore(wanted), sorted.findLast((other) => other <= wanted)]
      return found?.name === name && found?.item === (name && items.byName.get(name))
    }
    expect(Array.from({ length: 3001 }, (_, n) => nameOf(n)).filter((name) => !isRight(name))).toEqual([])
    for (let n = 0; n < 40; n++) {
      const ofPrefix = rangeWithin({
        prefix: nameOf(n * 50).slice(0, n % 7),
        start: null,
        after: null,
        end: null,
      })
      const range = n % 2 === 0 ? ofPrefix : { start: nameOf(n), end: nameOf(n * n) }
      const expected = sorted.filter((name) => name >= range.start && name < range.end)
      expect([...items.namesIn(range)].join()).toBe(expected.join())
      expect([...items.namesIn(range, true)].join()).toBe(expected.reverse().join())
    }
  }
  check()
  for (let n = 0; n < 2000; n++) put(items, nameOf(n))
  check()
  const middle = new Set(namesOf(items).slice(400, 1600))
  for (let n = 0; n < 2000; n++) if (n % 3 === 0 || middle.has(nameOf(n))) remove(items, nameOf(n))
  check()
  for (let n = 0; n < 3001; n += 2) put(items, nameOf(n))
  check()
})

test('an item that has dropped its bytes still tells another value with its version from its own', () => {
  const itemOf = (text: string) =>
    newMirrorItem({ value: Buffer.from(text), version: NO_SEQ, expiresAtWallMs: asMillis(NEVER) })
  const item = itemOf('"a"')
  const compare = () => [item.isSameWrite(itemOf('"a"')), item.isSameWrite(itemOf('"b"'))]
  expect(compare()).toEqual([true, false])
  item.keepDecoded('a')
  expect(compare()).toEqual([true, false])
})

test('the names stay sorted and unique while keys are added, removed and added again', () => {
  const items = itemsNamed('d', 'b', 'c')
  expect(namesOf(items)).toEqual(['b', 'c', 'd'])
  put(items, 'e')
  for (const name of ['b', 'c', 'e']) remove(items, name)
  for (const name of ['c', 'a']) put(items, name)
  expect(namesOf(items)).toEqual(['a', 'c', 'd'])
})

test('no name and no byte is left when all keys are removed', () => {
  const items = itemsNamed('a', 'b')
  put(items, 'a') // a replaced value must not count twice
  expect(namesOf(items)).toEqual(['a', 'b'])
  expect(items.bytes).toBeGreaterThan(0)
  for (const name of ['a', 'b']) remove(items, name)
  expect(namesOf(items)).toEqual([])
  expect(items.bytes).toBe(0)
})

test('the earliest expiry is updated when a key is replaced', () => {
  const items = itemsNamed()
  const clock = {
    mayHaveExpired: (item: { expiresAtWallMs: number }, nowMs: number) => item.expiresAtWallMs <= nowMs,
  }
  function expectEarliestExpiry(atMs: number): void {
    expect(items.mayAnyHaveExpired(clock, atMs - 1)).toBe(false)
    expect(items.mayAnyHaveExpired(clock, atMs)).toBe(true)
  }
  put(items, 'a', { expiresAtMs: 10 })
  put(items, 'b', { expiresAtMs: 20 })
  expectEarliestExpiry(10)
  put(items, 'a', { expiresAtMs: 30 })
  expectEarliestExpiry(20)
  put(items, 'b', { expiresAtMs: NEVER })
  expectEarliestExpiry(30)
})
