/**
 * How a dirty entry becomes clean (CRAQ §2.3). The tail commits it. The other replicas learn the commit from
 * an ack, or from the reply to a version query. So such a reply also makes up for a lost ack (CRAQ §4.2).
 *
 * Departs: the tail does not commit an entry when it arrives, but when it is durable at every member. All
 * members write to their disks in parallel, and each `append` reports how far the upstream members' logs are
 * durable.
 */

import type { EntryBatch } from '../protocol/codec/entry-batch.ts'
import { bytesOfWriteResult } from '../protocol/entry.ts'
import { asSeq, type Seq } from '../protocol/ids.ts'
import { invariant } from '../protocol/invariants.ts'
import { commitBoundForCatchUp } from './catch-up.ts'
import type { ReplicaEvent, ReplicaOutbox } from './events.ts'
import { takeWhile } from './log.ts'
import { applyDuringRecounts } from './recovery/recount.ts'
import { storePagesAtCommitPoint, withoutSkippedWrites } from './recovery/snapshot-incoming.ts'
import { durableSeqFromHeadToHere, isHead, isTail, type Replica } from './state.ts'

/** Starts writing the log's new entries to the disk, and tells the extensions about them. */
export function persistNewEntries(replica: Replica, entries: EntryBatch, out: ReplicaOutbox): void {
  out.persist({ type: 'entries', entries })
  replica.hooks.onEntries(replica, entries, out)
}

/**
 * Records how much of the log is durable.
 *
 * @returns false if the event is outdated, because the log has been truncated or reset since the sync.
 */
export function recordDurablePosition(
  replica: Replica,
  { position, rewrites }: Extract<ReplicaEvent, { type: 'durable' }>,
): boolean {
  // `rewrites` counts the truncations and resets. A later `durable` event will cover the log as it is now.
  if (rewrites < replica.rewrites) return false
  replica.walDurable = asSeq(Math.max(replica.walDurable, Math.min(position.seq, replica.log.last)))
  return true
}

/**
 * Commits the entries that are durable at every member, if this replica is the serving tail. It may hold some
 * of them back, so that a joiner can catch up. A new tail calls this before it answers anything, so it
 * commits every entry that the old tail may have committed.
 */
export function commitAtTail(replica: Replica, out: ReplicaOutbox): void {
  if (!replica.serving || !isTail(replica)) return
  const durable = asSeq(Math.min(durableSeqFromHeadToHere(replica), replica.log.last))
  const commit = commitBoundForCatchUp(replica, durable)
  replica.isCommitHeld = commit < durable
  if (commit > replica.log.commit.seq) advanceCommitPoint(replica, commit, out)
}

/** Advances this replica's commit point to `commit`, which the tail of this epoch has reported. */
export function learnCommitPoint(replica: Replica, commit: Seq, out: ReplicaOutbox): void {
  if (commit <= replica.log.commit.seq) return
  invariant(
    'AckAfterDurable',
    commit <= replica.walDurable,
    () =>
      `${replica.chain} at ${replica.self}: learned commit ${commit}, but the log is durable only up to ${replica.walDurable}`,
  )
  advanceCommitPoint(replica, commit, out)
}

/** Makes the entries up to `commit` clean. The head then answers the writes that waited for them. */
export function advanceCommitPoint(replica: Replica, commit: Seq, out: ReplicaOutbox): void {
  const { log, hooks } = replica
  invariant(
    'CleanMeansCommitted',
    commit <= log.last,
    () => `${replica.chain} at ${replica.self}: commit ${commit} is beyond the last entry ${log.last}`,
  )
  invariant(
    'CommitAfterReturn',
    !replica.serving || commit <= hooks.durableBound(replica),
    () =>
      `${replica.chain} at ${replica.self}: commit ${commit} covers a write of a key that a client still caches`,
  )
  while (log.commit.seq < commit) {
    const entries = log.commitNext(Math.min(commit, nextCommitStop(replica)))
    hooks.beforeApply(replica, entries)
    applyToStore(replica, entries)
    if (replica.incoming !== null) storePagesAtCommitPoint(replica, replica.incoming)
    hooks.onCommit(replica, entries)
  }
  if (isHead(replica))
    for (const { request, result } of takeWhile(replica.writesAwaitingCommit, ({ seq }) => seq <= commit)) {
      replica.awaitedResultBytes -= bytesOfWriteResult(result)
      out.reply(request, result)
    }
  out.persist({ type: 'commit', position: log.commit })
  trimLogToLimits(replica)
}

/** Applies committed entries to the store, without the writes that an incoming snapshot will bring. */
export function applyToStore(replica: Replica, entries: EntryBatch): void {
  const skipped = replica.incoming?.skipped ?? null
  if (skipped !== null)
    for (const entry of entries) replica.store.apply(entry, withoutSkippedWrites(entry, skipped.after))
  else if (replica.recounts.size === 0) replica.store.applyBatch(entries)
  else for (const entry of entries) applyDuringRecounts(replica, entry)
}

/**
 * Returns the next seq at which applying entries must pause, or infinity. An incoming snapshot page or an
 * extension needs the store exactly as it is at that seq.
 */
function nextCommitStop(replica: Replica): number {
  const ifAhead = (seq: Seq | null) => (seq !== null && seq > replica.log.commit.seq ? seq : Infinity)
  return Math.min(
    ifAhead(replica.incoming?.pages[0]?.upTo ?? null),
    ifAhead(replica.hooks.commitStop(replica)),
  )
}

/**
 * Drops the oldest committed entries from memory while the log exceeds `retainedBytesMax`. The newer ones are
 * kept, because a successor may still lack them. Entries that an extension needs, such as a slot move, are
 * dropped only if the log exceeds that limit by more than `uncopiedBytesMax`.
 */
function trimLogToLimits(replica: Replica): void {
  const { log, limits, hooks } = replica
  const neededAfter = hooks.neededAfter(replica)
  if (neededAfter === null) return log.trim(limits.retainedBytesMax)
  log.trim(limits.retainedBytesMax, neededAfter)
  log.trim(limits.retainedBytesMax + limits.uncopiedBytesMax)
}

/**
 * Drops the oldest committed entries from memory until at most `bytesMax` bytes of them remain. The server
 * calls this when its other chains need the memory. Entries that an extension needs, and entries that are not
 * durable yet, are kept even beyond that size.
 */
export function trimLogToBytes(replica: Replica, bytesMax: number): void {
  const { log, hooks, walDurable } = replica
  log.trim(bytesMax + log.dirtyBytes, asSeq(Math.min(hooks.neededAfter(replica) ?? Infinity, walDurable)))
}
