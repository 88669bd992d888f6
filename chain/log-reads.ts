/**
 * Reads the older part of the log from the disk, for a successor or a changefeed client that is far behind.
 * The code that needs such entries sets `log.wantedAfter`, and tries again when the read has completed.
 */
import { invariant } from '../protocol/invariants.ts'
import type { LogReadEvent, ReplicaOutbox } from './events.ts'
import type { Replica } from './state.ts'

/** Begins the read that this iteration has asked for, unless another one is under way. */
export function beginLogRead({ log }: Replica, out: ReplicaOutbox): void {
  const after = log.wantedAfter
  log.wantedAfter = null
  if (after === null || log.readingAfter !== null) return
  log.readingAfter = log.positionAt(after)
  if (log.readingAfter !== null) out.readLog?.({ after, upTo: log.commit.seq })
}

/** Adds the entries of a completed read to the log's cache, if they still belong to this log. */
export function onLogRead({ log, chain, self }: Replica, { batches }: LogReadEvent): void {
  const after = log.readingAfter
  const last = batches.at(-1)?.lastPosition
  log.readingAfter = null
  // The log may have been reset during the read, or have lost its oldest part.
  if (after === null || last === undefined || !log.has(after) || !log.has(last)) return
  invariant(
    'UpdatePropagation',
    batches[0]?.firstSeq === after.seq + 1,
    () => `${chain} at ${self}: the entries from the disk do not follow ${after.seq}`,
  )
  if (last.seq <= log.commit.seq) log.addPiece(after, batches)
}
