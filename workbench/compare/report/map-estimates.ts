/**
 * Estimates the content of the map with the formulas. Its one measure is the mean time of all requests, with
 * CRAQ and with a rival. Its axes are the share of reads, and the share of those reads that *meet a write*:
 * their key was written within the longest round trip between the regions. map.ts draws the map for the
 * documents, and the teaching page draws it for the regions that a reader chooses.
 */
import { CONTENDERS } from '../description/contenders.ts'
import type { ExperimentCaseSettings } from '../description/description.ts'
import { buildExperiment } from '../description/experiment.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import type { MetricName } from '../description/metrics.ts'
import type { PublishedWorkload } from '../description/published-workloads.ts'
import { regionDelayMs } from '../description/regions.ts'
import { predictMetricByFormula } from '../formulas/formulas.ts'
import { createRecentWriteShare } from '../formulas/recent-writes.ts'
import { workloadReadFraction } from '../workload/workloads.ts'
import { contenderInSentence } from './captions.ts'
import { TIE_FACTOR } from './estimate-ranking.ts'

/** The kinds of Raft that CRAQ can be compared with. */
export const MAP_RIVALS = ['raft-lease', 'raft-quorum-leases'] as const

export interface MapSubject {
  readonly regions: readonly string[]
  readonly rival: (typeof MAP_RIVALS)[number]
}

/** A position from the map's upper left corner, as shares of its width and height (0 to 1). */
export interface MapPosition {
  readonly x: number
  readonly y: number
}

export interface MapGrid {
  readonly columns: number
  readonly rows: number
}

export interface MapCell {
  readonly column: number
  readonly row: number
  /** The index in `MAP_BANDS`. */
  readonly band: number
}

export type MapWinner = 'craq' | 'tie' | 'rival'

/** A workload on the map. Its winner has the lower mean latency, over reads and writes together. */
export interface MapDot extends MapPosition {
  readonly winner: MapWinner
}

/** The name of a published workload, or the figures of any other. */
export type MapWorkload = { readonly workload: string } | Pick<PublishedWorkload, 'rate' | 'reads' | 'skew'>

/** The ticks of both axes, as shares. */
export const MAP_TICKS = [0, 0.25, 0.5, 0.75, 1]
export const MAP_AXIS_TITLES = { x: 'share of reads', y: 'reads that meet a write' }
/** The skew that the colours assume. It is the median of the published workloads. */
export const MAP_SKEW = 1.2

/**
 * The colours of the cells. A ratio is CRAQ's mean time of all requests divided by the rival's. It is in the
 * first band whose `below` exceeds it.
 */
export const MAP_BANDS = [
  { below: 1 / 4, winner: 'craq', colour: '#6aa9d8', text: 'CRAQ, over 4 times' },
  { below: 1 / 2, winner: 'craq', colour: '#9cc7e6', text: 'CRAQ, 2 to 4 times' },
  { below: 1 / TIE_FACTOR, winner: 'craq', colour: '#cfe4f4', text: 'CRAQ, 1.1 to 2 times' },
  { below: TIE_FACTOR, winner: 'tie', colour: '#f6f6f3', text: 'within 10 %' },
  { below: 2, winner: 'rival', colour: '#fad9b8', text: 'Raft, 1.1 to 2 times' },
  { below: Number.POSITIVE_INFINITY, winner: 'rival', colour: '#f2b680', text: 'Raft, over 2 times' },
] as const

export const MAP_WINNERS: readonly { readonly winner: MapWinner; readonly text: string }[] = [
  { winner: 'craq', text: 'CRAQ is faster' },
  { winner: 'tie', text: 'within 10 %' },
  { winner: 'rival', text: 'Raft is faster' },
]

/**
 * Yields the cells row by row, so that a page can draw between them. Each has the figures of its centre.
 *
 * @throws {ExperimentError} a region is unknown.
 */
export function* estimateMapCells(subject: MapSubject, { columns, rows }: MapGrid): Generator<MapCell> {
  for (let row = 0; row < rows; row++) {
    const bandAtX = estimateMapRow(subject, (row + 0.5) / rows)
    for (let column = 0; column < columns; column++)
      yield { column, row, band: bandAtX((column + 0.5) / columns) }
  }
}

/** Returns a function that gives the band at each `x` of one height of the map. */
export function estimateMapRow(subject: MapSubject, y: number): (x: number) => number {
  const writesPerSecond = writeRateAt(subject, 1 - y)
  return (readShare) => bandAt(subject, pointWith(subject, { readShare, writesPerSecond }))
}

