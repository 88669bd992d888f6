/**
 * The rules of delegations, and how to disable each. A delegation lets a client answer reads of one key from
 * its cache for a limited time (docs/architecture/chain.md).
 */
import type { BreakableRule } from './rule.ts'

export const BREAKABLE_CLIENT_CACHE_RULES = {
  'write-does-not-wait': {
    rule: 'a write commits only when clients no longer answer reads of its key by themselves',
    mutant: { change: 'remove', noticed: { seed: 14 } },
  },
  'dirty-key-delegated': {
    rule: 'a replica delegates no key that an uncommitted entry writes',
    mutant: { change: 'remove', noticed: { seed: 8 } },
  },
  'recall-ignored': {
    rule: 'a client forgets a key before it returns the delegation',
    mutant: { change: 'remove', noticed: { seed: 8 } },
  },
  'lost-recall-forgotten': {
    rule: 'a client prolongs no delegation after a recall was lost',
    mutant: { change: () => true, noticed: { seed: 160, faults: 'client-pause' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>
