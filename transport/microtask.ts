/**
 * Calls `run` as soon as the code that is running now has returned, as `queueMicrotask` does.
 *
 * An application's test may replace that function and the global timers by fake ones, which would stop the
 * client. So the client's code uses this function, and imports its timers from `node:timers`.
 */
export function runInMicrotask(run: () => void): void {
  void Promise.resolve().then(run)
}
