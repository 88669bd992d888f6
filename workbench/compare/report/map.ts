/**
 * Draws the map of docs/comparing/COMPARISON.md from the formulas: writes a second against skew, coloured by how
 * CRAQ's reads compare with a rival's. The published workloads are dots on it. It also runs in a browser.
 */
import type { ExperimentCaseSettings } from '../description/description.ts'
import { buildExperiment } from '../description/experiment.ts'
import type { MetricName } from '../description/metrics.ts'
import { findPublishedWorkload, PUBLISHED_WORKLOAD_NAMES } from '../description/published-workloads.ts'
import { predictMetricByFormula } from '../formulas/formulas.ts'
import { contenderInSentence, formatCount, listOf } from './captions.ts'
import {
  DIM_TEXT_COLOUR,
  type SvgPoint,
  svgDocument,
  svgMarker,
  svgRect,
  svgText,
  TEXT_COLOUR,
  wrapTextToPixelWidth,
} from './svg.ts'

export interface MapOptions {
  readonly regions: readonly string[]
  /** The kind of Raft that CRAQ is compared with. */
  readonly rival: 'raft-lease' | 'raft-quorum-leases'
  /** The side of a coloured cell, which must divide 40. The time to draw a map grows with the number of cells. */
  readonly cellPx: number
}

/** The maps of COMPARISON, by the names of their files. */
export const PUBLISHED_MAPS: Readonly<Record<string, MapOptions>> = {
  'map-raft.svg': { regions: ['us-east-1', 'eu-west-1', 'ap-northeast-1'], rival: 'raft-lease', cellPx: 8 },
  'map-quorum-leases.svg': {
    regions: ['us-east-1', 'eu-west-1', 'ap-northeast-1'],
    rival: 'raft-quorum-leases',
    cellPx: 8,
  },
}

const WIDTH = 720
const PLOT = { left: 50, right: 490, top: 56, bottom: 336 }
const LEGEND = { left: 506, rowHeight: 18, markSize: 12, textLeft: 18 }
const LINE_HEIGHT = 16
/** The horizontal axis is logarithmic, from 1 to 10,000 writes a second. */
const WRITE_DECADES = 4
const SKEW_MAX = 2.8
const SKEW_TICKS = [0, 0.5, 1, 1.5, 2, 2.5]
/** The colours need a share of reads only to place the replicas. */
const CELL_READ_PERCENT = 95
/** Times that differ by less than this factor tie. */
const TIE_FACTOR = 1.1

/** A cell has the first colour whose `below` exceeds CRAQ's mean read, divided by the rival's. */
const BANDS = [
  { below: 0.1, colour: '#5b9fd1', text: 'under 10 % as long' },
  { below: 0.25, colour: '#86bbe0', text: '10 to 25 % as long' },
  { below: 0.5, colour: '#b0d3ec', text: '25 to 50 % as long' },
  { below: 1 / TIE_FACTOR, colour: '#d8e9f6', text: '50 to 90 % as long' },
  { below: TIE_FACTOR, colour: '#f1f1ee', text: 'about as long' },
  { below: 1.5, colour: '#fbe0c6', text: '1.1 to 1.5 times as long' },
  { below: Number.POSITIVE_INFINITY, colour: '#f2b680', text: 'over 1.5 times as long' },
] as const

const DOT_STYLES = {
  craq: { colour: '#003a63', corners: 12, turn: 0 },
  tie: { colour: '#33383f', corners: 4, turn: 0 },
  rival: { colour: '#c24a00', corners: 3, turn: 0 },
} as const
type Winner = keyof typeof DOT_STYLES

/**
 * Returns the map as an SVG document.
 *
 * @throws {ExperimentError} a region is unknown.
 */
export function renderMap(options: MapOptions): string {
  const cells = computeCells(options)
  const dots = PUBLISHED_WORKLOAD_NAMES.map((workload) => {
    const { rate, reads, skew } = findPublishedWorkload(workload)
    const position = mapPositionOf({ writesPerSecond: rate * (1 - reads / 100), skew })
    return { position, winner: winnerOf(estimate(options, { workload }).ratioOf('mean')) }
  })
  const { rivalName } = estimate(options, {})
  const title = `CRAQ against ${rivalName}`
  const writeTimes = (side: 'craq' | 'rival') => describeRangeMs(cells.map(({ writeUs }) => writeUs[side]))
  const caption = `The mean write takes ${writeTimes('craq')} with CRAQ, and ${writeTimes('rival')} with ${rivalName}.`
  const captionLines = wrapTextToPixelWidth(caption, WIDTH - PLOT.left)
  const captionTop = PLOT.bottom + 58
  return svgDocument(
    `${title}. ${caption}`,
    [WIDTH, captionTop + captionLines.length * LINE_HEIGHT],
    [
      svgText([PLOT.left, 22], title, { fill: TEXT_COLOUR, 'font-weight': 'bold', 'font-size': 14 }),
      svgText([PLOT.left, 40], `ESTIMATED for ${listOf(options.regions)}`),
      ...renderCells(cells, options),
      ...renderAxes(),
      ...dots.map(({ position, winner }) => renderDot(position, winner)),
      ...renderLegend(dots.map(({ winner }) => winner)),
      ...captionLines.map((line, i) =>
        svgText([PLOT.left, captionTop + i * LINE_HEIGHT], line, { fill: TEXT_COLOUR }),
      ),
    ],
  )
}

/** Returns where a workload lies in the SVG document. One beyond an axis lies at its end. */
export function mapPositionOf({
  writesPerSecond,
  skew,
}: {
  writesPerSecond: number
  skew: number
}): SvgPoint {
  const within = (share: number) => Math.min(1, Math.max(0, share))
  return [
    PLOT.left + within(Math.log10(writesPerSecond) / WRITE_DECADES) * (PLOT.right - PLOT.left),
    PLOT.bottom - within(skew / SKEW_MAX) * (PLOT.bottom - PLOT.top),
  ]
}

