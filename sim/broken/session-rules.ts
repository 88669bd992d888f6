/** The rules of a change of the session timeout (ARCHITECTURE §5), each with the edit that leaves it out. */
import type { BrokenRule } from './rule.ts'

export const SESSION_RULES = {
  'move-keeps-lease': {
    rule: 'a server gives up its lease before its registration moves to another session',
    source: {
      file: 'server/membership/session-change.ts',
      find: "  server.dropLease('stays admitted')\n",
      replace: '',
      noticed: { by: 7, within: 60 },
      faults: 'session-timeout',
    },
  },
  'move-renews-lease': {
    rule: 'renewals of the old session give no lease while the registration is about to move',
    source: {
      file: 'server/membership/membership.ts',
      find: "    if (incarnation.change === 'without lease') return\n",
      replace: '',
      noticed: { by: 16, within: 60 },
      faults: 'session-timeout',
    },
  },
  'move-keeps-delegations': {
    rule: 'a server waits for its delegations before its registration moves to another session',
    source: {
      file: 'server/membership/session-change.ts',
      find: 'server.isDelegating === true',
      replace: 'server.isDelegating === undefined',
      noticed: { by: 16, within: 60 },
      faults: 'session-timeout',
    },
  },
} as const satisfies Readonly<Record<string, BrokenRule>>
