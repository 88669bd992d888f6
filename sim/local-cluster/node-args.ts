/**
 * Memory settings of Node.js for each kind of process (OPERATIONS, "Options of Node.js"). A data server wants
 * short pauses: a small young generation, which it collects without waiting for other threads, and in which
 * all objects begin. Coordinators should fit beside everything else, so their memory may grow by 70 % before
 * it is collected, not fourfold.
 */
export const NODE_ARGS = {
  server: ['--max-semi-space-size=8', '--no-allocation-site-pretenuring', '--no-parallel-scavenge'],
  coordinator: ['--max-semi-space-size=8', '--heap-growing-percent=70'],
  manager: ['--max-semi-space-size=8', '--heap-growing-percent=70'],
} as const satisfies Record<string, readonly string[]>
