/**
 * Waits until every promise that can go on has done so. A scan goes from promise to promise more often than
 * the scheduler waits by itself, and must not go on in a process that has crashed meanwhile. Node.js runs a
 * tick that a promise has asked for only when no promise is left.
 */
export async function settlePromises(): Promise<void> {
  await null
  await new Promise((resolve) => process.nextTick(resolve))
}
