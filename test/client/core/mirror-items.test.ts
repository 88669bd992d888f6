import { expect, test } from 'vitest'
import { MirrorItems, newMirrorItem } from '../../../client/core/mirrors/items.ts'
import { asKey, asMillis, NO_SEQ } from '../../../protocol/ids.ts'

function put(items: MirrorItems, name: string, expiresAt = 0): void {
  const stored = { value: Buffer.from('[1,{}]'), version: NO_SEQ, expiresAtWallMs: asMillis(expiresAt) }
  items.set(asKey(name), newMirrorItem(asKey(name), stored))
}

test('the names stay sorted and unique, and are not listed again after a change of a value', () => {
  const items = new MirrorItems(asKey(''))
  for (const name of 'dbc') put(items, name)
  const { names } = items
  put(items, 'b')
  expect(items.names).toBe(names)
  put(items, 'e')
  for (const name of 'bce') items.set(asKey(name), null)
  for (const name of 'ca') put(items, name)
  expect(items.names).toEqual(['a', 'c', 'd'])
  for (const name of 'acd') items.set(asKey(name), null)
  expect([items.names, items.bytes]).toEqual([[], 0])
})

test('the earliest expiry follows replaced keys', () => {
  const items = new MirrorItems(asKey(''))
  const clock = {
    mayHaveExpired: (item: { expiresAtWallMs: number }, nowMs: number) => item.expiresAtWallMs <= nowMs,
  }
  const expiredAt = (...times: number[]) => times.map((nowMs) => items.mayAnyHaveExpired(clock, nowMs))
  put(items, 'a', 10)
  put(items, 'b', 20)
  expect(expiredAt(9, 10)).toEqual([false, true])
  put(items, 'a', 30)
  expect(expiredAt(19, 20)).toEqual([false, true])
  put(items, 'b')
  expect(expiredAt(29, 30)).toEqual([false, true])
})
