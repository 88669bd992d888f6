/** The rules of the coordinators' sessions, watches and znodes, and how to disable each. */
import type { BreakableRule } from './rule.ts'

export const BREAKABLE_ZNODE_RULES = {
  'session-of-a-lost-history': {
    rule: 'a session expires if its client has seen a zxid that the ensemble has not reached',
    mutant: { change: () => false, noticed: { profile: 'recovery' } },
  },
  'zxid-falls-back': {
    rule: 'after the zxid has been raised, later entries continue from the raised value',
    mutant: { change: () => 0, noticed: { profile: 'znodes' } },
  },
  'writes-overtake-syncs': {
    rule: 'a write waits for the syncs that its session sent before it',
    mutant: { change: 'remove', noticed: { profile: 'znodes' } },
  },
  'watches-lost-on-the-way': {
    rule: 'a client sets its watches again at a new coordinator before it sends any other request',
    mutant: { change: 'remove', noticed: { story: 'a watch still fires' } },
  },
  'missed-events-not-told': {
    rule: 'a client that sets its watches again gets the events that it has missed',
    mutant: { change: () => null, noticed: { profile: 'znodes' } },
  },
  'gap-of-a-session': {
    rule: 'a write of a session takes effect only after the write that was sent before it',
    mutant: { change: 'remove', noticed: { profile: 'znodes' } },
  },
  'watch-after-reply': {
    rule: 'a watch event is sent before any reply that reflects its change',
    mutant: {
      change: (real: () => void) => void Promise.resolve().then(real),
      noticed: { profile: 'znodes' },
    },
  },
  'ephemerals-survive': {
    rule: 'ephemeral znodes are deleted with their session',
    mutant: { change: 'remove', noticed: { profile: 'znodes' } },
  },
  'session-taken-back': {
    rule: 'a connection that has lost its session does not get it back',
    mutant: { change: 'remove', noticed: { story: 'a connection that lost the session' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>
