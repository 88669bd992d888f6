import { CrashableLog } from './crashable-log.ts'
import type { SimProcess } from './process.ts'

/** How long a disk takes, in microseconds. */
export interface DiskLatencyModel {
  readonly fsyncUs: readonly [number, number]
  /** This share of syncs takes up to fifty times as long. */
  readonly slowShare: number
}

/**
 * Longest time that one sync may take. Without this limit, a sync that begins during a slow-disk fault could
 * last longer than the time in which the cluster must recover. The run with seed 920001623 failed in that
 * way.
 */
const SYNC_US_MAX = 20_000_000

/** The reserve is small, so that the few small writes of a run reach the limits that depend on it. */
const RESERVE_BYTES = 64 * 1024
const EMPTY_BYTES = 2 ** 40

export const SSD_LATENCY_MODEL: DiskLatencyModel = { fsyncUs: [100, 2_000], slowShare: 0.01 }

/** A log is corrupt. The process must not start with it. */
export class CorruptSimLogError extends Error {}

/**
 * The disk that all files of a machine share: its speed, and whether it is full. It survives restarts of its
 * process.
 */
export class SimDisk {
  readonly process: SimProcess
  readonly model: DiskLatencyModel
  /** Whether every write fails. */
  full = false
  /** The room that the disk reports, or null if it has never been filled. */
  space: { readonly freeBytes: number; readonly reserveBytes: number } | null = null
  /**
   * Which unsynced writes survive a crash. `all`: only the process dies. `some` and `none`: a power cut,
   * before which part or none of the page cache was written out.
   */
  keeps: 'all' | 'some' | 'none' = 'some'
  /** Every sync takes this many times as long. */
  slowness = 1
  /** Every sync takes this much longer. */
  extraUs = 0
  /** What waits for the disk while it hangs, or null if it does not hang. */
  #waiting: (() => void)[] | null = null

  constructor(process: SimProcess, model: DiskLatencyModel = SSD_LATENCY_MODEL) {
    this.process = process
    this.model = model
  }

  /** Draws how many of the unsynced writes survive a crash. */
  survivors(unsynced: number): number {
    if (this.keeps === 'some') return this.process.rng.below(unsynced + 1)
    return this.keeps === 'all' ? unsynced : 0
  }

  fsyncUs(): number {
    const { rng } = this.process
    const [from, to] = this.model.fsyncUs
    const us = from + rng.fraction() * (to - from)
    const slowness = this.slowness * (rng.chance(this.model.slowShare) ? 1 + 49 * rng.fraction() : 1)
    return Math.min(us * slowness + this.extraUs, SYNC_US_MAX)
  }

  /** Calls `done` when `count` syncs in a row have ended. It is called outside of the disk's process. */
  afterSync(done: () => void, count = 1): void {
    this.process.kernel.scheduler.after(count * this.fsyncUs(), () => {
      if (this.#waiting === null) done()
      else this.#waiting.push(done)
    })
  }

  get isHung(): boolean {
    return this.#waiting !== null
  }

  get isHealthy(): boolean {
    const hasRoom = !this.full && (this.space?.freeBytes ?? EMPTY_BYTES) === EMPTY_BYTES
    return hasRoom && !this.isHung && this.slowness === 1 && this.extraUs === 0
  }

  /** Lets another program fill the disk, until at most this many times the reserve is free. */
  fill(leftReserves: number): void {
    const freeBytes = Math.min(this.space?.freeBytes ?? EMPTY_BYTES, Math.floor(leftReserves * RESERVE_BYTES))
    this.space = { freeBytes, reserveBytes: RESERVE_BYTES }
  }

  /** Gives back the room that `fill` has taken. */
  free(): void {
    this.space &&= { freeBytes: EMPTY_BYTES, reserveBytes: RESERVE_BYTES }
  }

  /** Makes the disk hang: no sync ends until `release`, and none fails. */
  hang(): void {
    this.#waiting ??= []
  }

  release(): void {
    const waiting = this.#waiting ?? []
    this.#waiting = null
    for (const done of waiting) done()
  }
}

interface LogEvents {
  onDurable(position: number): void
  onFailure(error: Error): void
  /** Called when a sync begins. It returns the function to call when the sync has ended. */
  readonly beginSync?: () => () => void
}

/**
 * A write-ahead log on a simulated disk, whose syncs take virtual time. A crash keeps the synced records, and
 * a random prefix of the unsynced ones. This models that the operating system may have written some of them
 * already, and that recovery drops a half-written record.
 */
export class SimLog<Record> extends CrashableLog<Record> {
  readonly #disk: SimDisk
  #syncing = false
  #again = false
  #rotten = false
  #events: LogEvents | null = null

  constructor(disk: SimDisk) {
    super()
    this.#disk = disk
  }

  /**
   * Opens the log for a new incarnation.
   *
   * @returns the records that survived, in order.
   * @throws {CorruptSimLogError} a record is corrupt.
   */
  open(events: LogEvents): readonly Record[] {
    if (this.#rotten) throw new CorruptSimLogError('a record does not match its checksum')
    this.#events = events
    this.#syncing = false
    this.#again = false
    this.#disk.process.onCrash(() => this.#crash())
    return this.records
  }

  /**
   * Group commit: one sync covers all records that were appended before it begins. Only one sync runs at a
   * time.
   */
  sync(): void {
    if (this.#disk.full) {
      const { process } = this.#disk
      const events = this.#events
      process.kernel.scheduler.after(1, () =>
        process.run(() => events?.onFailure(new Error('no space left on device'))),
      )
      return
    }
    if (this.unsynced === 0) return
    if (this.#syncing) {
      this.#again = true
      return
    }
    this.#syncing = true
    this.#again = false
    const { process } = this.#disk
    const { incarnation } = process
    const upTo = this.lastPosition
    const events = this.#events
    const onEnded = events?.beginSync?.()
    this.#disk.afterSync(() => {
      if (process.incarnation !== incarnation || !process.alive) return
      // The records are durable now, even if the process is paused and is notified only later.
      this.onSynced(upTo)
      this.#syncing = false
      process.run(() => {
        onEnded?.()
        events?.onDurable(upTo)
      })
      if (this.#again) this.sync()
    })
  }

  #crash(): void {
    this.#events = null
    this.forget(this.#disk.survivors(this.unsynced))
    this.#syncing = false
  }

  /** Flips a bit in a synced record. The next `open` finds it. */
  rot(): void {
    this.#rotten = true
  }

  override copy(): () => void {
    const putBack = super.copy()
    return () => {
      putBack()
      this.#rotten = false
    }
  }

  override wipe(): void {
    super.wipe()
    this.#rotten = false
  }
}
