import type { Point } from '../experiment/experiment.ts'
import type { Load } from './task.ts'

const LEAD_IN_MS = 60
/** Under a CPU quota, a replica begins with the unused time of its period, and its queues fill slowly. */
const QUOTA_LEAD_IN_MS = 100
/** A client's session takes 8,192 writes. */
const WINDOW_MAX = 8000

/** Returns the load of one slice at a point. */
export function loadOf(point: Point, seed: number): Load {
  const { workload, loop, network, replicas } = point
  // No request crosses more links than a write in a chain: to the head, to the tail, and all the way back.
  const delays = network.links.map(({ delayMs }) => delayMs).sort((a, b) => b - a)
  const travelMs = delays.slice(0, 2 * replicas).reduce((sum, ms) => sum + ms, 0)
  const leadInMs = point.cpuPercent === null ? LEAD_IN_MS : QUOTA_LEAD_IN_MS
  const hasTimeline = point.faults.length > 0
  const load = { workload, loop, leadInMs, measureMs: point.sliceMs, seed, hasTimeline }
  // A closed loop without a timeline extends its lead-in by itself, until its first requests have ended.
  if (loop.type === 'closed') return hasTimeline ? { ...load, leadInMs: leadInMs + travelMs } : load
  // The window must hold the requests that are only travelling, or it would limit the rate.
  const travelling = Math.ceil((loop.perSecond * travelMs) / 1000)
  const outstandingMax = Math.min(WINDOW_MAX, loop.outstandingMax + travelling)
  return { ...load, loop: { ...loop, outstandingMax }, leadInMs: leadInMs + travelMs }
}
