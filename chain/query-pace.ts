/**
 * Decides when the next version query or barrier may leave while earlier ones are in flight.
 *
 * A read may use only a query that left after it began. With one query in flight, a read would wait for up to
 * two round trips. With one query for each read, a burst would reach `queriesInFlightMax` at once, and the
 * reads after it would wait just as long. So the queries are spread over the round trip, and each one serves
 * all reads that have arrived since the previous one.
 */
import { asMillis, type Millis } from '../protocol/ids.ts'
import type { ReplicaOutbox } from './events.ts'
import type { ChainLimits } from './limits.ts'

/** Under a steady load, about this many queries leave during a long round trip. */
const QUERIES_PER_ROUND_TRIP = 32

/**
 * Whether another query may leave now. If it is only too early, this asks for a `flush` at the right time.
 *
 * @param inFlight - the queries that have no reply yet, oldest first.
 */
export function mayBeginQuery(
  inFlight: readonly { readonly askedAt: Millis }[],
  { nowMs, limits }: { readonly nowMs: Millis; readonly limits: ChainLimits },
  out: Pick<ReplicaOutbox, 'flushAt'>,
): boolean {
  const oldest = inFlight[0]
  const newest = inFlight.at(-1)
  if (oldest === undefined || newest === undefined) return true
  if (inFlight.length >= limits.queriesInFlightMax) return false
  // The round trip is at least as long as the oldest query has waited, so it need not be measured.
  const gapMs = Math.max(limits.queryGapMsMin, (newest.askedAt - oldest.askedAt) / QUERIES_PER_ROUND_TRIP)
  const dueAt = asMillis(newest.askedAt + gapMs)
  if (nowMs < dueAt) out.flushAt?.(dueAt)
  return nowMs >= dueAt
}
