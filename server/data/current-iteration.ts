import type { DataServerEnvironment } from './environment.ts'
import type { ReplicaHost } from './hosting/replica-host.ts'

/** No new background work starts once flushing the replicas has taken this long in an iteration. */
const BACKGROUND_MS = 10

/** Collects the work that `ServerIterationDriver` does at the end of this iteration of the event loop. */
export class CurrentIteration {
  readonly #environment: DataServerEnvironment
  readonly #end: () => void
  /** The replicas to flush at the end of this iteration. */
  #toFlush: ReplicaHost[] = []
  #isScheduled = false
  #flushingSinceMs = 0

  /** @param end - does the collected work at the end of an iteration. */
  constructor(environment: DataServerEnvironment, end: () => void) {
    this.#environment = environment
    this.#end = end
  }

  /** Schedules a replica's `flush` for the end of this iteration. Call it only once before that flush. */
  scheduleFlush(host: ReplicaHost): void {
    this.#toFlush.push(host)
    this.schedule()
  }

  /**
   * Whether this event loop iteration still has time for background work, such as deleting expired keys. If
   * not, the replica postpones that work to the next iteration (`BaseHost.mayWork`).
   *
   * Background work has this time limit of its own, and does not use the fair scheduler. Among a
   * thousand connections, the scheduler would give it a thousandth of the time. Clients could then write
   * keys faster than the background work deletes them.
   */
  get hasTime(): boolean {
    return this.#environment.clock.nowMs() - this.#flushingSinceMs < BACKGROUND_MS
  }

  /** Makes sure that the driver runs at the end of this iteration, even if no replica had an event. */
  schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#environment.atIterationEnd(this.#end)
  }

  // Methods for the driver.

  get hasReplicasToFlush(): boolean {
    return this.#toFlush.length > 0
  }

  takeReplicasToFlush(): readonly ReplicaHost[] {
    const toFlush = this.#toFlush
    this.#toFlush = []
    return toFlush
  }

  /** Notes that all input has been handled. From now on, `schedule` asks for a further iteration. */
  endInput(): void {
    this.#isScheduled = false
  }

  /** Notes that the replicas are about to be flushed. `hasTime` counts from now. */
  beginFlushing(): void {
    this.#flushingSinceMs = this.#environment.clock.nowMs()
  }
}
