/**
 * How a dirty entry becomes clean (CRAQ §2.3). The tail commits it. The others learn that from acks, or from
 * the answer to a version query, which makes up for a lost ack (CRAQ §4.2).
 *
 * Departs: the tail does not commit an entry when it arrives, but when it is durable at every member. All
 * members write to their disks at the same time, and each append says how far those above have come.
 */

import { type Entry, resultBytes } from '../protocol/entry.ts'
import { asSeq, type Seq } from '../protocol/ids.ts'
import { invariant } from '../protocol/invariants.ts'
import type { Outbox, ReplicaEvent } from './events.ts'
import { chainDurableOf, isHead, isTail, type Replica } from './state.ts'

/** Takes an entry that follows the last one into the log. It is dirty until it commits. */
export function takeEntry(replica: Replica, entry: Entry, out: Outbox): void {
  replica.log.push(entry, replica.nowMs)
  out.persist({ type: 'entry', entry })
  replica.hooks.onEntry(replica, entry, out)
}

/** Notes how much of the log is on the disk. @returns whether the report is about the log as it is now. */
export function learnDurable(
  replica: Replica,
  { position, rewrites }: Extract<ReplicaEvent, { type: 'durable' }>,
): boolean {
  // The record of the truncation, and what followed it, will be reported too.
  if (rewrites < replica.rewrites) return false
  replica.walDurable = asSeq(Math.max(replica.walDurable, Math.min(position.seq, replica.log.last)))
  return true
}

/**
 * Commits, at the tail, what is durable at every member. A new tail does this before it answers anything, and
 * so commits all that the dead tail can have committed.
 */
export function recommit(replica: Replica, out: Outbox): void {
  if (!replica.serving || !isTail(replica)) return
  const commit = asSeq(Math.min(chainDurableOf(replica), replica.log.last))
  if (commit > replica.log.commit.seq) advanceCommit(replica, commit, out)
}

/** Takes over the commit that the tail of this epoch has told. */
export function learnCommit(replica: Replica, commit: Seq, out: Outbox): void {
  if (commit <= replica.log.commit.seq) return
  invariant(
    'AckAfterDurable',
    commit <= replica.walDurable,
    () =>
      `${replica.chain} at ${replica.self}: commit ${commit} was learned, ${replica.walDurable} is durable`,
  )
  advanceCommit(replica, commit, out)
}

/** Makes the entries up to `commit` clean. The head then answers the writes that waited for them. */
export function advanceCommit(replica: Replica, commit: Seq, out: Outbox): void {
  const { log, store, hooks } = replica
  invariant(
    'CleanMeansCommitted',
    commit <= log.last,
    () => `${replica.chain} at ${replica.self}: commit ${commit} is beyond the last entry ${log.last}`,
  )
  invariant(
    'CommitAfterReturn',
    !replica.serving || commit <= hooks.durableBound(replica),
    () =>
      `${replica.chain} at ${replica.self}: ${commit} commits, and clients still answer reads of its keys`,
  )
  const head = isHead(replica)
  while (log.commit.seq < commit) {
    const entry = log.commitNext()
    store.apply(entry)
    hooks.onCommit(replica, entry, head)
    if (!head) continue
    const waiters = replica.waiters.get(entry.seq)
    if (waiters === undefined) continue
    replica.waiters.delete(entry.seq)
    for (const { request, result } of waiters) {
      replica.waiterBytes -= resultBytes(result)
      out.reply(request, result)
    }
  }
  out.persist({ type: 'commit', position: log.commit })
  forgetEntries(replica)
}

/**
 * Keeps the newest committed entries for a successor that lacks them, and more if an extension needs them.
 */
function forgetEntries(replica: Replica): void {
  const { log, limits, hooks } = replica
  const neededAfter = hooks.neededAfter(replica)
  if (neededAfter === null) return log.trim(limits.retainedBytesMax)
  log.trim(limits.retainedBytesMax, neededAfter)
  log.trim(limits.retainedBytesMax + limits.uncopiedBytesMax)
}
