/** The rules for a machine that was suspended (docs/internals/leases.md), and how to disable each. */
import type { BreakableRule } from './rule.ts'

export const BREAKABLE_MACHINE_SUSPEND_RULES = {
  'lease-survives-suspension': {
    rule: 'a server gives up its lease when its machine was suspended',
    mutant: { change: 'remove', noticed: { profile: 'reads' } },
  },
  'renewal-survives-suspension': {
    rule: 'a renewal that was sent before a suspension gives no lease',
    mutant: { change: () => false, noticed: { story: 'a machine is suspended while' } },
  },
  'cache-survives-suspension': {
    rule: 'a client empties its cache when its machine was suspended',
    mutant: {
      change: 'remove',
      noticed: { story: 'a mirror does not answer after its machine was suspended' },
    },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>
