/** Payloads of DUMP and RESTORE: a type, a value, the version of the format, and a checksum. */
import type { CollectionType } from '../../../protocol/collections.ts'
import { decodeLatin1 } from '../resp/latin1.ts'
import { parseInt64OrNull } from '../resp/numbers.ts'
import { Crc64 } from './crc64.ts'
import { dialectForVersion } from './dialect.ts'
import { BufferByteSource, RdbPrimitiveReader } from './primitive-reader.ts'
import { type RdbValue, readRdbValue } from './value-reader.ts'

/**
 * The RDB format version that DUMP writes. It is that of Redis 7.0, and later versions of Redis read it too.
 */
const VERSION = 10
const VERSION_BYTES = 2
const CHECKSUM_BYTES = 8

/**
 * Parses a DUMP payload. The members of a collection are read lazily.
 *
 * @param charge - is called with a number of bytes before they are checksummed or decompressed. It may throw.
 * @returns null if the checksum is wrong or the version is unknown.
 * @throws {RdbError} the checksum is right, but the value is corrupt or of an unknown type.
 */
export function parseDumpPayload(payload: Buffer, charge: (bytes: number) => void): RdbValue | null {
  charge(payload.length)
  const checksumAt = payload.length - CHECKSUM_BYTES
  const versionAt = checksumAt - VERSION_BYTES
  const dialect = versionAt < 0 ? null : dialectForVersion(payload.readUInt16LE(versionAt))
  if (dialect === null) return null
  const checksum = new Crc64().add(payload.subarray(0, checksumAt)).bytes
  if (!checksum.equals(payload.subarray(checksumAt))) return null
  const reader = new RdbPrimitiveReader(new BufferByteSource(payload.subarray(0, versionAt)), charge)
  return readRdbValue(reader, reader.byte(), dialect)
}

/** Completes a DUMP payload: appends the format version and the checksum. */
function appendVersionAndChecksum(parts: readonly Uint8Array[]): Buffer {
  const payload = Buffer.concat([...parts, Uint8Array.of(VERSION, 0)])
  return Buffer.concat([payload, new Crc64().add(payload).bytes])
}

/**
 * The RDB type number of the simplest encoding of each type. Redis picks a better encoding when it loads the
 * value.
 */
const TYPES = { string: 0, list: 1, set: 2, hash: 4, zset: 5 } as const

/** Redis encodes a string up to this length as an integer, if the string is one. */
const INTEGER_TEXT_MAX = 11

/** Writes a value piece by piece: a string, or the number of members and then each of them. */
export class DumpPayloadWriter {
  readonly #parts: Uint8Array[]
  /** Number of bytes so far. */
  length = 1

  constructor(type: 'string' | CollectionType) {
    this.#parts = [Uint8Array.of(TYPES[type])]
  }

  #add(part: Uint8Array): void {
    this.#parts.push(part)
    this.length += part.length
  }

  count(count: number): void {
    this.#add(lengthBytes(count))
  }

  string(bytes: Uint8Array): void {
    const number = bytes.length > INTEGER_TEXT_MAX ? null : parseInt64OrNull(decodeLatin1(bytes))
    const integer = number === null ? null : integerBytes(Number(number))
    if (integer !== null) return this.#add(integer)
    this.#add(lengthBytes(bytes.length))
    this.#add(bytes)
  }

  score(score: number): void {
    const bytes = Buffer.allocUnsafe(8)
    bytes.writeDoubleLE(score)
    this.#add(bytes)
  }

  end(): Buffer {
    return appendVersionAndChecksum(this.#parts)
  }
}

/** The high bits of the first byte of a length or a string, which give its form. */
const LENGTH_14_BITS = 0x40
const LENGTH_32_BITS = 0x80
const INTEGER_STRING = 0xc0

function lengthBytes(length: number): Uint8Array {
  if (length < 2 ** 6) return Uint8Array.of(length)
  if (length < 2 ** 14) return Uint8Array.of(LENGTH_14_BITS | (length >>> 8), length & 0xff)
  return Uint8Array.of(LENGTH_32_BITS, length >>> 24, length >>> 16, length >>> 8, length)
}

/**
 * Writes an integer in its shortest encoding.
 * @returns null if it needs more than 32 bits.
 */
function integerBytes(number: number): Uint8Array | null {
  for (const [form, byteCount] of [1, 2, 4].entries()) {
    const isTooWide = number < -(2 ** (8 * byteCount - 1)) || number >= 2 ** (8 * byteCount - 1)
    if (isTooWide) continue
    const bytes = Buffer.allocUnsafe(1 + byteCount)
    bytes[0] = INTEGER_STRING | form
    bytes.writeIntLE(number, 1, byteCount)
    return bytes
  }
  return null
}
