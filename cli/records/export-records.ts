import { type Client, type ScanItem, StoreError } from '../../client/index.ts'
import { CollectionRecordBatcher } from './collection-record-batcher.ts'
import type { ImportExportRecord } from './record.ts'

/** Yields one record for a plain value, or as many records as a collection needs. */
export async function* readKeyAsExportRecords(
  client: Client,
  item: ScanItem,
): AsyncGenerator<ImportExportRecord, void, void> {
  const { type, expiresAt, value } = item
  const key = Buffer.from(item.keyBytes)
  if (type === 'string') return yield { key, value: Buffer.from(value), expiresAt }
  const batcher = new CollectionRecordBatcher({ key, type, expiresAt })
  try {
    for await (const { fieldBytes, value: memberValue } of client.members(key, type)) {
      const record = batcher.add(Buffer.from(fieldBytes), memberValue)
      if (record !== null) yield record
    }
  } catch (error) {
    // WRONG_TYPE means that the key was overwritten with another type after the scan listed it. That does not
    // fail the export, which keeps the members that it has read so far.
    if (!(error instanceof StoreError && error.code === 'WRONG_TYPE')) throw error
  }
  const lastRecord = batcher.end()
  if (lastRecord !== null) yield lastRecord
}
