/** The sentences with which a report begins if it is about a trace. */
import { listOf } from '../../../runtime/list-text.ts'
import { formatLatencyUs, formatRatePerSecond } from '../../../runtime/number-text.ts'
import type { Experiment, ExperimentCase } from '../description/experiment.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import { longestRoundTripMs, sitesOfClients } from '../description/network.ts'
import { divideAmongClients, parseSiteShares, REQUEST_KINDS, sumOf } from '../description/shares.ts'
import {
  requestsPerSecond,
  shareMeetingWrite,
  sitesOfTrace,
  type TraceSpan,
  type TraceSummary,
} from '../description/trace.ts'
import { formatCount, formatPercent } from './captions.ts'

/** Without delayed links, a read meets a write within this time, which is about that of a write at one site. */
const MEETING_MS_MIN = 1
const LEFT_OUT_NAMES_SHOWN = 12
/** The report points out a site whose share differs from the wanted one by more than this. */
const SHARE_TOLERANCE = 0.05

/** Describes the trace as it was recorded. Its sites and round trips are those of the first point. */
export function describeTrace({ cases: [experimentCase], description }: Experiment): string[] {
  const point = experimentCase?.points[0]
  if (experimentCase === undefined || point?.trace == null) return []
  const { summary } = point.trace
  const subject = description.window === undefined ? 'The trace' : `From ${describeTimes(summary)}, the trace`
  const skew =
    summary.skew === null
      ? 'Too few keys repeat to tell a skew.'
      : `Its keys have a skew of about ${summary.skew.toFixed(1)}.`
  return [
    `${subject} has ${describeLoad(summary)}. ${skew}`,
    describeSites(summary, point, experimentCase),
    describeMeetings(summary, point),
    describeLeftOut(summary.leftOut),
    summary.window === null || description.window !== undefined
      ? ''
      : `The replay takes the window from ${describeTimes(summary.window)}, with ${describeLoad(summary.window)}. The estimate takes the whole trace. --window FROM..TO chooses other seconds for both.`,
  ].filter((sentence) => sentence !== '')
}

const formatSeconds = (ms: number) => formatCount(Math.round(ms) / 1000)

const describeTimes = ({ fromMs, lengthMs }: TraceSpan) =>
  `second ${formatSeconds(fromMs)} to ${formatSeconds(fromMs + lengthMs)}`

function describeLoad(span: TraceSpan): string {
  const count = span.reads + span.writes
  const rate = formatRatePerSecond(requestsPerSecond(span))
  return `${formatCount(count)} requests in ${formatLatencyUs(1000 * span.lengthMs)} (${rate}), of which ${formatPercent(span.reads / count)} are reads`
}

function describeSites(summary: TraceSummary, point: MeasurementPoint, { settings }: ExperimentCase): string {
  const clientSites = sitesOfClients(point)
  const sites = [...new Set(clientSites)].filter((site) => site !== null)
  const recordedSites = sitesOfTrace(summary)
  if (sites.length === 0)
    return recordedSites.length === 0
      ? 'It has no sites.'
      : `Its sites are ${listOf(recordedSites)}. They have no effect without --regions, --latencies or --site.`
  const { clientShares } = point
  const kinds = REQUEST_KINDS.filter((kind) => summary[kind] > 0)
  const shares = sites.map((site) => {
    const parts = kinds.map((kind) =>
      sumOf(clientShares[kind].filter((_, client) => clientSites[client] === site)),
    )
    return `${site} ${parts.map(formatPercent).join(' / ')}`
  })
  const list = `The sites' shares of the ${kinds.join(' / ')} are: ${shares.join(', ')}.`
  if (recordedSites.length > 0) return list
  const wanted = divideAmongClients(parseSiteShares(settings.shares ?? []), clientSites)
  const misses = kinds.some((kind) =>
    wanted[kind].some(
      (share, client) => Math.abs(share - (clientShares[kind][client] ?? 0)) > SHARE_TOLERANCE,
    ),
  )
  const how = settings.shares === undefined ? 'equally, unless --shares says otherwise' : 'by --shares'
  const caveat = misses
    ? ' They cannot be nearer to the wanted ones, because a client stays at one site.'
    : ''
  return `It has no sites, so its ${summary.hasClients ? 'clients' : 'requests'} are divided ${how}. ${list}${caveat}`
}

function describeMeetings(summary: TraceSummary, { network }: MeasurementPoint): string {
  if (summary.reads === 0) return ''
  const roundTripMs = longestRoundTripMs(network)
  const windowMs = Math.max(MEETING_MS_MIN, roundTripMs)
  const writer = summary.hasClients ? 'another client wrote their key' : 'their key was written'
  const within = `${formatLatencyUs(1000 * windowMs)}${windowMs === roundTripMs ? ', the longest round trip' : ''}`
  const caveat = summary.hasClients
    ? ''
    : ' The trace names no clients, so every write counts as another client’s.'
  return `${formatPercent(shareMeetingWrite(summary, windowMs))} of the reads meet a write: ${writer} in the last ${within}.${caveat}`
}

/** Returns a sentence about what is no read or write of a key, or an empty text if there is nothing. */
export function describeLeftOut(leftOut: TraceSummary['leftOut']): string {
  if (leftOut.length === 0) return ''
  const restCount = sumOf(leftOut.slice(LEFT_OUT_NAMES_SHOWN).map(([, count]) => count))
  const shown = leftOut
    .slice(0, LEFT_OUT_NAMES_SHOWN)
    .map(([what, count]) => `${formatCount(count)} × ${what}`)
  return `Left out: ${listOf([...shown, ...(restCount > 0 ? [`${formatCount(restCount)} others`] : [])])}.`
}
