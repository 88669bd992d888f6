/**
 * Stores collections, such as hashes, in a store that knows only keys and values. A collection has a *root*
 * under its own key. A small collection is *packed*: all its members are in the *body* of its root. A large
 * one also has *parts*, each of which has a key of its own. So one change never costs more than a few
 * kilobytes besides its own value, in memory, in the log and in replication.
 *
 * Every change that a reader can see rewrites the root. So the root's version is that of the collection, and
 * a replica at which such a change has made a part dirty also has a dirty root.
 *
 * The key of a part contains the collection's key and the seq that created the collection. So deleting or
 * replacing the root deletes the collection at once. A *tombstone* records the unreachable parts, and the
 * head deletes them later.
 *
 * Watchers see each changed member, however it is stored. If the member is a part, they see the write of that
 * part. Otherwise the entry has a *hint*: a write that only the changefeed reads, and that no store keeps.
 */

import { asKey, asVersion, type Key, type Version } from './ids.ts'
import type { AnyKey } from './key-bytes.ts'

/** The prefix of the store's internal keys. Keys that clients write never begin with it. */
const RESERVED_PREFIX = '\0catenary\0'
export const RESERVED_KEYS_START = asKey(RESERVED_PREFIX)
/**
 * The greatest key that is reserved for internal use. It sorts directly after all keys that begin with
 * `RESERVED_PREFIX`.
 */
export const RESERVED_KEYS_END = asKey('\0catenary\x01')
const PART_PREFIX = `${RESERVED_PREFIX}p`
export const TOMBSTONE_KEY_PREFIX = asKey(`${RESERVED_PREFIX}g`)
/** The prefix of the keys of all trim records (see `trimRecordKey`). */
export const TRIM_RECORD_KEY_PREFIX = asKey(`${RESERVED_PREFIX}t`)
const HINT_PREFIX = `${RESERVED_PREFIX}n`
/** The prefix of the hints that hide the write of a part from watchers. */
const HIDING_HINT_PREFIX = `${HINT_PREFIX}-`
/**
 * Returns a key for the store's internal use, which no client can write. `name` must not begin with `p`,
 * `g`, `t` or `n`, because those prefixes are taken by parts, tombstones, trim records and hints.
 */
export const reservedKey = (name: string): Key => asKey(RESERVED_PREFIX + name)
/** The keys of a chain's records of slot moves and raised versions (`chain/extensions/slots/slot-records.ts`). */
export const SLOT_RECORD_KEYS = [reservedKey('sg'), reservedKey('ss')] as const
/** The bytes with which every root begins. A client's plain value never begins with them. */
const ROOT_MARKER = Uint8Array.from([0, 0xc5, 0xa7, 0x3e, 0x91, 0xd2, 0x6b, 0x0f])
/** The size of `born` and of each count. Seven bytes hold any safe integer. */
const NUMBER_BYTES = 7
const KEY_LENGTH_BYTES = 2
/**
 * The byte after the marker holds the type in its two lowest bits, and the flag `PACKED`. Its upper four bits
 * are 0 in a root without a body. Otherwise they say how many numbers lie between this byte and the body.
 * These numbers are `born` and the counts.
 */
const TYPE_BITS = 0b11
const PACKED = 0b1000
const NUMBERS_SHIFT = 4
const NUMBERS_AT = ROOT_MARKER.length + 1
const COUNTS_AT = NUMBERS_AT + NUMBER_BYTES

/** A packed collection has at most this many members. */
export const PACKED_COLLECTION_MEMBERS_MAX = 128
/** The body of a packed collection has at most this many bytes. */
export const PACKED_COLLECTION_BYTES_MAX = 4096

/** The types of collections. A root stores its type as an index into this list. */
export const COLLECTION_TYPES = ['hash', 'set', 'zset', 'list'] as const
export type CollectionType = (typeof COLLECTION_TYPES)[number]

export interface CollectionRoot {
  readonly type: CollectionType
  /** The seq of the entry that created the collection. With the key, it identifies the collection. */
  readonly born: Version
  /** Up to 14 numbers that depend on the type. The first one is the number of members. */
  readonly counts: readonly number[]
  /** Bytes whose layout depends on the type. In a decoded root they share the memory of the stored value. */
  readonly body?: Uint8Array | undefined
  /** Whether the store holds no parts of this collection, so that its deletion needs no tombstone. */
  readonly isPacked?: boolean
}

export const isReservedKey = (key: AnyKey): boolean =>
  key.charCodeAt(0) === 0 &&
  (key.startsWith(RESERVED_PREFIX) ||
    (key.length === RESERVED_KEYS_END.length && key.startsWith(RESERVED_KEYS_END)))

/** Whether a key may hold data of a collection. Every reserved key may, except those of the slot records. */
export const mayBePartKey = (key: Key): boolean => isReservedKey(key) && !SLOT_RECORD_KEYS.includes(key)

