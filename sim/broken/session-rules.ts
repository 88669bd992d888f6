/** The rules for changing the session timeout (ARCHITECTURE §5), and how to disable each. */
import type { BrokenRule } from './rule.ts'

export const SESSION_RULES = {
  'move-keeps-lease': {
    rule: 'a server gives up its lease before its registration moves to another session',
    mutant: { change: 'remove', noticed: { seed: 7, faults: 'session-timeout' } },
  },
  'move-renews-lease': {
    rule: 'renewals of the old session give no lease while the registration is about to move',
    mutant: { change: 'remove', noticed: { seed: 16, faults: 'session-timeout' } },
  },
  'move-keeps-delegations': {
    rule: 'a server waits for its delegations before its registration moves to another session',
    mutant: { change: 'remove', noticed: { seed: 16, faults: 'session-timeout' } },
  },
} as const satisfies Readonly<Record<string, BrokenRule>>
