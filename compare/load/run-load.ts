/** Runs one load from this process against a connected target. */
import { setTimeout as sleep } from 'node:timers/promises'
import { Rng } from '../../sim/kernel/rng.ts'
import { OperationStream } from '../workload/operation-stream.ts'
import { Flight, type Slot } from './flight.ts'
import { OpenSchedule } from './open-schedule.ts'
import { Tally } from './tally.ts'
import type { Target } from './target.ts'
import type { Load, LoadResult } from './task.ts'
import { Ticker } from './ticker.ts'

/**
 * How long to wait for operations that are still in flight at the end. `GRACE_MS` counts from the last reply,
 * because a deep queue of large values drains slowly. `GRACE_MS_MAX` limits the total.
 */
const GRACE_MS = 2000
const GRACE_MS_MAX = 15_000
const GRACE_STEP_MS = 5
/**
 * After a failed operation, wait this long before sending the operation that replaces it. Otherwise the load
 * would call a dead store a million times a second.
 */
const AFTER_ERROR_MS = 10
/**
 * The shortest interval at which a fixed-rate load (an open loop) checks for operations that are due. The
 * operating system cannot sleep for a shorter time.
 */
const TICK_MS_MIN = 0.1

/**
 * Sends operations to the store (`target`), first to warm it up and then to measure it. Does not close
 * `target`.
 *
 * @throws if an operation failed and the task does not tolerate errors, or if nothing was answered.
 */
export function runLoad(task: Load, target: Target): Promise<LoadResult> {
  return new LoadRun(task, target).run()
}

class LoadRun {
  readonly #task: Load
  readonly #startMs = performance.now()
  readonly #tally: Tally
  readonly #flight: Flight
  readonly #stream: OperationStream
  readonly #schedule: OpenSchedule | null
  /** Rejects if the run ends early. */
  readonly #broken: Promise<never>
  #break: (error: Error) => void = () => {}
  #isOver = false
  #answered = 0

  constructor(task: Load, target: Target) {
    const { loop, workload, seed } = task
    this.#task = task
    this.#tally = new Tally(this.#startMs + task.warmUpMs, task)
    this.#stream = new OperationStream(workload, new Rng(seed))
    this.#flight = new Flight(target, this.#stream, (slot, error) => this.#onEnd(slot, error))
    this.#schedule = loop.type === 'open' ? new OpenSchedule(loop, this.#startMs, task) : null
    this.#broken = new Promise<never>((_, reject) => {
      this.#break = reject
    })
    this.#broken.catch(() => {}) // avoids an unhandled rejection when nothing awaits it
  }

  async run(): Promise<LoadResult> {
    const { loop, warmUpMs, measureMs } = this.#task
    const ticker =
      loop.type === 'open'
        ? new Ticker(Math.max(TICK_MS_MIN, 1000 / loop.perSecond), () => this.#issueDue(performance.now()))
        : null
    if (loop.type === 'closed') for (let i = 0; i < loop.outstanding; i++) this.#flight.issue(this.#startMs)
    try {
      await this.#until(this.#startMs + warmUpMs)
      const cpuBefore = process.cpuUsage()
      await this.#until(this.#startMs + warmUpMs + measureMs)
      const { user, system } = process.cpuUsage(cpuBefore)
      await Promise.race([this.#broken, this.#drain()])
      return this.#tally.result((user + system) / 1e6, this.#schedule?.summary())
    } finally {
      this.#isOver = true
      await ticker?.stop()
    }
  }

  #until(atMs: number): Promise<void> {
    return Promise.race([this.#broken, sleep(Math.max(0, atMs - performance.now()))])
  }

  /** Issues the due operations of an open loop, up to the limit of operations in flight. */
  #issueDue(nowMs: number): void {
    while (!this.#isOver) {
      const dueMs = this.#schedule?.take(nowMs, this.#flight.inFlight) ?? null
      if (dueMs === null) return
      this.#flight.issue(dueMs)
    }
  }

  #onEnd(slot: Slot, error: string | null): void {
    if (this.#isOver) return
    const nowMs = performance.now()
    const schedule = this.#schedule
    const isCounted = schedule === null ? this.#tally.isIn(nowMs) : schedule.isIn(slot.startedMs)
    if (schedule !== null && isCounted) schedule.ended++
    if (error !== null) return this.#onError(slot, error, nowMs)
    this.#answered++
    this.#tally.completed(nowMs)
    if (isCounted) this.#tally.latency(slot.type, nowMs - slot.startedMs)
    this.#goOn(slot, nowMs)
  }

  #goOn(slot: Slot, nowMs: number): void {
    if (this.#schedule === null && !this.#isOver && !this.#tally.isPast(nowMs))
      return this.#flight.issue(nowMs, slot)
    this.#flight.release(slot)
    this.#issueDue(nowMs)
  }

  #onError(slot: Slot, error: string, nowMs: number): void {
    this.#tally.failed(nowMs, error)
    if (!this.#task.tolerateErrors) this.#fail(`a ${slot.type} failed: ${error}`)
    else if (this.#schedule !== null) this.#flight.release(slot)
    else setTimeout(() => this.#goOn(slot, performance.now()), AFTER_ERROR_MS)
  }

  /**
   * Waits for the operations in flight. An open loop also waits for those that were due but have not begun.
   */
  async #drain(): Promise<void> {
    const schedule = this.#schedule
    const endedMs = performance.now()
    let [answered, answeredMs] = [this.#answered, endedMs]
    while (this.#flight.inFlight > 0 || schedule?.isExhausted === false) {
      const nowMs = performance.now()
      if (nowMs - answeredMs > GRACE_MS || nowMs - endedMs > GRACE_MS_MAX) break
      // Each new reply restarts the timeout, but only in a load without a fixed rate (a closed loop). With a
      // fixed rate, operations that are answered after the timeout count as unanswered.
      if (schedule === null && this.#answered > answered) [answered, answeredMs] = [this.#answered, nowMs]
      await sleep(GRACE_STEP_MS)
    }
    if (schedule !== null) return this.#countUnanswered(schedule)
    if (this.#task.tolerateErrors) return
    const { inFlight } = this.#flight
    if (inFlight > 0)
      this.#fail(`${inFlight} operations had no answer ${GRACE_MS} ms after the last one that had`)
    else if (this.#tally.done === 0) this.#fail('no operation was completed in the measured span')
  }

  /**
   * Records the unanswered operations of an open loop with the time that they have waited so far. Leaving
   * them out would make the latencies look better than they are.
   */
  #countUnanswered(schedule: OpenSchedule): void {
    const nowMs = performance.now()
    for (const { type, startedMs } of this.#flight.busySlots)
      if (schedule.isIn(startedMs)) this.#tally.latency(type, nowMs - startedMs)
    for (let dueMs = schedule.skip(); dueMs !== null; dueMs = schedule.skip())
      if (schedule.isIn(dueMs)) this.#tally.latency(this.#stream.next().type, nowMs - dueMs)
  }

  #fail(what: string): void {
    const { workload, warmUpMs, measureMs } = this.#task
    this.#isOver = true
    this.#break(
      new Error(
        `${workload.name}: ${what} (${this.#answered} operations had succeeded, warm-up included; ${warmUpMs} ms of warm-up, ${measureMs} ms to measure)`,
      ),
    )
  }
}
