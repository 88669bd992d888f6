/** Tests the table in which a mirror (a client's copy of a prefix) keeps its keys, values and expiries. */
import { expect, test } from 'vitest'
import { MirrorItems, newMirrorItem } from '../../../client/core/mirrors/items.ts'
import { asKey, asMillis, NO_SEQ } from '../../../protocol/ids.ts'

/** The expiry time of a key that does not expire. */
const NEVER = 0

function put(items: MirrorItems, name: string, { expiresAtMs = NEVER } = {}): void {
  const stored = { value: Buffer.from('[1,{}]'), version: NO_SEQ, expiresAtWallMs: asMillis(expiresAtMs) }
  items.set(asKey(name), newMirrorItem(asKey(name), stored))
}

const remove = (items: MirrorItems, name: string) => items.set(asKey(name), null)

/** Returns a table for the empty prefix, in which the name of an item is its whole key. */
function itemsNamed(...names: string[]): MirrorItems {
  const items = new MirrorItems(asKey(''))
  for (const name of names) put(items, name)
  return items
}

test('the list of names is not built again if only a value changes', () => {
  const items = itemsNamed('d', 'b', 'c')
  const { names } = items
  put(items, 'b')
  expect(items.names).toBe(names)
})

test('the names stay sorted and unique while keys are added, removed and added again', () => {
  const items = itemsNamed('d', 'b', 'c')
  expect(items.names).toEqual(['b', 'c', 'd'])
  put(items, 'e')
  for (const name of ['b', 'c', 'e']) remove(items, name)
  for (const name of ['c', 'a']) put(items, name)
  expect(items.names).toEqual(['a', 'c', 'd'])
})

test('no name and no byte is left when all keys are removed', () => {
  const items = itemsNamed('a', 'b')
  put(items, 'a') // a replaced value must not count twice
  expect(items.names).toEqual(['a', 'b'])
  expect(items.bytes).toBeGreaterThan(0)
  for (const name of ['a', 'b']) remove(items, name)
  expect(items.names).toEqual([])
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
