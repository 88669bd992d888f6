/**
 * Waits until no promise callback is left to run. The scheduler's default wait is too short for a Redis scan,
 * which chains many promises. The scan would then continue later, perhaps in a process that has crashed.
 *
 * This works because of Node.js's order: a `nextTick` callback that is requested from a promise callback runs
 * after all promise callbacks.
 */
export async function settlePromises(): Promise<void> {
  await null
  await new Promise((resolve) => process.nextTick(resolve))
}
