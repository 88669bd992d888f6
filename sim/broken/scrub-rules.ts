/** The rules of scrubs (docs/architecture/damage.md), and how to disable each. */

import type { BreakableRule } from './rule.ts'

export const BREAKABLE_SCRUB_RULES = {
  'scrub-at-any-position': {
    rule: 'all members read a range of a scrub at the same position of the log',
    mutant: { change: () => true, noticed: { seed: 43 } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>
