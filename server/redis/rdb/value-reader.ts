/** Reads values in the format of DUMP and RDB files. */
import type { CollectionType } from '../../../protocol/collections.ts'
import { parseFloatOrNaN } from '../resp/numbers.ts'
import { intsetEntries, listpackEntries, ziplistEntries, zipmapEntries } from './compact-encodings.ts'
import type { RdbDialect } from './dialect.ts'
import {
  type HashTemplates,
  packedFieldsOfFile,
  packedFieldsOfPayload,
  plainFieldsOfFile,
  plainFieldsOfPayload,
} from './hash-templates.ts'
import { type RdbPrimitiveReader, toLatin1Buffer } from './primitive-reader.ts'
import { RdbError } from './rdb-error.ts'
import {
  skipRdbArrayValue,
  skipRdbBitmapValue,
  skipRdbModuleValue,
  skipRdbStreamValue,
} from './skip-unsupported.ts'

/**
 * A member's name and value, as this store keeps them. Set members have no value, and list items have no
 * name. Only a member of a hash or a set can have an expiry time, in milliseconds since 1970.
 */
export type RdbMember = readonly [name: Buffer, value: Buffer, expiresAt?: number]

export type RdbValue =
  | { readonly type: 'string'; readonly value: Buffer }
  /** The members are read lazily, and must all be consumed before the reader is used again. */
  | { readonly type: CollectionType; readonly members: Iterable<RdbMember> }
  /** A value that this store does not support. `skip` skips it, so that the following data can be read. */
  | { readonly type: 'unsupported'; readonly reason: string; skip(): void }

const NO_BYTES = Buffer.alloc(0)

/** Reads a value of one type. */
type ReadValue = (reader: RdbPrimitiveReader, templates: HashTemplates) => RdbValue

const collection =
  (type: CollectionType, members: (...source: Parameters<ReadValue>) => Iterable<RdbMember>): ReadValue =>
  (reader, templates) => ({ type, members: members(reader, templates) })

// The next four functions create a collection's reader from a function that yields its stored strings.

const list = (items: (reader: RdbPrimitiveReader) => Iterable<Buffer>) =>
  collection('list', function* (reader) {
    for (const item of items(reader)) yield [NO_BYTES, item]
  })

const set = (names: (reader: RdbPrimitiveReader) => Iterable<Buffer>) =>
  collection('set', function* (reader) {
    for (const name of names(reader)) yield [name, NO_BYTES]
  })

const hash = (entries: (reader: RdbPrimitiveReader) => Iterable<Buffer>) =>
  collection('hash', (reader) => pairsOf(entries(reader)))

const zset = (entries: (reader: RdbPrimitiveReader) => Iterable<Buffer>) =>
  collection('zset', function* (reader) {
    for (const [name, score] of pairsOf(entries(reader)))
      yield [name, scoreBytes(parseFloatOrNaN(score.toString('latin1')))]
  })

function* pairsOf(entries: Iterable<Buffer>): Generator<RdbMember, void> {
  let name: Buffer | null = null
  for (const entry of entries) {
    if (name === null) name = entry
    else {
      yield [name, entry]
      name = null
    }
  }
  if (name !== null) throw new RdbError('a member has no value')
}

function scoreBytes(score: number): Buffer {
  if (Number.isNaN(score)) throw new RdbError('a score is not a number')
  return toLatin1Buffer(score)
}

/** Reads a count of members, and then `stringsPerMember` strings for every member. */
const strings = (stringsPerMember = 1) =>
  function* (reader: RdbPrimitiveReader): Generator<Buffer, void> {
    for (let left = stringsPerMember * reader.length(); left > 0; left--) yield reader.string()
  }

/** Reads a collection that is encoded as a single string. */
const packedInString = (entries: (bytes: Buffer) => Iterable<Buffer>) => (reader: RdbPrimitiveReader) =>
  entries(reader.string())

/** Reads a list from before Redis 7, each of whose nodes is a ziplist. */
function* ziplists(reader: RdbPrimitiveReader): Generator<Buffer, void> {
  yield* entriesOfAllNodes(strings()(reader), ziplistEntries)
}

/**
 * Redis stores a list as a sequence of nodes, and old versions left a few of them empty. A list with more
 * empty nodes than this is refused.
 */
const EMPTY_NODES_MAX = 1000

