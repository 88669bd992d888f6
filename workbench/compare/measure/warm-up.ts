/**
 * Warms systems up, by the same rule for all. A JVM or a Node.js process compiles its code while it runs, and
 * again when the load changes. Until it has finished, a request needs several times as much CPU time.
 */
import { isCpuBound, type MeasurementPoint } from '../description/experiment.ts'
import type { LoadSpec, OpenOrClosedLoop, WorkloadSpec } from '../load/load-spec.ts'
import type { LoadOperationType } from '../load/target.ts'
import { isClimbing } from '../statistics.ts'

/** A warm-up consists of *turns*: short loads of about this length, in which the contenders alternate. */
const TURN_MS = 500
/** Turns alternate between a high load, for the per-request code, and a low one, for the per-batch code. */
const OUTSTANDING_BY_TURN = [64, 4]
const BYTES_IN_FLIGHT_MAX = 4e6
/** The limits of an open-loop turn. Large values allow fewer requests in flight, and so a lower rate. */
const OPEN_LOOP = { perSecondMax: 5000, perSecondPerInFlight: 100, outstandingMax: 64 }
/** *Levelling* is a point's own warm-up, which goes on until the rate no longer climbs. */
const LEVELLING_TURNS_MIN = 8
/** A point's own warm-up lasts at most this many times as long as that of the system. */
const LEVELLING_WARM_UPS_MAX = 6

/**
 * Returns the load of each turn of one side (a contender or the control). Every type of operation that occurs
 * at the points gets an equal share.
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
  const inFlightMax = Math.max(first.clients, Math.floor(BYTES_IN_FLIGHT_MAX / workload.valueBytes))
  const turns = Math.ceil(warmUpMs / TURN_MS)
  const openLoop = points.find(({ loop }) => loop.type === 'open')?.loop
  const loopOf = (turn: number): OpenOrClosedLoop => {
    // The load generator's code for an open loop needs a warm-up too. It gets the last of several turns.
    if (openLoop?.type === 'open' && turn === turns - 1 && turn > 0)
      return {
        ...openLoop,
        perSecond: Math.min(OPEN_LOOP.perSecondMax, OPEN_LOOP.perSecondPerInFlight * inFlightMax),
        outstandingMax: Math.min(OPEN_LOOP.outstandingMax, inFlightMax),
      }
    const outstanding = Math.max(first.clients, OUTSTANDING_BY_TURN[turn % OUTSTANDING_BY_TURN.length] ?? 1)
    return { type: 'closed', outstanding: Math.min(outstanding, inFlightMax) }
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

/**
 * Lets the sides take turns until each rate has stopped climbing once. All get the same number of turns.
 * The check looks at the later half of the turns so far. That span grows, so it also finds a slow climb.
 *
 * @param runTurn - puts load on a side for a short time, and returns its rate.
 * @returns the sides that were still getting faster after `turnsMax` turns.
 */
export async function warmUpUntilLevel<Side>(
  sides: readonly Side[],
  { turnsMin, turnsMax }: { readonly turnsMin: number; readonly turnsMax: number },
  runTurn: (side: Side) => Promise<number>,
): Promise<Side[]> {
  const all = sides.map((side) => ({ side, rates: [] as number[], isLevel: false }))
  for (let turns = 1; turns <= turnsMax && all.some(({ isLevel }) => !isLevel); turns++)
    for (const warming of all) {
      warming.rates.push(await runTurn(warming.side))
      const recentRates = warming.rates.slice(-Math.max(turnsMin, Math.floor(turns / 2)))
      warming.isLevel ||= turns >= turnsMin && !isClimbing(recentRates)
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
export function levellingTurnsAt(
  point: MeasurementPoint,
  warmUpMs: number,
): { turnsMin: number; turnsMax: number } | null {
  const turnsMax = Math.floor((LEVELLING_WARM_UPS_MAX * warmUpMs) / point.sliceMs)
  if (!isCpuBound(point) || turnsMax < LEVELLING_TURNS_MIN) return null
  return { turnsMin: LEVELLING_TURNS_MIN, turnsMax }
}
