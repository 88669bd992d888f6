import { type Entry, resultBytes } from '../protocol/entry.ts'
import { asSeq, type Seq } from '../protocol/ids.ts'
import { invariant } from '../protocol/invariants.ts'
import { rewindExpiry } from './background/background-state.ts'
import { recallFor } from './client-caches/delegations.ts'
import type { Outbox } from './events.ts'
import { chainDurableOf, isHead, isTail, type Replica } from './state.ts'

/**
 * How entries commit (ARCHITECTURE §3.1). The tail decides, by the least `durable` of the chain. The others
 * learn it from acks, or from an answer to a version query, which makes up for a lost ack (CRAQ §4.2).
 */

/** Takes an entry that follows the last one into the log. It is dirty until it commits. */
export function takeEntry(replica: Replica, entry: Entry, out: Outbox): void {
  replica.log.push(entry, replica.nowMs)
  out.persist({ type: 'entry', entry })
  recallFor(replica, entry, out)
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

/** Applies entries up to `commit`, and answers the writes that waited for them. */
export function advanceCommit(replica: Replica, commit: Seq, out: Outbox): void {
  const { log, store } = replica
  invariant(
    'CleanMeansCommitted',
    commit <= log.last,
    () => `${replica.chain} at ${replica.self}: commit ${commit} is beyond the last entry ${log.last}`,
  )
  invariant(
    'CommitAfterReturn',
    !replica.serving || commit <= replica.delegations.freeUpTo,
    () =>
      `${replica.chain} at ${replica.self}: ${commit} commits, and clients still answer reads of its keys`,
  )
  const head = isHead(replica)
  while (log.commit.seq < commit) {
    const entry = log.commitNext()
    store.apply(entry)
    if (!head) continue
    rewindExpiry(replica.background, entry)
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
 * Keeps the newest entries, and those that a chain which copies slots has yet to ask for. Without them, the
 * copying would have to begin again, and under steady writes it would never end.
 */
function forgetEntries({ log, limits, slots, config }: Replica): void {
  const { copied } = slots
  if (copied === null || copied.move !== config?.moving?.number) return log.trim(limits.retainedBytesMax)
  log.trim(limits.retainedBytesMax, copied.upTo)
  log.trim(limits.retainedBytesMax + limits.uncopiedBytesMax)
}
