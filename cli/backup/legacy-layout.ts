/**
 * The layout in which earlier builds stored collections. A collection has a *root*, which is stored under its
 * key, and *parts*: two for each member of a sorted set, and one for each member of any other type. Backups
 * of formats 1 and 2 have this layout, and only `restore` reads it. It must not change with `collections.ts`.
 */
import { type CollectionType, isCollectionRoot, RESERVED_KEYS_START } from '../../protocol/collections.ts'
import { asKey, type Key } from '../../protocol/ids.ts'

/**
 * The key of a part consists of this prefix, the length of the collection's key (big-endian), that key, the
 * seq at which the collection was created (`born`), a letter for the type, a position, and the member's
 * name.
 */
const PART_PREFIX = `${RESERVED_KEYS_START}p`
const KEY_LENGTH_BYTES = 2
const BORN_BYTES = 7
const POSITION_BYTES = 4
/** A root's type is the byte at this offset. It is an index into `TYPES`. */
const TYPE_OFFSET = 8
const TYPES = ['hash', 'set', 'zset', 'list'] as const
/** Parts with this letter only repeat the members of a sorted set. */
const ORDER_LETTER = 'o'
const TYPE_BY_LETTER: Readonly<Record<string, CollectionType>> = {
  m: 'hash',
  s: 'set',
  z: 'zset',
  [ORDER_LETTER]: 'zset',
  l: 'list',
}

export interface LegacyCollectionPart {
  /** The key of its collection. */
  readonly key: Key
  /** The prefix that it shares with all other parts of the same collection. */
  readonly prefix: Key
  readonly type: CollectionType
  /** The name of the member, which is empty in a list. Null if this part only repeats a member. */
  readonly member: string | null
}

/**
 * Decodes the key of a part that an earlier build wrote.
 * @returns null for any other key.
 */
export function decodeLegacyPartKey(key: Key): LegacyCollectionPart | null {
  if (!key.startsWith(PART_PREFIX)) return null
  const keyStart = PART_PREFIX.length + KEY_LENGTH_BYTES
  const keyEnd =
    keyStart + key.charCodeAt(PART_PREFIX.length) * 0x100 + key.charCodeAt(PART_PREFIX.length + 1)
  const letterAt = keyEnd + BORN_BYTES
  const letter = key.charAt(letterAt)
  const type = TYPE_BY_LETTER[letter]
  if (type === undefined) return null
  const name = type === 'list' ? '' : key.slice(letterAt + 1 + POSITION_BYTES)
  return {
    key: asKey(key.slice(keyStart, keyEnd)),
    prefix: asKey(key.slice(0, letterAt)),
    type,
    member: letter === ORDER_LETTER ? null : name,
  }
}

/** Returns the type of a root that an earlier build wrote, or null for a plain value. */
export const legacyCollectionType = (value: Uint8Array): CollectionType | null =>
  isCollectionRoot(value) ? (TYPES[value[TYPE_OFFSET] ?? 0] ?? null) : null
