/**
 * The rules of delegations, and how to disable each. A delegation lets a client answer reads of one key from
 * its cache for a limited time (docs/internals/mirrors.md).
 */
import type { BreakableRule } from './rule.ts'

export const BREAKABLE_CLIENT_CACHE_RULES = {
  'write-does-not-wait': {
    rule: 'a write commits only when clients no longer answer reads of its key by themselves',
    mutant: { change: 'remove', noticed: { story: 'delegations-of-a-yielding-head' } },
  },
  'dirty-key-delegated': {
    rule: 'a replica delegates no key that an uncommitted entry writes',
    mutant: { change: 'remove', noticed: { story: 'delegations-and-write-order' } },
  },
  'recall-ignored': {
    rule: 'a client forgets a key before it returns the delegation',
    mutant: { change: 'remove', noticed: { profile: 'mirrors' } },
  },
  'lost-recall-forgotten': {
    rule: 'a client extends no delegation after a recall was lost',
    mutant: { change: () => true, noticed: { profile: 'mirrors' } },
  },
  'recall-inside-the-log': {
    rule: 'the head recalls a key before it appends a write of it',
    mutant: { change: () => true, noticed: { profile: 'mirrors' } },
  },
  'any-member-delegates': {
    rule: 'only the head delegates',
    mutant: { change: 'remove', noticed: { story: 'delegations:' } },
  },
  'readers-starve-writes': {
    rule: 'a key gets no delegation while a write of it is held',
    mutant: { change: 'remove', noticed: { story: 'delegations:' } },
  },
  'script-chases-delegations': {
    rule: 'no key gets a delegation while a script is held for the second time',
    mutant: { change: 'remove', noticed: { story: 'a script that writes another' } },
  },
  'handover-waits-for-caches': {
    rule: 'a head asks to hand slots over only when no client caches their keys',
    mutant: { change: 'remove', noticed: { story: 'a move of slots is handed over only' } },
  },
  'held-write-fills-window': {
    rule: 'a held write takes no room in the send window of its client',
    mutant: { change: 'remove', noticed: { story: 'a large write that the head holds' } },
  },
  'abandoned-write-overtakes': {
    rule: 'the head drops a held write that its client has given up',
    mutant: { change: () => false, noticed: { story: 'a held write that its client has given up' } },
  },
  'held-write-blocks-session': {
    rule: 'a client settles a held write before later writes use up the request numbers of its session',
    mutant: { change: () => false, noticed: { story: 'a write that the head holds' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>
