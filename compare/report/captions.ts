/** The sentences that say what was measured, how, and how far the numbers can be trusted. */
import { formatLatencyUs } from '../../runtime/number-text.ts'
import type { ComparedProtocolOrStore } from '../description/contenders.ts'
import { describeSimulatedHardwareCosts } from '../description/costs.ts'
import type { ExperimentCase, MeasurementConditions } from '../description/experiment.ts'
import { describeReplicaKillOrSlowdown } from '../description/faults.ts'
import { hasNoDelaysOrLimits } from '../description/network.ts'
import {
  parseSweepParameterValues,
  SWEEP_PARAMETERS,
  type SweepParameterName,
} from '../description/parameters.ts'
import { type MedianAndRange, medianAndRange } from '../statistics.ts'
import { workloadReadFraction } from '../workload/workloads.ts'
import { CONTROL_RUN_THROUGHPUT_TOLERANCE, type ResultsAnalysis } from './analysis.ts'

/** Returns the name of a contender. It warns of reads that are not linearizable, which are cheaper. */
export const comparedSystemLabel = ({ title, isLinearizable }: ComparedProtocolOrStore): string =>
  isLinearizable ? title : `${title} (may be stale)`

function routeText({ route, clients, replicas }: MeasurementConditions): string {
  if (route !== 'own') return route === 'nearest' ? 'clients ask the nearest replicas' : ''
  if (clients === 1 && replicas > 1) return 'the client asks n1'
  return clients === replicas ? 'one client for each replica' : 'each client asks one replica'
}

/** Lists the conditions that all points of a case share. */
export function describeSharedConditions({ settings, varies, points }: ExperimentCase): string[] {
  const [point] = points
  if (point === undefined) return []
  const { workload, loop } = point
  const phrase = (name: SweepParameterName, value: number | null | undefined) =>
    name === varies || value === null || value === undefined ? '' : SWEEP_PARAMETERS[name].phrase(value)
  const given = (name: SweepParameterName) => {
    const numbers = settings[name]
    return numbers === undefined ? '' : phrase(name, parseSweepParameterValues(name, numbers)[0])
  }
  const hasSameKeys = points.every((other) => other.workload.recordCount === workload.recordCount)
  return [
    phrase('replicas', point.replicas),
    given('chains'),
    settings.ycsb === undefined
      ? phrase('reads', Number((100 * workloadReadFraction(workload)).toPrecision(10)))
      : workload.name,
    `${hasSameKeys ? `${workload.recordCount.toLocaleString('en')} ` : ''}${workload.keys.type} keys`,
    phrase('values', workload.valueBytes),
    loop.type === 'open' ? phrase('rate', loop.perSecond) : phrase('outstanding', loop.outstanding),
    given('clients'),
    routeText(point),
    given('delay'),
    given('bandwidth'),
    ...(settings.site ?? []).map((text) => `site ${text}`),
    ...(settings.link ?? []).map((text) => `link ${text}`),
    given('cpu'),
    { durable: 'synced writes', relaxed: 'periodic syncs', memory: 'no syncs' }[point.durability],
    ...point.faults.map((fault) => `${describeReplicaKillOrSlowdown(fault)} at ${fault.atMs / 1000} s`),
  ].filter((text) => text !== '')
}

/** Says whether the numbers were measured or simulated, and on what. */
export function describeResultsProvenance({ results, experiment }: ResultsAnalysis): string {
  const { machine, servers, began, commit } = results
  const starts = new Set(results.slices.map(({ start }) => start)).size
  if (experiment.costs !== null)
    return `SIMULATED with the real protocol code and ${describeSimulatedHardwareCosts(experiment.costs)}. Median and range of ${starts} ${starts === 1 ? 'seed' : 'seeds'}.`
  const where =
    servers === null
      ? `on real processes that share one machine with their clients (${machine?.cores} × ${machine?.cpu}, Node.js ${machine?.node}, a sync takes ${formatLatencyUs(machine?.fdatasyncUs ?? 0)})`
      : `against the cluster at ${servers.join(', ')}`
  const links = experiment.points.every(({ network }) => hasNoDelaysOrLimits(network))
    ? ''
    : ' A relay shapes the links.'
  const samples = starts === 1 ? 'the slices of one start' : `${starts} starts`
  return `MEASURED ${where}, ${began.slice(0, 10)}, commit ${commit}.${links} Median and range of ${samples}.`
}

/** Says how well the first contender agreed with its second copy. */
export function describeControlRunAgreement(analysis: ResultsAnalysis): string {
  const ratio = analysis.controlThroughput
  if (ratio === null) return 'The control was not measured, so no winner is named.'
  const holds = Math.abs(ratio.median - 1) <= CONTROL_RUN_THROUGHPUT_TOLERANCE
  const tolerance = `${100 * CONTROL_RUN_THROUGHPUT_TOLERANCE} %`
  const verdict = holds
    ? `The control holds (within ${tolerance})`
    : `THE CONTROL DOES NOT HOLD (not within ${tolerance})`
  return `${verdict}: a second ${analysis.experiment.contenders[0]?.title} had ${formatRatio(ratio.median)} of the first one’s throughput${rangeText(ratio)}${latencyControlOf(analysis)}.`
}

/** Compares the control's latencies, because at a fixed rate all systems that keep up have one throughput. */
function latencyControlOf(analysis: ResultsAnalysis): string {
  const ratios = analysis.experiment.cases.flatMap(({ show, points }) =>
    show
      .filter((metric) => metric !== 'throughput')
      .flatMap((metric) => points.flatMap((point) => analysis.control(point, metric)?.median ?? [])),
  )
  const spread = medianAndRange(ratios)
  if (spread === null) return ''
  return `, and ${formatRatio(spread.median)} of its times${rangeText(spread)}`
}

const rangeText = ({ min, max }: MedianAndRange) =>
  min === max ? '' : ` (single points: ${formatRatio(min)} to ${formatRatio(max)})`

export const formatRatio = (ratio: number): string => ratio.toFixed(2)
