/**
 * Warms up every side of a comparison (see `PlannedSide`) by the same rule. A JVM or a Node.js process
 * compiles its code while it runs, and again when the load changes. Until it has finished, a request needs
 * several times as much CPU time.
 */
import { isCpuBound, type MeasurementPoint } from '../description/measurement-point.ts'
import type { LoadSpec, OpenOrClosedLoop, WorkloadSpec } from '../load/load-spec.ts'
import type { LoadOperationType } from '../load/target.ts'
import { isClimbing } from '../statistics.ts'

/** The first warm-up consists of unrecorded slices of about this length, in which the sides alternate. */
const WARM_UP_SLICE_MS = 500
/** Slices alternate between a high load, for the per-request code, and a low one, for the per-batch code. */
const OUTSTANDING_CYCLE = [64, 4]
/** The values of the outstanding requests may have this size together, so that no queue overflows. */
const OUTSTANDING_BYTES_MAX = 4e6
/** The limits of an open-loop slice. Large values allow fewer outstanding requests, and so a lower rate. */
const OPEN_LOOP = { perSecondMax: 5000, perSecondPerOutstanding: 100, outstandingMax: 64 }
/** *Levelling* is a point's own warm-up, which goes on until the rate no longer climbs. */
const LEVELLING_SLICES_MIN = 8
/** Levelling lasts at most this many times as long as the first warm-up (`warmUpMs`). */
const LEVELLING_DURATION_FACTOR_MAX = 6

/**
 * Returns the load of each slice of one side's first warm-up. Every type of operation that occurs at the
 * points gets an equal share.
 */
export function buildWarmUpLoads(points: readonly MeasurementPoint[], warmUpMs: number): LoadSpec[] {
  const [first] = points
  if (first === undefined) return []
  const types = [
    ...new Set(points.flatMap(({ workload }) => Object.keys(workload.shares) as LoadOperationType[])),
  ]
  const workload: WorkloadSpec = {
    ...first.workload,
    shares: Object.fromEntries(types.map((type) => [type, 1 / types.length])),
    scanLengthMax: Math.max(...points.map((point) => point.workload.scanLengthMax)),
  }
  const outstandingThatFit = Math.max(first.clients, Math.floor(OUTSTANDING_BYTES_MAX / workload.valueBytes))
  const slices = Math.ceil(warmUpMs / WARM_UP_SLICE_MS)
  const openLoop = points.find(({ loop }) => loop.type === 'open')?.loop
  const loopOf = (slice: number): OpenOrClosedLoop => {
    // The load generator's code for an open loop needs a warm-up too. It gets the last of several slices.
    if (openLoop?.type === 'open' && slice === slices - 1 && slice > 0)
      return {
        ...openLoop,
        perSecond: Math.min(OPEN_LOOP.perSecondMax, OPEN_LOOP.perSecondPerOutstanding * outstandingThatFit),
        outstandingMax: Math.min(OPEN_LOOP.outstandingMax, outstandingThatFit),
      }
    const outstanding = Math.max(first.clients, OUTSTANDING_CYCLE[slice % OUTSTANDING_CYCLE.length] ?? 1)
    return { type: 'closed', outstanding: Math.min(outstanding, outstandingThatFit) }
  }
  return Array.from({ length: slices }, (_, slice) => ({
    workload,
    loop: loopOf(slice),
    leadInMs: 0,
    measureMs: warmUpMs / slices,
    seed: slice,
    hasTimeline: false,
  }))
}

/**
 * Runs slices of the sides alternately, until the rate of each side has been level at least once. All sides
 * get equally many slices. The check looks at the later half of the slices so far. That span grows, so it
 * also finds a slow climb.
 *
 * @param runSlice - puts load on a side for a short time, and returns its rate.
 * @returns the sides that were still getting faster after `slicesMax` slices.
 */
export async function warmUpUntilLevel<Side>(
  sides: readonly Side[],
  { slicesMin, slicesMax }: { readonly slicesMin: number; readonly slicesMax: number },
  runSlice: (side: Side) => Promise<number>,
): Promise<Side[]> {
  const all = sides.map((side) => ({ side, rates: [] as number[], isLevel: false }))
  for (let slices = 1; slices <= slicesMax && all.some(({ isLevel }) => !isLevel); slices++)
    for (const warming of all) {
      warming.rates.push(await runSlice(warming.side))
      const recentRates = warming.rates.slice(-Math.max(slicesMin, Math.floor(slices / 2)))
      warming.isLevel ||= slices >= slicesMin && !isClimbing(recentRates)
    }
  return all.filter(({ isLevel }) => !isLevel).map(({ side }) => side)
}

/**
 * Whether a point needs one unrecorded slice on its delayed links. The warm-up runs without delays. Servers
 * and clients need some round trips to adapt: leases get longer, and clients begin to listen at the tail.
 */
export const needsSliceToAdapt = ({ network, faults }: MeasurementPoint, warmUpMs: number): boolean =>
  warmUpMs > 0 && faults.length === 0 && network.links.some(({ delayMs }) => delayMs > 0)

/**
 * Returns how many unrecorded slices a point gets under its own load and CPU limit, or null if its rate does
 * not depend on the JIT compiler or the warm-up is too short for levelling.
 */
export function levellingSlicesAt(
  point: MeasurementPoint,
  warmUpMs: number,
): { slicesMin: number; slicesMax: number } | null {
  const slicesMax = Math.floor((LEVELLING_DURATION_FACTOR_MAX * warmUpMs) / point.sliceMs)
  if (!isCpuBound(point) || slicesMax < LEVELLING_SLICES_MIN) return null
  return { slicesMin: LEVELLING_SLICES_MIN, slicesMax }
}
