/** Tests small payloads that would make the msgpack decoder use far too much time or memory. */
import { Packr } from 'msgpackr'
import { describe, expect, test } from 'vitest'
import { checkMsgpackShape } from '../../../../coordinator/process/msgpack-shape.ts'
import {
  decodeCoordinatorMessageBatch,
  encodeCoordinatorMessageBatch,
} from '../../../../coordinator/process/peer-messages.ts'
import { FrameError } from '../../../../protocol/frame.ts'

const bytes = (...parts: readonly (number | readonly number[])[]) => Uint8Array.from(parts.flat())
const repeated = (count: number, ...part: readonly number[]) =>
  Array.from({ length: count }, () => part).flat()

describe('a payload of a peer is refused before it is unpacked if it holds', () => {
  // These are msgpack's type bytes: 0x91, 0x92 and 0xdd begin an array, 0xa0, 0xa1 and 0xdb a string, 0xc6
  // binary data, and 0xcf a 64-bit integer. 0xc0 is nil.
  test.each<[string, Uint8Array, RegExp]>([
    ['an array that claims 2^32 - 1 items', bytes(0xdd, 0xff, 0xff, 0xff, 0xff), /an array is too long/],
    [
      'nested arrays that each claim 2^25 - 1 items',
      bytes(repeated(100, 0xdd, 1, 0xff, 0xff, 0xff)),
      /an array is too long/,
    ],
    ['100,000 nested arrays', bytes(repeated(100_000, 0x91), 0xc0), /arrays are nested too deeply/],
    ['a map', bytes(0x92, 0xa0, 0x81, 0xa1, 0x61, 0x01), /kind 0x81/],
    ['an extension', bytes(0x92, 0xa0, 0xd4, 0x78, 0x00), /kind 0xd4/],
    ['a text longer than the payload', bytes(0x91, 0xdb, 0x7f, 0xff, 0xff, 0xff, 0x61), /cut short/],
    ['bytes longer than the payload', bytes(0x91, 0xc6, 0xff, 0xff, 0xff, 0xff), /cut short/],
    ['half a number', bytes(0x91, 0xcf, 0, 0, 0), /cut short/],
    ['nothing', bytes(), /cut short/],
    ['a second array after the first', bytes(0x91, 0xa0, 0x91, 0xa0), /after its end/],
  ])('%s', (_, payload, expectedError) => {
    expect(() => decodeCoordinatorMessageBatch(payload)).toThrow(FrameError)
    expect(() => decodeCoordinatorMessageBatch(payload)).toThrow(expectedError)
  })
})

test('every kind of value that coordinators send passes', () => {
  const packr = new Packr({ useRecords: false, int64AsType: 'number' })
  const numbers = [
    0,
    127,
    128,
    255,
    65_535,
    2 ** 31,
    2 ** 40,
    Number.MAX_SAFE_INTEGER,
    -1,
    -200,
    -70_000,
    0.5,
  ]
  const texts = [0, 1, 40, 300, 70_000].map((length) => 'x'.repeat(length))
  const binaries = [0, 1, 300, 70_000].map((length) => new Uint8Array(length))
  const values = [null, true, false, ...numbers, ...texts, ...binaries]
  for (const value of [...values, values, [[values], [], [[]]], Array.from({ length: 70_000 }, () => 1)])
    expect(() => checkMsgpackShape(packr.pack([value]))).not.toThrow()
  // 102 is the code of the message `heard`. Its 16 bytes are two session ids.
  const encoded = encodeCoordinatorMessageBatch('', [[102, new Uint8Array(16)]])
  expect(decodeCoordinatorMessageBatch(encoded).messages).toEqual([{ type: 'heard', sessions: [0n, 0n] }])
})
