/**
 * The doorkeeper is a Bloom filter of recently read keys. The item cache admits only keys that it recognises.
 */
import { expect, test } from 'vitest'
import { asKey } from '../../protocol/ids.ts'
import { DOORKEEPER_KEYS_MAX, Doorkeeper } from '../../storage/lmdb/doorkeeper.ts'

/** Reads each of `count` keys once, and returns the share that the doorkeeper has recognised. */
function readKeys(doorkeeper: Doorkeeper, count: number): { recognisedShare: number } {
  let recognised = 0
  for (let i = 0; i < count; i++) if (doorkeeper.noteRead(asKey(`user:${i}`))) recognised++
  return { recognisedShare: recognised / count }
}

test('the doorkeeper recognises each key at its second read, if it can hold all the keys', () => {
  const doorkeeper = new Doorkeeper()
  readKeys(doorkeeper, DOORKEEPER_KEYS_MAX)
  const secondRound = readKeys(doorkeeper, DOORKEEPER_KEYS_MAX)
  expect(secondRound.recognisedShare).toBe(1)
})

test('the doorkeeper takes under 5% of new keys for known ones, even with more keys than it can hold', () => {
  expect(readKeys(new Doorkeeper(), 4 * DOORKEEPER_KEYS_MAX).recognisedShare).toBeLessThan(0.05)
})
