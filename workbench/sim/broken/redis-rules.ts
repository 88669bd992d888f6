/** The rules of the Redis listener (docs/using/REDIS-GUARANTEES.md), and how to disable each. */
import type { BreakableRule } from './rule.ts'

export const BREAKABLE_REDIS_RULES = {
  'scan-ignores-moves': {
    rule: 'a chain refuses a scan if the client and the chain disagree about the last slot move',
    mutant: {
      change: () => false,
      noticed: { story: 'a scan that has missed' },
    },
  },
  'proxy-reorders': {
    rule: 'a proxy forwards the writes of one connection in one lane',
    mutant: { change: () => [], noticed: { profile: 'redis' } },
  },
  'silent-subscriber': {
    rule: 'a subscriber that would miss keyspace events is disconnected',
    mutant: { change: 'remove', noticed: { profile: 'redis' } },
  },
  'broadcast-head-lacks-commits': {
    rule: 'a head that may lack published messages makes all servers report a gap',
    mutant: { change: () => false, noticed: { story: 'a new head that has missed messages' } },
  },
  'broadcast-no-fence': {
    rule: 'published messages pass only between servers in one epoch',
    mutant: { change: () => false, noticed: { story: 'a head that was replaced acknowledges no message' } },
  },
  'broadcast-twice': {
    rule: 'the head appends a repeated batch of messages only once',
    mutant: { change: () => true, noticed: { story: 'a repeated batch whose commit was lost' } },
  },
  'broadcast-commits-early': {
    rule: 'a published message commits only at the tail',
    mutant: { change: () => true, noticed: { story: 'a head that was replaced acknowledges no message' } },
  },
  'broadcast-gap-unnoticed': {
    rule: 'a server that has missed published messages reports a gap',
    mutant: { change: 'remove', noticed: { story: 'a new head that has missed messages' } },
  },
  'broadcast-silence-unnoticed': {
    rule: 'a server disconnects its subscribers if the chain that orders published messages stays silent',
    mutant: {
      change: () => false,
      noticed: { story: 'a server whose chain stays silent' },
    },
  },
  'large-writes-fill-the-log': {
    rule: 'a head holds large writes back while two are uncommitted',
    mutant: { change: () => true, noticed: { story: 'a small write waits for at most two large ones' } },
  },
  'second-read-hides-change': {
    rule: 'a server tracks the oldest read of a key whose reply the client may still cache',
    mutant: { change: () => true, noticed: { profile: 'redis' } },
  },
  'reply-overtakes-invalidation': {
    rule: 'a client gets the invalidation for its own write together with the reply',
    mutant: { change: 'remove', noticed: { story: 'a caching client needs no change feed' } },
  },
  'watch-overtakes-invalidation': {
    rule: 'an outdated copy is invalidated before the reply of WATCH',
    mutant: { change: 'remove', noticed: { story: 'a caching client needs no change feed' } },
  },
  'abort-overtakes-invalidation': {
    rule: 'the watched keys are invalidated before the reply of an aborted EXEC',
    mutant: { change: 'remove', noticed: { story: 'a caching client needs no change feed' } },
  },
  'multi-untracked': {
    rule: 'reads within MULTI are tracked',
    mutant: { change: untrackedInTransaction, noticed: { profile: 'redis' } },
  },
  'work-is-silent': {
    rule: 'long work sends signs of life to the other servers',
    mutant: { change: 'remove', noticed: { story: 'work that lasts longer' } },
  },
  'session-ends-in-long-work': {
    rule: 'long work keeps the session with the coordinators alive',
    mutant: { change: 'remove', noticed: { story: 'work that lasts longer' } },
  },
  'long-read-sees-changes': {
    rule: 'a replica keeps the old values for a paused read',
    mutant: { change: 'remove', noticed: { profile: 'redis' } },
  },
  'deleted-keys-forgotten': {
    rule: 'a watched key that was created and deleted again aborts the transaction',
    mutant: { change: () => false, noticed: { profile: 'redis' } },
  },
  'second-watch-forgets-change': {
    rule: 'a key that is watched again keeps the version of its first WATCH',
    mutant: { change: 'remove', noticed: { profile: 'redis' } },
  },
  'listed-keys-unchecked': {
    rule: 'a script that lists keys passes the checks of a scan',
    mutant: { change: 'remove', noticed: { story: 'a script that lists keys waits' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>

/** The fields of a batch of Redis commands that `untrackedInTransaction` uses. */
export interface RedisBatchFields {
  readonly isTracked: boolean
  readonly transaction: object | null
}

/** Treats a batch within MULTI as if its client had not asked for invalidations. */
function untrackedInTransaction(
  real: (batch: RedisBatchFields, ...rest: unknown[]) => void,
  batch: RedisBatchFields,
  ...rest: unknown[]
): void {
  real(batch.transaction === null ? batch : { ...batch, isTracked: false }, ...rest)
}
