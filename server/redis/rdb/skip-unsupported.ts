/** Skips data that this store does not support, so that the following data can be read. */
import type { RdbPrimitiveReader } from './primitive-reader.ts'
import { RdbError } from './rdb-error.ts'

/** Reads a count, and calls `skip` that many times. */
function skipEach(reader: RdbPrimitiveReader, skip: () => void): void {
  for (let left = reader.length(); left > 0; left--) skip()
}

function skipLengths(reader: RdbPrimitiveReader, count: number): void {
  for (let i = 0; i < count; i++) reader.length()
}

/** The sizes of a stream entry's id, and of a timestamp. */
const ID_BYTES = 16
const TIME_BYTES = 8

/** Skips a stream. Its five versions are those of Redis 5, 7, 7.2, 8.6 and 8.8. Each has added fields. */
export function skipRdbStreamValue(reader: RdbPrimitiveReader, version: 1 | 2 | 3 | 4 | 5): void {
  skipEach(reader, () => {
    reader.string() // the first id of a node
    reader.string() // the entries of that node
  })
  // Skip the stream's length and its last id (an id is two numbers). Versions after 1 also have the first id,
  // the greatest deleted id, and a count.
  skipLengths(reader, version === 1 ? 3 : 8)
  skipEach(reader, () => {
    reader.string() // a group of consumers
    skipLengths(reader, version === 1 ? 2 : 3) // its last id, and after version 1 a count of read entries
    skipEach(reader, () => {
      reader.take(ID_BYTES + TIME_BYTES) // a pending entry, and the time of its delivery
      reader.length() // the number of deliveries
    })
    skipEach(reader, () => {
      reader.string() // a consumer
      reader.take(version >= 3 ? 2 * TIME_BYTES : TIME_BYTES) // when it was last seen, and last active
      skipEach(reader, () => reader.take(ID_BYTES)) // its pending entries
    })
    if (version >= 5) skipEach(reader, () => reader.take(ID_BYTES)) // entries that XNACK has given back
  })
  if (version >= 4) skipProducers(reader)
}

/** Skips the ids by which a stream recognises entries that a producer has sent twice. */
function skipProducers(reader: RdbPrimitiveReader): void {
  skipLengths(reader, 2) // for how long ids are kept, and how many
  skipEach(reader, () => {
    reader.string() // a producer
    skipEach(reader, () => {
      reader.string() // the id that the producer gave to an entry
      skipLengths(reader, 2) // the stream's id of that entry
    })
  })
  skipLengths(reader, 2) // counts of all ids, and of the repeated ones
}

/** The codes for the types of an array's elements in an RDB file. */
const ELEMENT = { string: 0, integer: 1, double: 2, shortString: 3 } as const

/** Skips an array of Redis 8.8. */
export function skipRdbArrayValue(reader: RdbPrimitiveReader): void {
  const count = reader.length()
  if (reader.length() !== 0) reader.length() // the index at which ARINSERT continues
  for (let left = count; left > 0; left--) {
    reader.length() // the index
    const kind = reader.length()
    if (kind === ELEMENT.string || kind === ELEMENT.shortString) reader.string()
    else if (kind === ELEMENT.integer || kind === ELEMENT.double) reader.take(8)
    else throw new RdbError('an element of an array has an unknown form')
  }
}

/** Skips a compressed bitmap of Redis 8.12. */
export function skipRdbBitmapValue(reader: RdbPrimitiveReader): void {
  reader.length() // its size as a string
  reader.string()
}

/**
 * Skips what modules have attached to a key.
 * @returns the type of the key, which follows.
 */
export function skipModuleMetadata(reader: RdbPrimitiveReader): number {
  skipEach(reader, () => {
    reader.take(4) // the kind of metadata
    skipModuleValues(reader)
  })
  return reader.byte()
}

/** The codes for the types of the values that a Redis module has saved in an RDB file. */
const END = 0
const INTEGER = 1
const UNSIGNED = 2
const FLOAT = 3
const DOUBLE = 4
const STRING = 5

export function skipRdbModuleValue(reader: RdbPrimitiveReader): void {
  reader.length() // the module
  skipModuleValues(reader)
}

function skipModuleValues(reader: RdbPrimitiveReader): void {
  for (let kind = reader.length(); kind !== END; kind = reader.length()) {
    if (kind === INTEGER || kind === UNSIGNED) reader.length()
    else if (kind === FLOAT) reader.take(4)
    else if (kind === DOUBLE) reader.take(8)
    else if (kind === STRING) reader.string()
    else throw new RdbError('a value of a module has an unknown form')
  }
}