/**
 * Yields the entries of all nodes of a serialised list. The number of empty nodes is limited,
 * because reading very many of them would block other clients.
 */
function* entriesOfAllNodes<ListNode>(
  nodes: Iterable<ListNode>,
  entries: (node: ListNode) => Iterable<Buffer>,
): Generator<Buffer, void> {
  let emptyNodes = 0
  for (const node of nodes) {
    let isEmpty = true
    for (const entry of entries(node)) {
      isEmpty = false
      yield entry
    }
    if (isEmpty && ++emptyNodes > EMPTY_NODES_MAX) throw new RdbError('a list has too many empty nodes')
  }
}

const PLAIN_NODE = 1
const PACKED_NODE = 2

/** Reads a list of Redis 7. A packed node is a listpack of items, and a plain node is one large item. */
function* itemsOfNodes(reader: RdbPrimitiveReader): Generator<Buffer, void> {
  yield* entriesOfAllNodes(nodesOf(reader), ([form, bytes]) =>
    form === PLAIN_NODE ? [bytes] : listpackEntries(bytes),
  )
}

function* nodesOf(reader: RdbPrimitiveReader): Generator<readonly [form: number, bytes: Buffer], void> {
  for (let left = reader.length(); left > 0; left--) {
    const form = reader.length()
    if (form !== PLAIN_NODE && form !== PACKED_NODE)
      throw new RdbError('a node of a list has an unknown form')
    yield [form, reader.string()]
  }
}

function* withBinaryScores(reader: RdbPrimitiveReader): Generator<RdbMember, void> {
  for (let left = reader.length(); left > 0; left--)
    yield [reader.string(), scoreBytes(reader.take(8).readDoubleLE())]
}

/** Special values of the length byte of a textual score, which stand for NaN and the infinities. */
const SPECIAL_SCORES: Readonly<Record<number, number>> = {
  253: Number.NaN,
  254: Number.POSITIVE_INFINITY,
  255: Number.NEGATIVE_INFINITY,
}

function* withScoresAsText(reader: RdbPrimitiveReader): Generator<RdbMember, void> {
  for (let left = reader.length(); left > 0; left--) {
    const name = reader.string()
    const length = reader.byte()
    yield [
      name,
      scoreBytes(SPECIAL_SCORES[length] ?? parseFloatOrNaN(reader.take(length).toString('latin1'))),
    ]
  }
}

const fieldOf = (name: Buffer, value: Buffer, expiresAt: number | null): RdbMember =>
  expiresAt === null ? [name, value] : [name, value, expiresAt]

/**
 * Reads a large hash of Redis 7.4, or a large set of Redis 8.12. A member's expiry is stored as its offset from
 * the earliest expiry, plus 1. 0 means no expiry.
 */
const withExpiryOffsets = (type: 'hash' | 'set') =>
  collection(type, function* (reader) {
    const earliest = reader.timestampMs()
    for (let left = reader.length(); left > 0; left--) {
      const offset = reader.length()
      const name = reader.string()
      const value = type === 'hash' ? reader.string() : NO_BYTES
      yield fieldOf(name, value, offset === 0 ? null : earliest + offset - 1)
    }
  })

/**
 * Reads a small hash of Redis 7.4, or a small set of Redis 8.12: a listpack with the name, in a hash the value,
 * and the expiry of each member. 0 means no expiry.
 */
const withExpiriesInListpack = (type: 'hash' | 'set') =>
  collection(type, function* (reader) {
    reader.timestampMs() // skips the earliest expiry time
    let member: Buffer[] = []
    for (const entry of listpackEntries(reader.string())) {
      const [name, value = type === 'set' ? NO_BYTES : undefined] = member
      if (name === undefined || value === undefined) member.push(entry)
      else {
        const expiresAt = Number(entry.toString('latin1'))
        if (!(expiresAt >= 0)) throw new RdbError('the expiry time of a field is not a number')
        yield fieldOf(name, value, expiresAt === 0 ? null : expiresAt)
        member = []
      }
    }
    if (member.length > 0) throw new RdbError('a field has no expiry time')
  })

/** Reads a hash of Valkey 9. Each field is followed by its expiry time, or by -1 if it has none. */
function* fieldsWithTimestamps(reader: RdbPrimitiveReader): Generator<RdbMember, void> {
  for (let left = reader.length(); left > 0; left--) {
    const name = reader.string()
    const value = reader.string()
    const expiresAt = reader.timestampMs()
    yield fieldOf(name, value, expiresAt === -1 ? null : expiresAt)
  }
}

