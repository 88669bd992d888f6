/** The rules of delegations (ARCHITECTURE §3.3), each with the edit that leaves it out. */
import type { BrokenRule } from './rule.ts'

export const DELEGATION_RULES = {
  'write-does-not-wait': {
    rule: 'a write commits only when clients no longer answer reads of its key by themselves',
    source: {
      file: 'chain/client-caches/delegation-table.ts',
      find: 'if (this.#awaited.size > 0) for',
      replace: 'if (this.#awaited.size > 1e9) for',
      noticed: { by: 14, within: 60 },
    },
  },
  'dirty-key-delegated': {
    rule: 'a replica delegates no key that an uncommitted entry writes',
    source: {
      file: 'chain/client-caches/delegations.ts',
      find: 'log.isDirty(key) || ',
      replace: '',
      noticed: { by: 8, within: 60 },
    },
  },
  'recall-ignored': {
    rule: 'a client forgets a key before it returns the delegation',
    source: {
      file: 'client/core/delegated-reads.ts',
      find: '  state.cache?.take(key)\n',
      replace: '',
      noticed: { by: 8, within: 60 },
    },
  },
  'lost-recall-forgotten': {
    rule: 'a client prolongs no delegation after a recall was lost',
    source: {
      file: 'client/core/delegated-reads.ts',
      find: ' && known.recalls === recalls',
      replace: '',
      noticed: { by: 57, within: 400 },
    },
  },
  'restart-forgets-delegations': {
    rule: 'a restarted server waits for the delegations of its earlier incarnation before it registers',
    source: {
      file: 'server/data-server.ts',
      find: 'ports.memory?.delegated === true',
      replace: 'ports.memory?.delegated === undefined',
      noticed: { by: 118, within: 400 },
      faults: 'crash',
    },
  },
} as const satisfies Readonly<Record<string, BrokenRule>>
