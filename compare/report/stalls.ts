/** Computes how long a system stalled after one of its processes was killed. */
import { latencyText } from '../../runtime/number-text.ts'
import type { Point, Results } from '../results.ts'
import { medianOf } from '../statistics.ts'
import { pointsOf, titleOf } from '../summary.ts'
import { WRITES_MEANWHILE } from '../workloads.ts'

/** A system counts as stalled while its throughput is below this fraction of its usual throughput. */
const STALL_SHARE = 0.05
/**
 * Stalls shorter than this are ignored as noise, because throughput is counted only in intervals of 100 ms.
 */
const STALL_MS_MIN = 250

export const STALL_LEAD =
  'The longest stall after a process was killed. A stall is a time with less than a twentieth of the usual answers.'
export const STALL_HEAD = ['', 'failure', 'reads', 'writes']

export const stallRows = (results: Results): string[][] =>
  failurePoints(results).map((reads) => [
    titleOf(results, reads),
    reads.workload.name,
    stallText(reads),
    stallText(writesBeside(results, reads)),
  ])

/**
 * Returns the read measurements of the failure experiment, one for each killed process. The concurrent writes
 * are a separate measurement (see `writesBeside`).
 */
export function failurePoints(results: Results): Point[] {
  return pointsOf(results, 'failure').filter(
    (point) => !point.workload.name.endsWith(WRITES_MEANWHILE) && stallMs(point) !== null,
  )
}

/** Finds the writes that ran during the same failure as these reads. */
export function writesBeside(results: Results, reads: Point): Point | null {
  const name = `${reads.workload.name}${WRITES_MEANWHILE}`
  const found = pointsOf(results, 'failure').find(
    ({ system, workload }) => system === reads.system && workload.name === name,
  )
  return found ?? null
}

function stallText(point: Point | null): string {
  const ms = point === null ? null : stallMs(point)
  if (ms === null) return ''
  return ms < STALL_MS_MIN ? 'none' : latencyText(ms * 1000)
}

function stallMs(point: Point): number | null {
  const [run] = point.runs
  const timeline = run?.load.timeline
  if (run === undefined || timeline == null || timeline.length === 0) return null
  const bucketMs = (run.load.seconds * 1000) / timeline.length
  const usual = medianOf(timeline.map(({ done }) => done))
  let longest = 0
  let now = 0
  for (const { done } of timeline) {
    now = done === 0 || done < STALL_SHARE * usual ? now + 1 : 0
    longest = Math.max(longest, now)
  }
  return longest * bucketMs
}
