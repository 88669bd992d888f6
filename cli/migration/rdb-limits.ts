/** Explains why a Redis key cannot be stored here. */

import {
  type CollectionType,
  collectionPartKeyPrefix,
  isCollectionRoot,
  isReservedKey,
  MEMBER_NAME_HASH_BYTES,
} from '../../protocol/collections.ts'
import { asKey, type Key, NO_VERSION } from '../../protocol/ids.ts'
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from '../../protocol/limits.ts'
import { INTERNAL_PART_ID_BYTES_MAX } from '../../server/redis/collections/sorted/sorted-set.ts'
import { DATABASE_COUNT, databaseKeyPrefix, splitDatabaseKey } from '../../server/redis/keys/databases.ts'
import type { RdbKeyWithValue } from '../../server/redis/rdb/items.ts'
import { memberExpiryErrorText, type RdbMember } from '../../server/redis/rdb/value-reader.ts'

/** In a member's key, a type tag of this length follows the collection's prefix. */
const TYPE_TAG_BYTES = 1
/** The length of the number that identifies an item of a list. */
const LIST_ITEM_NUMBER_BYTES = 7
/**
 * Each member of a collection is stored under its own key. That key begins with a prefix that is this many
 * bytes longer than the collection's key.
 */
const MEMBER_PREFIX_EXTRA_BYTES = collectionPartKeyPrefix(asKey(''), NO_VERSION).length + TYPE_TAG_BYTES
/**
 * For each collection type, the extra bytes in a member's storage key besides the prefix and the member's
 * name. They hold the hash of the name, or the item's number in a list.
 */
const ID_BYTES: Readonly<Record<CollectionType, number>> = {
  hash: MEMBER_NAME_HASH_BYTES,
  set: MEMBER_NAME_HASH_BYTES,
  zset: MEMBER_NAME_HASH_BYTES,
  list: LIST_ITEM_NUMBER_BYTES,
}

/** Returns the name of a key in this store, which begins with the prefix of its database. */
export const rdbKeyToStoreKey = ({ database, key }: RdbKeyWithValue): Key =>
  asKey(databaseKeyPrefix(database) + key.toString('latin1'))

/** Checks a key, except its members. Returns the reason why it cannot be stored, or null. */
export function whyKeyCannotBeStored(item: RdbKeyWithValue): string | null {
  const { database, value } = item
  if (database >= DATABASE_COUNT) return `this store has only the databases 0 to ${DATABASE_COUNT - 1}`
  const bytesMax = KEY_BYTES_MAX - databaseKeyPrefix(database).length
  if (item.key.length > bytesMax) return `its name has ${item.key.length} bytes; the limit is ${bytesMax}`
  const key = rdbKeyToStoreKey(item)
  if (key.length === 0) return 'its name is empty'
  if (isReservedKey(key)) return 'its name is reserved'
  const owner = splitDatabaseKey(key).database
  if (owner !== String(database)) return `this store gives such names to the keys of database ${owner}`
  if (value.type === 'unsupported') return value.reason
  if (value.type !== 'string') return null
  if (value.value.length > VALUE_BYTES_MAX)
    return `its value has ${value.value.length} bytes; the limit is ${VALUE_BYTES_MAX}`
  return isCollectionRoot(value.value) ? 'its value begins with eight bytes that are reserved' : null
}

/** Checks a member of a collection. Returns the reason why it cannot be stored, or null. */
export function whyMemberCannotBeStored(key: Key, type: CollectionType, member: RdbMember): string | null {
  const [name, value, expiresAt] = member
  if (expiresAt !== undefined) return memberExpiryErrorText(type)
  // A sorted set also stores the nodes of its tree under this prefix, so their ids must fit, too.
  const idBytes = Math.max(ID_BYTES[type] + name.length, type === 'zset' ? INTERNAL_PART_ID_BYTES_MAX : 0)
  if (MEMBER_PREFIX_EXTRA_BYTES + key.length + idBytes > KEY_BYTES_MAX)
    return 'its name and the name of a member are too long together'
  if (value.length <= VALUE_BYTES_MAX) return null
  return `a member has ${value.length} bytes; the limit is ${VALUE_BYTES_MAX}`
}
