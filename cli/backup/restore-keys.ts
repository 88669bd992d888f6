import type { Client } from '../../client/index.ts'
import { backupChainHeaderSchema, decodeItemBlock, parseJsonBlock } from '../../server/data/backup/format.ts'
import { ExpiredKeys } from '../records/expired-keys.ts'
import { createImportDestination, RecordImporter } from '../records/importer.ts'
import type { ProgressIndicator } from '../records/progress.ts'
import type { ImportExportRecord } from '../records/record.ts'
import { type BackupInput, readAndVerifyBackup } from './backup-file.ts'
import { BackupItemConverter } from './item-converter.ts'
import { LegacyBackupItemConverter } from './legacy-item-converter.ts'

interface RestoreCounts {
  /** Number of keys that were stored, without the expired ones. */
  readonly stored: number
  /** Number of keys that have expired according to this machine's clock. */
  readonly expired: number
}

/**
 * Stores the keys of a backup, with their expiry times.
 * @param options.prefix - leaves out the keys that do not begin with it.
 * @param options.overwrite - leaves out the keys that have expired, because writing one would delete a live
 * key of the same name. Without this option they are written, and the cluster's clock decides if they expire.
 * @param options.outstandingMax - the most records whose writes may be in flight.
 * @throws if a write fails or the file is corrupt. Earlier writes are not undone.
 */
export async function restoreKeys(
  backup: BackupInput,
  client: Client,
  options: {
    readonly prefix?: string
    readonly overwrite?: boolean
    readonly outstandingMax: number
    readonly progress?: ProgressIndicator
  },
): Promise<RestoreCounts> {
  const { overwrite = false, outstandingMax, progress } = options
  const prefix = Buffer.from(options.prefix ?? '')
  const importer = new RecordImporter(createImportDestination(client), { outstandingMax, unit: 'record' })

  let recordCount = 0
  let keyCount = 0
  const expired = new ExpiredKeys()
  const storeRecords = async (records: readonly ImportExportRecord[]) => {
    for (const record of records) {
      if (prefix.length > 0 && !record.key.subarray(0, prefix.length).equals(prefix)) continue
      const continuesCollection = 'more' in record && record.more
      if (!continuesCollection) keyCount++
      if (expired.hasExpired(record) && overwrite) continue
      recordCount++
      await importer.put(recordCount, record)
    }
    if (importer.error !== null) throw importer.error
  }

  let converter: BackupItemConverter | LegacyBackupItemConverter = new BackupItemConverter()
  try {
    await readAndVerifyBackup(backup, {
      onBytes: (count) => progress?.addBytes(count),
      onBlock: async (block) => {
        const { type, payload } = block
        if (type === 'chain') {
          // Earlier builds wrote no format into the header of a chain.
          const isLegacy = parseJsonBlock(backupChainHeaderSchema, block).format === undefined
          converter = isLegacy ? new LegacyBackupItemConverter() : new BackupItemConverter()
        }
        if (type === 'chain-end') await storeRecords(converter.end())
        if (type !== 'items') return
        const records: ImportExportRecord[] = []
        for (const item of decodeItemBlock(payload)) records.push(...converter.take(item))
        await storeRecords(records)
        progress?.setRecordCount(importer.stored)
      },
    })
  } finally {
    await importer.drain()
  }
  if (importer.error !== null) throw importer.error
  return { stored: keyCount - expired.count, expired: expired.count }
}
