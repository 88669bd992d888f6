/** The rules of mirrors, and how to disable each (docs/internals/mirrors.md). */
import type { Replica } from '../../../chain/state.ts'
import type { ClientState } from '../../../client/core/state.ts'
import type { Key } from '../../../protocol/ids.ts'
import type { BreakableRule } from './rule.ts'

export const BREAKABLE_MIRROR_RULES = {
  'mirror-write-not-held': {
    rule: 'the head holds a write until the mirrors have confirmed its notice, or their delegations have ended',
    mutant: { change: () => 0, noticed: { profile: 'mirrors' } },
  },
  'mirror-reads-dirty-key': {
    rule: 'a mirror does not answer for a key with an open notice',
    mutant: { change: 'remove', noticed: { profile: 'mirrors' } },
  },
  'notice-ends-early': {
    rule: 'a notice ends only when no write of its key is held or uncommitted',
    mutant: { change: () => () => false, noticed: { story: 'a mirrored key is dirty' } },
  },
  'mirror-misses-open-writes': {
    rule: 'the first delegation of a prefix lists the writes that are under way',
    mutant: { change: () => [], noticed: { story: 'a new mirror is told' } },
  },
  'mirror-delegated-behind': {
    rule: 'only a page that reaches the commit point carries a delegation',
    mutant: { change: () => true, noticed: { story: 'a mirror that is behind' } },
  },
  'changes-before-commit': {
    rule: 'a page has only committed changes',
    mutant: {
      change: (_real: never, { log }: Replica) => log.last,
      noticed: { story: 'a page for a mirror has no' },
    },
  },
  'delegation-outlasts-lease': {
    rule: 'a delegation ends no later than the lease of the head that gave it',
    mutant: { change: () => Infinity, noticed: { story: 'a mirror stops answering before' } },
  },
  'mirror-lease-from-the-reply': {
    rule: 'a mirror counts the time of a delegation from its request',
    mutant: {
      change: (_real: never, { state }: { state: ClientState }) => state.nowMs,
      noticed: { story: 'a frozen mirror delays only' },
    },
  },
  'mirror-survives-suspension': {
    rule: 'a mirror gives its delegations up when its machine was suspended',
    mutant: { change: 'remove', noticed: { story: 'a mirror does not answer after' } },
  },
  'unread-mirror-keeps-lease': {
    rule: 'a mirror that is not read returns its delegations',
    mutant: { change: () => true, noticed: { story: 'an unread mirror delays no write' } },
  },
  'mirror-uses-returned-lease': {
    rule: 'a mirror stops answering when it returns its delegation',
    mutant: { change: 'remove', noticed: { profile: 'mirrors' } },
  },
  'mirror-wakes-late': {
    rule: 'a mirror that is read again asks for a delegation at its next tick',
    mutant: { change: 'remove', noticed: { story: 'the second read of an unread mirror' } },
  },
  'commit-passes-mirror': {
    rule: 'an entry that was not held commits only when no mirror answers for its keys',
    mutant: { change: () => Number.MAX_SAFE_INTEGER, noticed: { story: 'after a jump of the wall clock' } },
  },
  'mirror-shows-expired': {
    rule: 'a mirror reads a key from the chain once the key has expired',
    mutant: { change: () => false, noticed: { story: 'the deletion of an expired key' } },
  },
  'mirror-trusts-the-wall-clock': {
    rule: 'the deletion of an expired key waits for the mirrors that may still show it',
    mutant: { change: () => true, noticed: { story: 'after a jump of the wall clock' } },
  },
  'listing-skips-commit-point': {
    rule: 'a listing with dirty keys waits until its copy has reached the commit point',
    mutant: { change: () => true, noticed: { story: 'a listing waits for the commit point' } },
  },
  'sync-ignores-dirty-keys': {
    rule: 'a sync asks the chain while any key is dirty',
    mutant: { change: () => true, noticed: { profile: 'mirrors' } },
  },
  'miss-shares-earlier-request': {
    rule: 'a read of a mirror shares only a request that leaves after the read has begun',
    mutant: {
      change: (_real: never, { waiting, sent }: { waiting: unknown[]; sent: Map<unknown, unknown[]> }) =>
        [...sent.values()].at(-1) ?? waiting,
      noticed: { story: 'reads of a dirty key share' },
    },
  },
  'mirror-age-without-proof': {
    rule: 'only a delegation or a commit point proves that a mirror is current',
    mutant: { change: () => true, noticed: { story: 'a mirror that only gets pages' } },
  },
  'mirror-catch-up-is-clean': {
    rule: 'a key that changes between two delegations is dirty until the second',
    mutant: { change: 'remove', noticed: { story: 'a key that a listing has brought' } },
  },
  'paced-page-skips-changes': {
    rule: 'a paced page skips only the entries that do not concern its prefix',
    mutant: { change: 'remove', noticed: { story: 'a paced page has all changes' } },
  },
  'urgent-recall-is-paced': {
    rule: 'a head that leaves recalls its mirrors at once, even if it paces them',
    mutant: { change: () => false, noticed: { story: 'a pacing head recalls its crowd' } },
  },
  'paced-mirror-is-late': {
    rule: 'a paced mirror is late only from the page that carries the notice',
    mutant: { change: () => false, noticed: { story: 'a paced mirror is late only' } },
  },
  'mirror-delegated-in-handover': {
    rule: 'a head that is about to hand slots over delegates no prefix',
    mutant: { change: 'remove', noticed: { story: 'a mirror returns its delegation before' } },
  },
  'mirror-ignores-moves': {
    rule: 'a chain refuses a mirror that has read its copy before the last slot move',
    mutant: { change: () => false, noticed: { story: 'a mirror returns its delegation before' } },
  },
  'mirror-lacks-slots': {
    rule: 'a mirror answers for all its keys only while its chain copies cover all slots',
    mutant: { change: () => true, noticed: { profile: 'mirrors' } },
  },
  'record-skips-dirty-value': {
    rule: 'a record for `catenary history` has the newest value of its key, committed or not',
    mutant: {
      change: (_real: never, { store }: Replica, key: Key) => store.get(key),
      noticed: { story: 'a record has the value that a write replaces' },
    },
  },
  'record-ignores-space': {
    rule: 'a record for `catenary history` has old values only as far as every member’s disk has room for them',
    mutant: {
      change: () => Number.POSITIVE_INFINITY,
      noticed: { story: 'old values are not recorded without room' },
    },
  },
  'history-survives-outage': {
    rule: 'a chain that was down begins a new history',
    mutant: { change: () => false, noticed: { profile: 'recovery' } },
  },
  'epoch-names-history': {
    rule: 'a client’s position names its history, because epochs can repeat',
    mutant: {
      change: (_real: never, _config: never, epoch: number) => epoch,
      noticed: { story: 'a mirror from another history' },
    },
  },
  'snapshot-of-two-histories': {
    rule: 'the log must have the position of each page of a snapshot',
    mutant: { change: 'remove', noticed: { story: 'a snapshot from another history' } },
  },
  'commit-point-of-other-history': {
    rule: 'a listing compares its copy only with a commit point of the same history',
    mutant: { change: 'remove', noticed: { story: 'a listing shows no copy from' } },
  },
  'client-keeps-vanished-epoch': {
    rule: 'a client follows a later history, even if its epoch is lower',
    mutant: { change: () => false, noticed: { story: 'a client follows a later history' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>
