/** Opens the data directory of a coordinator, unless this version would apply its log in another way. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Logger } from '../../runtime/logger.ts'
import { type DataDirectory, openDataDirectory } from '../../runtime/storage/data-directory.ts'
import { replaySegments } from '../../runtime/storage/wal/replay.ts'
import { decodeMembership } from '../raft/membership.ts'
import { decodeCommand } from '../znodes/command.ts'
import { decodeFounding } from './ensemble.ts'
import { decodeRecord } from './raft-records.ts'

/** @throws as `openDataDirectory` does. */
export function openCoordinatorDirectory(options: {
  path: string
  id: string
  logger?: Logger
}): DataDirectory {
  const isTooOld = (dataId: string) => hasOldSessionIds(raftWalOf(options.id, { path: options.path, dataId }))
  return openDataDirectory({ ...options, kind: 'coordinator', isTooOld })
}

/** Says where the write-ahead log of a coordinator is, and under which name it was written. */
export const raftWalOf = (id: string, { path, dataId }: Pick<DataDirectory, 'path' | 'dataId'>) => ({
  directory: join(path, 'wal'),
  owner: `coordinator ${id} ${dataId}`,
})

/**
 * Whether the log names a session whose id was made of its zxid alone. Builds before the release of 0.2.0
 * made such ids, and the last of them wrote the same version into the directory. This version would give the
 * session another id when it applies the log, and would then refuse every write of that session.
 */
function hasOldSessionIds({ directory, owner }: ReturnType<typeof raftWalOf>): boolean {
  if (!existsSync(directory)) return false
  for (const { type, payload } of replaySegments(directory, owner)) {
    const record = decodeRecord(type, payload)
    if (record?.type !== 'entry') continue
    const { index, command } = record.entry
    if (command === null || decodeFounding(command) !== null || decodeMembership(command) !== null) continue
    const { session } = decodeCommand(command)
    // Below its upper byte, a new id has the time, which is far greater than any zxid.
    if (session !== 0n && BigInt.asUintN(56, session) < index) return true
  }
  return false
}
