import type { DataServerEnvironment } from './environment.ts'
import type { ReplicaHost } from './hosting/replica-host.ts'

/** No new background work starts once flushing the replicas has taken this long in an iteration. */
const BACKGROUND_MS = 10

/** Collects the work that `ServerIterationDriver` does at the end of this iteration of the event loop. */
export class CurrentIteration {
  readonly #environment: DataServerEnvironment
  readonly #end: () => void
  /** The replicas that had events in this iteration. */
  #touched: ReplicaHost[] = []
  #isScheduled = false
  #flushingSinceMs = 0

  constructor(environment: DataServerEnvironment, end: () => void) {
    this.#environment = environment
    this.#end = end
  }

  /**
   * Marks a replica to be flushed at the end of this iteration. Call it at most once per replica and
   * iteration.
   */
  touch(hosted: ReplicaHost): void {
    this.#touched.push(hosted)
    this.schedule()
  }

  /**
   * Whether this event loop iteration still has time for background work, such as deleting expired keys. If
   * not, the replica that asks goes first in the next iteration.
   *
   * Background work has this time limit of its own, and does not use the fair scheduler. There, among a
   * thousand connections, it would get a thousandth of the time. Clients could then write keys faster than
   * the background work deletes them.
   */
  get hasTime(): boolean {
    return this.#environment.clock.nowMs() - this.#flushingSinceMs < BACKGROUND_MS
  }

  /** Makes sure that `end` runs at the end of this event loop iteration, even if no replica had an event. */
  schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#environment.atIterationEnd(this.#end)
  }

  // Methods for the driver.

  get hasTouched(): boolean {
    return this.#touched.length > 0
  }

  takeTouched(): readonly ReplicaHost[] {
    const touched = this.#touched
    this.#touched = []
    return touched
  }

  /** Notes that all input has been handled. From now on, `schedule` asks for a further iteration. */
  endInput(): void {
    this.#isScheduled = false
  }

  /** Starts the time for background work. */
  beginFlushing(): void {
    this.#flushingSinceMs = this.#environment.clock.nowMs()
  }
}
