/**
 * The rules by which the manager chooses who leaves (docs/architecture/health.md), and how to disable each.
 */
import type { BrokenRule } from './rule.ts'

export const BLAME_RULES = {
  'slowness-below-two': {
    rule: 'a slow member leaves only if two others go on serving',
    mutant: { change: () => true, noticed: { seed: 12, faults: 'slow-sync' } },
  },
  'last-member-blamed': {
    rule: 'a member is blamed only if another one can carry the chain',
    mutant: { change: () => true, noticed: { seed: 12, faults: 'hung-disk,crash' } },
  },
  'cut-off-member-stays': {
    rule: 'one of two members that cannot reach each other has to leave',
    mutant: { change: () => null, noticed: { seed: 1, faults: 'server-cut' } },
  },
} as const satisfies Readonly<Record<string, BrokenRule>>
