/**
 * The pace of a joiner that lacks committed entries. It confirms no more than its disk takes, and its sender
 * commits less than it confirms. So its memory is bounded, and it catches up however much clients write.
 */
import { asSeq, type Seq } from '../protocol/ids.ts'
import type { DownstreamLink, Replica } from './state.ts'

/** The sender may commit this many bytes for each byte that a lagging joiner confirms. */
const WRITE_SHARE = 3 / 4
/** No write waits for a joiner that has confirmed nothing for this many times `retryMs`. */
const PATIENCE_RETRIES = 4

const committedBytes = ({ log }: Replica): number => log.addedBytes - log.dirtyBytes

/** Notes whether the successor lags. The first `retainedBytesMax` bytes of writes never wait for it. */
export function trackCatchUp(replica: Replica, downstream: DownstreamLink): void {
  if (downstream.sent >= replica.log.commit.seq) downstream.catchUp = null
  else
    downstream.catchUp ??= {
      committedBytesMax: committedBytes(replica) + replica.limits.retainedBytesMax,
      confirmedAt: replica.nowMs,
    }
}

/** Lets the sender commit more, because the successor has confirmed entries of this size. */
export function creditCatchUp(replica: Replica, { catchUp }: DownstreamLink, bytes: number): void {
  if (catchUp === null) return
  // The writes that have not waited for a silent joiner are not held against later ones.
  if (isSilent(replica, catchUp))
    catchUp.committedBytesMax = Math.max(catchUp.committedBytesMax, committedBytes(replica))
  catchUp.committedBytesMax += WRITE_SHARE * bytes
  catchUp.confirmedAt = replica.nowMs
}

const isSilent = ({ nowMs, limits }: Replica, { confirmedAt }: { readonly confirmedAt: number }): boolean =>
  nowMs - confirmedAt >= PATIENCE_RETRIES * limits.retryMs

/**
 * Returns how many of the entries up to `durable` may commit now. A new tail is never held below what the old
 * one has committed, because a successor that lags has committed less than this replica.
 */
// Mutant: writes-outrun-joiner
export function commitBoundForCatchUp(replica: Replica, durable: Seq): Seq {
  const catchUp = replica.downstream?.catchUp ?? null
  if (catchUp === null || isSilent(replica, catchUp)) return durable
  let bytes = catchUp.committedBytesMax - committedBytes(replica)
  for (const entries of replica.log.batchesAfter(replica.log.commit.seq, durable)) {
    if (entries.size > bytes) return asSeq(entries.firstSeq - 1 + entries.countToReach(bytes))
    bytes -= entries.size
  }
  return durable
}

/**
 * Whether a replica must confirm no further entries, until its disk has caught up. One that serves needs no
 * such limit, because the head limits the entries that have not committed.
 */
export function isFarAheadOfDisk({ serving, log, walDurable, limits }: Replica): boolean {
  if (serving) return false
  let bytes = 0
  for (const { size } of log.batchesAfter(Math.max(walDurable, log.base.seq))) bytes += size
  return bytes > limits.inFlightBytesMax
}
