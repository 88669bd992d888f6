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
