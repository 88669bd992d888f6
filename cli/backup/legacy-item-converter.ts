import type { StoredItem } from '../../chain/store/clean-store.ts'
import {
  partPrefixOfTombstoneOrTrim,
  RESERVED_KEYS_START,
  TOMBSTONE_KEY_PREFIX,
} from '../../protocol/collections.ts'
import type { Key } from '../../protocol/ids.ts'
import { CollectionRecordBatcher } from '../records/collection-record-batcher.ts'
import type { CollectionRecord, ImportExportRecord } from '../records/record.ts'
import { bytesOfStoredName } from './item-converter.ts'
import { decodeLegacyPartKey, type LegacyCollectionPart, legacyCollectionType } from './legacy-layout.ts'

/**
 * Converts the items of one chain in a backup of an earlier build to the records that `import` stores. Such a
 * backup holds the store's own items, in key order. In that order, the tombstones of deleted collections come
 * before all collection members, and the members of each collection are adjacent.
 */
export class LegacyBackupItemConverter {
  /** The key prefixes of deleted collections. Their members may still be in the backup, and are skipped. */
  readonly #deletedPrefixes = new Set<Key>()
  /** The collection whose members are being read. */
  #collection: { readonly prefix: Key; readonly batcher: CollectionRecordBatcher } | null = null
  /**
   * Records that set a collection's expiry time, but were read before the collection's members. They are held
   * back until the end of the chain, when the members have been restored.
   */
  readonly #heldExpiries: CollectionRecord[] = []

  /** Takes the next item, and returns the records that it completes. It copies the bytes that it keeps. */
  take(item: StoredItem): ImportExportRecord[] {
    const { key } = item
    const part = decodeLegacyPartKey(key)
    if (part !== null) return this.#takeMember(part, item.value)
    if (key.startsWith(TOMBSTONE_KEY_PREFIX)) {
      this.#deletedPrefixes.add(partPrefixOfTombstoneOrTrim(key))
      return []
    }
    const record = recordOf(item)
    if (record === null) return []
    const isAfterAllMembers = key > RESERVED_KEYS_START
    if (isAfterAllMembers || 'value' in record) return [...this.#endCollection(), record]
    this.#heldExpiries.push(record)
    return []
  }

  /** Returns the records that are still buffered. Call this after the last item of a chain. */
  end(): ImportExportRecord[] {
    return [...this.#endCollection(), ...this.#heldExpiries]
  }

  #takeMember({ key, prefix, type, member }: LegacyCollectionPart, value: Uint8Array): ImportExportRecord[] {
    if (member === null || this.#deletedPrefixes.has(prefix)) return []
    const records = this.#collection?.prefix === prefix ? [] : this.#endCollection()
    this.#collection ??= {
      prefix,
      batcher: new CollectionRecordBatcher({ key: bytesOfStoredName(key), type, expiresAt: null }),
    }
    const fullRecord = this.#collection.batcher.add(bytesOfStoredName(member), Buffer.from(value))
    return fullRecord === null ? records : [...records, fullRecord]
  }

  #endCollection(): ImportExportRecord[] {
    const lastRecord = this.#collection?.batcher.end() ?? null
    this.#collection = null
    return lastRecord === null ? [] : [lastRecord]
  }
}

/**
 * Converts an item to a record. Returns null for a collection without an expiry, because its members are
 * enough to restore it.
 */
function recordOf({ key, value, expiresAtWallMs }: StoredItem): ImportExportRecord | null {
  const type = legacyCollectionType(value)
  const expiresAt = expiresAtWallMs > 0 ? expiresAtWallMs : null
  if (type === null) return { key: bytesOfStoredName(key), value: Buffer.from(value), expiresAt }
  return expiresAt === null ? null : { key: bytesOfStoredName(key), type, members: [], more: true, expiresAt }
}