/** Whether a stored value, which may be a range of `bytes`, is the root of a collection and no plain value. */
export function isCollectionRoot(bytes: Uint8Array, from = 0, end = bytes.length): boolean {
  if (end - from <= ROOT_MARKER.length || bytes[from + 1] !== ROOT_MARKER[1]) return false
  for (let i = 0; i < ROOT_MARKER.length; i++) if (bytes[from + i] !== ROOT_MARKER[i]) return false
  return true
}

/** No root is longer. The longest are those of sorted sets whose members have names of several kilobytes. */
const ROOT_BYTES_MAX = 16 * 1024

/** Whether a value is the root of a collection, or could be one whose first bytes are damaged. */
export function mayBeCollectionRoot(value: Uint8Array): boolean {
  if (value.length > ROOT_BYTES_MAX) return isCollectionRoot(value)
  return ROOT_MARKER.filter((byte, i) => value[i] === byte).length >= ROOT_MARKER.length / 2
}

export function encodeCollectionRoot({ type, born, counts, body, isPacked }: CollectionRoot): Uint8Array {
  const numbersBeforeBody = 1 + counts.length
  const bodyAt = NUMBERS_AT + numbersBeforeBody * NUMBER_BYTES
  const bytes = new Uint8Array(bodyAt + (body?.length ?? 0))
  bytes.set(ROOT_MARKER)
  bytes[ROOT_MARKER.length] =
    COLLECTION_TYPES.indexOf(type) |
    (isPacked ? PACKED : 0) |
    (body === undefined ? 0 : numbersBeforeBody << NUMBERS_SHIFT)
  writeNumber(bytes, NUMBERS_AT, born)
  for (let i = 0; i < counts.length; i++) writeNumber(bytes, COUNTS_AT + i * NUMBER_BYTES, counts[i] ?? 0)
  if (body !== undefined) bytes.set(body, bodyAt)
  return bytes
}

/** @returns null for a plain value. */
export function decodeCollectionRoot(value: Uint8Array): CollectionRoot | null {
  if (!isCollectionRoot(value)) return null
  const layoutByte = value[ROOT_MARKER.length] ?? 0
  const numbersBeforeBody = layoutByte >>> NUMBERS_SHIFT
  const hasBody = numbersBeforeBody !== 0
  const bodyAt = hasBody ? NUMBERS_AT + numbersBeforeBody * NUMBER_BYTES : value.length
  const counts: number[] = []
  for (let at = COUNTS_AT; at < bodyAt; at += NUMBER_BYTES) counts.push(readNumber(value, at))
  return {
    type: COLLECTION_TYPES[layoutByte & TYPE_BITS] ?? 'hash',
    born: asVersion(readNumber(value, NUMBERS_AT)),
    counts,
    body: hasBody ? value.subarray(bodyAt) : undefined,
    isPacked: (layoutByte & PACKED) !== 0,
  }
}

/** Writes a big-endian number into bytes that are still zero. */
function writeNumber(bytes: Uint8Array, at: number, number: number): void {
  let rest = number
  for (let i = at + NUMBER_BYTES - 1; rest > 0; i--) {
    bytes[i] = rest % 0x100
    rest = Math.floor(rest / 0x100)
  }
}

function readNumber(bytes: Uint8Array, at: number): number {
  let number = 0
  for (let i = at; i < at + NUMBER_BYTES; i++) number = number * 0x100 + (bytes[i] ?? 0)
  return number
}

/** Encodes a number from 0 to 2^53 - 1 as seven one-byte characters. The strings sort like the numbers. */
export function encodeSortableNumber(number: number): string {
  const [high, low] = [Math.floor(number / 2 ** 32), number >>> 0]
  return String.fromCharCode(
    high >>> 16,
    (high >>> 8) & 0xff,
    high & 0xff,
    low >>> 24,
    (low >>> 16) & 0xff,
    (low >>> 8) & 0xff,
    low & 0xff,
  )
}

/**
 * Returns the common prefix of the internal keys that store a collection's parts, such as the fields of a
 * hash. `born` is the seq that created the collection.
 */
export const collectionPartKeyPrefix = (key: Key, born: Version): Key =>
  asKey(PART_PREFIX + encodeCollectionId(key, born))

/** Returns the common prefix of the parts of every collection that has ever been stored under this key. */
export const partKeyPrefixOfAnyCollection = (key: Key): Key =>
  asKey(collectionPartKeyPrefix(key, asVersion(0)).slice(0, -NUMBER_BYTES))

/** Given the key of a part, returns that of its collection's tombstone. */
export const tombstoneKeyForPart = ({ partKeyPrefix }: DecodedCollectionPartKey): Key =>
  asKey(TOMBSTONE_KEY_PREFIX + partKeyPrefix.slice(PART_PREFIX.length))

/**
 * Returns the key of a tombstone: the record that a collection was deleted, and that its parts still have
 * to be removed from the store.
 */
export const tombstoneKey = (key: Key, born: Version): Key =>
  asKey(TOMBSTONE_KEY_PREFIX + encodeCollectionId(key, born))

