/**
 * Helpers for the test applications: the port to connect to, and a pause in which the test may kill a server.
 */
import { once } from 'node:events'

export const port = Number(process.env.REDIS_PORT)

/** Tells the test that half of the work is done, and waits until it says "go on". */
export async function half() {
  console.log('half')
  await once(process.stdin, 'data')
}

/** Prints the results of an application, and ends the process with all its connections. */
export function report(seen) {
  console.log(JSON.stringify(seen))
  process.exit(0)
}
