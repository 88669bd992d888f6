/**
 * The assumed bound on clock drift: the speeds of two machines' clocks differ by less than this fraction.
 * Leases are shortened by it (docs/internals/leases.md).
 */
export const CLOCK_DRIFT_FRACTION_MAX = 0.1

/** Cancels a timer. It may be called more than once. */
export interface TimerHandle {
  cancel(): void
  /**
   * Lets the process exit although this timer is set. Absent on platforms where timers do not keep a process
   * alive.
   */
  unref?(): void
}

/**
 * A clock with timers: real time in production, virtual time in the simulator. Code that uses no other clock
 * runs in both. Callbacks come from the event loop, never from inside these methods.
 */
export interface Timers {
  /** Milliseconds of this process's monotonic clock. */
  nowMs(): number
  after(ms: number, run: () => void): TimerHandle
  every(ms: number, run: () => void): TimerHandle
}

/** The clocks and the event loop of a process, for code that also runs in the simulator. */
export interface EventLoop {
  readonly timers: Timers
  /** Milliseconds since 1970. This clock may jump. */
  wallMs(): number
  /** Calls `run` after the input that has arrived by now has been handled, as `setImmediate` does. */
  nextIteration(run: () => void): void
}
