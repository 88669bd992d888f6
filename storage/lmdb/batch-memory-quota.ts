/**
 * Shares the memory for batches among the stores of a process. Sizes here are fractions of a *full batch*,
 * which is the batch that a store gets if the process has no other store.
 *
 * A batch costs memory twice. Its changes wait in an overlay, until they are written. And LMDB keeps the
 * buffers of the pages that a file's largest transaction has changed, until that file is closed. So both the
 * present batches and the largest past ones are limited.
 */

/** The smallest quota of a store. Smaller batches would cost the disk too many syncs. */
const SIZE_MIN = 1 / 48
/** The largest batches of all stores may together exceed their even shares by this much. */
const EXCESS_MAX = 2
/** A store counts as needing the size of its last batch for this long. */
const RECENT_BATCH_MS = 5000

/**
 * Returns the size of a batch beside this many other busy stores. Many stores together get about a quarter of
 * a full batch. That costs more syncs, and saves most of their page buffers.
 */
const batchSizeBeside = (busyStores: number): number => 1 / (1 + 4 * busyStores)

/** One store's part of the memory for batches: an even share, and more while other stores are not busy. */
export class BatchMemoryQuota {
  readonly #quotas: Set<BatchMemoryQuota>
  /** The size of the batch that the store is collecting. */
  #size = 0
  /** The size up to which the batch may grow before the limit is computed again. */
  #grantedSize = 0
  #lastSize = 0
  #lastAtMs = 0
  #largestSize = 0

  /** @param quotas - the quotas of all open stores. This quota is in the set until it is closed. */
  constructor(quotas: Set<BatchMemoryQuota>) {
    this.#quotas = quotas.add(this)
  }

  /**
   * Notes the size of the batch that the store is collecting.
   * @returns whether it may grow further.
   */
  mayGrow(size: number): boolean {
    this.#size = size
    if (size >= this.#grantedSize) this.#grantedSize = Math.min(size + SIZE_MIN, this.#limit())
    return size < this.#grantedSize
  }

  /** Returns the size that this store's batch may reach, given what the other stores need now. */
  #limit(): number {
    const evenShare = Math.max(SIZE_MIN, batchSizeBeside(this.#quotas.size - 1))
    const nowMs = performance.now()
    let busyStores = 0
    let excessLeft = EXCESS_MAX
    for (const other of this.#quotas) {
      if (other === this) continue
      const needed = Math.max(other.#size, nowMs - other.#lastAtMs < RECENT_BATCH_MS ? other.#lastSize : 0)
      busyStores += Math.min(1, needed / evenShare) // a store that needs less than its share counts in part
      excessLeft -= Math.max(0, other.#largestSize - evenShare)
    }
    // A size that this store has reached before needs no new page buffers.
    const pageBufferLimit = Math.max(evenShare + excessLeft, this.#largestSize)
    return Math.max(evenShare, Math.min(batchSizeBeside(busyStores), pageBufferLimit))
  }

  /** Notes that the batch is complete, and that the next one begins. */
  onSealed(): void {
    this.#lastSize = this.#size
    this.#lastAtMs = performance.now()
    // One large entry can take a batch far beyond its limit. That must not raise the limit of later batches.
    this.#largestSize = Math.max(this.#largestSize, Math.min(this.#size, this.#grantedSize))
    this.#size = this.#grantedSize = 0
  }

  close(): void {
    this.#quotas.delete(this)
  }
}
