/** The sentences that say what was measured, how, and how far the numbers can be trusted. */
import { listOf } from '../../../runtime/list-text.ts'
import { formatLatencyUs } from '../../../runtime/number-text.ts'
import type { Contender } from '../description/contenders.ts'
import { describeSimulatedHardwareCosts } from '../description/costs.ts'
import type { ExperimentCase } from '../description/experiment.ts'
import { describeReplicaFault } from '../description/faults.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import { hasNoDelaysOrLimits, replicaNameAtIndex } from '../description/network.ts'
import {
  parseSweepParameterValues,
  SWEEP_PARAMETERS,
  type SweepParameterName,
} from '../description/parameters.ts'
import type { MachineDescription } from '../results.ts'
import { formatMedianAndRange, medianAndRange } from '../statistics.ts'
import { workloadReadFraction } from '../workload/workloads.ts'
import { CONTROL_TOLERANCE, type ResultsAnalysis } from './analysis.ts'
import { METRIC_DEFINITIONS } from './metrics.ts'

const STALE_WARNING = 'may be stale'

/** Returns the name of a contender. It warns of reads that are not linearizable, which are cheaper. */
export const contenderLabel = ({ title, isLinearizable }: Contender): string =>
  isLinearizable ? title : `${title} (${STALE_WARNING})`

/**
 * Returns the name of a contender for use in a sentence, in which a comma would be misread. For example,
 * `CRAQ, eventual reads (may be stale)` becomes `CRAQ (eventual reads; may be stale)`.
 */
export function contenderInSentence(contender: Contender): string {
  const [system, ...variant] = contender.title.split(', ')
  if (variant.length === 0) return contenderLabel(contender)
  return `${system} (${variant.join(', ')}${contender.isLinearizable ? '' : `; ${STALE_WARNING}`})`
}

function routeText({ route, clients, replicas }: MeasurementPoint): string {
  if (route === 'spread') return ''
  if (route === 'nearest') return 'clients ask the nearest replicas'
  if (clients === 1 && replicas > 1) return 'the client asks n1'
  return clients === replicas ? 'one client for each replica' : 'each client asks one replica'
}

/**
 * Returns the title and the labels of a case's horizontal axis. If a fixed rate of writes is spread evenly
 * over more and more keys, the labels also give the write rate of one key, because that rate decides how
 * often the key is dirty.
 */
export function axisOf({ varies, points: [point] }: ExperimentCase): {
  title: string
  text(x: number): string
} {
  const { title, text } = SWEEP_PARAMETERS[varies ?? 'replicas']
  if (varies !== 'records' || point?.loop.type !== 'open' || point.workload.keys.type !== 'uniform')
    return { title, text }
  const writesPerSecond = point.loop.perSecond * (1 - workloadReadFraction(point.workload))
  return {
    title: 'keys (writes of each key)',
    text: (keys) => `${text(keys)} (${Number((writesPerSecond / keys).toPrecision(2))}/s)`,
  }
}

/** Lists the conditions that all points of a case share. */
export function describeSharedConditions({
  name: caseName,
  settings,
  varies,
  points,
}: ExperimentCase): string[] {
  const [point] = points
  if (point === undefined) return []
  const { workload, loop } = point
  const phrase = (name: SweepParameterName, value: number | null | undefined) =>
    name === varies || value === null || value === undefined ? '' : SWEEP_PARAMETERS[name].phrase(value)
  // Some conditions are listed only if the case's settings name them.
  const phraseIfGiven = (name: SweepParameterName) => {
    const numbers = settings[name]
    return numbers === undefined ? '' : phrase(name, parseSweepParameterValues(name, numbers)[0])
  }
  const hasSameKeys = points.every((other) => other.workload.recordCount === workload.recordCount)
  const keyCount = hasSameKeys ? `${formatCount(workload.recordCount)} ` : ''
  const generatedLoad = [
    settings.ycsb === undefined
      ? phrase('reads', Number((100 * workloadReadFraction(workload)).toPrecision(10)))
      : workload.name,
    `${keyCount}${workload.keys.type === 'skewed' ? '' : `${workload.keys.type} `}keys`,
    phraseIfGiven('skew'),
    phraseIfGiven('writeSkew'),
    phrase('values', workload.valueBytes),
    loop.type === 'open' ? phrase('rate', loop.perSecond) : phrase('outstanding', loop.outstanding),
    ...(settings.shares ?? []).map((text) => `share ${text}`),
  ]
  const hasRecordedSizes = point.trace?.keepsSizes && point.trace.summary.valueBytes !== null
  const replayedLoad = [
    'the trace',
    phraseIfGiven('speed'),
    `${phrase('values', workload.valueBytes)}${hasRecordedSizes ? ' on average' : ''}`,
  ]
  return [
    settings.workload === caseName ? '' : (settings.workload ?? ''),
    settings.regions === undefined
      ? phrase('replicas', point.replicas)
      : `a replica and a client in each of ${listOf(settings.regions)}`,
    phraseIfGiven('chains'),
    ...(point.trace === null ? generatedLoad : replayedLoad),
    phraseIfGiven('clients'),
    routeText(point),
    phraseIfGiven('delay'),
    phraseIfGiven('bandwidth'),
    ...(settings.site ?? []).map((text) => `site ${text}`),
    ...(settings.link ?? []).map((text) => `link ${text}`),
    ...point.syncDelaysMs.map((ms, i) =>
      ms === 0 ? '' : `each sync of ${replicaNameAtIndex(i)} takes ${ms} ms longer`,
    ),
    phraseIfGiven('cpu'),
    { durable: 'synced writes', relaxed: 'periodic syncs', memory: 'no syncs' }[point.durability],
    ...point.faults.map((fault) => `${describeReplicaFault(fault)} at ${fault.atMs / 1000} s`),
  ].filter((text) => text !== '')
}