/** Joins the neighbours in a row that have the same band, so that a drawing needs few rectangles. */
export function mergeMapCells(cells: readonly MapCell[]): { first: MapCell; count: number }[] {
  const runs: { first: MapCell; count: number }[] = []
  for (const cell of cells) {
    const run = runs.at(-1)
    if (run?.first.row === cell.row && run.first.band === cell.band) run.count++
    else runs.push({ first: cell, count: 1 })
  }
  return runs
}

/**
 * Returns the position and the winner of a workload, from its own rate, skew and number of keys.
 *
 * @throws {ExperimentError} a region or the workload is unknown.
 */
export function estimateMapDot(subject: MapSubject, workload: MapWorkload): MapDot {
  const point = pointOf(subject, workload)
  if (point.loop.type !== 'open') throw new RangeError('a workload on the map needs a rate')
  const meetingShare = createRecentWriteShare(
    point.workload,
    point.loop.perSecond,
  )(longestRoundTripMs(subject))
  return {
    x: workloadReadFraction(point.workload),
    y: 1 - meetingShare,
    winner: bandOf(bandAt(subject, point)).winner,
  }
}

/** Returns the mean time of a read at 95 % reads and `MAP_SKEW`, if this share of the reads meets a write. */
export function estimateMeanReadUs(subject: MapSubject, protocol: string, meetingShare: number): number {
  const point = pointWith(subject, { readShare: 0.95, writesPerSecond: writeRateAt(subject, meetingShare) })
  return predict(protocol, point, 'read-mean')
}

/** Returns the sentences that say what the vertical axis means, and what the colours assume. */
export const describeMapAssumptions = (subject: MapSubject): string =>
  `A read meets a write if its key was written in the last ${Math.round(longestRoundTripMs(subject))} ms, the longest round trip. The colours assume a skew of ${MAP_SKEW}. Each dot shows the result with its own skew.`

/** Returns the rival's name for a sentence, such as `Raft (leader reads)`. */
export const nameMapRival = (rival: MapSubject['rival']): string => contenderInSentence(contenderNamed(rival))

const longestRoundTripMs = ({ regions }: MapSubject) =>
  2 * Math.max(...regions.flatMap((from) => regions.map((to) => regionDelayMs({ from, to }))))

/** Finds the writes a second at which this share of the reads meets a write, with `MAP_SKEW`. */
function writeRateAt(subject: MapSubject, meetingShare: number): number {
  const onlyWrites = pointOf(subject, { reads: 0, skew: MAP_SKEW }).workload
  const windowMs = longestRoundTripMs(subject)
  // The share grows with the rate, so bisect between two rates that are far beyond both ends of the axis.
  let [low, high] = [1e-6, 1e12]
  while (high / low > 1.001) {
    const middle = Math.sqrt(low * high)
    if (createRecentWriteShare(onlyWrites, middle)(windowMs) < meetingShare) low = middle
    else high = middle
  }
  return low
}

/** Returns a point with `MAP_SKEW`. Its rate need not be a whole number, as that of an experiment must. */
function pointWith(
  subject: MapSubject,
  load: { readShare: number; writesPerSecond: number },
): MeasurementPoint {
  const perSecond = load.writesPerSecond / (1 - load.readShare)
  const point = pointOf(subject, { reads: 100 * load.readShare, skew: MAP_SKEW })
  return { ...point, loop: { type: 'open', perSecond, outstandingMax: Number.POSITIVE_INFINITY } }
}

function pointOf({ regions }: MapSubject, settings: ExperimentCaseSettings): MeasurementPoint {
  const [point] = buildExperiment({ ...settings, regions: [...regions] }).points
  if (point === undefined) throw new RangeError('the experiment has no point')
  return point
}

function bandAt({ rival }: MapSubject, point: MeasurementPoint): number {
  const ratio = predict('craq', point, 'mean') / predict(rival, point, 'mean')
  return MAP_BANDS.findIndex(({ below }) => ratio < below)
}

/** Returns the band with this index in `MAP_BANDS`. */
export function bandOf(index: number): (typeof MAP_BANDS)[number] {
  const band = MAP_BANDS[index]
  if (band === undefined) throw new RangeError('the formulas have no estimate for these regions')
  return band
}

const predict = (protocol: string, point: MeasurementPoint, metric: MetricName) =>
  predictMetricByFormula(contenderNamed(protocol), point, metric) ?? Number.NaN

function contenderNamed(protocol: string) {
  const contender = CONTENDERS.find(({ name }) => name === protocol)
  if (contender === undefined) throw new RangeError(`the protocol ${protocol} is unknown`)
  return contender
}