/**
 * Returns the key of a trim record. It exists while a collection that was not deleted has parts that a
 * large trim has made unreachable, and that still have to be removed from the store.
 */
export const trimRecordKey = (key: Key, born: Version): Key =>
  asKey(TRIM_RECORD_KEY_PREFIX + encodeCollectionId(key, born))

/** Returns the collection that the key of a trim record names. */
export function collectionOfTrimRecord(record: Key): { readonly key: Key; readonly born: Version } {
  const bornAt = record.length - NUMBER_BYTES
  let born = 0
  for (let i = bornAt; i < record.length; i++) born = born * 0x100 + record.charCodeAt(i)
  return {
    key: asKey(record.slice(TRIM_RECORD_KEY_PREFIX.length + KEY_LENGTH_BYTES, bornAt)),
    born: asVersion(born),
  }
}

/** Given the key of a tombstone or of a trim record, returns the common prefix of its collection's parts. */
export const partPrefixOfTombstoneOrTrim = (record: Key): Key =>
  asKey(PART_PREFIX + record.slice(TOMBSTONE_KEY_PREFIX.length)) // both prefixes have the same length

/** Given the common prefix of a collection's parts, returns the key of its trim record. */
export const trimRecordKeyForPartPrefix = (partKeyPrefix: Key): Key =>
  asKey(TRIM_RECORD_KEY_PREFIX + partKeyPrefix.slice(PART_PREFIX.length))

/** Whether a write with this key is a hint, which no store keeps. */
export const isChangefeedHintKey = (key: Key): boolean =>
  key.charCodeAt(0) === 0 && key.startsWith(HINT_PREFIX)

/**
 * Returns the key of the hint that the changefeed treats as a write of this part or tombstone. If the entry
 * also writes the part itself, only the hint is shown.
 */
export const changefeedHintKey = (key: Key): Key => asKey(HINT_PREFIX + key.slice(RESERVED_PREFIX.length))

/** Returns the key of the hint that hides a write of this part. It is for a member that has only moved. */
export const hideFromChangefeedHintKey = (part: Key): Key =>
  asKey(HIDING_HINT_PREFIX + part.slice(RESERVED_PREFIX.length))

export const isHideFromChangefeedHintKey = (key: Key): boolean => key.startsWith(HIDING_HINT_PREFIX)

/** Returns the key of the part or tombstone that a hint is about. */
export const targetKeyOfChangefeedHint = (hint: Key): Key =>
  asKey(
    RESERVED_PREFIX +
      hint.slice((isHideFromChangefeedHintKey(hint) ? HIDING_HINT_PREFIX : HINT_PREFIX).length),
  )

/** Identifies a collection inside internal keys: the key's length in two bytes, the key, and `born`. */
const encodeCollectionId = (key: Key, born: Version): string =>
  String.fromCharCode(key.length >>> 8, key.length & 0xff) + key + encodeSortableNumber(born)

/**
 * A letter for each type of collection. The key of a part that holds a member consists of the prefix from
 * `collectionPartKeyPrefix`, this letter, and a suffix that identifies the member. Parts with other letters
 * hold other data of the collection.
 */
export const MEMBER_KEY_TYPE_TAGS = { hash: 'm', set: 's', zset: 'z', list: 'l' } as const satisfies Record<
  CollectionType,
  string
>
/**
 * The size of the hash of a member's name. In the key of a member's part, this hash and then the name follow
 * the letter from `MEMBER_KEY_TYPE_TAGS`. In a list, the item's number follows the letter instead.
 */
export const MEMBER_NAME_HASH_BYTES = 4

/** The decoded key of a part. */
export interface DecodedCollectionPartKey {
  /** The key of its collection. */
  readonly key: Key
  /** The prefix that this key shares with the keys of all other parts of the same collection. */
  readonly partKeyPrefix: Key
  /**
   * The type of the collection, if this part is one of its members (such as a field of a hash). Null if the
   * part holds other data of the collection.
   */
  readonly type: CollectionType | null
  /** The name of the member. It is empty for the members of a list. */
  readonly member: string
}

/** @returns null unless the key is that of a part. */
export function decodeCollectionPartKey(key: Key): DecodedCollectionPartKey | null {
  if (!key.startsWith(PART_PREFIX)) return null
  const lengthAt = PART_PREFIX.length
  const keyLength = key.charCodeAt(lengthAt) * 0x100 + key.charCodeAt(lengthAt + 1)
  const from = lengthAt + KEY_LENGTH_BYTES
  const end = from + keyLength
  const tagAt = end + NUMBER_BYTES
  const type = COLLECTION_TYPES.find((each) => MEMBER_KEY_TYPE_TAGS[each] === key[tagAt]) ?? null
  return {
    key: asKey(key.slice(from, end)),
    partKeyPrefix: asKey(key.slice(0, tagAt)),
    type,
    member: type === 'list' ? '' : key.slice(tagAt + 1 + MEMBER_NAME_HASH_BYTES),
  }
}
