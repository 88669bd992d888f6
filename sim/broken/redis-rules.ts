/** The rules of the Redis listener (REDIS, "Guarantees"), each with the edit that leaves it out. */
import type { BrokenRule } from './rule.ts'

const FOLDER = 'redis'

export const REDIS_RULES = {
  'scan-ignores-moves': {
    rule: 'a scan tells each chain the last move of slots that it knows',
    source: {
      file: `${FOLDER}/keyspace.ts`,
      find: "{ type: 'scan', prefix, after, limit, lastMove }",
      replace: "{ type: 'scan', prefix, after, limit }",
      noticed: { by: 1, within: 40 },
      faults: 'slot-moves',
      redis: true,
    },
  },
  'proxy-reorders': {
    rule: 'a proxy forwards the writes of one connection in one lane',
    source: {
      file: `${FOLDER}/proxy-store.ts`,
      find: 'const lanes = [this.#nextLane++]',
      replace: 'const lanes: number[] = []',
      noticed: { by: 3, within: 100 },
      faults: 'slot-moves,reshape',
      redis: true,
    },
  },
  'silent-subscriber': {
    rule: 'a subscriber that would miss keyspace events is disconnected',
    source: {
      file: `${FOLDER}/keyspace-events.ts`,
      find: 'if (!changes.isSupported || !/[KE]/.test(this.classes)) return',
      replace: "if (reason !== '') return",
      noticed: { by: 3, within: 40 },
      faults: 'operator',
      redis: true,
    },
  },
  'second-read-hides-change': {
    rule: 'a change invalidates the oldest reply that a client may keep',
    source: {
      file: `${FOLDER}/tracking.ts`,
      find: 'Math.min(at, earlier ?? at)',
      replace: 'at',
      noticed: { by: 4, within: 200 },
      redis: true,
    },
  },
  'multi-untracked': {
    rule: 'reads within MULTI are tracked',
    source: {
      file: `${FOLDER}/pipeline.ts`,
      find: 'if (batch.isTracked) this.#track',
      replace: 'if (batch.isTracked && batch.transaction === null) this.#track',
      noticed: { by: 1, within: 20 },
      faults: 'none',
      redis: true,
    },
  },
} as const satisfies Readonly<Record<string, BrokenRule>>
