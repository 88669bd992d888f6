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
 * Whether the log contains a session id in the old format, which was built from the log index (zxid) alone.
 * This release cannot replay such a log: it would compute another id, and then refuse every write of that
 * session. The log must be searched, because the last builds with that format (before 0.2.0) wrote the same
 * version number into the directory as 0.2.0.
 */
function hasOldSessionIds({ directory, owner }: ReturnType<typeof raftWalOf>): boolean {
  if (!existsSync(directory)) return false
  for (const { type, payload } of replaySegments(directory, owner)) {
    const record = decodeRecord(type, payload)
    if (record?.type !== 'entry') continue
    const { index, command } = record.entry
    if (command === null || decodeFounding(command) !== null || decodeMembership(command) !== null) continue
    const { session } = decodeCommand(command)
    // Ignore the top byte of the session id. The rest of an old-format id is the index of an earlier log
    // entry, so it is below `index`. The rest of a new-format id holds a timestamp, which is far greater than
    // any index.
    if (session !== 0n && BigInt.asUintN(56, session) < index) return true
  }
  return false
}
