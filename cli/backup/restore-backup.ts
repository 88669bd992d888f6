import type { Client } from '../../client/index.ts'
import { isReservedKey } from '../../protocol/collections.ts'
import { backupChainHeaderSchema, decodeItemBlock, parseJsonBlock } from '../../server/backup/format.ts'
import { createImportDestination, RecordImporter } from '../records/importer.ts'
import type { ProgressIndicator } from '../records/progress.ts'
import type { ImportExportRecord } from '../records/record.ts'
import { readAndVerifyBackup } from './backup-file.ts'
import { BackupItemConverter } from './item-converter.ts'
import { LegacyBackupItemConverter } from './legacy-item-converter.ts'

interface Restored {
  readonly stored: number
  /**
   * Number of keys that have expired according to this machine's clock. They are restored anyway, because
   * only the cluster's clock decides about expiry.
   */
  readonly expired: number
}

/**
 * Stores every key of a backup, with its expiry time.
 * @throws if a write fails or the file is corrupt. Earlier writes are not undone.
 */
export async function restoreBackup(
  path: string,
  client: Client,
  options: { readonly outstandingMax: number; readonly progress?: ProgressIndicator },
): Promise<Restored> {
  const { outstandingMax, progress } = options
  const importer = new RecordImporter(createImportDestination(client), { outstandingMax, unit: 'record' })
  let [records, keys, expired] = [0, 0, 0]
  const put = async (made: readonly ImportExportRecord[]) => {
    for (const record of made) await importer.put(++records, record)
    if (importer.error !== null) throw importer.error
  }
  let collections: BackupItemConverter | LegacyBackupItemConverter = new BackupItemConverter()
  try {
    await readAndVerifyBackup(path, {
      onBytes: (count) => progress?.addBytes(count),
      onBlock: async (block) => {
        const { type, payload } = block
        if (type === 'chain')
          collections =
            parseJsonBlock(backupChainHeaderSchema, block).format === undefined
              ? new LegacyBackupItemConverter()
              : new BackupItemConverter()
        if (type === 'chain-end') await put(collections.end())
        if (type !== 'items') return
        for (const item of decodeItemBlock(payload)) {
          const { key, expiresAtWallMs } = item
          if (!isReservedKey(key)) keys++
          if (expiresAtWallMs > 0 && expiresAtWallMs <= Date.now()) expired++
          await put(collections.take(item))
        }
        progress?.records(importer.stored)
      },
    })
  } finally {
    await importer.drain()
  }
  if (importer.error !== null) throw importer.error
  return { stored: keys - expired, expired }
}
