import type { StoredItem } from '../../chain/store/clean-store.ts'
import { collectionMemberNameOfItem, collectionTypeOfItem } from '../../server/data/backup/format.ts'
import { CollectionRecordBatcher } from '../records/collection-record-batcher.ts'
import type { ImportExportRecord } from '../records/record.ts'

/** Converts a stored key or name, in which each character stands for one byte. */
export const bytesOfStoredName = (text: string): Buffer => Buffer.from(text, 'latin1')

/** Converts the items of one chain in a backup to the records that `import` stores. */
export class BackupItemConverter {
  /** The collection whose members are being read. */
  #collection: CollectionRecordBatcher | null = null

  /** Takes the next item, and returns the records that it completes. It copies the bytes that it keeps. */
  take(item: StoredItem): ImportExportRecord[] {
    const name = collectionMemberNameOfItem(item)
    if (name !== null) {
      const fullRecord = this.#collection?.add(bytesOfStoredName(name), Buffer.from(item.value)) ?? null
      return fullRecord === null ? [] : [fullRecord]
    }
    const records = this.end()
    const key = bytesOfStoredName(item.key)
    const expiresAt = item.expiresAtWallMs > 0 ? item.expiresAtWallMs : null
    const type = collectionTypeOfItem(item)
    if (type === null) records.push({ key, value: Buffer.from(item.value), expiresAt })
    else this.#collection = new CollectionRecordBatcher({ key, type, expiresAt })
    return records
  }

  /** Returns the records that are still buffered. Call this after the last item of a chain. */
  end(): ImportExportRecord[] {
    const lastRecord = this.#collection?.end() ?? null
    this.#collection = null
    return lastRecord === null ? [] : [lastRecord]
  }
}
