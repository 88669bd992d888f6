/**
 * Finds the root and the parts of a collection of any type (`protocol/collections.ts`).
 */
import type { StoredItem } from '../../../chain/store/clean-store.ts'
import {
  type CollectionRoot,
  type CollectionType,
  collectionPartKeyPrefix,
  decodeCollectionRoot,
} from '../../../protocol/collections.ts'
import { fnv1a } from '../../../protocol/fnv1a.ts'
import { asKey, type Key, type Version } from '../../../protocol/ids.ts'
import { KEY_BYTES_MAX } from '../../../protocol/limits.ts'
import { mixBits } from '../programs/mix-bits.ts'
import type { ProgramKeyspace } from '../programs/program-keyspace.ts'
import { ERR_WRONG_TYPE, ReplyError } from '../resp/reply-error.ts'

/** The empty value, for members that have only a name, such as the members of a set. */
export const EMPTY_MEMBER_VALUE = new Uint8Array(0)
export const ERR_MEMBER_NAME_TOO_LONG = 'ERR the name of a member and its key are too long together'

/** The most parts that one range scan reads. A long read can pause only between two scans. */
const PARTS_PER_PAGE = 256
/** Each page of a scan is this many times as large as the one before, up to `PARTS_PER_PAGE`. */
const PAGE_GROWTH_FACTOR = 4

/**
 * Returns the root at a key, or null if the key is absent.
 * @throws {ReplyError} the key holds another type.
 */
export function findCollectionRoot(
  keyspace: ProgramKeyspace,
  key: Key,
  type: CollectionType,
): CollectionRoot | null {
  const found = keyspace.item(key)
  if (found === null) return null
  const root = decodeCollectionRoot(found.value)
  if (root?.type !== type) throw new ReplyError(ERR_WRONG_TYPE)
  return root
}

/** The keys of one collection's parts. Their prefix is built on first use, which a packed read avoids. */
export class CollectionPartKeys {
  readonly #key: Key
  readonly #born: Version
  #prefix: Key | null = null

  constructor(key: Key, born: Version) {
    this.#key = key
    this.#born = born
  }

  get prefix(): Key {
    this.#prefix ??= collectionPartKeyPrefix(this.#key, this.#born)
    return this.#prefix
  }

  of(suffix: string): Key {
    return asKey(this.prefix + suffix)
  }
}

/**
 * Checks the length of a part's key, and returns the key. The limit also holds for a member of a packed
 * collection, because that member gets a part when the collection is unpacked.
 *
 * @throws {ReplyError} the key is too long.
 */
export function checkCollectionPartKeyLength(key: Key): Key {
  if (key.length > KEY_BYTES_MAX) throw new ReplyError(ERR_MEMBER_NAME_TOO_LONG)
  return key
}

/**
 * Yields the parts of members from a position (the hash of a name) on, page by page. The first page has up
 * to `wanted` parts, and later pages are larger.
 *
 * @param prefix - the common beginning of the keys of these parts, up to the position.
 * @param options.countMax - the scan ends after this many parts.
 */
export function* scanCollectionMemberPages(
  keyspace: ProgramKeyspace,
  prefix: Key,
  {
    position,
    wanted,
    countMax,
  }: { readonly position: number; readonly wanted: number; readonly countMax: number },
): Generator<readonly StoredItem[], void> {
  let after = position === 0 ? null : asKey(prefix + positionText(position))
  // A scan begins after a key, and the member with the empty name may have exactly that key.
  if (after !== null && position === hashMemberName('')) {
    const first = keyspace.item(after)
    if (first !== null) yield [{ key: after, ...first }]
  }
  for (let [left, limit] = [countMax, wanted]; left > 0; limit *= PAGE_GROWTH_FACTOR) {
    const page = keyspace.itemsFrom(prefix, after, Math.min(limit, left, PARTS_PER_PAGE))
    after = page.at(-1)?.key ?? null
    if (after === null) return
    left -= page.length
    yield page
  }
}

/** Returns the end of the key of a member's part: its position and its name. */
export const memberKeySuffix = (name: string): string => positionText(hashMemberName(name)) + name

/** Encodes a member's position, which is the hash of its name, as four bytes that sort like the number. */
const positionText = (position: number): string =>
  String.fromCharCode(position >>> 24, (position >>> 16) & 0xff, (position >>> 8) & 0xff, position & 0xff)

/**
 * Returns a member's position: a 32-bit hash that is never 0, because the cursor 0 ends a scan. It is FNV-1a
 * with an extra mixing step, because FNV-1a alone gives close values for similar names.
 */
export function hashMemberName(name: string): number {
  return mixBits(fnv1a(name)) || 1
}
