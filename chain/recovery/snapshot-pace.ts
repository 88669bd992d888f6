/** Decides when the next page of a snapshot is sent, so that the snapshot slows clients down little. */
import { asMillis, type Millis } from '../../protocol/ids.ts'
import type { DownstreamLink, Replica } from '../state.ts'
import type { OutgoingSnapshot, SentSnapshotPage } from './snapshot-state.ts'

/**
 * Whether another page may be sent. While clients use this replica, few pages are in flight, and a pause
 * follows each page. Bytes are limited too, because one large value can make a page very large.
 */
export function maySendPage(
  { nowMs, limits }: Replica,
  downstream: DownstreamLink,
  snapshot: OutgoingSnapshot,
): boolean {
  const { sentLast, isBusy, unconfirmed } = snapshot
  if (sentLast || (isBusy && (nowMs < snapshot.pausedUntil || unconfirmed.length >= snapshot.busyPagesMax)))
    return false
  if (nowMs < snapshot.blockedUntil) return false
  const pagesMax = limits.snapshotPagesInFlight * joinerSendWindowFactor(downstream)
  return unconfirmed.length < pagesMax && pagesBytes(unconfirmed) < limits.inFlightBytesMax
}

/**
 * Returns the time at which the snapshot's pause ends, or null. The server must send a `flush` then, because
 * reads on the fast path lengthen the pause, but cause no `flush` themselves.
 */
export function endOfSnapshotPause({ downstream, nowMs }: Replica): Millis | null {
  const snapshot = downstream?.snapshot
  if (!snapshot?.isBusy || snapshot.pausedUntil <= nowMs) return null
  return asMillis(Math.max(snapshot.pausedUntil, nowMs + 1)) // a timer cannot be shorter
}

/** The least round trip of a far joiner. A shorter one may be only the waiting time in a busy server. */
const FAR_MS = 10
/** Each time the round trip to a joiner grows by this much, one more window of data may be in flight. */
const ROUND_TRIP_MS_PER_WINDOW = 2 * FAR_MS

/**
 * Returns the factor by which the limits on the data in flight to a joiner grow with its distance. With fixed
 * limits, the sender would spend most of each round trip waiting.
 */
export const joinerSendWindowFactor = ({ leastHopMs }: DownstreamLink): number =>
  1 + Math.floor((leastHopMs ?? 0) / ROUND_TRIP_MS_PER_WINDOW)

/**
 * Records `hopMs`, the round trip of an append that was sent at `sentAt`. It counts as the distance only if
 * no page was in flight then, because the append would have waited behind that page.
 */
export function recordJoinerRoundTrip(snapshot: OutgoingSnapshot, sentAt: Millis, hopMs: number): void {
  if (sentAt <= snapshot.confirmedAt || sentAt >= (snapshot.unconfirmed[0]?.sentAt ?? Infinity)) return
  snapshot.distanceMs = Math.min(snapshot.distanceMs ?? hopMs, hopMs)
}

/**
 * A counter of the reads and writes that this replica has handled. If it changes, clients are using the
 * replica.
 */
export const handledRequestCount = ({ counters, log }: Replica): number =>
  counters.localReads + counters.versionQueryReads + counters.barrierReads + log.last

/** The longest pause between two pages of a snapshot. With a longer pause, the link would look stalled. */
const PAUSE_MS_MAX = 500
/** Each client request adds this much pause. So 2,000 requests per second count as a full load. */
const PAUSE_MS_PER_REQUEST = 0.5
/** The least cost of a page. A smaller measurement means that the distance was overestimated. */
const WORK_MS_MIN = 0.5
/** The weight of the newest measurement in the moving average of a page's cost. */
const SAMPLE_WEIGHT = 0.25

/**
 * Sets the pause and the window after some pages were confirmed, to leave time for clients. Each request
 * since the previous confirmation lengthens the pause. Busy clients send more requests during a longer pause,
 * so it grows until the snapshot gets only `copyShare` of the time. Any excess is carried over in
 * `owedPauseMs`, because a busy client sends its reads to each replica in bursts.
 *
 * The cost of a page (`workMs`) is estimated from its round trip. That covers this server, the network, and
 * the joiner, which may run on the same machine. For a far joiner, the network's latency (`distanceMs`)
 * is subtracted, and several pages may be in flight. So it gets as many pages per second as a near one.
 */
export function updatePaceAfterConfirmation(
  replica: Replica,
  snapshot: OutgoingSnapshot,
  pages: readonly SentSnapshotPage[],
): void {
  const { nowMs, limits } = replica
  const page = pages.at(-1)
  if (page === undefined) return
  const flightMs = nowMs - page.sentAt
  const distanceMs = Math.min(snapshot.distanceMs ?? 0, flightMs)
  const newPauseMs = (handledRequestCount(replica) - snapshot.requestsAtConfirmation) * PAUSE_MS_PER_REQUEST
  const owedMs = (snapshot.owedPauseMs + newPauseMs) / pages.length

  const isFar = distanceMs >= FAR_MS
  if (isFar) updateAverageWorkMs(snapshot, pages, { nowMs, distanceMs })
  const workMs = isFar ? snapshot.workMs : flightMs
  // The period is the time from one page to the next: its work, and the pause after it.
  const periodMs = Math.min(workMs / limits.copyShare, workMs + owedMs)
  snapshot.busyPagesMax = isFar ? Math.ceil(distanceMs / periodMs) : 1
  snapshot.owedPauseMs = Math.min(PAUSE_MS_MAX, (workMs + owedMs - periodMs) * pages.length)
  // Pages that were in flight together are often confirmed together, with no request in between. That does
  // not show that the clients have gone. A far joiner always has several pages in flight.
  const staysBusy = snapshot.isBusy && !isFar && page.sentAt < snapshot.confirmedAt
  // Ignore a single request, because its pause is shorter than any timer.
  snapshot.isBusy = owedMs > PAUSE_MS_PER_REQUEST || staysBusy
  snapshot.confirmedAt = nowMs
  snapshot.requestsAtConfirmation = handledRequestCount(replica)
  const nextAt = page.sentAt + periodMs * snapshot.busyPagesMax
  snapshot.pausedUntil = asMillis(Math.min(nextAt, nowMs + PAUSE_MS_MAX))
}

/** Adds the cost of these confirmed pages to the moving average for a far joiner. */
function updateAverageWorkMs(
  snapshot: OutgoingSnapshot,
  pages: readonly SentSnapshotPage[],
  { nowMs, distanceMs }: { readonly nowMs: Millis; readonly distanceMs: number },
): void {
  // The time that these pages have waited behind the previous one is the previous page's work.
  const begunAt = Math.max((pages[0]?.sentAt ?? nowMs) + distanceMs, snapshot.confirmedAt)
  const sampleMs = Math.max(WORK_MS_MIN, (nowMs - begunAt) / pages.length)
  const isFirstSample = snapshot.workMs === 0
  snapshot.workMs = isFirstSample
    ? sampleMs
    : snapshot.workMs * (1 - SAMPLE_WEIGHT) + sampleMs * SAMPLE_WEIGHT
}

const pagesBytes = (pages: OutgoingSnapshot['unconfirmed']): number =>
  pages.reduce((sum, { bytes }) => sum + bytes, 0)

/** Size of the entries and pages that were sent to the successor or joiner and are not confirmed. */
export const downstreamBytesInFlight = ({ unconfirmedBytes, snapshot }: DownstreamLink): number =>
  unconfirmedBytes + (snapshot === null ? 0 : pagesBytes(snapshot.unconfirmed))
