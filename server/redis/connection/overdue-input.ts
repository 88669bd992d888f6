/** Tells which requests of a connection have waited too long behind other clients (`scheduler.ts`). */
import { BEHIND_OTHERS_MS_MAX, type ClientWorkScheduler, type WorkQueue } from '../../data/scheduler.ts'
import type { ConnectionInputOffsets } from './refused-writes.ts'

/** Arrival times are rounded up to a multiple of this, which bounds the number of marks. */
const RESOLUTION_MS = 50

/**
 * While the server is behind, a slow round trip of an earlier request has waited for other clients too, at
 * this server or along the chain. So its time counts beyond the first bound, and for at most the second. Many
 * quick round trips are the connection's own backlog, and a single long one may be a held write.
 */
const ROUND_TRIP_UNCOUNTED_MS = 250
const ROUND_TRIP_COUNTED_MS_MAX = 650
/** A server that forwards its writes to an overloaded head is itself behind only now and then. */
const RECENTLY_BEHIND_MS = 1_000

/** The input up to `untilByte` had arrived when `#waitedMs` had this value. */
interface Mark {
  readonly untilByte: number
  readonly waitedMs: number
}

export class OverdueInput {
  readonly #input: ConnectionInputOffsets
  readonly #queue: Pick<WorkQueue, 'waitedMs'>
  readonly #scheduler: Pick<ClientWorkScheduler, 'clockMs' | 'wasBehindSince'>
  /** The marks of the input that is not overdue yet, oldest first. The newest input has none. */
  readonly #marks: Mark[] = []
  /** The value of `#waitedMs` when the newest input arrived. */
  #newestWaitedMs = 0
  #overdueUntilByte = 0
  /** The time when the connection began to wait for an outcome, or null if it does not. */
  #awaitsOutcomeSinceMs: number | null = null
  /** The counted time of the round trips that have ended. */
  #roundTripsMs = 0

  constructor(
    input: ConnectionInputOffsets,
    queue: Pick<WorkQueue, 'waitedMs'>,
    scheduler: Pick<ClientWorkScheduler, 'clockMs' | 'wasBehindSince'>,
  ) {
    this.#input = input
    this.#queue = queue
    this.#scheduler = scheduler
  }

  /** The total time for which the connection has waited behind other clients. */
  get #waitedMs(): number {
    return this.#queue.waitedMs + this.#roundTripsMs + this.#presentRoundTripMs
  }

  get #presentRoundTripMs(): number {
    if (this.#awaitsOutcomeSinceMs === null) return 0
    if (!this.#scheduler.wasBehindSince(this.#awaitsOutcomeSinceMs - RECENTLY_BEHIND_MS)) return 0
    const slowMs = this.#scheduler.clockMs() - this.#awaitsOutcomeSinceMs - ROUND_TRIP_UNCOUNTED_MS
    return Math.min(ROUND_TRIP_COUNTED_MS_MAX, Math.max(0, slowMs))
  }

  /** Whether no request can be taken before an earlier one has its outcome, which then wakes the queue. */
  get awaitsOutcome(): boolean {
    return this.#awaitsOutcomeSinceMs !== null
  }

  beginAwaitingOutcome(): void {
    this.#awaitsOutcomeSinceMs = this.#scheduler.clockMs()
  }

  endAwaitingOutcome(): void {
    this.#roundTripsMs += this.#presentRoundTripMs
    this.#awaitsOutcomeSinceMs = null
  }

  /** Call it before more bytes are added to the input. */
  beforeArrival(): void {
    const waitedMs = Math.ceil(this.#waitedMs / RESOLUTION_MS) * RESOLUTION_MS
    if (waitedMs === this.#newestWaitedMs) return
    this.#marks.push({ untilByte: this.#input.receivedBytes, waitedMs: this.#newestWaitedMs })
    this.#newestWaitedMs = waitedMs
  }

  /** Finds the input that has become overdue. Call it when a run of the queue begins. */
  update(): void {
    this.endAwaitingOutcome()
    const dueMs = this.#waitedMs - BEHIND_OTHERS_MS_MAX
    for (let mark = this.#marks[0]; mark !== undefined && mark.waitedMs <= dueMs; mark = this.#marks[0]) {
      this.#overdueUntilByte = Math.max(this.#overdueUntilByte, mark.untilByte)
      this.#marks.shift()
    }
    if (this.#newestWaitedMs <= dueMs) this.includeAllInput()
  }

  /** Lets all requests that have arrived count as overdue. */
  includeAllInput(): void {
    this.#overdueUntilByte = this.#input.receivedBytes
  }

  /** Whether the request that the connection has taken last is overdue. */
  get hasCurrentRequest(): boolean {
    return this.#input.takenBytes <= this.#overdueUntilByte
  }

  /** Whether the next request of the input may be overdue. */
  get mayHaveNextRequest(): boolean {
    return this.#input.takenBytes < this.#overdueUntilByte
  }
}
