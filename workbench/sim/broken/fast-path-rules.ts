/** The rules of the fast paths of a read, and how to disable each (docs/internals/chain.md). */
import type { BreakableRule } from './rule.ts'

export const BREAKABLE_FAST_PATH_RULES = {
  // The replica.
  'fast-read-without-lease': {
    rule: 'the fast path answers only under a lease',
    mutant: { change: 'remove', noticed: { profile: 'reads' } },
  },
  'fast-read-before-serving': {
    rule: 'the fast path answers only at a member that serves',
    mutant: { change: 'remove', noticed: { story: 'the fast path is closed until' } },
  },
  'fast-read-while-leaving': {
    rule: 'the fast path answers only at a member that is not leaving',
    mutant: { change: 'remove', noticed: { story: 'the fast path is closed at a leaving' } },
  },
  'fast-read-of-damaged-store': {
    rule: 'the fast path does not read a store that is known to be damaged',
    mutant: { change: 'remove', noticed: { story: 'the fast path does not read a damaged' } },
  },
  'fast-read-of-reserved-key': {
    rule: 'the fast path reads only valid keys',
    mutant: { change: 'remove', noticed: { story: 'the fast path shows no reserved' } },
  },
  'fast-read-of-foreign-key': {
    rule: 'the fast path reads only keys of its own chain',
    mutant: { change: 'remove', noticed: { story: 'the fast path shows no key that has moved' } },
  },
  'fast-read-of-moving-key': {
    rule: 'the fast path reads no key that is moving to another chain',
    mutant: { change: 'remove', noticed: { story: 'the fast path shows no key that is being' } },
  },
  'fast-read-away-from-tail': {
    rule: 'the fast path of plain chain replication answers only at the tail',
    mutant: { change: 'remove', noticed: { story: 'the fast path of plain' } },
  },
  'fast-read-of-dirty-key': {
    rule: 'the fast path reads a dirty key only at the tail',
    mutant: { change: 'remove', noticed: { profile: 'reads' } },
  },
  'fast-read-of-expired-key': {
    rule: 'the fast path does not read an expired key',
    mutant: { change: 'remove', noticed: { story: 'the fast path shows no key that is past' } },
  },
  'table-read-of-expired-key': {
    rule: 'the fast path does not copy the record of an expired key',
    mutant: { change: 'remove', noticed: { story: 'the fast path shows no key that is past' } },
  },
  'dirty-key-without-mark': {
    rule: 'a key that is still bytes is found among the dirty keys',
    mutant: { change: 'remove', noticed: { story: 'the fast path shows no dirty key' } },
  },
  'native-get-without-grant': {
    rule: 'a native get on the fast path needs the right to read its keys',
    mutant: { change: 'remove', noticed: { story: 'the fast path needs a grant' } },
  },
  'fast-read-of-unchecked-list': {
    rule: 'the fast path reads a list of keys only if it may read each of them',
    mutant: { change: 'remove', noticed: { story: 'the fast path shows no dirty key' } },
  },
  // The Redis listener.
  'short-read-overtakes': {
    rule: 'a read on the fast path waits for the earlier requests of its connection',
    mutant: { change: 'remove', noticed: { story: 'a short read follows' } },
  },
  'short-read-untracked': {
    rule: 'the reads of a caching Redis client take the usual path',
    mutant: { change: () => false, noticed: { story: 'a short read of a caching' } },
  },
  'get-ignores-modes': {
    rule: 'a GET in a transaction takes the usual path',
    mutant: { change: 'remove', noticed: { story: 'a GET obeys' } },
  },
  'get-without-grant': {
    rule: 'a GET on the fast path needs the right to read its key',
    mutant: { change: 'remove', noticed: { story: 'a short read needs a grant' } },
  },
  // The native client.
  'fast-read-waits-for-ever': {
    rule: 'the state machine takes over a read whose server is silent',
    mutant: { change: 'remove', noticed: { story: 'a read on the fast path is hedged' } },
  },
  'fast-read-forgets-version': {
    rule: 'a client remembers the version that a read on the fast path has shown',
    mutant: { change: 'remove', noticed: { story: 'a later eventual read' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>
