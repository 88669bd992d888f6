/**
 * Asking another member costs messages and CPU time, so it must save at least this much time. If all members
 * run on one machine, the saving stays below this limit.
 */
export const SAVED_MS_MIN = 2

/**
 * Whether it is worth asking another member, if that saves `savedMs` of a request that takes `latencyMs`. It
 * must save at least the fraction `shareMin` of that latency.
 */
export const savesEnough = (savedMs: number, latencyMs: number, shareMin: number): boolean =>
  savedMs >= Math.max(SAVED_MS_MIN, shareMin * latencyMs)
