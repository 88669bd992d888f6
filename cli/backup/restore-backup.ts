import type { Client } from '../../client/index.ts'
import { isReserved } from '../../protocol/collections.ts'
import { chainHeadSchema, decodeItems, jsonOf } from '../../server/backup/format.ts'
import { Importer, storeOver } from '../records/importer.ts'
import type { Progress } from '../records/progress.ts'
import type { ImportRecord } from '../records/record.ts'
import { readBackup } from './backup-file.ts'
import { SavedMembers } from './saved-members.ts'
import { SavedParts } from './saved-parts.ts'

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
  options: { readonly outstandingMax: number; readonly progress?: Progress },
): Promise<Restored> {
  const { outstandingMax, progress } = options
  const importer = new Importer(storeOver(client), { outstandingMax, unit: 'record' })
  let [records, keys, expired] = [0, 0, 0]
  const put = async (made: readonly ImportRecord[]) => {
    for (const record of made) await importer.put(++records, record)
    if (importer.error !== null) throw importer.error
  }
  let collections: SavedMembers | SavedParts = new SavedMembers()
  try {
    await readBackup(path, {
      onBytes: (count) => progress?.addBytes(count),
      onBlock: async (block) => {
        const { type, payload } = block
        if (type === 'chain')
          collections =
            jsonOf(chainHeadSchema, block).format === undefined ? new SavedParts() : new SavedMembers()
        if (type === 'chain-end') await put(collections.end())
        if (type !== 'items') return
        for (const item of decodeItems(payload)) {
          const { key, expiresAtWallMs } = item
          if (!isReserved(key)) keys++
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
