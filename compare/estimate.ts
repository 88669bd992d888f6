/**
 * Estimates how long a plan takes. The progress bar starts from these estimates and corrects them during the
 * run.
 */
import type { WorkloadSpec } from './load/task.ts'
import type { Plan } from './plan.ts'
import type { PlannedPoint, Visit } from './visit.ts'
import { WarmKinds } from './warm-up.ts'
import { readShare } from './workloads.ts'

/** Time for a load process to connect and disconnect. */
const AROUND_A_POINT_MS = 150
/** The assumed speed at which a store is filled before a measurement, in records and in bytes per second. */
const LOADED_PER_SECOND = 15_000
const LOADED_BYTES_PER_SECOND = 30_000_000
/**
 * The usual duration of a warm-up. The estimate assumes that the measurement after a warm-up takes at least
 * as long as the warm-up.
 */
const WARMING_MS = 4500

export function planMs(plan: Plan): number {
  return plan.visits.reduce((sum, visit) => sum + visitMs(visit), 0)
}

export function visitMs(visit: Visit): number {
  let sum = visit.effort.startMs
  let before: WorkloadSpec | null = null
  const kinds = new WarmKinds()
  for (const point of visit.points) {
    if (before === null || needsLoading(before, point.workload)) sum += loadMs(point.workload)
    before = point.workload
    const warmingMs = kinds.add(point, point.variants === 'attached' ? 'attached' : '')
      ? Math.min(WARMING_MS, point.warmingMsMax)
      : 0
    const ms = pointMs(point) + warmingMs + Math.max(0, warmingMs - point.measureMs)
    sum += ms * (point.variants === 'all' && isRead(point) ? visit.effort.ways : 1)
  }
  return sum
}

export const pointMs = ({ warmUpMs, measureMs }: PlannedPoint): number =>
  AROUND_A_POINT_MS + warmUpMs + measureMs

const isRead = ({ workload }: PlannedPoint) => readShare(workload) > 0

/** True if the next workload needs different records from those that are already stored. */
export const needsLoading = (before: WorkloadSpec, next: WorkloadSpec): boolean =>
  before.recordCount < next.recordCount || before.valueBytes !== next.valueBytes

function loadMs({ recordCount, valueBytes }: WorkloadSpec): number {
  return (
    300 +
    1000 * Math.max(recordCount / LOADED_PER_SECOND, (recordCount * valueBytes) / LOADED_BYTES_PER_SECOND)
  )
}

/** Formats a duration: `35 s`, `4 min`, `1 h 10 min`. */
export function durationText(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1000))
  if (seconds < 90) return `${seconds} s`
  const minutes = Math.round(seconds / 60)
  return minutes < 90 ? `${minutes} min` : `${Math.floor(minutes / 60)} h ${minutes % 60} min`
}