const unsupported =
  (reason: string, skip: (reader: RdbPrimitiveReader) => void): ReadValue =>
  (reader) => ({ type: 'unsupported', reason, skip: () => skip(reader) })

const STREAM_REASON = 'this store has no streams'
const MODULE_REASON = 'its type belongs to a module of Redis'
export const memberExpiryErrorText = (type: CollectionType): string =>
  `${type === 'hash' ? 'fields' : 'members'} of a ${type} cannot expire in this store`

type ReadersByType = Readonly<Record<number, ReadValue>>

/**
 * The readers for the value types that Redis and Valkey have in common, by type number. The comments give the
 * names that follow `RDB_TYPE_` in Redis's `rdb.h`.
 */
const COMMON_READERS: ReadersByType = {
  0: (reader) => ({ type: 'string', value: reader.string() }), // STRING
  1: list(strings()), // LIST
  2: set(strings()), // SET
  3: collection('zset', withScoresAsText), // ZSET
  4: hash(strings(2)), // HASH
  5: collection('zset', withBinaryScores), // ZSET_2
  7: unsupported(MODULE_REASON, skipRdbModuleValue), // MODULE_2
  9: hash(packedInString(zipmapEntries)), // HASH_ZIPMAP
  10: list(packedInString(ziplistEntries)), // LIST_ZIPLIST
  11: set(packedInString(intsetEntries)), // SET_INTSET
  12: zset(packedInString(ziplistEntries)), // ZSET_ZIPLIST
  13: hash(packedInString(ziplistEntries)), // HASH_ZIPLIST
  14: list(ziplists), // LIST_QUICKLIST
  15: unsupported(STREAM_REASON, (reader) => skipRdbStreamValue(reader, 1)), // STREAM_LISTPACKS
  16: hash(packedInString(listpackEntries)), // HASH_LISTPACK
  17: zset(packedInString(listpackEntries)), // ZSET_LISTPACK
  18: list(itemsOfNodes), // LIST_QUICKLIST_2
  19: unsupported(STREAM_REASON, (reader) => skipRdbStreamValue(reader, 2)), // STREAM_LISTPACKS_2
  20: set(packedInString(listpackEntries)), // SET_LISTPACK
  21: unsupported(STREAM_REASON, (reader) => skipRdbStreamValue(reader, 3)), // STREAM_LISTPACKS_3
}

const READERS_BY_DIALECT: Readonly<Record<RdbDialect, ReadersByType>> = {
  redis: {
    ...COMMON_READERS,
    24: withExpiryOffsets('hash'), // HASH_METADATA
    25: withExpiriesInListpack('hash'), // HASH_LISTPACK_EX
    26: unsupported(STREAM_REASON, (reader) => skipRdbStreamValue(reader, 4)),
    27: unsupported(STREAM_REASON, (reader) => skipRdbStreamValue(reader, 5)),
    28: unsupported('this store has no arrays', skipRdbArrayValue),
    29: collection('hash', packedFieldsOfPayload), // HASH_TMPL_LP
    30: collection('hash', packedFieldsOfFile), // HASH_TMPL_LP_REF
    31: collection('hash', plainFieldsOfPayload), // HASH_TMPL_ARRAY
    32: collection('hash', plainFieldsOfFile), // HASH_TMPL_ARRAY_REF
    33: unsupported('this store has no compressed bitmaps', skipRdbBitmapValue), // BITMAP
    34: withExpiriesInListpack('set'), // SET_LISTPACK_EX
    35: withExpiryOffsets('set'), // SET_METADATA
  },
  valkey: { ...COMMON_READERS, 22: collection('hash', fieldsWithTimestamps) },
}

/** @throws {RdbError} the type is unknown, or the data is corrupt; also while the members are read. */
export function readRdbValue(
  reader: RdbPrimitiveReader,
  type: number,
  dialect: RdbDialect,
  templates: HashTemplates = new Map(),
): RdbValue {
  const read = READERS_BY_DIALECT[dialect][type]
  if (read === undefined) throw new RdbError(`type ${type} is unknown`)
  return read(reader, templates)
}
