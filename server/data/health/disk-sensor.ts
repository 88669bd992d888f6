/**
 * Measures a server's syncs, and decides when to make one only to test the disk (a probe sync). The age of a
 * running sync is counted in ticks, so a pause of the process does not make the disk look hung.
 */
import { HEALTH_LIMITS } from './limits.ts'
import { RecentDurationSamples } from './recent-samples.ts'

export interface DiskSensorTick {
  /** The time since the last tick, without a long pause of the process. */
  readonly stepMs: number
  /** Whether the server is in no chain. */
  readonly isSpare: boolean
  /**
   * Whether a store or a configuration is being written. Such a write may take long on a healthy disk, so it
   * is not measured. If writing goes on for two ticks, probe syncs test the disk instead.
   */
  readonly isWriting: boolean
}

/** The number of samples kept. A sample is the mean of one tick's syncs, so a burst counts once per tick. */
const SAMPLES = 7
/** A running sync counts for `syncMs` from this age on. A younger one may be a single spike. */
const REPORTED_AGE_MS_MIN = 1000

export class DiskSensor {
  readonly #samples = new RecentDurationSamples(SAMPLES)
  /** The syncs that are running. The age is null until their first tick. */
  readonly #running = new Set<{ ageMs: number | null }>()
  /** The number and the total duration of the syncs that have ended since the last tick. */
  #endedCount = 0
  #endedMs = 0
  /** The time since a sync last ran. It begins high, so that a spare tests its disk at its start. */
  #unusedMs = Number.POSITIVE_INFINITY
  #wasWriting = false
  /** Whether the disk has been slow. Only quick syncs while the server is in a chain reset this. */
  #wasSlow = false

  /**
   * Notes the start of a sync.
   * @returns the function to call with its duration when it has ended, or with null if that duration says
   * nothing about the disk.
   */
  onSync(): (tookMs: number | null) => void {
    const sync = { ageMs: null }
    this.#running.add(sync)
    return (tookMs) => {
      this.#running.delete(sync)
      if (tookMs === null) return
      this.#endedCount++
      this.#endedMs += tookMs
    }
  }

  /** @returns whether the caller must begin a probe sync now. */
  onTick({ stepMs, isSpare, isWriting }: DiskSensorTick): boolean {
    for (const sync of this.#running) sync.ageMs = sync.ageMs === null ? 0 : sync.ageMs + stepMs
    this.#unusedMs = this.#endedCount + this.#running.size > 0 ? 0 : this.#unusedMs + stepMs
    if (this.#endedCount > 0) this.#samples.add(this.#endedMs / this.#endedCount)
    this.#endedCount = 0
    this.#endedMs = 0

    const isSlow = this.syncMs >= HEALTH_LIMITS.slowSyncMs
    if (isSlow || !isSpare) this.#wasSlow = isSlow
    const isSuspect =
      this.#wasSlow || this.#samples.newest >= HEALTH_LIMITS.slowSyncMs || (isWriting && this.#wasWriting)
    this.#wasWriting = isWriting
    if (isSuspect) return this.#unusedMs >= HEALTH_LIMITS.diskProbeEveryMs
    return isSpare && this.#unusedMs >= HEALTH_LIMITS.spareDiskProbeEveryMs
  }

  /** The age of the oldest running sync, or 0 if none runs. */
  get runningMs(): number {
    let oldestMs = 0
    for (const { ageMs } of this.#running) oldestMs = Math.max(oldestMs, ageMs ?? 0)
    return oldestMs
  }

  /** The typical duration of recent syncs, or the age of a running one if that is more. */
  get syncMs(): number {
    const { runningMs } = this
    return Math.max(this.#samples.median, runningMs >= REPORTED_AGE_MS_MIN ? runningMs : 0)
  }
}
