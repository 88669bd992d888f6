import { type FsyncPolicy, openWal, type Wal, type WalOptions } from '../../storage/wal/wal.ts'
import type { SnapshotMeta } from '../raft/entry.ts'
import type { DiskWriteId } from '../raft/ids.ts'
import { RaftStorage, type StoredRaftState } from './raft-storage.ts'

type ForwardedWalOption = 'environment' | 'directory' | 'owner' | 'segmentBytesMax' | 'syncTimes'

interface RaftWalOptions extends Pick<WalOptions, ForwardedWalOption> {
  readonly fsync: FsyncPolicy
  /**
   * Called when every write up to `write` is durable, as the policy `fsync` defines it. It is never called
   * from inside a method with which Raft writes to the storage.
   */
  readonly onDurable: (write: DiskWriteId) => void
  /** Called once when a write or sync fails. Nothing is reported durable after that. */
  readonly onFailure: (error: Error) => void
}

/**
 * Opens the write-ahead log of a coordinator, and recovers Raft's term, vote and entries from it.
 *
 * @param newestSnapshot - the newest snapshot file on disk, to check the log against.
 * @returns the storage, the recovered state, and the write-ahead log, which the caller must close.
 * @throws {WalCorruptError} if the log is corrupt, or there is a gap between the snapshot and the log.
 * @throws {WalForeignError} if the log belongs to another coordinator.
 */
export function openRaftWal(
  options: RaftWalOptions,
  newestSnapshot: SnapshotMeta,
): { storage: RaftStorage; stored: StoredRaftState; wal: Wal } {
  const { onDurable, ...walOptions } = options
  // The storage is built from the open log, so it does not exist yet. Only the storage appends to the log.
  let storage: RaftStorage | null = null
  const { wal, replay } = openWal({
    ...walOptions,
    onDurable: (position) => storage?.onDurable(position, onDurable),
  })
  const recovered = RaftStorage.recover({
    log: wal,
    logName: `in ${options.directory}`,
    records: replay(),
    snapshot: newestSnapshot,
  })
  storage = recovered.storage
  return { ...recovered, wal }
}
