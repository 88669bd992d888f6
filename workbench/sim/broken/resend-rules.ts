/** The rules against needless resends on a slow link (docs/internals/server.md), and how to disable each. */
import type { BreakableRule } from './rule.ts'

export const BREAKABLE_RESEND_RULES = {
  'resends-while-waiting': {
    rule: 'a client does not repeat a write that waits on a live connection',
    mutant: { change: () => false, noticed: { story: 'a value that takes seconds' } },
  },
  'relinks-behind-data': {
    rule: 'a neighbour whose messages wait behind data does not count as silent',
    mutant: { change: () => null, noticed: { story: 'a value that takes seconds' } },
  },
  'replicates-repeats': {
    rule: 'a leader does not replicate a pending write again when it is resent',
    mutant: { change: () => null, noticed: { story: 'a leader replicates a write once' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>
