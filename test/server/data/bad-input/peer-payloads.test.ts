/** Coordinators send each other msgpack. A malformed payload must not use up the time or the memory. */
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

/** The first bytes of msgpack values. After a type with "32", four bytes give the length. */
const ARRAY_OF_ONE = 0x91
const ARRAY_OF_TWO = 0x92
const ARRAY_32 = 0xdd
const STRING_32 = 0xdb
const BINARY_32 = 0xc6
const UINT_64 = 0xcf
/** Whole msgpack values. */
const NIL = 0xc0
const EMPTY_STRING = 0xa0
const MAP = [0x81, 0xa1, 0x61, 0x01] // { a: 1 }
const EXTENSION = [0xd4, 0x78, 0x00]

/** Encodes a length in four bytes. */
function length32(length: number): number[] {
  const buffer = Buffer.alloc(4)
  buffer.writeUInt32BE(length)
  return [...buffer]
}

describe('a payload of a coordinator is refused before it is unpacked if it holds', () => {
  test.each<[string, Uint8Array, RegExp]>([
    ['an array that claims 2^32 - 1 items', bytes(ARRAY_32, length32(2 ** 32 - 1)), /an array is too long/],
    [
      'nested arrays that each claim 2^25 - 1 items',
      bytes(repeated(100, ARRAY_32, ...length32(2 ** 25 - 1))),
      /an array is too long/,
    ],
    ['100,000 nested arrays', bytes(repeated(100_000, ARRAY_OF_ONE), NIL), /arrays are nested too deeply/],
    ['a map', bytes(ARRAY_OF_TWO, EMPTY_STRING, MAP), /kind 0x81/],
    ['an extension', bytes(ARRAY_OF_TWO, EMPTY_STRING, EXTENSION), /kind 0xd4/],
    ['a text longer than the payload', bytes(ARRAY_OF_ONE, STRING_32, length32(2 ** 31 - 1), 0), /cut short/],
    ['bytes longer than the payload', bytes(ARRAY_OF_ONE, BINARY_32, length32(2 ** 32 - 1)), /cut short/],
    ['three of the eight bytes of a number', bytes(ARRAY_OF_ONE, UINT_64, 0, 0, 0), /cut short/],
    ['nothing', bytes(), /cut short/],
    ['a second array after the first', bytes(repeated(2, ARRAY_OF_ONE, EMPTY_STRING)), /after its end/],
  ])('%s', (_, payload, expectedError) => {
    expect(() => decodeCoordinatorMessageBatch(payload)).toThrow(FrameError)
    expect(() => decodeCoordinatorMessageBatch(payload)).toThrow(expectedError)
  })
})

test('every kind of value that coordinators send passes', () => {
  const packr = new Packr({ useRecords: false, int64AsType: 'number' })
  // Msgpack has several encodings for each type, and chooses one by the size of the value.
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
})

test('a well-formed payload is decoded', () => {
  const codeOfHeard = 102
  const twoSessionIds = new Uint8Array(2 * 8)
  const encoded = encodeCoordinatorMessageBatch('', [[codeOfHeard, twoSessionIds]])
  expect(decodeCoordinatorMessageBatch(encoded).messages).toEqual([{ type: 'heard', sessions: [0n, 0n] }])
})
