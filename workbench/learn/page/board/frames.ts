import type { SimulatedClusterView, SimulationCheckerVerdict } from './view.ts'

/**
 * One recorded moment of a run: what the page displays, and how many of the visitor's actions came before it.
 */
export interface TimeSliderFrame {
  readonly view: SimulatedClusterView
  readonly actions: number
  /** The linearizability checker's verdict at that moment. It is recorded only for guided runs. */
  readonly verdict?: SimulationCheckerVerdict | null
}

const EVERY_MS = 100
const FRAMES_MAX = 8_000

/**
 * The frames of the time slider: one for every tenth of a second, and one for each action. Whenever
 * there are too many, half of the frames are dropped, and the interval doubles.
 */
export class TimeSliderFrameStore {
  /** False if the frames will not be needed, and are therefore not recorded. */
  readonly isRecording: boolean
  #frames: TimeSliderFrame[] = []
  #everyMs = EVERY_MS
  #dueMs = 0

  constructor({ isRecording = true } = {}) {
    this.isRecording = isRecording
  }

  get last(): TimeSliderFrame | null {
    return this.#frames.at(-1) ?? null
  }

  get length(): number {
    return this.#frames.length
  }

  isDue(atMs: number): boolean {
    return this.isRecording && atMs >= this.#dueMs
  }

  add(frame: TimeSliderFrame): void {
    const last = this.last
    if (last?.view === frame.view && last.actions === frame.actions) return
    this.#frames.push(frame)
    this.#dueMs = frame.view.atMs + this.#everyMs
    if (this.#frames.length < FRAMES_MAX) return
    this.#frames = this.#frames.filter((_, i) => i % 2 === 0)
    this.#everyMs *= 2
  }

  /** Discards the frames after this one. */
  cutAfter(frame: TimeSliderFrame): void {
    this.#frames = this.#frames.slice(0, this.#frames.indexOf(frame) + 1)
    this.#dueMs = frame.view.atMs + this.#everyMs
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
