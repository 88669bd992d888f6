/**
 * The doorkeeper is a Bloom filter of recently read keys. The item cache admits only keys that it recognises.
 */
import { expect, test } from 'vitest'
import { asKey } from '../../protocol/ids.ts'
import { DOORKEEPER_KEYS_MAX, Doorkeeper } from '../../storage/lmdb/doorkeeper.ts'

/** Reads each of `count` keys once, and returns the share that the doorkeeper has recognised. */
function recognisedShare(doorkeeper: Doorkeeper, count: number): number {
  let recognised = 0
  for (let i = 0; i < count; i++) if (doorkeeper.noteRead(asKey(`user:${i}`))) recognised++
  return recognised / count
}

test('the doorkeeper recognises every key of a set that fits into the cache', () => {
  const doorkeeper = new Doorkeeper()
  recognisedShare(doorkeeper, DOORKEEPER_KEYS_MAX)
  expect(recognisedShare(doorkeeper, DOORKEEPER_KEYS_MAX)).toBe(1)
})

test('the doorkeeper mistakes under 5% of new keys for known ones, even after many more keys than it can hold', () => {
  expect(recognisedShare(new Doorkeeper(), 4 * DOORKEEPER_KEYS_MAX)).toBeLessThan(0.05)
})
