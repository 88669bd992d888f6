/** Divides long work into slices, so that other clients are served in between. */
import type { EventLoop } from '../../../protocol/timers.ts'

const SLICE_MS = 5

/** The work of one listener that waits for its next slice. */
export class Slices {
  readonly loop: EventLoop
  readonly #paused: (() => void)[] = []
  /** Number of the current turn of the event loop. It is only counted while somebody asks for it. */
  #turn = 0
  #isCounting = false

  constructor(loop: EventLoop) {
    this.loop = loop
  }

  /** Lets one piece of work go on in each turn. If all did, others would have to wait for all of them. */
  nextTurn(): Promise<void> {
    return new Promise((resolve) => {
      if (this.#paused.push(resolve) === 1) this.loop.nextIteration(() => this.#resumeOne())
    })
  }

  #resumeOne(): void {
    this.#paused.shift()?.()
    if (this.#paused.length > 0) this.loop.nextIteration(() => this.#resumeOne())
  }

  currentTurn(): number {
    if (!this.#isCounting) {
      this.#isCounting = true
      this.loop.nextIteration(() => {
        this.#isCounting = false
        this.#turn++
      })
    }
    return this.#turn
  }
}

export class Slice {
  readonly #slices: Slices
  #turn = -1
  #endMs = 0

  constructor(slices: Slices) {
    this.#slices = slices
    this.#begin()
  }

  /** Whether it is time to let others work. If so, call `await pause()`. Ask this often. */
  get isOver(): boolean {
    return this.#slices.loop.timers.nowMs() > this.#endMs
  }

  /** Begins a new slice if this is a new turn of the event loop. Several calls in one turn share a slice. */
  startTurn(): void {
    const now = this.#slices.currentTurn()
    if (this.#turn === now) return
    this.#turn = now
    this.#begin()
  }

  async pause(): Promise<void> {
    await this.#slices.nextTurn()
    this.#begin()
  }

  #begin(): void {
    this.#endMs = this.#slices.loop.timers.nowMs() + SLICE_MS
  }
}
