/** The port through which scripts are timed and interrupted. */
export interface ScriptTimer {
  /** Reads a monotonic clock. It is called very often. */
  nowMs(): number
  /** Returns the CPU time that this thread has used. It may cost some microseconds. */
  cpuMs(): number
  /**
   * Runs `work`, and interrupts it wherever it is after so many milliseconds. No `finally` block runs then.
   *
   * @returns its result; null if it was interrupted.
   */
  runFor(ms: number, work: () => number): number | null
}

/** Lua looks at the clock about this often. */
const MS_PER_LOOK = 0.1

/** Makes a timer for simulations. Its time passes with each look, so a script ends alike in each run. */
export function countingTimer(): ScriptTimer {
  let looks = 0
  return { nowMs: () => ++looks * MS_PER_LOOK, cpuMs: () => looks * MS_PER_LOOK, runFor: (_, work) => work() }
}
