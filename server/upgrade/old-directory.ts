/**
 * Checks a data directory of an older format, without changing it. Strings, hashes and sets are valid as they
 * are. Lists and sorted sets have another layout now, and are not converted: the new layout depends on the
 * order of the writes, so replicas that had applied more or fewer entries would end up with different parts.
 */
import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { hasOldLayout } from '../../protocol/old-layout.ts'
import { BY_BACKUP, type DataDirectory } from '../../runtime/storage/data-directory.ts'
import { replaySegments } from '../../runtime/storage/wal/replay.ts'
import type { ReplicationProtocol } from '../hosting/replica-host.ts'
import { storedRecords } from '../storage/chain-records.ts'
import { someItemIn } from '../storage/lmdb/store-file.ts'

type Directory = Pick<DataDirectory, 'path' | 'dataId'>

/** Returns the directory of a server's write-ahead log, and the owner name stored in that log. */
export const serverWalOf = (id: string, { path, dataId }: Directory) => ({
  directory: join(path, 'wal'),
  owner: `server ${id} ${dataId}`,
})

/**
 * @param protocol - the protocol that has written the log, or null if the directory does not say.
 * @throws if this version would misread the store or the log of a chain.
 */
export async function checkOldDirectory(
  id: string,
  data: Directory,
  protocol: ReplicationProtocol | null,
): Promise<void> {
  const found = foundInLog(id, data, protocol) ?? (await foundInStores(data))
  if (found === null) return
  throw new Error(
    `data directory ${data.path} was written by an earlier build, and this version would misread it. Nothing was changed. ` +
      `It holds ${found}. If every chain already serves with this version, this directory is not needed: start on an empty one. ` +
      `Otherwise stop all processes: the other servers have left their directories unchanged, too. ${BY_BACKUP}`,
  )
}

const OLD_COLLECTION = 'a list or a sorted set in the old layout'

/** Searches the whole log, also what the store has applied, because that may be sent to another replica. */
function foundInLog(id: string, data: Directory, protocol: ReplicationProtocol | null): string | null {
  const { directory, owner } = serverWalOf(id, data)
  if (!existsSync(directory)) return null
  for (const written of replaySegments(directory, owner))
    for (const { chain, record } of storedRecords(written)) {
      if (record.type === 'entry' && record.entry.writes.some(hasOldLayout))
        return `${OLD_COLLECTION}, in the log of ${chain}`
      // One replica may have run the program with the earlier build, and another would run it with this one.
      if (record.type === 'encoded' && (protocol?.holdsProgram?.(record.payload) ?? true))
        return `Redis commands that would be run again with another effect, in the log of ${chain}`
    }
  return null
}

async function foundInStores({ path }: Directory): Promise<string | null> {
  const chains = join(path, 'chains')
  for (const chain of existsSync(chains) ? readdirSync(chains) : [])
    if (await someItemIn(join(chains, chain), hasOldLayout))
      return `${OLD_COLLECTION}, in the store of ${chain}`
  return null
}
