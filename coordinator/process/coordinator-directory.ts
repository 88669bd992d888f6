/**
 * Opens a coordinator's data directory. It refuses a log that this release would apply differently than the
 * release that wrote it.
 */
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

/** Returns the directory of a coordinator's write-ahead log, and the owner name stored in that log. */
export const raftWalOf = (id: string, { path, dataId }: Pick<DataDirectory, 'path' | 'dataId'>) => ({
  directory: join(path, 'wal'),
  owner: `coordinator ${id} ${dataId}`,
})

/**
 * Whether the log contains a session id in the old format, which was built from the zxid alone. Builds before
 * release 0.2.0 used that format, and the last of them wrote the same version number into the directory. This
 * release would compute another id when it replays the log, and would then refuse every write of that
 * session.
 */
function hasOldSessionIds({ directory, owner }: ReturnType<typeof raftWalOf>): boolean {
  if (!existsSync(directory)) return false
  for (const { type, payload } of replaySegments(directory, owner)) {
    const record = decodeRecord(type, payload)
    if (record?.type !== 'entry') continue
    const { index, command } = record.entry
    if (command === null || decodeFounding(command) !== null || decodeMembership(command) !== null) continue
    const { session } = decodeCommand(command)
    // In the new format, the bits below the top byte hold the time, which is far greater than any zxid.
    if (session !== 0n && BigInt.asUintN(56, session) < index) return true
  }
  return false
}
