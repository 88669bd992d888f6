/**
 * Shares the memory for batches among the stores of a process. Sizes here are fractions of a *full batch*,
 * which is the largest batch that a store may collect if the process has no other store.
 *
 * A batch costs memory twice. Its changes wait in an overlay until they are written. And LMDB keeps the
 * buffers of the pages that a file's largest transaction has changed, until that file is closed. So there is
 * a limit on the current batches, and another one on the largest batches that the stores have ever written.
 */

/** A batch may always reach this size. Smaller batches would cost the disk too many syncs. */
const SIZE_MIN = 1 / 48
/** The limit of a batch is computed again whenever the batch has grown by this much. */
const SIZE_STEP = SIZE_MIN
/**
 * A store's *excess* is the amount by which its largest batch so far exceeds its guaranteed size. No batch
 * may grow so far that the excesses of all stores add up to more than this many full batches.
 */
const TOTAL_EXCESS_MAX = 2
/** For this long after a store has sealed a batch, the other stores expect it to need that size again. */
const RECENT_BATCH_MS = 5000
/**
 * If many stores are busy, their batches add up to about one full batch divided by this number. Smaller
 * batches cost more syncs, but save most of the page buffers.
 */
const SHARING_DIVISOR = 4

/** Returns the size that a store's batch may reach while this many other stores are busy. */
const sharedBatchSize = (otherBusyStores: number): number => 1 / (1 + SHARING_DIVISOR * otherBusyStores)

/**
 * Limits the batches of one store. A batch may always reach the *guaranteed size*, which is the size that it
 * gets while all stores are busy. It may grow larger while other stores are not busy.
 */
export class BatchMemoryQuota {
  readonly #allQuotas: Set<BatchMemoryQuota>
  /** The size of the batch that the store is collecting. */
  #size = 0
  /** The size up to which the batch may grow before the limit is computed again. */
  #grantedSize = 0
  #lastSealedSize = 0
  #lastSealedAtMs = 0
  /** The size of the store's largest batch so far, for which LMDB keeps page buffers. */
  #largestSize = 0

  /** @param quotas - the quotas of all open stores. This quota is in the set until it is closed. */
  constructor(quotas: Set<BatchMemoryQuota>) {
    this.#allQuotas = quotas.add(this)
  }

  /**
   * Notes the size of the batch that the store is collecting.
   * @returns whether it may grow further.
   */
  mayGrow(size: number): boolean {
    this.#size = size
    if (size >= this.#grantedSize) this.#grantedSize = Math.min(size + SIZE_STEP, this.#limit())
    return size < this.#grantedSize
  }

  /** Returns the size that this store's batch may reach, given what the other stores need now. */
  #limit(): number {
    const guaranteedSize = Math.max(SIZE_MIN, sharedBatchSize(this.#allQuotas.size - 1))
    const nowMs = performance.now()
    let otherBusyStores = 0
    let excessLeft = TOTAL_EXCESS_MAX
    for (const other of this.#allQuotas) {
      if (other === this) continue
      const recentSize = nowMs - other.#lastSealedAtMs < RECENT_BATCH_MS ? other.#lastSealedSize : 0
      // A store that needs less than the guaranteed size counts as a fraction of a busy store.
      otherBusyStores += Math.min(1, Math.max(other.#size, recentSize) / guaranteedSize)
      excessLeft -= Math.max(0, other.#largestSize - guaranteedSize)
    }
    // A size that this store has reached before needs no new page buffers.
    const pageBufferLimit = Math.max(guaranteedSize + excessLeft, this.#largestSize)
    return Math.max(guaranteedSize, Math.min(sharedBatchSize(otherBusyStores), pageBufferLimit))
  }

  /** Notes that the store has sealed its batch. The store's next batch begins empty. */
  onSealed(): void {
    this.#lastSealedSize = this.#size
    this.#lastSealedAtMs = performance.now()
    // One large entry can take a batch far beyond its limit. That must not raise the limit of later batches.
    this.#largestSize = Math.max(this.#largestSize, Math.min(this.#size, this.#grantedSize))
    this.#size = this.#grantedSize = 0
  }

  close(): void {
    this.#allQuotas.delete(this)
  }
}
