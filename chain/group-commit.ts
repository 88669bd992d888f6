/**
 * Adaptive group commit. Each batch of entries costs every member several wake-ups, socket writes and a sync,
 * however small it is. Beside many reads the batches are small, and that price takes most of the members'
 * time. So entries may wait a little in two places:
 * - The head of a chain that is busy with reads collects writes, and starts batches less often.
 * - A member sends such a batch after its own sync. It then needs no second append to report the sync.
 *
 * Both waits have a deadline, and neither depends on an ack. To the protocol they look like a slower disk and
 * a slower link, so no guarantee depends on this file.
 */
import { asMillis, type Seq } from '../protocol/ids.ts'
import type { Outbox } from './events.ts'
import { isHead, isTail, type Replica } from './state.ts'

/** A batch with this many entries or bytes is worth its price, and does not wait for more. */
const FULL = { entries: 256, bytes: 128 * 1024 }
/** Timers count whole milliseconds, so a wait ends when less than this is left. */
const WAIT_MS_MIN = 0.5
/** The rate of reads is a moving average over about this time, so that it follows a burst. */
const AVERAGE_MS = 20

/** Updates this replica's rate of reads. Call it once in each `flush`. */
export function measureReads({ batching, counters, nowMs }: Replica): void {
  const passedMs = nowMs - batching.countedAt
  if (passedMs < 1) return
  const reads = counters.localReads + counters.versionQueryReads
  const recent = (1000 * (reads - batching.countedReads)) / passedMs
  batching.readsPerSecond += (recent - batching.readsPerSecond) * Math.min(1, passedMs / AVERAGE_MS)
  batching.countedReads = reads
  batching.countedAt = nowMs
}

/** Returns the rate of reads at this replica and at all members after it. Acks carry it to the head. */
export const readsFromHere = ({ batching, downstream }: Replica): number =>
  Math.round(batching.readsPerSecond + (downstream?.readsPerSecond ?? 0))

/**
 * Returns the last seq that may go to the successor now, and asks for a `flush` when a wait ends. Call it
 * once in each `flush`.
 */
export function lastToSend(replica: Replica, out: Outbox): Seq {
  const { batching, log, nowMs } = replica
  if (out.flushAt === undefined) return log.last
  if (log.last !== batching.started) {
    const startAt = isHead(replica) ? nextStartOf(replica) : nowMs
    // Rule: batch-never-starts
    const collects = startAt - nowMs >= WAIT_MS_MIN
    if (collects) out.flushAt(asMillis(startAt), { holdsLog: true })
    else startBatch(replica)
  }
  if (replica.walDurable >= batching.started || batching.sendAt - nowMs < WAIT_MS_MIN) return batching.started
  out.flushAt(batching.sendAt, { holdsLog: false })
  return replica.walDurable
}

/** Returns when the head starts the batch that it is collecting. That time may have passed. */
function nextStartOf(replica: Replica): number {
  const { batching, log, nowMs } = replica
  const count = log.last - batching.started
  const isFull = count >= FULL.entries || log.addedBytes - batching.startedBytes >= FULL.bytes
  return count < 0 || isFull || !replica.serving ? nowMs : batching.startedAt + intervalOf(replica)
}

/**
 * Returns the least time between two batches at the head. It grows with the chain's rate of reads. It is 0 if
 * writes come one after the other, because waiting would then only slow the writer down.
 */
function intervalOf(replica: Replica): number {
  const { batching, log, limits } = replica
  if (!batching.wasShared && log.dirtyCount <= 1) return 0
  return limits.batchIntervalMsMax * Math.min(1, readsFromHere(replica) / limits.busyReadsPerSecond)
}

/** Lets the collected entries go to the disk, and decides how long they may wait for their sync. */
function startBatch(replica: Replica): void {
  const { batching, log, limits, nowMs, config, downstream } = replica
  // In a long chain, a member's share of the time is too short for a timer.
  const hopMs = limits.syncWaitMsMax / Math.max(1, (config?.members.length ?? 0) - 1)
  batching.wasShared = log.dirtyCount > 1
  // Another member waits only if the members before it have waited, and their syncs were in time.
  const waits = isHead(replica) ? intervalOf(replica) > limits.batchIntervalMsMax / 2 : batching.cameDurable
  if (!waits || hopMs < 1 || downstream === null || isTail(replica)) batching.sendAt = nowMs
  // If an earlier batch still waits, its deadline counts for both.
  else if (downstream.sent >= batching.started) batching.sendAt = asMillis(nowMs + hopMs)
  batching.started = log.last
  batching.startedBytes = log.addedBytes
  batching.startedAt = nowMs
}
