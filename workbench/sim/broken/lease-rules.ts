/**
 * The rules of leases and fences (docs/internals/leases.md), and how to disable each. A server renews its
 * lease with a *statement* or with a read. A statement is a transaction at the coordinators, in which the
 * server *states* the length of its lease.
 */
import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import type { ManagerClusterView } from '../../../coordinator/manager/view.ts'
import type { ServerId } from '../../../protocol/ids.ts'
import type { BreakableRule } from './rule.ts'

// These stories notice several mutants each. A story is named by the beginning of its title.
const FENCE_STORY = { story: 'a fence stops the renewals' }
const RESTARTS_STORY = { story: 'each restart waits' }
const NEW_INCARNATION_STORY = { story: 'a new incarnation covers' }
const STUCK_MEMBER_STORY = { story: 'a stuck member' }
const LONGER_LEASE_STORY = { story: 'a lease is longer where' }
const LEAVING_MEMBER_STORY = { story: 'a member that leaves' }
const DELAYED_READ_STORY = { story: 'a read that has waited at a deposed leader' }

export const BREAKABLE_LEASE_RULES = {
  // The rules that a server follows.
  'renewal-ignores-fence': {
    rule: 'a statement commits only if the fence has not changed since the server read it',
    mutant: { change: () => [], noticed: FENCE_STORY },
  },
  'renewal-while-fenced': {
    rule: 'a server that has read a raised fence does not renew',
    mutant: { change: () => false, noticed: FENCE_STORY },
  },
  'renewal-before-configuration': {
    rule: 'a server applies the configurations after it has read its fence, and before it renews',
    mutant: { change: 'remove', noticed: STUCK_MEMBER_STORY },
  },
  'unreadable-configuration-trusted': {
    rule: 'a server does not renew after a fence while the configuration of one of its chains is unreadable',
    mutant: { change: () => true, noticed: { story: 'an unreadable configuration' } },
  },
  'lease-from-the-reply': {
    rule: 'a lease counts from the moment when its renewal was sent, not from the reply',
    mutant: { change: readingTheClockLate, noticed: LONGER_LEASE_STORY },
  },
  'no-drift-margin': {
    rule: 'a server uses only nine tenths of its lease, to allow for clock drift',
    mutant: { change: () => 1, noticed: NEW_INCARNATION_STORY },
  },
  'earlier-lease-uncovered': {
    rule: 'a statement names a length that also covers every earlier lease',
    mutant: { change: () => 0, noticed: NEW_INCARNATION_STORY },
  },
  'restart-forgets-lease': {
    rule: 'a new incarnation allows for the lease that the previous incarnation has stated',
    mutant: { change: () => 0, noticed: NEW_INCARNATION_STORY },
  },
  'statement-outlives-incarnation': {
    rule: 'a statement commits only while the incarnation of its server is registered',
    mutant: { change: () => [], noticed: { story: 'a late renewal' } },
  },
  'return-keeps-lease': {
    rule: 'a server stops its local reads before it returns its lease',
    mutant: { change: 'remove', noticed: LEAVING_MEMBER_STORY },
  },
  'return-keeps-delegations': {
    rule: 'a server returns its lease only when its delegations have ended',
    mutant: { change: 'remove', noticed: LEAVING_MEMBER_STORY },
  },
  // The rules that a server follows when it renews with a read.
  'lease-read-without-sync': {
    rule: 'a renewal reads only after a sync',
    mutant: { change: readingWithoutSync, noticed: { story: 'a deposed leader renews no lease' } },
  },
  'lease-read-trusts-any-sync': {
    rule: 'a renewal is a statement unless the coordinator says that its sync is linearizable',
    mutant: { change: () => false, noticed: { story: 'a weak sync' } },
  },
  'lease-read-on-next-connection': {
    rule: 'a renewal reads on the connection that has answered its sync',
    mutant: { change: readingAfterLostSync, noticed: { story: 'a renewal ends with its connection' } },
  },
  'lease-read-ignores-fence': {
    rule: 'a read renews a lease only if the fence has not changed',
    mutant: { change: () => true, noticed: DELAYED_READ_STORY },
  },
  'lease-read-ignores-incarnation': {
    rule: 'a read renews a lease only while the incarnation of its server is registered',
    mutant: { change: () => true, noticed: DELAYED_READ_STORY },
  },
  'lease-read-ignores-length': {
    rule: 'a read renews a lease only if the stored length is the one that the server would state now',
    mutant: { change: () => true, noticed: DELAYED_READ_STORY },
  },
  'lease-from-after-the-sync': {
    rule: 'a lease that a read renews counts from before its sync was sent',
    mutant: { change: readingTheClockLate, noticed: { story: 'the wait at a deposed leader' } },
  },
  'lease-read-while-in-doubt': {
    rule: 'a renewal is a statement while the outcome of an earlier statement is unknown',
    mutant: { change: 'remove', noticed: { story: 'a statement that is in doubt' } },
  },
  'lease-read-of-unconfirmed-length': {
    rule: 'a read renews only a statement that the coordinators have confirmed',
    mutant: {
      // The length counts as confirmed as soon as the statement is sent.
      change: (_real: unknown, lengthMs: number) => lengthMs,
      noticed: { story: 'a statement whose reply is lost' },
    },
  },
  'lease-read-during-return': {
    rule: 'a read does not renew a lease while a statement that returns the lease is in flight',
    mutant: { change: 'remove', noticed: { story: 'a server that stops during a read' } },
  },
  // The rules that the manager follows.
  'dropped-under-its-lease': {
    rule: 'the manager drops a member only when its stated lease has expired',
    mutant: { change: droppingOnceFenced, noticed: RESTARTS_STORY },
  },
  'lease-read-before-fence': {
    rule: 'the manager reads the length of a lease after its fence has committed',
    mutant: { change: readingLeaseOnce, noticed: RESTARTS_STORY },
  },
  'wait-of-an-earlier-fence': {
    rule: 'the wait for a lease begins again each time that the fence is raised',
    mutant: { change: () => true, noticed: RESTARTS_STORY },
  },
  'drop-ignores-fence': {
    rule: 'the drop of a member commits only while the same fence is still raised',
    mutant: { change: 'remove', noticed: { story: 'a drop fails' } },
  },
  'fence-never-lifted': {
    rule: 'a manager lifts a fence that is no longer needed, even if an earlier manager raised it',
    mutant: { change: () => [], noticed: FENCE_STORY },
  },
  'no-sign-of-life': {
    rule: 'a member is dropped only after the remaining members have shown that they are alive',
    mutant: { change: () => [], noticed: { story: 'a member is not dropped' } },
  },
  'leaver-not-awaited': {
    rule: 'a member that leaves on purpose gets time to finish its writes',
    mutant: { change: () => false, noticed: STUCK_MEMBER_STORY },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>

/**
 * Returns a fake timestamp that reads the clock only when it is used in arithmetic. So a lease wrongly counts
 * from the arrival of the reply to its renewal, not from the moment when the renewal was sent.
 */
function readingTheClockLate(now: () => number): object {
  return { valueOf: now }
}

/** The mutants of `readAfterSync` return this, to claim that their sync was linearizable. */
const IS_LINEARIZABLE = true

/** Sends the reads without a `sync` before them. */
async function readingWithoutSync(_real: unknown, _client: unknown, read: () => Promise<unknown>) {
  return [IS_LINEARIZABLE, await read()]
}

/** Sends the reads when the `sync` has ended, even if it failed because its connection was lost. */
async function readingAfterLostSync(_real: unknown, client: CoordinatorClient, read: () => Promise<unknown>) {
  await client.sync().catch(() => {})
  return [IS_LINEARIZABLE, await read()]
}

/** Allows the drop of a member as soon as its fence is raised, without waiting for its lease to expire. */
function droppingOnceFenced(
  _real: unknown,
  { fences }: ManagerClusterView,
  _state: unknown,
  server: ServerId,
): boolean {
  return fences.get(server)?.isRaised === true
}

/** The result of the first read of each server's lease. It is kept until the process ends. */
const firstLeaseLengths = new Map<ServerId, unknown>()

/** Reads the lease of a server only at its first fence, and reuses the stale length at later fences. */
function readingLeaseOnce(read: (server: ServerId) => unknown, server: ServerId): unknown {
  if (!firstLeaseLengths.has(server)) firstLeaseLengths.set(server, read(server))
  return firstLeaseLengths.get(server)
}
