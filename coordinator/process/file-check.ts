/**
 * Reads a running coordinator's files again and again. A coordinator has its whole state in memory, so damage
 * would otherwise show only at its next start, perhaps when the others have to start as well.
 */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { asError } from '../../runtime/as-error.ts'
import type { Logger } from '../../runtime/logger.ts'
import {
  type DataDirectory,
  IDENTITY_FILE,
  readIdentity,
} from '../../storage/directory/directory-identity.ts'
import { DamagedFilesError } from '../../storage/files/damaged-files-error.ts'
import { hasErrorCode } from '../../storage/files/storage-environment.ts'
import { checkSyncedRecords } from '../../storage/wal/read-records.ts'
import type { Wal } from '../../storage/wal/wal.ts'
import type { SnapshotFiles } from './snapshot-files.ts'

const PAUSE_MS_MIN = 10_000
/** The pause after a check is at least this many times as long as the check. */
const PAUSE_FACTOR = 100

interface CoordinatorFiles {
  readonly data: DataDirectory
  readonly wal: Wal
  readonly snapshots: SnapshotFiles
}

export class CoordinatorFileChecker {
  /** The damage that the last check has found, or null. A newer snapshot may replace the damaged file. */
  damage: string | null = null
  readonly #stopped = new AbortController()

  constructor(files: CoordinatorFiles, logger: Logger) {
    void this.#run(files, logger)
  }

  stop(): void {
    this.#stopped.abort()
  }

  async #run(files: CoordinatorFiles, logger: Logger): Promise<void> {
    const { signal } = this.#stopped
    let pauseMs = PAUSE_MS_MIN
    for (;;) {
      const isRunning = await sleep(pauseMs, true, { signal, ref: false }).catch(() => false)
      if (!isRunning) return
      const beganMs = performance.now()
      // If the check itself fails, for example for lack of file descriptors, keep the previous result.
      const damage = await findDamage(files).catch(() => this.damage)
      if (signal.aborted) return
      if (damage !== null && this.damage === null)
        logger.error({ reason: damage }, 'this coordinator works, but could not start again from its files')
      this.damage = damage
      pauseMs = Math.max(PAUSE_MS_MIN, PAUSE_FACTOR * (performance.now() - beganMs))
    }
  }
}

/** Describes damage that would prevent a restart, or returns null. It may run while the files are written. */
export async function findDamage({ data, wal, snapshots }: CoordinatorFiles): Promise<string | null> {
  try {
    const identity = join(data.path, IDENTITY_FILE)
    if (readIdentity(data.environment.files, identity) === null) return `${identity} is missing`
    await snapshots.checkNewest()
    await checkSyncedRecords(wal, data.wal)
    return null
  } catch (error) {
    if (error instanceof DamagedFilesError) return error.finding
    if (hasErrorCode(error, 'ENOENT', 'EIO')) return asError(error).message
    throw error
  }
}
