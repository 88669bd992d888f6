/**
 * Waits until the promise queue is empty. A scan chains more promises than the scheduler waits for by
 * default, and must not continue in a process that has crashed meanwhile. This works because Node.js runs a
 * `nextTick` that a promise requested only after all promise callbacks.
 */
export async function settlePromises(): Promise<void> {
  await null
  await new Promise((resolve) => process.nextTick(resolve))
}
