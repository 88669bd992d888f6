import type { TimerHandle } from '../../../protocol/timers.ts'

/** Something that happens at one moment of virtual time. */
class ScheduledEvent implements TimerHandle {
  readonly atUs: number
  /** Orders the events of one moment. */
  readonly order: number
  /** The action, or null once the event has run or was cancelled. */
  run: (() => void) | null

  constructor(atUs: number, order: number, run: () => void) {
    this.atUs = atUs
    this.order = order
    this.run = run
  }

  cancel(): void {
    this.run = null
  }
}

/**
 * The longest chain of promise callbacks that may run after an event, before virtual time advances. A fixed
 * limit is needed, because portable JavaScript cannot tell when no callback is left. A longer chain continues
 * after a later event. That is always the same event for the same seed, so runs stay deterministic.
 */
const PROMISE_CHAIN_MAX = 64

/**
 * Virtual time in whole microseconds, and the queue of events that happen in it. Events of one moment run in
 * the order in which they were scheduled, so a run depends only on its seed. Promise callbacks run between
 * events. Waiting for them costs more than most events, so the scheduler waits only after a call of
 * `expectPromises`.
 */
export class VirtualTimeScheduler {
  #nowUs = 0
  #order = 0
  #hasPromises = false
  #afterPromises: (() => void)[] = []
  /** A binary min-heap. The casts of its elements are safe, because each index is below its length. */
  readonly #heap: ScheduledEvent[] = []
  /** The number of events that have run. */
  count = 0
  /**
   * An optional function that waits until no promise callback is left to run. If null, the scheduler waits
   * for a fixed number of callbacks (`PROMISE_CHAIN_MAX`).
   */
  drainPromises: (() => Promise<void>) | null = null

  get nowUs(): number {
    return this.#nowUs
  }

  /** The number of queued events. It includes cancelled events that were not removed yet. */
  get pending(): number {
    return this.#heap.length
  }

  at(atUs: number, run: () => void): TimerHandle {
    const event = new ScheduledEvent(Math.max(this.#nowUs, Math.round(atUs)), this.#order++, run)
    this.#push(event)
    return event
  }

  after(us: number, run: () => void): TimerHandle {
    return this.at(this.#nowUs + us, run)
  }

  /**
   * Signals that the current event may have settled promises. Their callbacks run before the next event.
   *
   * @param then - is called after those callbacks.
   */
  expectPromises(then?: () => void): void {
    this.#hasPromises = true
    if (then !== undefined) this.#afterPromises.push(then)
  }

  /**
   * Runs the next event. If `hasPromises` is true afterwards, call `runPromises`.
   *
   * @returns false if no event is scheduled up to `untilUs`.
   */
  step(untilUs = Number.POSITIVE_INFINITY): boolean {
    for (;;) {
      const next = this.#heap[0]
      if (next === undefined || next.atUs > untilUs) return false
      this.#pop()
      const { run } = next
      if (run === null) continue
      this.#nowUs = next.atUs
      next.run = null
      this.count++
      run()
      return true
    }
  }

  /**
   * Runs all events of the next `us` microseconds synchronously. Use it only if the simulated code has no
   * promises.
   */
  runFor(us: number): void {
    const untilUs = this.#nowUs + us
    let isOver = false
    this.at(untilUs, () => {
      isOver = true
    })
    while (!isOver && this.step(untilUs));
  }

  get hasPromises(): boolean {
    return this.#hasPromises
  }

  /** Lets the pending promise callbacks run, and then calls the functions given to `expectPromises`. */
  async runPromises(): Promise<void> {
    this.#hasPromises = false
    if (this.drainPromises !== null) await this.drainPromises()
    else for (let hop = 0; hop < PROMISE_CHAIN_MAX; hop++) await null
    if (this.#afterPromises.length > 0) for (const then of this.#afterPromises.splice(0)) then()
  }

  /**
   * Runs all events up to `untilUs` and advances the time to it. Stops early if `stop` returns true after an
   * event.
   */
  async runUntil(untilUs: number, stop: () => boolean = () => false): Promise<void> {
    if (this.#hasPromises) await this.runPromises()
    while (!stop() && this.step(untilUs)) if (this.#hasPromises) await this.runPromises()
    if (!stop()) this.#nowUs = Math.max(this.#nowUs, untilUs)
  }

  /** Advances the time to `untilUs` or to the next event, whichever comes first. No event runs. */
  pass(untilUs: number): void {
    while (this.#heap[0]?.run === null) this.#pop()
    const nextUs = this.#heap[0]?.atUs ?? Number.POSITIVE_INFINITY
    this.#nowUs = Math.max(this.#nowUs, Math.min(untilUs, nextUs))
  }

  #push(event: ScheduledEvent): void {
    const heap = this.#heap
    let i = heap.length
    heap.push(event)
    while (i > 0) {
      const parent = (i - 1) >> 1
      const above = heap[parent] as ScheduledEvent
      if (!isBefore(event, above)) break
      heap[i] = above
      i = parent
    }
    heap[i] = event
  }

  #pop(): void {
    const heap = this.#heap
    const last = heap.pop() as ScheduledEvent
    const size = heap.length
    if (size === 0) return
    let i = 0
    for (;;) {
      let child = 2 * i + 1
      if (child >= size) break
      if (child + 1 < size && isBefore(heap[child + 1] as ScheduledEvent, heap[child] as ScheduledEvent))
        child++
      const below = heap[child] as ScheduledEvent
      if (!isBefore(below, last)) break
      heap[i] = below
      i = child
    }
    heap[i] = last
  }
}

const isBefore = (a: ScheduledEvent, b: ScheduledEvent) =>
  a.atUs < b.atUs || (a.atUs === b.atUs && a.order < b.order)
