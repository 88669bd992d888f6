import type { MeasurementPoint } from '../description/measurement-point.ts'
import { sitesOfClients } from '../description/network.ts'
import { workloadReadFraction } from '../workload/workloads.ts'
import type { LoadSpec } from './load-spec.ts'

const LEAD_IN_MS = 60
/** Under a CPU quota, a replica begins with the unused time of its period, and its queues fill slowly. */
const QUOTA_LEAD_IN_MS = 100
/** This limit stays below the 8,192 writes that a client's session may have in flight. */
const OUTSTANDING_MAX = 8000

/** A slice without faults needs this many reads and this many writes, if its workload has both. */
const SLICE_REQUESTS_MIN = 100
/**
 * A closed loop also needs this many reads and this many writes per outstanding request. Otherwise the
 * requests in flight at the two ends of the slice would weigh too much.
 */
const COMPLETIONS_PER_OUTSTANDING_MIN = 3
/** A slice ends after this time even if it has too few requests, unless `sliceMs` is longer. */
const SLICE_MS_MAX = 10_000

/** The first requests of a closed loop all start within this time. */
const START_MS_MAX = 2000
/** The gap between two first requests, as a multiple of the time that a value needs on the narrowest link. */
const START_GAP_MARGIN = 1.2

/** Returns the load of one slice at a point. */
export function loadSpecForPoint(point: MeasurementPoint, seed: number): LoadSpec {
  const { workload, loop, network, replicas, clientShares, trace } = point
  // No request crosses more links than a write in a chain: to the head, to the tail, and all the way back.
  const delays = network.links.map(({ delayMs, jitterMs = 0 }) => delayMs + jitterMs).sort((a, b) => b - a)
  const travelMs = delays.slice(0, 2 * replicas).reduce((sum, ms) => sum + ms, 0)
  const leadInMs = point.cpuPercent === null ? LEAD_IN_MS : QUOTA_LEAD_IN_MS
  const hasTimeline = point.faults.length > 0
  const sites = sitesOfClients(point)
  const fixedLengthLoad = { workload, loop, leadInMs, measureMs: point.sliceMs, seed, sites, hasTimeline }
  const load =
    hasTimeline || trace !== null ? fixedLengthLoad : { ...fixedLengthLoad, enough: enoughRequestsAt(point) }
  // A closed loop without a timeline extends its lead-in by itself, until its first requests have ended.
  if (loop.type === 'closed' && hasTimeline) return { ...load, leadInMs: leadInMs + travelMs }
  if (loop.type === 'closed') {
    // If writes are the bottleneck, their share of the outstanding requests grows. Until it is stable, the
    // loop sends more writes than it completes, and the reads between them would inflate the throughput.
    const leadInWrites = workloadReadFraction(workload) < 1 ? loop.outstanding : 0
    return { ...load, leadInWrites, startGapMs: startGapMsOf(point, loop.outstanding) }
  }
  // `outstandingMax` must cover the requests that are only travelling, or it would limit the rate.
  const travelling = Math.ceil((loop.perSecond * travelMs) / 1000)
  const outstandingMax = Math.min(OUTSTANDING_MAX, loop.outstandingMax + travelling)
  const requests = trace === null ? { clientShares } : { replay: trace }
  return { ...load, ...requests, loop: { ...loop, outstandingMax }, leadInMs: leadInMs + travelMs }
}

function enoughRequestsAt({ workload, loop, sliceMs }: MeasurementPoint): NonNullable<LoadSpec['enough']> {
  const count = Math.max(
    SLICE_REQUESTS_MIN,
    loop.type === 'closed' ? COMPLETIONS_PER_OUTSTANDING_MIN * loop.outstanding : 0,
  )
  const readFraction = workloadReadFraction(workload)
  return {
    reads: readFraction > 0 ? count : 0,
    writes: readFraction < 1 ? count : 0,
    msMax: Math.max(SLICE_MS_MAX, sliceMs),
  }
}

/**
 * Returns the time between the first requests of a closed loop: a little more than one value needs to pass
 * the narrowest link. Requests that start together travel as one batch, are answered together, and so stay
 * together for ever. Each hop would then receive the whole batch before it forwards any of it, and only one
 * link would work at a time. Real, independent clients are not synchronized in this way.
 */
function startGapMsOf({ network, workload }: MeasurementPoint, outstanding: number): number {
  const megabitLimits = [
    ...Object.values(network.bandwidths),
    ...network.links.flatMap((link) => link.megabits ?? []),
  ]
  const valueBits = 8 * workload.valueBytes
  const bitsPerMs = 1000 * Math.min(...megabitLimits)
  const valueMs = valueBits / bitsPerMs
  return Math.min(START_GAP_MARGIN * valueMs, START_MS_MAX / outstanding)
}
