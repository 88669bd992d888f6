/**
 * The layout in which earlier builds stored lists and sorted sets: one part for each item of a list, and two
 * for each member of a sorted set. Backups of formats 1 and 2 have this layout, and only `restore` reads it.
 * These constants must not follow changes of `collections.ts`.
 */
import { type CollectionType, isCollectionRoot, RESERVED_KEYS_START } from '../../protocol/collections.ts'
import { asKey, type Key } from '../../protocol/ids.ts'

const PART = `${RESERVED_KEYS_START}p`
const BORN_BYTES = 7
const POSITION_BYTES = 4
/** A root's type is the byte at this offset. It is an index into `TYPES`. */
const TYPE_AT = 8
const TYPES = ['hash', 'set', 'zset', 'list'] as const
/**
 * The type of collection for each letter of a part. Parts with `ORDER` repeat the members of a sorted set.
 */
const ORDER = 'o'
const LETTERS: Readonly<Record<string, CollectionType>> = {
  m: 'hash',
  s: 'set',
  z: 'zset',
  [ORDER]: 'zset',
  l: 'list',
}

export interface LegacyCollectionPart {
  /** The key of its collection. */
  readonly key: Key
  /** The prefix that it shares with all other parts of the same collection. */
  readonly siblings: Key
  readonly type: CollectionType
  /** The name of the member, which is empty in a list. Null if this part only repeats a member. */
  readonly member: string | null
}

/**
 * Decodes the key of a part that an earlier build wrote.
 * @returns null for any other key.
 */
export function decodeLegacyPartKey(key: Key): LegacyCollectionPart | null {
  if (!key.startsWith(PART)) return null
  const from = PART.length + 2
  const end = from + key.charCodeAt(from - 2) * 0x100 + key.charCodeAt(from - 1)
  const letterAt = end + BORN_BYTES
  const letter = key.charAt(letterAt)
  const type = LETTERS[letter]
  if (type === undefined) return null
  const name = type === 'list' ? '' : key.slice(letterAt + 1 + POSITION_BYTES)
  return {
    key: asKey(key.slice(from, end)),
    siblings: asKey(key.slice(0, letterAt)),
    type,
    member: letter === ORDER ? null : name,
  }
}

/** Returns the type of a root that an earlier build wrote, or null for a plain value. */
export const legacyCollectionType = (value: Uint8Array): CollectionType | null =>
  isCollectionRoot(value) ? (TYPES[value[TYPE_AT] ?? 0] ?? null) : null
