/**
 * The loads that warm a system up, by the same rule for all systems. A JVM or a Node.js process compiles its
 * code while it runs. Until it has finished, a request needs several times as much CPU time.
 */
import type { MeasurementConditions } from '../description/experiment.ts'
import type { LoadSpec, OpenOrClosedLoop, WorkloadSpec } from '../load/load-spec.ts'
import type { LoadOperationType } from '../load/target.ts'

/** The sides take turns of about this length, and each compiles in the background while the others work. */
const TURN_MS = 500
/** Many outstanding requests run the code for each request, and few run the code for each batch. */
const OUTSTANDING = [64, 4]
const BYTES_IN_FLIGHT_MAX = 4e6

/** Returns the turns of one side. They hold all kinds of requests of the points in equal shares. */
export function buildWarmUpLoads(points: readonly MeasurementConditions[], warmUpMs: number): LoadSpec[] {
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
  const fitting = Math.max(first.clients, Math.floor(BYTES_IN_FLIGHT_MAX / workload.valueBytes))
  const turns = Math.ceil(warmUpMs / TURN_MS)
  const open = points.find(({ loop }) => loop.type === 'open')?.loop
  const loopOf = (turn: number): OpenOrClosedLoop => {
    // The load generator has code of its own for an open loop.
    if (open?.type === 'open' && turn === turns - 1 && turn > 0)
      return { ...open, perSecond: Math.min(5000, 100 * fitting), outstandingMax: Math.min(64, fitting) }
    const outstanding = Math.max(first.clients, OUTSTANDING[turn % OUTSTANDING.length] ?? 1)
    return { type: 'closed', outstanding: Math.min(outstanding, fitting) }
  }
  return Array.from({ length: turns }, (_, turn) => ({
    workload,
    loop: loopOf(turn),
    leadInMs: 0,
    measureMs: warmUpMs / turns,
    seed: turn,
    hasTimeline: false,
  }))
}
