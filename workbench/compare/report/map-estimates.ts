/**
 * Estimates the content of a heat map with the formulas: how CRAQ's reads compare with a rival's at each rate
 * of writes and each skew, and who wins for each published workload. map.ts draws the map for the documents,
 * and the teaching page draws it for the regions that a reader chooses.
 */
import { CONTENDERS } from '../description/contenders.ts'
import type { ExperimentCaseSettings } from '../description/description.ts'
import { buildExperiment } from '../description/experiment.ts'
import type { MetricName } from '../description/metrics.ts'
import { findPublishedWorkload, type PublishedWorkload } from '../description/published-workloads.ts'
import { predictMetricByFormula } from '../formulas/formulas.ts'
import { contenderInSentence } from './captions.ts'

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
  /** The mean latency of a write. */
  readonly writeUs: { readonly craq: number; readonly rival: number }
}

export type MapWinner = 'craq' | 'tie' | 'rival'

/** A workload on the map. Its winner has the lower mean latency, over reads and writes together. */
export interface MapDot extends MapPosition {
  readonly winner: MapWinner
}

/** The name of a published workload, or the figures of any other. */
export type MapWorkload = { readonly workload: string } | Pick<PublishedWorkload, 'rate' | 'reads' | 'skew'>

/** The horizontal axis is logarithmic, from 1 to 10,000 writes a second. */
const WRITE_DECADES = 4
const SKEW_MAX = 2.8
export const MAP_WRITE_TICKS = Array.from({ length: WRITE_DECADES + 1 }, (_, decade) => 10 ** decade)
export const MAP_SKEW_TICKS = [0, 0.5, 1, 1.5, 2, 2.5]
/** The share of reads that every cell assumes. It affects only where the replicas are placed. */
const CELL_READ_PERCENT = 95
/** Times that differ by less than this factor tie. */
const TIE_FACTOR = 1.1

/**
 * The colours of the cells. A cell's ratio is CRAQ's mean read latency divided by the rival's. The cell is in
 * the first band whose `below` exceeds that ratio.
 */
export const MAP_BANDS = [
  { below: 0.1, colour: '#5b9fd1', text: 'under 10 % as long' },
  { below: 0.25, colour: '#86bbe0', text: '10 to 25 % as long' },
  { below: 0.5, colour: '#b0d3ec', text: '25 to 50 % as long' },
  { below: 1 / TIE_FACTOR, colour: '#d8e9f6', text: '50 to 90 % as long' },
  { below: TIE_FACTOR, colour: '#f1f1ee', text: 'about as long' },
  { below: 1.5, colour: '#fbe0c6', text: '1.1 to 1.5 times as long' },
  { below: Number.POSITIVE_INFINITY, colour: '#f2b680', text: 'over 1.5 times as long' },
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
  for (let row = 0; row < rows; row++)
    for (let column = 0; column < columns; column++) {
      const writesPerSecond = 10 ** ((WRITE_DECADES * (column + 0.5)) / columns)
      const skew = (SKEW_MAX * (rows - row - 0.5)) / rows
      const rate = Math.round(writesPerSecond / (1 - CELL_READ_PERCENT / 100))
      const { figuresOf, ratioOf } = estimate(subject, { rate, reads: CELL_READ_PERCENT, skew })
      const readRatio = ratioOf('read-mean')
      const band = MAP_BANDS.findIndex(({ below }) => readRatio < below)
      yield { column, row, band, writeUs: figuresOf('write-mean') }
    }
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

/** @throws {ExperimentError} a region or the workload is unknown. */
export function estimateMapDot(subject: MapSubject, workload: MapWorkload): MapDot {
  const { rate, reads, skew } = 'workload' in workload ? findPublishedWorkload(workload.workload) : workload
  const position = mapPositionOf({ writesPerSecond: rate * (1 - reads / 100), skew })
  return { ...position, winner: winnerOf(estimate(subject, workload).ratioOf('mean')) }
}

/** Returns the position of a workload. A workload outside the map is moved to the nearest edge. */
export function mapPositionOf(at: { readonly writesPerSecond: number; readonly skew: number }): MapPosition {
  const clamp = (share: number) => Math.min(1, Math.max(0, share))
  return { x: clamp(Math.log10(at.writesPerSecond) / WRITE_DECADES), y: 1 - clamp(at.skew / SKEW_MAX) }
}

/** Returns the rival's name for a sentence, such as `Raft (leader reads)`. */
export function nameMapRival(rival: MapSubject['rival']): string {
  const contender = CONTENDERS.find(({ name }) => name === rival)
  return contender === undefined ? rival : contenderInSentence(contender)
}

/** Gives the formulas' figures of CRAQ and of the rival for one workload. */
function estimate({ regions, rival: rivalProtocol }: MapSubject, settings: ExperimentCaseSettings) {
  const { contenders, points } = buildExperiment({
    ...settings,
    regions: [...regions],
    protocols: ['craq', rivalProtocol],
  })
  const [craq, rival] = contenders
  const [point] = points
  if (craq === undefined || rival === undefined || point === undefined)
    throw new RangeError('a map needs two protocols and a point')
  const figuresOf = (metric: MetricName) => ({
    craq: predictMetricByFormula(craq, point, metric) ?? Number.NaN,
    rival: predictMetricByFormula(rival, point, metric) ?? Number.NaN,
  })
  const ratioOf = (metric: MetricName) => {
    const figures = figuresOf(metric)
    return figures.craq / figures.rival
  }
  return { figuresOf, ratioOf }
}

function winnerOf(craqToRival: number): MapWinner {
  if (craqToRival > TIE_FACTOR) return 'rival'
  return craqToRival < 1 / TIE_FACTOR ? 'craq' : 'tie'
}
