import { setFlagsFromString } from 'node:v8'

/**
 * Memory settings of Node.js for each kind of process. A data server needs short GC pauses. So its young
 * generation is small, is collected without helper threads, and receives all new objects. Coordinators should
 * use little memory, so their heap may grow by only 70 % between collections, not fourfold.
 */
export const NODEJS_MEMORY_FLAGS = {
  server: ['--max-semi-space-size=8', '--no-allocation-site-pretenuring', '--no-parallel-scavenge'],
  coordinator: ['--max-semi-space-size=8', '--heap-growing-percent=70'],
  manager: ['--max-semi-space-size=8', '--heap-growing-percent=70'],
} as const satisfies Record<string, readonly string[]>

/** A server has usually started its threads after this time. */
const THREADS_STARTED_MS = 10_000
const FOURFOLD_GROWTH_PERCENT = 300

/**
 * Lets the heap grow fourfold between two full collections, which is the most that V8 chooses by itself.
 *
 * V8 derives that factor from how fast objects are allocated, but counts buffers towards the limit, too. A
 * server that moves large values allocates many buffers and few objects. It would need a full collection for
 * every few megabytes, which takes half of its CPU time. The heap's own limit still holds.
 */
export function leaveRoomForBuffers(): void {
  const flag = '--heap-growing-percent'
  if (process.execArgv.some((given) => given.startsWith(flag))) return
  // Once a flag has changed, V8 refuses the code cache of Node.js, and each new thread takes twice as long to
  // start. So this waits until the server's threads run.
  setTimeout(() => setFlagsFromString(`${flag}=${FOURFOLD_GROWTH_PERCENT}`), THREADS_STARTED_MS).unref()
}
