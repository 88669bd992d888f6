import type { SimProcess } from './process.ts'

/** How long a disk takes, in microseconds. */
export interface DiskLatencyModel {
  /** The range of the duration of most syncs. */
  readonly fsyncUs: readonly [number, number]
  /** This share of syncs takes up to `SLOW_SYNC_FACTOR_MAX` times as long. */
  readonly slowShare: number
}

/**
 * Longest time that one sync may take. Without this limit, a sync that begins during a slow-disk fault could
 * last longer than the time in which the cluster must recover.
 */
const SYNC_US_MAX = 20_000_000

/**
 * The free space that a server tries to keep on its disk. It is small here, so that the few small writes of a
 * run reach the limits that depend on it.
 */
const RESERVE_BYTES = 64 * 1024
/** The free space of a disk that no other software fills. */
const CAPACITY_BYTES = 2 ** 40

export const SLOW_SYNC_FACTOR_MAX = 50
export const SSD_LATENCY_MODEL: DiskLatencyModel = { fsyncUs: [100, 2_000], slowShare: 0.01 }

/**
 * The disk that all files of a machine share: its speed, and whether it is full. It survives restarts of its
 * process.
 */
export class SimDisk {
  readonly process: SimProcess
  readonly model: DiskLatencyModel
  /** Whether every write fails. This is a fault of its own: `fill` does not set it. */
  full = false
  /** The free space that other software leaves, or null if `fill` was never called. */
  space: { readonly freeBytes: number; readonly reserveBytes: number } | null = null
  /**
   * Which unsynced writes survive a crash. `all`: only the process dies. `none`: a power cut loses the
   * whole page cache. `some`: anything between these.
   */
  keeps: 'all' | 'some' | 'none' = 'some'
  /** Every sync takes this many times as long. */
  slowness = 1
  /** Every sync takes this much longer. */
  extraUs = 0
  /** The work that waits for the disk while it hangs, or null if it does not hang. */
  #waiting: (() => void)[] | null = null

  constructor(process: SimProcess, model: DiskLatencyModel = SSD_LATENCY_MODEL) {
    this.process = process
    this.model = model
  }

  /** Draws how many of the unsynced writes survive a crash. */
  drawSurvivorCount(unsyncedCount: number): number {
    if (this.keeps === 'some') return this.process.rng.below(unsyncedCount + 1)
    return this.keeps === 'all' ? unsyncedCount : 0
  }

  /** Draws the duration of one sync. */
  drawSyncUs(): number {
    const { rng } = this.process
    const [from, to] = this.model.fsyncUs
    const us = from + rng.fraction() * (to - from)
    const slowness =
      this.slowness * (rng.chance(this.model.slowShare) ? 1 + (SLOW_SYNC_FACTOR_MAX - 1) * rng.fraction() : 1)
    return Math.min(us * slowness + this.extraUs, SYNC_US_MAX)
  }

  /** Calls `done` when `count` syncs in a row have ended. `done` runs outside the disk's process. */
  afterSync(done: () => void, count = 1): void {
    this.process.kernel.scheduler.after(count * this.drawSyncUs(), () => {
      if (this.#waiting === null) done()
      else this.#waiting.push(done)
    })
  }

  get isHung(): boolean {
    return this.#waiting !== null
  }

  get isHealthy(): boolean {
    const hasSpace = !this.full && (this.space?.freeBytes ?? CAPACITY_BYTES) === CAPACITY_BYTES
    return hasSpace && !this.isHung && this.slowness === 1 && this.extraUs === 0
  }

  /** Lets other software fill the disk, until at most `freeReserves` times the reserve is free. */
  fill(freeReserves: number): void {
    const freeBytes = Math.min(
      this.space?.freeBytes ?? CAPACITY_BYTES,
      Math.floor(freeReserves * RESERVE_BYTES),
    )
    this.space = { freeBytes, reserveBytes: RESERVE_BYTES }
  }

  /** Gives back the space that `fill` has taken. */
  free(): void {
    this.space &&= { freeBytes: CAPACITY_BYTES, reserveBytes: RESERVE_BYTES }
  }

  /** Makes the disk hang: no sync ends until `release`, and none fails. */
  hang(): void {
    this.#waiting ??= []
  }

  /** Ends a hang, and completes the syncs that have waited. */
  release(): void {
    const waiting = this.#waiting ?? []
    this.#waiting = null
    for (const done of waiting) done()
  }
}
