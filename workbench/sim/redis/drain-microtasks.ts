/**
 * Waits until no promise callback is left to run. By default the scheduler runs only a fixed number of them
 * after each event, which is too few for a Redis scan. The scan would then continue later, perhaps in a
 * process that has crashed.
 *
 * This works because Node.js runs a `nextTick` callback that is requested from a promise callback only after
 * all promise callbacks.
 */
export async function drainMicrotasks(): Promise<void> {
  await null
  await new Promise((resolve) => process.nextTick(resolve))
}
