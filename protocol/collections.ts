/**
 * Values with parts, such as hashes, as items of a store that knows only keys and values. A collection has a
 * *root* under its own key, and each of its parts is an item of its own. So a change of one part costs no
 * more than that part, in memory, in the log and on the way down the chain.
 *
 * Every change of a part also writes the root anew. So the root's version is that of the collection, and a
 * replica that has a dirty part also has a dirty root.
 *
 * The parts name their collection by its key and by the seq that created it. Whoever deletes or replaces the
 * root thereby deletes the collection at once. Its parts, which can no longer be reached, are left to a
 * *tombstone*, by which the head finds and deletes them later.
 */
import { asKey, asSeq, type Key, type Seq } from './ids.ts'

/** No key of a client begins with this. */
const AREA = '\0catenary\0'
export const RESERVED = asKey(AREA)
/** The greatest key that is reserved: no other key lies between the area and it. */
export const AREA_END = asKey('\0catenary\x01')
const PART = `${AREA}p`
const TOMBSTONE_PREFIX = `${AREA}g`
export const TOMBSTONES = asKey(TOMBSTONE_PREFIX)
/** Makes a key that no client can have. Its first letter must not be that of parts or tombstones. */
export const asReserved = (name: string): Key => asKey(AREA + name)
/** No value of a client begins with these bytes. */
const MARK = Uint8Array.from([0, 0xc5, 0xa7, 0x3e, 0x91, 0xd2, 0x6b, 0x0f])
const NUMBER_BYTES = 7

/** The types of collections, by the byte that stands for each in its root. */
export const COLLECTIONS = ['hash', 'set', 'zset', 'list'] as const
export type CollectionType = (typeof COLLECTIONS)[number]

export interface Root {
  readonly type: CollectionType
  /** The seq of the entry that created the collection. With the key, it identifies the collection. */
  readonly born: Seq
  /** The numbers that the type keeps: first that of the members. */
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

/** Reads a root. @returns null: this is a plain value. */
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

/** Seven bytes, one for each character, which sort like the numbers from 0 to 2^53 - 1. */
export function numberText(number: number): string {
  let text = ''
  for (let rest = number, i = 0; i < NUMBER_BYTES; i++) {
    text = String.fromCharCode(rest % 0x100) + text
    rest = Math.floor(rest / 0x100)
  }
  return text
}

/** The beginning of the keys of all parts of a collection. */
export const partsOf = (key: Key, born: Seq): Key => asKey(PART + payloadOf(key, born))

/** The key of the tombstone of a collection. */
export const tombstoneOf = (key: Key, born: Seq): Key => asKey(TOMBSTONE_PREFIX + payloadOf(key, born))

/** The beginning of the keys of the parts that a tombstone stands for. */
export const partsIn = (tombstone: Key): Key => asKey(PART + tombstone.slice(TOMBSTONE_PREFIX.length))

const payloadOf = (key: Key, born: Seq): string =>
  String.fromCharCode(key.length >>> 8, key.length & 0xff) + key + numberText(born)

/**
 * The letter of the parts that hold members, such as the fields of a hash. It comes behind the beginning of
 * the keys of all parts. A type may have parts of other kinds, with other letters.
 */
export const MEMBERS = { hash: 'm', set: 's', zset: 'z', list: 'l' } as const satisfies Record<
  CollectionType,
  string
>
/** The position of a member, and then its name, follow the letter. In a list, the member's number does. */
export const POSITION_BYTES = 4

/** A part as its key tells it. */
export interface Part {
  /** The key of its collection. */
  readonly key: Key
  /** The beginning of the keys of all parts of its collection. */
  readonly siblings: Key
  /** The type of the collection; null: the part does not hold a member. */
  readonly type: CollectionType | null
  /** The name of the member, empty in a list. */
  readonly member: string
}

/** Reads the key of a part. @returns null: this is another key. */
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
