import type { MeasurementPoint } from '../description/experiment.ts'

/** An open loop offers about this many requests in a slice. */
const REQUESTS_PER_SLICE = 1000
/** A client with many requests in flight reads from one replica for 20 ms, so a slice is longer than that. */
const SLICE_MS_MIN = 40
/** A slice lasts for at least this many delays of its slowest link. */
const DELAYS_MIN = 4

/**
 * Returns the least length of a simulated slice. Each request costs real time, so it is shorter than that of
 * a real one. Like a real slice, it goes on until it has enough reads and writes.
 */
export function simulatedSliceMsMin({ network, loop, sliceMs }: MeasurementPoint): number {
  const delaysMs = network.links.map(({ delayMs }) => DELAYS_MIN * delayMs)
  const offeredMs = loop.type === 'open' ? (1000 * REQUESTS_PER_SLICE) / loop.perSecond : 0
  return Math.min(sliceMs, Math.max(SLICE_MS_MIN, offeredMs, ...delaysMs))
}
