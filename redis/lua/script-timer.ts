/**
 * The interface for measuring a Lua script's time and interrupting it. Production and the simulator each
 * implement it.
 */
export interface ScriptTimer {
  /** Reads a monotonic clock. It is called very often. */
  nowMs(): number
  /** Returns the CPU time that this thread has used. It may cost some microseconds. */
  cpuMs(): number
  /**
   * Runs `work`, and interrupts it at any point after `ms` milliseconds. An interruption skips `finally`
   * blocks.
   *
   * @returns the result of `work`, or null if it was interrupted.
   */
  runFor(ms: number, work: () => number): number | null
}

/** The approximate interval at which a running script reads the clock. */
const MS_PER_LOOK = 0.1

/**
 * Creates a timer for simulations. Its time advances with each reading, so a script's timeout is
 * deterministic.
 */
export function deterministicScriptTimer(): ScriptTimer {
  let looks = 0
  return { nowMs: () => ++looks * MS_PER_LOOK, cpuMs: () => looks * MS_PER_LOOK, runFor: (_, work) => work() }
}
