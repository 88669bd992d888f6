/**
 * Paces a joiner that lacks committed entries. The joiner *confirms* entries (reports them as received) only
 * as fast as its disk stores them, which bounds its memory. Its *sender*, the member whose successor it is,
 * commits fewer bytes than the joiner confirms. So the joiner catches up however much clients write. While at
 * least two members serve, `join-pace.ts` limits the slowdown of writes.
 */
import { asSeq, type Seq } from '../protocol/ids.ts'
import { unreachable } from '../protocol/invariants.ts'
import { committedBytes, countConfirmedBytes, joinPaceOf } from './join-pace.ts'
import { type DownstreamLink, isJoiner, type Replica } from './state.ts'

type CatchUp = NonNullable<DownstreamLink['catchUp']>

/** The sender may commit this many bytes for each byte that a lagging joiner confirms. */
const COMMIT_BYTES_PER_CONFIRMED_BYTE = 3 / 4
/** No write waits for a joiner that has confirmed nothing for this many times `retryMs`. */
const SILENT_AFTER_RETRIES = 4

/** Records whether the successor lags. When it begins to lag, `retainedBytesMax` more bytes may commit. */
export function trackCatchUp(replica: Replica, downstream: DownstreamLink): void {
  const lags = downstream.sent < replica.log.commit.seq || joinPaceOf(replica, downstream)?.isBehind
  if (!lags) downstream.catchUp = null
  else
    downstream.catchUp ??= {
      committedBytesMax: committedBytes(replica) + replica.limits.retainedBytesMax,
      confirmedAt: replica.nowMs,
    }
  // While a round of `join-pace.ts` sets the rate, commits may exceed `committedBytesMax`. Raise that limit
  // to match, so that later writes need not make up for the excess.
  const { catchUp } = downstream
  if (catchUp !== null && bytesAllowedByRound(replica, downstream) !== null)
    catchUp.committedBytesMax = Math.max(catchUp.committedBytesMax, committedBytes(replica))
}

/** Lets the sender commit more, because the successor has confirmed entries of this size. */
export function creditCatchUp(replica: Replica, downstream: DownstreamLink, bytes: number): void {
  countConfirmedBytes(replica, downstream, bytes)
  const { catchUp } = downstream
  if (catchUp === null) return
  // Writes have ignored the limit while the joiner was silent. Later writes need not make up for that.
  if (isJoinerSilent(replica, catchUp))
    catchUp.committedBytesMax = Math.max(catchUp.committedBytesMax, committedBytes(replica))
  catchUp.committedBytesMax += COMMIT_BYTES_PER_CONFIRMED_BYTE * bytes
  catchUp.confirmedAt = replica.nowMs
}

const isJoinerSilent = ({ nowMs, limits }: Replica, { confirmedAt }: CatchUp): boolean =>
  nowMs - confirmedAt >= SILENT_AFTER_RETRIES * limits.retryMs

/**
 * Returns the highest seq, at most `durable`, that may commit now. A new tail is never held below what the
 * old tail has committed, because a successor that lags has committed less than this replica.
 */
// Mutant: writes-outrun-joiner
export function commitBoundForCatchUp(replica: Replica, durable: Seq): Seq {
  const { downstream } = replica
  if (!downstream?.catchUp || isJoinerSilent(replica, downstream.catchUp)) return durable
  const bytesMax = bytesAllowedByRound(replica, downstream) ?? downstream.catchUp.committedBytesMax
  let bytesLeft = bytesMax - committedBytes(replica)
  for (const entries of replica.log.batchesAfter(replica.log.commit.seq, durable)) {
    if (entries.size > bytesLeft) return asSeq(entries.firstSeq - 1 + entries.countToReach(bytesLeft))
    bytesLeft -= entries.size
  }
  return durable
}

/**
 * Returns the value that `committedBytes` may reach now, according to the current round of `join-pace.ts`.
 * Returns null if no round sets a rate, so that `catchUp.committedBytesMax` applies.
 */
function bytesAllowedByRound(replica: Replica, downstream: DownstreamLink): number | null {
  const round = joinPaceOf(replica, downstream)?.round
  if (round === undefined) return null
  switch (round.rate.type) {
    case 'free':
      return Number.POSITIVE_INFINITY
    case 'limited': {
      // The limit runs a little ahead, because the sender might get no event until its next heartbeat.
      const ms = replica.nowMs - round.beganAt + replica.limits.heartbeatMs / 2
      return round.committedBytes + round.rate.bytesPerMs * ms
    }
    case 'below-confirmed':
      return null
    default:
      return unreachable(round.rate)
  }
}

/**
 * Returns the commit point for an ack. A joiner learns of commits before its disk has the entries. Like
 * a member, it acks only durable entries, so that its sender sees how far the disk lags.
 */
// Mutant: joiner-hides-its-disk
export function commitToAck(replica: Replica): Seq {
  const { seq } = replica.log.commit
  return isJoiner(replica) ? asSeq(Math.min(seq, replica.walDurable)) : seq
}

/**
 * Whether a replica must confirm no further entries, until its disk has caught up. A serving replica needs
 * no such limit, because the head limits the entries that have not committed.
 */
export function isFarAheadOfDisk({ serving, log, walDurable, limits }: Replica): boolean {
  if (serving) return false
  let bytes = 0
  for (const { size } of log.batchesAfter(Math.max(walDurable, log.base.seq))) bytes += size
  return bytes > limits.inFlightBytesMax
}
