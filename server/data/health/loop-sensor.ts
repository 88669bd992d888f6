/**
 * Measures how late the event loop runs a timer, and how much CPU time the process uses. If the process works
 * hard, the lateness is called *load*. If it does almost nothing, the lateness is called *lag*: it shows that
 * the machine does not let the process run.
 */
import { HEALTH_LIMITS } from './limits.ts'
import { RecentDurationSamples } from './recent-samples.ts'

/** The monotonic clock, and the CPU time that the process has used so far. */
export interface ClockAndCpuTime {
  readonly nowMs: number
  readonly cpuMs: number
  /** The time in which the event loop has had work so far, whether or not the machine let it run. */
  readonly activeMs?: number
}

/** Lag and load are the medians of this many samples. */
const SAMPLES = 5
const SAMPLE_EVERY_MS = 200
/** A tick that comes slightly early still takes its sample. */
const SAMPLE_GAP_MS_MIN = 0.9 * SAMPLE_EVERY_MS
/**
 * The delays of the measuring timer, which are used in turn. The server's regular ticks could miss a periodic
 * stall. For example, under a CPU quota with a period of 100 ms, every tick may run on time.
 */
const DELAYS_MS = [15, 35, 55]
/** `isBusy` is decided from the CPU share over this much time. */
const CPU_WINDOW_MS = 1000
/**
 * The estimate of the CPU share that the process can get.
 * - Only a window in which the event loop is active for `activeShareMin` of the time shows a limit.
 * - The estimate grows by the factor `growth` after each other window, until the limit shows again.
 * - It stays above `min`, so that a head never paces a few mirrors.
 */
const AVAILABLE_CPU = { activeShareMin: 0.5, growth: 1.05, min: 0.1 } as const

export class EventLoopSensor {
  readonly #lags = new RecentDurationSamples(SAMPLES)
  readonly #loads = new RecentDurationSamples(SAMPLES)
  #sampleCount = 0
  #sampledAtMs = Number.NEGATIVE_INFINITY
  /** The start of the present window in which the CPU share is measured. */
  #windowStart: ClockAndCpuTime | null = null
  #isBusy = false
  /** The share of the last window in which the event loop was active. */
  activeShare = 0
  /** The share of a CPU core that the process can get, up to 1. It is less under a quota, or among others. */
  availableCpuShare = 1
  /** The share of a core that the process got while it was active in the last window, or 1 if that is unknown. */
  #lastGrantedShare = 1

  /** @returns the delay of a timer that the caller must start now, or null if no sample is due. */
  onTick(nowMs: number): number | null {
    if (nowMs - this.#sampledAtMs < SAMPLE_GAP_MS_MIN) return null
    this.#sampledAtMs = nowMs
    return DELAYS_MS[this.#sampleCount++ % DELAYS_MS.length] ?? null
  }

  /**
   * Handles a timer that was started at `began`, and has run at `ended`.
   *
   * @param hadLongWork - whether long work has held the event loop meanwhile.
   */
  onTimer(delayMs: number, began: ClockAndCpuTime, ended: ClockAndCpuTime, hadLongWork = false): void {
    const { idleCpuShare, starvedCpuShare } = HEALTH_LIMITS
    const isIdle = cpuShare(began, ended) < (hadLongWork ? starvedCpuShare : idleCpuShare)
    const lateMs = Math.max(0, ended.nowMs - began.nowMs - delayMs)
    this.#lags.add(isIdle ? lateMs : 0)
    this.#loads.add(isIdle ? 0 : lateMs)
    this.#windowStart ??= began
    if (ended.nowMs - this.#windowStart.nowMs < CPU_WINDOW_MS) return
    this.#isBusy =
      cpuShare(this.#windowStart, ended) >=
      (this.#isBusy ? HEALTH_LIMITS.calmCpuShare : HEALTH_LIMITS.busyCpuShare)
    this.#estimateAvailableCpu(this.#windowStart, ended)
    this.#windowStart = ended
  }

  #estimateAvailableCpu(from: ClockAndCpuTime, to: ClockAndCpuTime): void {
    const { activeShareMin, growth, min } = AVAILABLE_CPU
    this.activeShare = ((to.activeMs ?? 0) - (from.activeMs ?? 0)) / (to.nowMs - from.nowMs)
    const grantedShare = this.activeShare < activeShareMin ? 1 : cpuShare(from, to) / this.activeShare
    // Two windows must agree, because a single one may contain a pause of the process.
    const limit = Math.max(min, grantedShare, this.#lastGrantedShare)
    this.availableCpuShare = Math.min(1, limit, this.availableCpuShare * growth)
    this.#lastGrantedShare = grantedShare
  }

  /** The median lateness of the timer. A sample counts as 0 unless the process was nearly idle. */
  get lagMs(): number {
    return this.#lags.median
  }

  /** The median lateness of the timer. A sample counts as 0 unless the process was working. */
  get loadMs(): number {
    return this.#loads.median
  }

  get isBusy(): boolean {
    return this.#isBusy
  }
}

const cpuShare = (from: ClockAndCpuTime, to: ClockAndCpuTime): number =>
  (to.cpuMs - from.cpuMs) / (to.nowMs - from.nowMs)
