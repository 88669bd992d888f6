/**
 * Stores collections, such as hashes, in a store that knows only keys and values. A collection has a *root*
 * under its own key, and each of its *parts* is a separate item. So changing one part costs only the size of
 * that part, in memory, in the log and in replication.
 *
 * Every change of a part also rewrites the root. So the root's version is that of the collection, and a
 * replica that has a dirty part also has a dirty root.
 *
 * The key of a part contains the collection's key and the seq that created the collection. So deleting or
 * replacing the root deletes the collection at once. A *tombstone* records the unreachable parts, and the
 * head deletes them later.
 */
import { asKey, asSeq, type Key, type Seq } from './ids.ts'

/** The prefix of the store's internal keys. Keys that clients write never begin with it. */
const AREA = '\0catenary\0'
export const RESERVED = asKey(AREA)
/**
 * The greatest key that is reserved for internal use. It sorts directly after all keys that begin with
 * `AREA`.
 */
export const AREA_END = asKey('\0catenary\x01')
const PART = `${AREA}p`
const TOMBSTONE_PREFIX = `${AREA}g`
export const TOMBSTONES = asKey(TOMBSTONE_PREFIX)
/**
 * Returns a key for the store's internal use, which no client can write. `name` must not begin with `p` or
 * `g`, because those prefixes are taken by the members of collections and by the records of deleted
 * collections.
 */
export const asReserved = (name: string): Key => asKey(AREA + name)
/**
 * The marker bytes at the start of a collection's header (its root), which is stored under the key of a
 * collection such as a hash. A client's plain value never begins with these bytes.
 */
const MARK = Uint8Array.from([0, 0xc5, 0xa7, 0x3e, 0x91, 0xd2, 0x6b, 0x0f])
const NUMBER_BYTES = 7

/**
 * The types of collections. The value under a collection's key stores its type as an index into this list.
 */
export const COLLECTIONS = ['hash', 'set', 'zset', 'list'] as const
export type CollectionType = (typeof COLLECTIONS)[number]

export interface Root {
  readonly type: CollectionType
  /** The seq of the entry that created the collection. With the key, it identifies the collection. */
  readonly born: Seq
  /** Counters that depend on the type. The first one is the number of members. */
  readonly counts: readonly number[]
}

export const isReserved = (key: Key): boolean =>
  key.charCodeAt(0) === 0 && (key.startsWith(AREA) || key === AREA_END)

/** Whether a stored value is a root: the header of a collection, such as a hash, and not a plain value. */
export function isRoot(value: Uint8Array): boolean {
  if (value.length <= MARK.length || value[1] !== MARK[1]) return false
  for (let i = 0; i < MARK.length; i++) if (value[i] !== MARK[i]) return false
  return true
}

export function rootToBytes({ type, born, counts }: Root): Uint8Array {
  const text = numberText(born) + counts.map(numberText).join('')
  const bytes = new Uint8Array(MARK.length + 1 + text.length)
  bytes.set(MARK)
  bytes[MARK.length] = COLLECTIONS.indexOf(type)
  for (let i = 0; i < text.length; i++) bytes[MARK.length + 1 + i] = text.charCodeAt(i)
  return bytes
}

/**
 * Decodes a root, the header that is stored under the key of a collection such as a hash. @returns null for a
 * plain value.
 */
export function rootOf(value: Uint8Array): Root | null {
  if (!isRoot(value)) return null
  const numbers: number[] = []
  for (let at = MARK.length + 1; at < value.length; at += NUMBER_BYTES) {
    let number = 0
    for (let i = at; i < at + NUMBER_BYTES; i++) number = number * 0x100 + (value[i] ?? 0)
    numbers.push(number)
  }
  const [born = 0, ...counts] = numbers
  return { type: COLLECTIONS[value[MARK.length] ?? 0] ?? 'hash', born: asSeq(born), counts }
}

/** Encodes a number from 0 to 2^53 - 1 as seven one-byte characters. The strings sort like the numbers. */
export function numberText(number: number): string {
  let text = ''
  for (let rest = number, i = 0; i < NUMBER_BYTES; i++) {
    text = String.fromCharCode(rest % 0x100) + text
    rest = Math.floor(rest / 0x100)
  }
  return text
}

/**
 * Returns the common prefix of the internal keys that store a collection's parts, such as the fields of a
 * hash. `born` is the seq that created the collection.
 */
export const partsOf = (key: Key, born: Seq): Key => asKey(PART + payloadOf(key, born))

/**
 * Returns the key of a tombstone: the record that a collection was deleted, and that its members still have
 * to be removed from the store.
 */
export const tombstoneOf = (key: Key, born: Seq): Key => asKey(TOMBSTONE_PREFIX + payloadOf(key, born))

/**
 * Given the key of a tombstone (the record of a deleted collection), returns the common prefix of the keys
 * that store that collection's contents.
 */
export const partsIn = (tombstone: Key): Key => asKey(PART + tombstone.slice(TOMBSTONE_PREFIX.length))

const payloadOf = (key: Key, born: Seq): string =>
  String.fromCharCode(key.length >>> 8, key.length & 0xff) + key + numberText(born)

/**
 * A letter for each type of collection. Each member of a collection, such as a field of a hash, is stored
 * under its own internal key: the prefix from `partsOf`, then this letter, and then a part that identifies
 * the member. Other letters after that prefix are for other data of the collection.
 */
export const MEMBERS = { hash: 'm', set: 's', zset: 'z', list: 'l' } as const satisfies Record<
  CollectionType,
  string
>
/**
 * The size of a member's position in its collection. The position is a hash of the member's name. The
 * internal key of a member, such as a field of a hash, ends with a letter from `MEMBERS`, the position, and
 * the name. For a list, the key ends with the letter and the member's number instead.
 */
export const POSITION_BYTES = 4

/**
 * The decoded internal key of a part: one separately stored item of a collection, such as a field of a hash.
 */
export interface Part {
  /** The key of its collection. */
  readonly key: Key
  /** The prefix that this internal key shares with those of all other items of the same collection. */
  readonly siblings: Key
  /**
   * The type of the collection, if this item is one of its members (such as a field of a hash). Null if the
   * item holds other data of the collection.
   */
  readonly type: CollectionType | null
  /** The name of the member. It is empty for the members of a list. */
  readonly member: string
}

/**
 * Decodes the internal key under which one item of a collection is stored, such as a field of a hash.
 * @returns null for any other key.
 */
export function partIn(key: Key): Part | null {
  if (!key.startsWith(PART)) return null
  const from = PART.length + 2
  const end = from + key.charCodeAt(from - 2) * 0x100 + key.charCodeAt(from - 1)
  const kindAt = end + NUMBER_BYTES
  const type = COLLECTIONS.find((each) => MEMBERS[each] === key[kindAt]) ?? null
  return {
    key: asKey(key.slice(from, end)),
    siblings: asKey(key.slice(0, kindAt)),
    type,
    member: type === 'list' ? '' : key.slice(kindAt + 1 + POSITION_BYTES),
  }
}
