import type { CleanStore, StoredItem } from '../../chain/store/clean-store.ts'
import type { Key, Position } from '../../protocol/ids.ts'

/** A store of clean versions that is written to the disk in the background. */
export interface DurableStore extends CleanStore {
  /** Makes everything applied so far survive a power cut. Resolves with its position. */
  flush(): Promise<Position>
  close(): Promise<void>
  /** The memory used by changes that are not on the disk yet. */
  readonly overlayBytes: number
  /** The disk space used by keys and values, if the store knows it. */
  readonly storedBytes?: number
  /** Opens a snapshot of the current state. Absent if the store does not support snapshots. */
  snapshot?(): StoreSnapshot
}

/**
 * The state of a store at one position. Later writes do not change it. It uses memory and disk space until it
 * is closed.
 */
export interface StoreSnapshot {
  readonly applied: Position
  readonly keyCount: number
  /**
   * Returns the items after `after` in byte order, until they have `bytesMax` bytes; none at the end. A page
   * of very small items ends earlier.
   *
   * @param prefix - only keys that begin with it are returned. Default: all keys.
   * @throws if the store was closed.
   */
  page(after: Key | null, bytesMax: number, prefix?: Key): StoredItem[]
  close(): void
}
