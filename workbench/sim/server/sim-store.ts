import type { StoredItem } from '../../../chain/store/clean-store.ts'
import type { Entry } from '../../../protocol/entry.ts'
import type { LogPosition } from '../../../protocol/ids.ts'
import type { TimerHandle } from '../../../protocol/timers.ts'
import type { DurableStore, DurableStoreCallbacks } from '../../../storage/durable-store.ts'
import type { SimDisk } from '../kernel/disk.ts'
import { type AtomicStoreWriteBatch, CrashableStore, type DeferredStoreWrite } from './crashable-store.ts'

/**
 * The store collects writes for this long before it writes them to the disk as one batch. A flush ends the
 * batch earlier.
 */
const BATCH_DELAY_MS = 5_000
/** A batch also ends after this many rows of a snapshot, as a real batch ends when it has grown large. */
const BATCH_SNAPSHOT_ROWS = 3
/** Writing a batch takes as long as this many syncs. */
const SYNCS_PER_BATCH = 2

/**
 * A replica's store of committed values, on a simulated disk. Batches are written in virtual time, one after
 * the other. The store survives restarts of its process.
 */
export class SimStore extends CrashableStore implements DurableStore {
  readonly #disk: SimDisk
  readonly #batchDelayMs: number
  readonly #hasSmallCopies: () => boolean
  #isWriting = false
  #timer: TimerHandle | null = null
  #hasFailed = false
  #snapshotRowCount = 0
  /** The calls of `flush` that wait until the batch with this number is on the disk. */
  #waiters: { readonly number: number; readonly resolve: () => void }[] = []
  /** The callbacks of the running incarnation. Null while the process is down. */
  #callbacks: DurableStoreCallbacks | null = null
  /** The number of the first batch after `startOver`, which stands for a new file. 0 if there was none. */
  #firstBatchOfNewFile = 0

  /** @param hasSmallCopies - tells whether a batch ends after `BATCH_SNAPSHOT_ROWS` rows of a snapshot. */
  constructor(disk: SimDisk, batchDelayMs = BATCH_DELAY_MS, hasSmallCopies = () => true) {
    super()
    this.#disk = disk
    this.#batchDelayMs = batchDelayMs
    this.#hasSmallCopies = hasSmallCopies
  }

  /** Opens the store for a new incarnation of its process. */
  begin(callbacks: DurableStoreCallbacks & { onApply(entry: Entry): void }): this {
    this.onDamage = callbacks.onDamage
    this.checkAtOpen()
    this.table = callbacks.table
    this.#callbacks = callbacks
    this.onApply = callbacks.onApply
    this.#isWriting = false
    this.#hasFailed = false
    this.#disk.process.onCrash(() => this.#crash())
    return this
  }

  /** Empties the store like `LmdbStore.startOver`: no crash brings the old content back. */
  startOver(): void {
    if (this.#callbacks === null) return this.wipe()
    this.seal()
    this.#firstBatchOfNewFile = this.sealCount + 1
    this.clear()
  }

  #crash(): void {
    this.table = undefined
    const kept = this.#disk.drawSurvivorCount(this.sealed.length)
    const firstLost = this.sealed[kept]?.number ?? this.sealCount + 1
    // If no batch of the new file survives, the store is empty: `startOver` has dropped the old file.
    if (firstLost <= this.#firstBatchOfNewFile) this.wipe()
    else this.forget(kept)
    this.#firstBatchOfNewFile = 0
    this.#waiters = []
    this.#timer = null
    this.#callbacks = null
    this.onDamage = () => {}
  }

  protected override wrote(write: DeferredStoreWrite): void {
    super.wrote(write)
    this.#timer ??= this.#disk.process.timers.after(this.#batchDelayMs, () => this.#endBatch())
  }

  override putSnapshotItem(item: StoredItem): void {
    super.putSnapshotItem(item)
    if (++this.#snapshotRowCount % BATCH_SNAPSHOT_ROWS === 0 && this.#hasSmallCopies()) this.#endBatch()
  }

  #endBatch(): void {
    this.#timer?.cancel()
    this.#timer = null
    this.seal()
    this.#writeOldest()
  }

  #writeOldest(): void {
    const [batch] = this.sealed
    if (batch === undefined || this.#isWriting || this.#hasFailed) return
    const { process } = this.#disk
    const { incarnation } = process
    this.#isWriting = true
    this.#disk.afterSync(() => {
      if (process.incarnation !== incarnation || !process.alive) return
      this.#isWriting = false
      if (this.#disk.full) {
        this.#hasFailed = true
        process.run(() => this.#callbacks?.onFailure(new Error('the store: no space left on device')))
        return
      }
      this.flushSealed(1)
      process.run(() => this.#onFlushed(batch))
      this.#writeOldest()
    }, SYNCS_PER_BATCH)
  }

  #onFlushed({ number, meta }: AtomicStoreWriteBatch): void {
    this.#callbacks?.onFlushed(meta.applied, meta.memberEpoch)
    const satisfied = this.#waiters.filter((waiter) => waiter.number <= number)
    if (satisfied.length === 0) return
    this.#waiters = this.#waiters.filter((waiter) => waiter.number > number)
    this.#disk.process.kernel.scheduler.expectPromises()
    for (const { resolve } of satisfied) resolve()
  }

  /**
   * Writes all pending batches to the disk. If the disk fails, the promise never settles. That is harmless,
   * because a server with a failed disk leaves its chains.
   */
  async flush(): Promise<LogPosition> {
    this.#disk.process.kernel.scheduler.expectPromises()
    this.#endBatch()
    const number = this.sealCount
    if (this.sealed.length > 0) await new Promise<void>((resolve) => this.#waiters.push({ number, resolve }))
    return this.flushed.meta.applied
  }

  async close(): Promise<void> {
    if (!this.#hasFailed) await this.flush()
  }

  get waitingBatchCount(): number {
    return this.sealed.length
  }

  /** The simulation does not count the memory that unwritten changes use. */
  get overlayBytes(): number {
    return 0
  }
}