/** Gives the formulas' figures of CRAQ and of the rival for one workload. */
function estimate({ regions, rival: rivalProtocol }: MapOptions, settings: ExperimentCaseSettings) {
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
  return { rivalName: contenderInSentence(rival), figuresOf, ratioOf }
}

function winnerOf(craqToRival: number): Winner {
  if (craqToRival > TIE_FACTOR) return 'rival'
  return craqToRival < 1 / TIE_FACTOR ? 'craq' : 'tie'
}

interface Cell {
  readonly left: number
  readonly top: number
  readonly colour: string
  readonly writeUs: { readonly craq: number; readonly rival: number }
}

/** Returns the cells row by row. Each has the figures of its centre. */
function computeCells(options: MapOptions): Cell[] {
  const { cellPx } = options
  const cells: Cell[] = []
  for (let top = PLOT.top; top < PLOT.bottom; top += cellPx)
    for (let left = PLOT.left; left < PLOT.right; left += cellPx) {
      const writesPerSecond =
        10 ** ((WRITE_DECADES * (left + cellPx / 2 - PLOT.left)) / (PLOT.right - PLOT.left))
      const skew = (SKEW_MAX * (PLOT.bottom - top - cellPx / 2)) / (PLOT.bottom - PLOT.top)
      const rate = Math.round(writesPerSecond / (1 - CELL_READ_PERCENT / 100))
      const { figuresOf, ratioOf } = estimate(options, { rate, reads: CELL_READ_PERCENT, skew })
      const readRatio = ratioOf('read-mean')
      const colour = BANDS.find(({ below }) => readRatio < below)?.colour ?? 'none'
      cells.push({ left, top, colour, writeUs: figuresOf('write-mean') })
    }
  return cells
}

/** Draws one rectangle for each run of equal cells in a row, which keeps the file small. */
function renderCells(cells: readonly Cell[], { cellPx }: MapOptions): string[] {
  const runs: { first: Cell; right: number }[] = []
  for (const cell of cells) {
    const run = runs.at(-1)
    if (run?.first.top === cell.top && run.first.colour === cell.colour) run.right += cellPx
    else runs.push({ first: cell, right: cell.left + cellPx })
  }
  return runs.map(({ first: { left, top, colour }, right }) =>
    svgRect([left, top], [right, top + cellPx], { fill: colour, 'shape-rendering': 'crispEdges' }),
  )
}

function renderAxes(): string[] {
  const centred = { 'text-anchor': 'middle' }
  const writeTicks = Array.from({ length: WRITE_DECADES + 1 }, (_, decade) => 10 ** decade)
  const middle = (PLOT.top + PLOT.bottom) / 2
  return [
    svgRect([PLOT.left, PLOT.top], [PLOT.right, PLOT.bottom], { fill: 'none', stroke: DIM_TEXT_COLOUR }),
    ...writeTicks.map((writesPerSecond) => {
      const [x] = mapPositionOf({ writesPerSecond, skew: 0 })
      return svgText([x, PLOT.bottom + 19], formatCount(writesPerSecond), centred)
    }),
    ...SKEW_TICKS.map((skew) => {
      const [, y] = mapPositionOf({ writesPerSecond: 1, skew })
      return svgText([PLOT.left - 6, y + 4], `${skew}`, { 'text-anchor': 'end' })
    }),
    svgText([(PLOT.left + PLOT.right) / 2, PLOT.bottom + 36], 'writes a second', centred),
    svgText([16, middle], 'skew of the keys', { ...centred, transform: `rotate(-90 16 ${middle})` }),
  ]
}

const renderDot = (position: SvgPoint, winner: Winner) =>
  svgMarker(position, DOT_STYLES[winner], { isHollow: winner === 'tie' })

function renderLegend(winners: readonly Winner[]): string[] {
  const { left, rowHeight, markSize, textLeft } = LEGEND
  const dotTexts = { craq: 'CRAQ is faster', tie: 'within 10 %', rival: 'Raft is faster' }
  const heading = (text: string) => (y: number) => [
    svgText([left, y], text, { fill: TEXT_COLOUR, 'font-weight': 'bold' }),
  ]
  const band =
    ({ colour, text }: (typeof BANDS)[number]) =>
    (y: number) => [
      svgRect([left, y - markSize + 2], [left + markSize, y + 2], { fill: colour, stroke: DIM_TEXT_COLOUR }),
      svgText([left + textLeft, y], text, { fill: TEXT_COLOUR }),
    ]
  const dot = (winner: Winner) => (y: number) => [
    renderDot([left + markSize / 2, y - 4], winner),
    svgText([left + textLeft, y], `${dotTexts[winner]}: ${winners.filter((one) => one === winner).length}`, {
      fill: TEXT_COLOUR,
    }),
  ]
  const rows = [
    heading('Colour: with CRAQ,'),
    heading('the mean read takes'),
    ...BANDS.map(band),
    () => [],
    heading(`Dots: ${winners.length} caches at Twitter,`),
    heading('by the mean of their'),
    heading('reads and writes together'),
    ...(['craq', 'tie', 'rival'] as const).map(dot),
  ]
  return rows.flatMap((draw, i) => draw(PLOT.top + markSize + i * rowHeight))
}

function describeRangeMs(timesUs: readonly number[]): string {
  const ends = [Math.min(...timesUs), Math.max(...timesUs)].map((us) => Math.round(us / 1000))
  return `${[...new Set(ends)].join(' to ')} ms`
}
