/** The rules that keep a chain going (docs/architecture/health.md), and how to disable each. */
import type { BrokenRule } from './rule.ts'

export const HEALTH_RULES = {
  'hung-member-stays': {
    rule: 'a member whose disk hangs has to leave',
    mutant: { change: 'remove', noticed: { seed: 13, faults: 'hung-disk' } },
  },
} as const satisfies Readonly<Record<string, BrokenRule>>
