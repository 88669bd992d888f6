import type { MeasurementPoint } from '../description/experiment.ts'
import type { LoadSpec } from '../load/load-spec.ts'

/** An open loop offers about this many requests in a slice. */
const REQUESTS_PER_SLICE = 1000
/** A client with many requests in flight reads from one replica for 20 ms, so a slice is longer than that. */
const SLICE_MS_MIN = 40
/** A slice lasts for at least this many delays of its slowest link. */
const DELAYS_MIN = 4

/** An open loop waits for its rarer kind of request until it has offered this many, or for this long. */
const EXTENSION_MAX = { requests: 20_000, ms: 60_000 }

/**
 * Returns the load with the lengths of a simulated slice. Like a real slice, it goes on until it has enough reads
 * and writes. But the wait for it grows with its requests, and hardly with its simulated time.
 */
export function withSimulatedLength(load: LoadSpec, point: MeasurementPoint): LoadSpec {
  const { enough, loop } = load
  const measureMs = simulatedSliceMsMin(point)
  if (enough === undefined || loop.type === 'closed') return { ...load, measureMs }
  const extendedMs = Math.min(EXTENSION_MAX.ms, (1000 * EXTENSION_MAX.requests) / loop.perSecond)
  return { ...load, measureMs, enough: { ...enough, msMax: Math.max(measureMs, extendedMs) } }
}

function simulatedSliceMsMin({ network, loop, sliceMs }: MeasurementPoint): number {
  const delaysMs = network.links.map(({ delayMs }) => DELAYS_MIN * delayMs)
  const offeredMs = loop.type === 'open' ? (1000 * REQUESTS_PER_SLICE) / loop.perSecond : 0
  return Math.min(sliceMs, Math.max(SLICE_MS_MIN, offeredMs, ...delaysMs))
}
