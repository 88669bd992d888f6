import type { StorageEnvironment } from '../../storage/files/storage-environment.ts'
import { type FsyncPolicy, openWal, type Wal } from '../../storage/wal/wal.ts'
import type { SnapshotMeta } from '../raft/entry.ts'
import type { DiskWriteId } from '../raft/ids.ts'
import { RaftStorage, type StoredRaftState } from './raft-storage.ts'

interface RaftWalOptions {
  readonly environment: StorageEnvironment
  readonly directory: string
  readonly owner: string
  readonly fsync: FsyncPolicy
  readonly segmentBytesMax?: number
  /**
   * Reports that every write up to `write` would survive a power cut. It is never called from inside a
   * method of the storage.
   */
  readonly onDurable: (write: DiskWriteId) => void
  readonly onFailure: (error: Error) => void
  /** Receives the duration of each fdatasync. */
  readonly syncTimes?: { add(ms: number): void }
}

/**
 * Opens a member's Raft storage on files and reads what it holds.
 *
 * @param newestSnapshot - the newest snapshot file on disk, to check the log against.
 * @returns the storage, the state that it holds, and its write-ahead log, which the caller must close.
 * @throws {WalCorruptError} if the log is corrupt, or there is a gap between the snapshot and the log.
 * @throws {WalForeignError} if the log belongs to another member.
 */
export function openRaftWal(
  options: RaftWalOptions,
  newestSnapshot: SnapshotMeta,
): { storage: RaftStorage; stored: StoredRaftState; wal: Wal } {
  const { onDurable, ...walOptions } = options
  let storage: RaftStorage | null = null
  const { wal, replay } = openWal({
    ...walOptions,
    onDurable: (position) => storage?.onDurable(position, onDurable),
  })
  const { directory: where } = options
  const recovered = RaftStorage.recover({ log: wal, where, records: replay(), snapshot: newestSnapshot })
  storage = recovered.storage
  return { ...recovered, wal }
}
