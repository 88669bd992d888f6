import keyHashSlot from 'cluster-key-slot'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { asKey } from '../../protocol/ids.ts'
import { slotOfKey } from '../../protocol/slots.ts'

test('a key has the slot that clients of Redis Cluster compute', async () => {
  // The braces of a hash tag, 0x7b and 0x7d, are drawn more often than other bytes.
  const byte = fc.oneof(fc.nat(255), fc.constantFrom(0x7b, 0x7d))
  await fc.assert(
    fc.property(fc.array(byte, { maxLength: 12 }), (bytes) => {
      const key = String.fromCharCode(...bytes)
      // Skip keys with an empty hash tag `{}`. The reference library then looks for a later tag, but Redis
      // does not.
      fc.pre(!key.includes('{}'))
      expect(slotOfKey(asKey(key))).toBe(keyHashSlot(Buffer.from(bytes)))
    }),
    { numRuns: 2000, seed: 1 },
  )
})

test('an empty hash tag is ignored, and so are the tags after it', () => {
  const slotOfWholeKey = 8363 // CRC16 of all ten bytes, modulo 16384
  expect(slotOfKey(asKey('foo{}{bar}'))).toBe(slotOfWholeKey)
  expect(slotOfKey(asKey('bar'))).not.toBe(slotOfWholeKey)
})
