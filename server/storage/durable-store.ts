import type { CleanStore, StoredItem } from '../../chain/store/clean-store.ts'
import type { Key, Position } from '../../protocol/ids.ts'

/** A clean store that reaches the disk in the background. */
export interface DurableStore extends CleanStore {
  /** Makes everything applied so far survive a power cut. Resolves with its position. */
  flush(): Promise<Position>
  close(): Promise<void>
  /** Memory that changes hold on their way to the disk. */
  readonly overlayBytes: number
  /** Room that keys and values take on the disk. Absent: the store does not know. */
  readonly storedBytes?: number
  /** Keeps the present state so that it can be read later. Absent: the store cannot do that. */
  snapshot?(): StoreSnapshot
}

/**
 * The state of a store at one position, whatever is applied meanwhile. It costs memory and disk until it is
 * closed.
 */
export interface StoreSnapshot {
  readonly applied: Position
  readonly keyCount: number
  /**
   * Returns the items after `after` in byte order, until they have `bytesMax` bytes; none at the end. A page
   * of very small items ends earlier.
   *
   * @throws if the store was closed.
   */
  page(after: Key | null, bytesMax: number): StoredItem[]
  close(): void
}
