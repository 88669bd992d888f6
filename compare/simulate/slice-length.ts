/**
 * The length of a simulated slice. Each request costs real time, so a slice is shortened where the rate is
 * high. It stays long against the delays of the links.
 */
import type { MeasurementConditions } from '../description/experiment.ts'

/** A slice may end when it has this many requests. */
const REQUESTS = 1000
/** A client with many requests in flight reads from one replica for 20 ms, so a slice is longer than that. */
const SLICE_MS_MIN = 40
/** A slice lasts for at least this many delays of its slowest link. */
const DELAYS_MIN = 4
/** Each slot of a closed loop sends at least this many requests in a slice. */
const ROUNDS_MIN = 4
/** A closed loop sends at least this many requests in a slice, because idle time costs little. */
const REQUESTS_MIN = 50

export function minimumMeasurementMs({ network, sliceMs }: MeasurementConditions): number {
  const delaysMs = network.links.map(({ delayMs }) => DELAYS_MIN * delayMs)
  return Math.min(sliceMs, Math.max(SLICE_MS_MIN, ...delaysMs))
}

/** The length is the same for all contenders, because in an overload the latencies grow with it. */
export const openLoopMeasurementMs = (
  point: MeasurementConditions,
  { perSecond }: { readonly perSecond: number },
): number => Math.max(minimumMeasurementMs(point), Math.min(point.sliceMs, (1000 * REQUESTS) / perSecond))

/** @param loop.perSecond - the rate that a shorter slice has shown. */
export function closedLoopMeasurementMs(
  point: MeasurementConditions,
  loop: { readonly outstanding: number; readonly perSecond: number },
) {
  if (loop.perSecond === 0) return point.sliceMs
  const requests = Math.max(REQUESTS_MIN, ROUNDS_MIN * loop.outstanding)
  return Math.max(openLoopMeasurementMs(point, loop), (1000 * requests) / loop.perSecond)
}
