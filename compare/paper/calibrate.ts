/**
 * Derives the costs that the simulator charges, such as the CPU time of a read, from measurements of real
 * servers.
 */
import type { Point, Results, Run } from '../results.ts'
import { spreadOf } from '../statistics.ts'
import { usualHeadline } from '../summary.ts'
import type { MeasuredNumbers } from './costs.ts'

/**
 * The share of the head's CPU time per write that we assume is spent on acks. It cannot be measured from
 * outside the process, because one ack covers a whole batch of writes.
 */
const ACK_SHARE = 0.1

/**
 * Derives the simulator's costs from a comparison's results. The CPU time per operation at one server comes
 * from read-only and write-only runs. The latency of a message comes from runs with one read at a time. A
 * cost is omitted if `results` lacks the runs for it.
 *
 * @example
 * const costs = measuredCosts(measuredNumbers(results))
 */
export function measuredNumbers(results: Results, system = 'catenary-craq'): MeasuredNumbers {
  const headline = usualHeadline(results).filter((point) => point.system === system)
  const strong = headline.filter(({ level }) => level === 'linearizable')
  const reads = busiest(strong.filter((point) => point.workload.shares.read === 1))
  const writes = busiest(headline.filter((point) => point.workload.shares.update === 1))
  const idle = strong.find(
    ({ workload, loop }) => workload.shares.read === 1 && loop.type === 'closed' && loop.outstanding === 1,
  )
  const readUs = reads === null ? null : median(reads.runs.map((run) => sum(perServerUs(run))))
  const roundTripUs = idle === undefined ? null : median(idle.runs.map((run) => run.load.all.p50Us))
  return {
    ...(readUs === null ? {} : { readUs }),
    ...(writes === null ? {} : writeNumbers(writes)),
    ...(readUs === null || roundTripUs === null
      ? {}
      : { latencyUs: Math.max(1, (roundTripUs - readUs) / 2) }),
  }
}

/**
 * Estimates the CPU costs of a write. The busiest server is taken to be the head, and the least busy one the
 * tail, because the head does the most work for a write and the tail the least.
 */
function writeNumbers(point: Point): MeasuredNumbers {
  const headUs = median(point.runs.map((run) => Math.max(...perServerUs(run))))
  const tailUs = median(point.runs.map((run) => Math.min(...perServerUs(run))))
  if (headUs === null || tailUs === null) return {}
  const ackUs = headUs * ACK_SHARE
  return { writeUs: headUs - ackUs, ackUs, appendUs: tailUs }
}

/**
 * CPU time of each server process for one operation of the run, in microseconds. Coordinators do not take
 * part in operations.
 */
function perServerUs({ load, serverCpuSeconds }: Run): readonly number[] {
  const operations = Math.max(1, load.perSecond * load.seconds)
  const servers = Object.entries(serverCpuSeconds).filter(([name]) => !name.startsWith('coordinator'))
  const each = servers.map(([, seconds]) => (seconds * 1e6) / operations)
  const most = Math.max(...each)
  return each.filter((us) => us > most / 20)
}

function busiest(points: readonly Point[]): Point | null {
  const outstanding = ({ loop }: Point) => (loop.type === 'closed' ? loop.outstanding : 0)
  const usable = points.filter(({ runs }) => runs.some((run) => Object.keys(run.serverCpuSeconds).length > 0))
  return usable.toSorted((a, b) => outstanding(b) - outstanding(a))[0] ?? null
}

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)

const median = (values: readonly number[]): number | null =>
  spreadOf(values.filter(Number.isFinite))?.median ?? null
