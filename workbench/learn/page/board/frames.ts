import type { SimulatedClusterView, SimulationCheckerVerdict } from './view.ts'

/** One recorded moment of a run. */
export interface TimeSliderFrame {
  readonly view: SimulatedClusterView
  /** The checker's verdict at that moment. Null in a run with a workload, where it would cost too much. */
  readonly verdict: SimulationCheckerVerdict | null
}

const EVERY_MS = 100
const FRAMES_MAX = 8_000

/**
 * The frames of the time slider: one for every tenth of a second, and one for each visible change. Whenever
 * there are too many, half of the frames are dropped, and the interval doubles.
 */
export class TimeSliderFrameStore {
  #frames: TimeSliderFrame[] = []
  #everyMs = EVERY_MS
  #dueMs = 0

  isDue(atMs: number): boolean {
    return atMs >= this.#dueMs
  }

  add(frame: TimeSliderFrame): void {
    if (this.#frames.at(-1)?.view === frame.view) return
    this.#frames.push(frame)
    this.#dueMs = (Math.floor(frame.view.atMs / this.#everyMs) + 1) * this.#everyMs
    if (this.#frames.length < FRAMES_MAX) return
    this.#frames = this.#frames.filter((_, i) => i % 2 === 0)
    this.#everyMs *= 2
  }

  /** The newest frame that is not after this moment, or the first one. */
  at(atMs: number): TimeSliderFrame | null {
    let low = 0
    let high = this.#frames.length - 1
    while (low < high) {
      const middle = (low + high + 1) >> 1
      if ((this.#frames[middle]?.view.atMs ?? 0) <= atMs) low = middle
      else high = middle - 1
    }
    return this.#frames[low] ?? null
  }
}
