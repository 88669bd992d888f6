import type { TimerHandle, Timers } from '../../../protocol/timers.ts'
import { connectionCountsOf } from '../../../transport/connection-counts.ts'

export interface UnauthenticatedClientLimits {
  /** The maximum number of unauthenticated connections. A further one closes the oldest. */
  readonly countMax: number
  /** A connection that has not logged in within this time is closed. */
  readonly timeoutMs: number
}

/** Limits the number and the age of connections that have not logged in, so that users still find room. */
export class UnauthenticatedClientLimiter {
  readonly #limits: UnauthenticatedClientLimits
  readonly #timers: Timers
  /** The oldest connection comes first. */
  readonly #waiting = new Map<
    object,
    {
      readonly close: (reason: string) => void
      readonly timer: TimerHandle
      passwordCheck?: Promise<unknown>
    }
  >()

  constructor(limits: UnauthenticatedClientLimits, timers: Timers) {
    this.#timers = timers
    this.#limits = limits
  }

  /** Starts the login timer of a connection. `close` is called at most once, and never during this call. */
  add(connection: object, close: (reason: string) => void): void {
    const { countMax, timeoutMs } = this.#limits
    this.forget(connection)
    const [oldest] = this.#waiting.keys()
    if (this.#waiting.size >= countMax && oldest !== undefined) {
      connectionCountsOf('redis').refused.limit++
      this.#close(oldest, 'too many connections have not logged in')
    }
    const onTimeout = () => this.#close(connection, `it has not logged in within ${timeoutMs} ms`)
    const timer = this.#timers.after(timeoutMs, () => {
      const passwordCheck = this.#waiting.get(connection)?.passwordCheck
      if (passwordCheck === undefined) onTimeout()
      else void passwordCheck.then(onTimeout, onTimeout)
    })
    this.#waiting.set(connection, { close, timer })
  }

  /** Delays the timeout until `passwordCheck` ends, so that a slow server does not fail a timely login. */
  waitForCheck(connection: object, passwordCheck: Promise<unknown>): void {
    const waiting = this.#waiting.get(connection)
    if (waiting !== undefined) waiting.passwordCheck = passwordCheck
  }

  /** Lets a connection stay without a login. It still counts against `countMax`. */
  stopTimer(connection: object): void {
    this.#waiting.get(connection)?.timer.cancel()
  }

  /** Stops counting and timing a connection that has logged in or closed. */
  forget(connection: object): void {
    this.#waiting.get(connection)?.timer.cancel()
    this.#waiting.delete(connection)
  }

  #close(connection: object, reason: string): void {
    const waiting = this.#waiting.get(connection)
    this.forget(connection)
    waiting?.close(reason)
  }
}
