/** The compact forms in which Redis stores small collections: one string that holds all entries. */
import { BufferByteSource, RdbPrimitiveReader, toLatin1Buffer } from './primitive-reader.ts'
import { RdbError } from './rdb-error.ts'

const END = 0xff
/** In a ziplist or a zipmap, this byte says that a length of four bytes follows. */
const LONG_LENGTH = 0xfe

/**
 * Creates a reader for a compact collection. Its entries lie entirely within the string, and are never
 * compressed.
 */
const readerOf = (bytes: Buffer): RdbPrimitiveReader => new RdbPrimitiveReader(new BufferByteSource(bytes))

const readSignedInteger = (reader: RdbPrimitiveReader, byteCount: number): Buffer =>
  toLatin1Buffer(
    byteCount === 8 ? reader.take(8).readBigInt64LE() : reader.take(byteCount).readIntLE(0, byteCount),
  )

/**
 * Yields the entries of a listpack, the compact encoding of Redis 7. Each entry is followed by its own
 * length.
 */
export function* listpackEntries(bytes: Buffer): Generator<Buffer, void> {
  const reader = readerOf(bytes)
  reader.take(6) // number of bytes and of entries
  for (let first = reader.byte(); first !== END; first = reader.byte()) {
    const [entry, length] = listpackEntry(reader, first)
    yield entry
    skipBackLength(reader, length)
  }
  if (!reader.done) throw new RdbError('bytes follow the end of a listpack')
}

/**
 * Skips the field after a listpack entry that repeats its length, in groups of seven bits. If all its bits are
 * set, as in 16,383, most releases of Redis begin it with a needless zero byte. Redis 8.8.0 to 8.10.2 do not.
 */
function skipBackLength(reader: RdbPrimitiveReader, length: number): void {
  const byteCount = Math.ceil((32 - Math.clz32(length)) / 7)
  reader.take(reader.byte() === 0 ? byteCount : byteCount - 1)
}

/** The size in bytes of a listpack integer, by its first byte (0xf1 to 0xf4). */
const LISTPACK_INTEGERS: Readonly<Record<number, number>> = { 241: 2, 242: 3, 243: 4, 244: 8 }

/**
 * Reads a listpack entry, whose first byte gives its form:
 * - `0xxxxxxx`: an unsigned integer of 7 bits; `110xxxxx`: a signed integer of 13 bits;
 * - `10xxxxxx`, `1110xxxx`, `11110000`: a string with a length of 6, 12 or 32 bits;
 * - any other: one of `LISTPACK_INTEGERS`.
 *
 * @returns the entry, and how many bytes it takes.
 */
function listpackEntry(reader: RdbPrimitiveReader, first: number): [entry: Buffer, length: number] {
  const string = (headerBytes: number, length: number): [Buffer, number] => [
    reader.take(length),
    headerBytes + length,
  ]
  if (first < 0x80) return [toLatin1Buffer(first), 1]
  if (first < 0xc0) return string(1, first & 0x3f)
  if (first < 0xe0) {
    const number = (first & 0x1f) * 0x100 + reader.byte()
    return [toLatin1Buffer(number < 0x1000 ? number : number - 0x2000), 2]
  }
  if (first < 0xf0) return string(2, (first & 0x0f) * 0x100 + reader.byte())
  if (first === 0xf0) return string(5, reader.take(4).readUInt32LE())
  const byteCount = LISTPACK_INTEGERS[first]
  if (byteCount === undefined) throw new RdbError('a listpack has an unknown entry')
  return [readSignedInteger(reader, byteCount), 1 + byteCount]
}

/**
 * Yields the entries of a ziplist, the compact encoding before Redis 7. Each entry begins with the length of
 * the previous one.
 */
export function* ziplistEntries(bytes: Buffer): Generator<Buffer, void> {
  const reader = readerOf(bytes)
  reader.take(10) // number of bytes, offset of the last entry, number of entries
  for (let previousLength = reader.byte(); previousLength !== END; previousLength = reader.byte()) {
    if (previousLength === LONG_LENGTH) reader.take(4)
    yield ziplistEntry(reader)
  }
  if (!reader.done) throw new RdbError('bytes follow the end of a ziplist')
}

/** The size in bytes of a ziplist integer, by its first byte (0xc0, 0xd0, 0xe0, 0xf0, 0xfe). */
const ZIPLIST_INTEGERS: Readonly<Record<number, number>> = { 192: 2, 208: 4, 224: 8, 240: 3, 254: 1 }

/**
 * Reads a ziplist entry, whose first byte gives its form:
 * - `00xxxxxx`, `01xxxxxx`, `10000000`: a string with a length of 6, 14 or 32 bits;
 * - 0xf1 to 0xfd: an integer from 0 to 12;
 * - any other: one of `ZIPLIST_INTEGERS`.
 */
function ziplistEntry(reader: RdbPrimitiveReader): Buffer {
  const first = reader.byte()
  if (first < 0x40) return reader.take(first)
  if (first < 0x80) return reader.take((first & 0x3f) * 0x100 + reader.byte())
  if (first === 0x80) return reader.take(reader.take(4).readUInt32BE())
  if (first > 0xf0 && first < 0xfe) return toLatin1Buffer((first & 0x0f) - 1)
  const byteCount = ZIPLIST_INTEGERS[first]
  if (byteCount === undefined) throw new RdbError('a ziplist has an unknown entry')
  return readSignedInteger(reader, byteCount)
}

/** Yields the members of a set of integers. */
export function* intsetEntries(bytes: Buffer): Generator<Buffer, void> {
  const reader = readerOf(bytes)
  const byteCount = reader.take(4).readUInt32LE()
  if (![2, 4, 8].includes(byteCount)) throw new RdbError('a set has integers of an unknown size')
  for (let left = reader.take(4).readUInt32LE(); left > 0; left--) yield readSignedInteger(reader, byteCount)
  if (!reader.done) throw new RdbError('bytes follow the end of a set of integers')
}

/** Yields the fields and values of a zipmap, the form of small hashes before Redis 2.6. */
export function* zipmapEntries(bytes: Buffer): Generator<Buffer, void> {
  const reader = readerOf(bytes)
  reader.take(1) // number of fields
  const lengthFrom = (first: number) => (first < LONG_LENGTH ? first : reader.take(4).readUInt32LE())
  for (let first = reader.byte(); first !== END; first = reader.byte()) {
    yield reader.take(lengthFrom(first))
    const valueBytes = lengthFrom(reader.byte())
    const unusedBytes = reader.byte()
    yield reader.take(valueBytes)
    reader.take(unusedBytes)
  }
}
