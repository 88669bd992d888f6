import type { TimerHandle, Timers } from '../../../protocol/timers.ts'

export interface UnauthenticatedClientLimits {
  /** The maximum number of unauthenticated connections. A further one closes the oldest. */
  readonly countMax: number
  /** A connection that has not logged in within this time is closed. */
  readonly timeoutMs: number
}

/** Connections that have not logged in yet. Their number is limited, so that they leave room for users. */
export class UnauthenticatedClientLimiter {
  readonly #options: UnauthenticatedClientLimits
  readonly #timers: Timers
  /** The oldest connection comes first. */
  readonly #waiting = new Map<
    object,
    { readonly cutOff: (reason: string) => void; readonly timer: TimerHandle; check?: Promise<unknown> }
  >()

  constructor(options: UnauthenticatedClientLimits, timers: Timers) {
    this.#timers = timers
    this.#options = options
  }

  /** Starts the timer of a connection. `cutOff` closes it: at most once, and never during this call. */
  add(connection: object, cutOff: (reason: string) => void): void {
    const { countMax, timeoutMs } = this.#options
    this.forget(connection)
    const [oldest] = this.#waiting.keys()
    if (this.#waiting.size >= countMax && oldest !== undefined)
      this.#cutOff(oldest, 'too many connections have not logged in')
    const onLate = () => this.#cutOff(connection, `it has not logged in within ${timeoutMs} ms`)
    const timer = this.#timers.after(timeoutMs, () => {
      const check = this.#waiting.get(connection)?.check
      if (check === undefined) onLate()
      else void check.then(onLate, onLate)
    })
    this.#waiting.set(connection, { cutOff, timer })
  }

  /** Lets the timer wait for the check of a password that came in time. A slow server is not the client's fault. */
  waitForCheck(connection: object, check: Promise<unknown>): void {
    const waiting = this.#waiting.get(connection)
    if (waiting !== undefined) waiting.check = check
  }

  /**
   * Lets a connection stay without a login. It still counts, and is closed when it is the oldest of too many.
   */
  stopTimer(connection: object): void {
    this.#waiting.get(connection)?.timer.cancel()
  }

  /** Stops the timer of a connection that has logged in or closed. */
  forget(connection: object): void {
    this.#waiting.get(connection)?.timer.cancel()
    this.#waiting.delete(connection)
  }

  #cutOff(connection: object, reason: string): void {
    const waiting = this.#waiting.get(connection)
    this.forget(connection)
    waiting?.cutOff(reason)
  }
}
