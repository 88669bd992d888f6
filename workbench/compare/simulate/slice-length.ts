/** Chooses how long a slice, one uninterrupted period of measurement, lasts in the simulator. */
import type { MeasurementPoint } from '../description/measurement-point.ts'
import type { LoadSpec } from '../load/load-spec.ts'
import { workloadReadFraction } from '../workload/workloads.ts'

/** An open loop offers about this many requests in a slice. */
const REQUESTS_PER_SLICE = 1000
/** With sites, a few writes of popular keys decide the read latency, so a slice needs this many writes. */
const WRITES_WITH_SITES = 400
/** A client with many requests in flight reads from one replica for 20 ms, so a slice is longer than that. */
const SLICE_MS_MIN = 40
/** A slice lasts for at least this many delays of its slowest link. */
const DELAYS_MIN = 4
/** An open loop that still lacks reads or writes extends its slice only up to these limits. */
const EXTENSION_MAX = { requests: 15_000, ms: 60_000 }

/**
 * Returns the load with the minimum and maximum length of a simulated slice. Like a real slice, a simulated
 * one goes on until it has enough reads and writes. Each simulated request costs real time, so most limits
 * count requests.
 *
 * @param options.hasGivenLength - whether the experiment has set `measureMs`, which is then kept.
 */
export function withSimulatedLength(
  load: LoadSpec,
  point: MeasurementPoint,
  { hasGivenLength }: { readonly hasGivenLength: boolean },
): LoadSpec {
  const { enough, loop } = load
  const measureMs = hasGivenLength ? load.measureMs : simulatedSliceMsMin(point)
  if (enough === undefined || loop.type === 'closed') return { ...load, measureMs }
  const msMax = Math.max(measureMs, extendedMsMax(loop.perSecond))
  return { ...load, measureMs, enough: { ...enough, msMax } }
}

const extendedMsMax = (perSecond: number) =>
  Math.min(EXTENSION_MAX.ms, (1000 * EXTENSION_MAX.requests) / perSecond)

function simulatedSliceMsMin({ network, loop, workload, sliceMs }: MeasurementPoint): number {
  const delaysMs = network.links.map(({ delayMs }) => DELAYS_MIN * delayMs)
  const offeredMs = loop.type === 'open' ? (1000 * REQUESTS_PER_SLICE) / loop.perSecond : 0
  const usualMs = Math.min(sliceMs, Math.max(SLICE_MS_MIN, offeredMs, ...delaysMs))
  const writeShare = 1 - workloadReadFraction(workload)
  if (loop.type === 'closed' || writeShare === 0 || Object.keys(network.sites).length === 0) return usualMs
  const writesMs = (1000 * WRITES_WITH_SITES) / (writeShare * loop.perSecond)
  return Math.max(usualMs, Math.min(writesMs, extendedMsMax(loop.perSecond)))
}
