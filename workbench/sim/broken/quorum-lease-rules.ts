/**
 * The rules of quorum leases (docs/internals/other-protocols.md), and how to disable each. A *holder* is a
 * follower with a read lease. The *grantor* is the leader, or former leader, that granted it.
 */
import { CLOCK_DRIFT_BOUND, QUORUM_TIMING } from '../../protocols/quorum/limits.ts'
import type { BreakableRule } from './rule.ts'

export const BREAKABLE_QUORUM_LEASE_RULES = {
  'lease-runs-from-grant': {
    rule: 'a read lease runs from its request, and not from the arrival of its grant',
    mutant: {
      change: (_real: unknown, _raft: unknown, nowMs: number) => nowMs + QUORUM_TIMING.leaseMs,
      noticed: { story: 'a late or repeated grant' },
    },
  },
  'reads-after-read-lease': {
    rule: 'a follower reads by itself only until its read lease ends',
    mutant: { change: () => true, noticed: { profile: 'quorum-leases' } },
  },
  'grant-outlasts-leader-lease': {
    rule: 'a read lease ends within the lease of the leader',
    mutant: { change: () => Number.POSITIVE_INFINITY, noticed: { story: 'a read lease ends within' } },
  },
  'grant-ignores-drift': {
    rule: 'the leader allows for a holder whose clock is slow',
    mutant: {
      change: (real: () => number) => (1 - CLOCK_DRIFT_BOUND) * real(),
      noticed: { story: 'a write waits for a holder that is cut off' },
    },
  },
  'grant-survives-restart': {
    rule: 'a grant counts only for the incarnation that has asked for it',
    mutant: { change: 'remove', noticed: { story: 'a grant from before a restart' } },
  },
  'grant-survives-suspension': {
    rule: 'a request that was sent before a suspension gives no read lease',
    mutant: { change: 'remove', noticed: { story: 'a grant from before a suspension' } },
  },
  'read-lease-survives-suspension': {
    rule: 'a follower gives up its read lease when its machine was suspended',
    mutant: { change: 'remove', noticed: { story: 'a holder gives up its read lease' } },
  },
  'lease-request-is-no-read': {
    rule: 'a request for a read lease counts as a read, so that the leader renews its own lease',
    mutant: { change: 'remove', noticed: { story: 'a holder keeps its lease although' } },
  },
  'grantor-votes': {
    rule: 'a grantor votes for nobody until its last grant has ended',
    mutant: { change: 'remove', noticed: { story: 'a grantor that has stepped down' } },
  },
  'commits-without-holders': {
    rule: 'a leader commits an entry only when every follower that may hold a read lease has it',
    mutant: { change: 'remove', noticed: { profile: 'quorum-leases' } },
  },
  'renews-lagging-holder': {
    rule: 'a leader renews no lease of a follower that has left an entry unconfirmed for a lease’s length',
    mutant: { change: () => false, noticed: { story: 'a holder whose disk hangs' } },
  },
  'grant-counts-at-once': {
    rule: 'a grant counts only when the follower’s log has the entry that it names',
    mutant: { change: () => true, noticed: { story: 'a grant counts only when' } },
  },
  'holder-reads-written-keys': {
    rule: 'a holder waits before it reads a key that an unapplied entry may write',
    mutant: { change: () => null, noticed: { profile: 'quorum-leases' } },
  },
  'holder-ignores-undeclared-keys': {
    rule: 'a holder also checks the keys that a script has used without naming them',
    mutant: { change: () => null, noticed: { story: 'a holder answers no kind of read' } },
  },
  'program-waits-for-named-keys': {
    rule: 'a program that must wait at a holder waits for the whole log',
    mutant: { change: 'remove', noticed: { story: 'a script that has waited at a holder' } },
  },
  'keeps-replaced-entries': {
    rule: 'a holder decodes its log again when a new leader has replaced entries',
    mutant: { change: 'remove', noticed: { story: 'a holder finds the writes of entries' } },
  },
  'holder-only-waits': {
    rule: 'a read that waits for an entry at a holder also asks the leader',
    mutant: { change: 'remove', noticed: { story: 'a read at a holder asks the leader' } },
  },
  'holder-only-asks': {
    rule: 'a read that has asked the leader ends as soon as its entry is applied',
    mutant: { change: 'remove', noticed: { story: 'a read at a holder ends with its entry' } },
  },
  'holder-waits-for-heartbeat': {
    rule: 'a holder is sent each new commit index at once',
    mutant: { change: 'remove', noticed: { story: 'a holder learns of a commit' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>
