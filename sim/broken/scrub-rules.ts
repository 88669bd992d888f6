/** The rules of scrubs (docs/architecture/damage.md), and how to disable each. */

import type { BreakableRule } from './rule.ts'

export const BREAKABLE_SCRUB_RULES = {
  'scrub-at-any-position': {
    rule: 'all members read a range of a scrub at the same position of the log',
    mutant: { change: () => true, noticed: { profile: 'damage' } },
  },
  'scrub-skips-absent-member': {
    rule: 'a scrub is repeated when a member returns that has missed it',
    mutant: { change: () => false, noticed: { story: 'a member that was down during a scrub' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>
