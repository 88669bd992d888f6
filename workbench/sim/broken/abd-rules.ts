/** The rules of ABD, and how to disable each. The stories are in test/workbench/protocols/abd. */
import type { Key } from '../../../protocol/ids.ts'
import type { AbdState } from '../../protocols/abd/core/state.ts'
import type { RegisterStore } from '../../protocols/leaderless/register-store.ts'
import type { BreakableRule } from './rule.ts'

export const BREAKABLE_ABD_RULES = {
  'abd-skips-write-back': {
    rule: 'an ABD read writes its value back unless a majority has returned it',
    mutant: { change: () => false, noticed: { story: 'ABD: a read writes back' } },
  },
  'abd-acks-before-sync': {
    rule: 'an ABD member acknowledges only what it has synced',
    mutant: { change: () => 0, noticed: { story: 'ABD: an ack waits for the sync' } },
  },
  'abd-shows-unsynced': {
    rule: 'an ABD member answers a query only with what it has synced',
    mutant: {
      change: (_: never, registers: RegisterStore, key: Key) => registers.newest(key),
      noticed: { story: 'ABD: a query sees only what is synced' },
    },
  },
  'abd-gives-counter-twice': {
    rule: 'an ABD member never assigns the same counter to two writes of a key',
    mutant: {
      change: (_: never, abd: AbdState, key: Key) => abd.registers.synced(key).tag,
      noticed: { story: 'ABD: a member never assigns the same counter twice' },
    },
  },
  'abd-tag-without-incarnation': {
    rule: 'an ABD tag names the incarnation of its writer',
    mutant: { change: () => 0, noticed: { story: 'ABD: a tag names the incarnation' } },
  },
  'abd-repeats-put': {
    rule: 'an ABD write that has a tag never fails definitely, so that no client repeats it',
    mutant: { change: () => false, noticed: { story: 'ABD: a put is never repeated' } },
  },
  'abd-answers-without-its-disk': {
    rule: 'an ABD member that has lost its disk answers nobody',
    mutant: { change: () => true, noticed: { story: 'ABD: a member without its disk' } },
  },
  'abd-counts-old-reply': {
    rule: 'a reply counts only for the incarnation of the ABD member that has asked',
    mutant: { change: 'remove', noticed: { story: 'ABD: a reply to an earlier incarnation' } },
  },
  'abd-shares-old-answer': {
    rule: 'ABD reads share an operation only if their member has synced nothing in between',
    mutant: { change: 'remove', noticed: { story: 'ABD: a read shares no answer' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>