/** Says whether the numbers were measured or simulated, and on what. */
export function describeResultsProvenance({ results, experiment }: ResultsAnalysis): string {
  const { machine, servers, hosts, began, commit } = results
  const starts = new Set(results.slices.map(({ start }) => start)).size
  if (experiment.costs !== null)
    return `SIMULATED with the real protocol code and ${describeSimulatedHardwareCosts(experiment.costs)}. Median and range of ${starts} ${starts === 1 ? 'seed' : 'seeds'}.`
  let where = `on real processes that share one machine with their clients (${machineText(machine)})`
  if (servers !== null) where = `against the cluster at ${servers.join(', ')}`
  else if (hosts !== undefined)
    where = `with each replica on a host of its own: ${hosts.map((host) => `${host.address} (${machineText(host)})`).join(', ')}`
  const relayText = experiment.points.every(({ network }) => hasNoDelaysOrLimits(network))
    ? ''
    : ' A relay shapes the links.'
  const loopUs = medianAndRange(results.slices.flatMap(({ loopUs }) => loopUs ?? []))
  const loopText =
    loopUs === null
      ? ''
      : ` Before the slices, a fixed loop took ${formatMedianAndRange(loopUs, formatLatencyUs)}.`
  return `MEASURED ${where}, ${began.slice(0, 10)}, commit ${commit}.${relayText} Median and range of ${starts} ${starts === 1 ? 'start' : 'starts'}.${loopText}`
}

const machineText = (machine: MachineDescription | null) =>
  `${machine?.cores} × ${machine?.cpu}, Node.js ${machine?.node}, a sync takes ${formatLatencyUs(machine?.fdatasyncUs ?? 0)}`

/** Says on how many requests the figures rest. */
export function describeSampleSizes(analysis: ResultsAnalysis): string {
  const sizes = analysis.experiment.points.flatMap((point) =>
    analysis.contenders.map((contender) => analysis.sampleSize(point, contender)),
  )
  const kinds = (['reads', 'writes'] as const).flatMap((kind) => {
    const counts = medianAndRange(sizes.map((size) => size[kind]).filter((count) => count > 0))
    if (counts === null) return []
    const ends = [...new Set([counts.min, counts.max])].map(formatCount)
    return [`${ends.join(' to ')} ${kind}`]
  })
  const capped = sizes.filter(({ isCapped }) => isCapped).length
  const warning =
    capped === 0
      ? ''
      : ` ${capped} of ${sizes.length} have slices that ended with too few requests; a higher --seconds helps.`
  return `Each figure rests on ${kinds.join(' and ') || 'no request'}.${warning}`
}

/** Says for how many of the shown figures the first contender agreed with the control. */
export function describeControlRunAgreement(analysis: ResultsAnalysis): string {
  const agreements = analysis.experiment.cases.flatMap(({ show, points }) =>
    points.flatMap((point) =>
      show.flatMap((metric) => {
        const holds = analysis.controlHolds(point, metric)
        return holds === null ? [] : [{ metric, holds }]
      }),
    ),
  )
  if (agreements.length === 0) return 'The control was not measured, so no winner is named.'
  const control = `a second ${analysis.experiment.contenders[0]?.title}`
  const failed = agreements.filter(({ holds }) => !holds)
  const titles = new Set(failed.map(({ metric }) => METRIC_DEFINITIONS[metric].title))
  const others = failed.length < agreements.length ? ' The other figures are not affected.' : ''
  return failed.length === 0
    ? `The control holds at every point: ${control} was within ${100 * CONTROL_TOLERANCE} % of the first.`
    : `THE CONTROL FAILS for ${failed.length} of ${agreements.length} figures (${listOf([...titles])}): ${control} was not within ${100 * CONTROL_TOLERANCE} % of the first, so no winner is named there.${others}`
}

export const formatRatio = (ratio: number): string => ratio.toFixed(2)
export const formatCount = (count: number): string => count.toLocaleString('en')

/** Formats a share from 0 to 1. It has a decimal place near both ends, where that makes a difference. */
export const formatPercent = (share: number): string =>
  `${Number((100 * share).toFixed(share < 0.1 || share > 0.9 ? 1 : 0))} %`
