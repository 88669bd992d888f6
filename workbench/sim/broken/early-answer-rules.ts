/** The rules of early answers (docs/internals/chain.md), and how to disable each. */
import type { Replica } from '../../../chain/state.ts'
import type { BreakableRule } from './rule.ts'

export const BREAKABLE_EARLY_ANSWER_RULES = {
  'answers-on-arrival': {
    rule: 'a member answers a write only when it has committed its entry',
    mutant: {
      change: (_: unknown, replica: Replica) => replica.log.last,
      noticed: { story: 'early-answers:' },
    },
  },
  'listens-to-others': {
    rule: 'only the owner of a session may listen to it',
    mutant: { change: 'remove', noticed: { story: 'early-answers:' } },
  },
  'early-answer-of-another-write': {
    rule: 'an early answer ends only the write with its session and number',
    mutant: { change: () => false, noticed: { story: 'a late early answer' } },
  },
  'early-answer-forgets-version': {
    rule: 'a client remembers the version of an early answer for its weak reads',
    mutant: { change: 'remove', noticed: { story: 'a weak read after an early answer' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>
