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

/** The prefix of internal keys. No key of a client begins with it. */
const AREA = '\0catenary\0'
export const RESERVED = asKey(AREA)
/** The greatest reserved key. It sorts directly after all keys that begin with `AREA`. */
export const AREA_END = asKey('\0catenary\x01')
const PART = `${AREA}p`
const TOMBSTONE_PREFIX = `${AREA}g`
export const TOMBSTONES = asKey(TOMBSTONE_PREFIX)
/** Returns an internal key. `name` must not begin with `p` or `g`, which parts and tombstones use. */
export const asReserved = (name: string): Key => asKey(AREA + name)
/** The first bytes of every root. No value of a client begins with them. */
const MARK = Uint8Array.from([0, 0xc5, 0xa7, 0x3e, 0x91, 0xd2, 0x6b, 0x0f])
const NUMBER_BYTES = 7

/** The types of collections. A root stores its type as the index in this list. */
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

/** Whether a value is the root of a collection. */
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

/** Decodes a root. @returns null for a plain value. */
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

/** Returns the key prefix of all parts of a collection. */
export const partsOf = (key: Key, born: Seq): Key => asKey(PART + payloadOf(key, born))

/** The key of the tombstone of a collection. */
export const tombstoneOf = (key: Key, born: Seq): Key => asKey(TOMBSTONE_PREFIX + payloadOf(key, born))

/** Returns the key prefix of the parts that belong to a tombstone. */
export const partsIn = (tombstone: Key): Key => asKey(PART + tombstone.slice(TOMBSTONE_PREFIX.length))

const payloadOf = (key: Key, born: Seq): string =>
  String.fromCharCode(key.length >>> 8, key.length & 0xff) + key + numberText(born)

/**
 * For each type, the letter that marks the parts that hold members, such as the fields of a hash. In a part's
 * key, it follows the prefix from `partsOf`. A type may have other kinds of parts, with other letters.
 */
export const MEMBERS = { hash: 'm', set: 's', zset: 'z', list: 'l' } as const satisfies Record<
  CollectionType,
  string
>
/**
 * The size of a member's position. In a part's key, the letter is followed by this position and the member's
 * name, or in a list by the member's number.
 */
export const POSITION_BYTES = 4

/** The fields that are encoded in the key of a part. */
export interface Part {
  /** The key of its collection. */
  readonly key: Key
  /** The key prefix of all parts of its collection. */
  readonly siblings: Key
  /** The type of the collection, or null if the part does not hold a member. */
  readonly type: CollectionType | null
  /** The name of the member, empty in a list. */
  readonly member: string
}

/** Decodes the key of a part. @returns null for any other key. */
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
