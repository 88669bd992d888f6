/**
 * Computes request rates and latencies from a server's latency histograms. A histogram counts all requests
 * since the server's start, so we use the difference between two polls.
 */
import {
  type CumulativeLatencyHistogram,
  type DataServerStatus,
  LATENCY_BUCKET_BOUNDS_MS,
} from '../../protocol/status.ts'
import type { LiveRatesAndLatencies } from './snapshot.ts'

type Buckets = Pick<CumulativeLatencyHistogram, 'count' | 'atMost'>

export interface RequestLatencyHistograms {
  readonly reads: Buckets
  readonly writes: Buckets
}

const READ_OPERATIONS = new Set(['get', 'scan'])

export function extractRequestHistograms({
  requests,
}: Pick<DataServerStatus, 'requests'>): RequestLatencyHistograms {
  // Do not count `open-session` as a write. Clients send it for their own bookkeeping, and it changes no key.
  const writes = requests.filter(
    ({ operation }) => !READ_OPERATIONS.has(operation) && operation !== 'open-session',
  )
  return {
    reads: sumOf(requests.filter(({ operation }) => READ_OPERATIONS.has(operation))),
    writes: sumOf(writes),
  }
}

/**
 * Subtracts two readings of a server's histograms, to get the requests that it handled in between.
 *
 * @returns null if the server has restarted in between.
 */
export function subtractRequestHistograms(
  before: RequestLatencyHistograms,
  after: RequestLatencyHistograms,
): RequestLatencyHistograms | null {
  const reads = difference(before.reads, after.reads)
  const writes = difference(before.writes, after.writes)
  return reads.count < 0 || writes.count < 0 ? null : { reads, writes }
}

/** Computes the rates and latencies of these servers together, from their requests within `seconds`. */
export function computeLiveRatesAndLatencies(
  servers: readonly RequestLatencyHistograms[],
  seconds: number,
): LiveRatesAndLatencies {
  const reads = sumOf(servers.map((histograms) => histograms.reads))
  const writes = sumOf(servers.map((histograms) => histograms.writes))
  return {
    readsPerSecond: reads.count / seconds,
    writesPerSecond: writes.count / seconds,
    readP50Ms: percentileMs(reads, 0.5),
    readP99Ms: percentileMs(reads, 0.99),
    writeP50Ms: percentileMs(writes, 0.5),
    writeP99Ms: percentileMs(writes, 0.99),
  }
}

const difference = (before: Buckets, after: Buckets): Buckets => ({
  count: after.count - before.count,
  atMost: after.atMost.map((count, i) => count - (before.atMost[i] ?? 0)),
})

const sumOf = (all: readonly Buckets[]): Buckets => ({
  count: all.reduce((sum, { count }) => sum + count, 0),
  atMost: LATENCY_BUCKET_BOUNDS_MS.map((_, i) => all.reduce((sum, { atMost }) => sum + (atMost[i] ?? 0), 0)),
})

/**
 * Estimates a latency percentile from a histogram. It assumes that the latencies within a bucket are evenly
 * spread. Returns null if there were no requests.
 */
function percentileMs({ count, atMost }: Buckets, share: number): number | null {
  if (count <= 0) return null
  const rank = count * share
  let below = 0
  let fromMs = 0
  for (const [i, boundMs] of LATENCY_BUCKET_BOUNDS_MS.entries()) {
    const upToBound = atMost[i] ?? 0
    const inBucket = upToBound - below
    if (upToBound >= rank) return fromMs + (boundMs - fromMs) * ((rank - below) / Math.max(1, inBucket))
    below = upToBound
    fromMs = boundMs
  }
  return fromMs
}
