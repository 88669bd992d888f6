import { crc32 } from 'node:zlib'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { viewOf } from '../../protocol/byte-ranges.ts'
import { CodecError } from '../../protocol/codec/field-reader.ts'
import { asKey, asMillis, asSeq } from '../../protocol/ids.ts'
import { crcChangeAfter, crcOfRange } from '../../protocol/rows/crc32.ts'
import { RowRun } from '../../protocol/rows/row-run.ts'

const item = (key: string, valueBytes: number, { version = 7, expiresAtWallMs = 9 } = {}) => ({
  key: asKey(key),
  value: new Uint8Array(valueBytes).fill(valueBytes),
  version: asSeq(version),
  expiresAtWallMs: asMillis(expiresAtWallMs),
})
const ITEMS = [item('', 3), item('a', 0), item('ab', 300), item('b', 5000), item('\xff', 1)]

test('the checksum is that of zlib, and its seed can be changed without reading the bytes', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 700, size: 'max' }), fc.integer(), fc.integer(), (bytes, a, b) => {
      // A first byte is left out, so that the range does not begin with the buffer.
      const range = bytes.subarray(1)
      const crc = (seed: number) => crcOfRange(viewOf(bytes), bytes.length - range.length, bytes.length, seed)
      if (range.length > 0) expect(crc(a)).toBe(crc32(range, a >>> 0) | 0)
      expect(crc(a) ^ crcChangeAfter(range.length, a ^ b)).toBe(crc(b))
    }),
  )
})

test('a run gives its items back, and finds and filters them', () => {
  const run = RowRun.decode(RowRun.of(ITEMS).bytes)
  expect([...run]).toEqual(ITEMS)
  expect(['', 'a', 'aa', 'b', '\xff\0'].map((key) => run.indexOf(asKey(key)))).toEqual([0, 1, -1, 3, -1])
  expect([...run.filter((index) => index % 2 === 1)]).toEqual([ITEMS[1], ITEMS[3]])
  expect(run.contentBytes).toBe(5 + 5304)
})

test('every flipped bit of a run is noticed', () => {
  const { bytes } = RowRun.of([item('a', 2), item('b', 4100)])
  const isAccepted = () => {
    try {
      return RowRun.decode(bytes).isSound()
    } catch (error) {
      if (error instanceof CodecError) return false
      throw error
    }
  }
  expect(isAccepted()).toBe(true)
  for (const [at, byte] of bytes.entries()) {
    bytes[at] = byte ^ (1 << (at % 8))
    if (isAccepted()) expect.fail(`a change of byte ${at} was accepted`)
    bytes[at] = byte
  }
})

test.each([
  ['keys out of order', [item('b', 1), item('a', 1)]],
  ['a key after one that begins with it', [item('ab', 1), item('a', 1)]],
  ['a key twice', [item('a', 1), item('a', 1)]],
  ['a negative version', [item('a', 1, { version: -1 })]],
  ['an expiry that is no time', [item('a', 1, { expiresAtWallMs: Number.NaN })]],
])('a run with %s is refused', (_, items) => {
  expect(() => RowRun.decode(RowRun.of(items).bytes)).toThrow(CodecError)
})
