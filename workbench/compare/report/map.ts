/**
 * Draws the heat map of docs/comparing/COMPARISON.md: writes a second against skew, coloured by how CRAQ's
 * reads compare with a rival's. The published workloads are dots on it.
 */

import { listOf } from '../../../runtime/list-text.ts'
import { PUBLISHED_WORKLOAD_NAMES } from '../description/published-workloads.ts'
import { formatCount } from './captions.ts'
import {
  estimateMapCells,
  estimateMapDot,
  MAP_BANDS,
  MAP_SKEW_TICKS,
  MAP_WINNERS,
  MAP_WRITE_TICKS,
  type MapCell,
  type MapPosition,
  type MapSubject,
  type MapWinner,
  mapPositionOf,
  mergeMapCells,
  nameMapRival,
} from './map-estimates.ts'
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

export interface MapOptions extends MapSubject {
  /** The side of a square cell. It must divide the plot's width and height. Smaller cells take longer. */
  readonly cellPx: number
}

/** The maps of COMPARISON.md, by the names of their files. */
export const PUBLISHED_MAPS: Readonly<Record<string, MapOptions>> = {
  'map-raft.svg': { regions: ['us-east-1', 'eu-west-1', 'ap-northeast-1'], rival: 'raft-lease', cellPx: 8 },
  'map-quorum-leases.svg': {
    regions: ['us-east-1', 'eu-west-1', 'ap-northeast-1'],
    rival: 'raft-quorum-leases',
    cellPx: 8,
  },
}

// All lengths in this file are in pixels.
const WIDTH = 720
const PLOT = { left: 50, right: 490, top: 56, bottom: 336 }
const LEGEND = { left: 506, rowHeight: 18, markSize: 12, textLeft: 18 }
const LINE_HEIGHT = 16
const HEADING = { titleBaseline: 22, subtitleBaseline: 40 }
/** The distances of texts from the plot. `titleLeft` is measured from the edge of the document. */
const AXIS = { labelsBelow: 19, titleBelow: 36, captionBelow: 58, labelGap: 6, titleLeft: 16 }
/** A text looks vertically centred on a point if its baseline is this many pixels lower. */
const CENTRED_BASELINE = 4

const DOT_STYLES = {
  craq: { colour: '#003a63', corners: 12, turn: 0 },
  tie: { colour: '#33383f', corners: 4, turn: 0 },
  rival: { colour: '#c24a00', corners: 3, turn: 0 },
} as const

/**
 * Returns the map as an SVG document.
 *
 * @throws {ExperimentError} a region is unknown.
 */
export function renderMap(options: MapOptions): string {
  const { cellPx } = options
  const grid = { columns: (PLOT.right - PLOT.left) / cellPx, rows: (PLOT.bottom - PLOT.top) / cellPx }
  const cells = [...estimateMapCells(options, grid)]
  const dots = PUBLISHED_WORKLOAD_NAMES.map((workload) => estimateMapDot(options, { workload }))
  const rivalName = nameMapRival(options.rival)
  const title = `CRAQ against ${rivalName}`
  const writeTimes = (who: 'craq' | 'rival') => describeRangeMs(cells.map(({ writeUs }) => writeUs[who]))
  const caption = `The mean write takes ${writeTimes('craq')} with CRAQ, and ${writeTimes('rival')} with ${rivalName}.`
  const captionLines = wrapTextToPixelWidth(caption, WIDTH - PLOT.left)
  const captionTop = PLOT.bottom + AXIS.captionBelow
  return svgDocument(
    `${title}. ${caption}`,
    [WIDTH, captionTop + captionLines.length * LINE_HEIGHT],
    [
      svgText([PLOT.left, HEADING.titleBaseline], title, {
        fill: TEXT_COLOUR,
        'font-weight': 'bold',
        'font-size': 14,
      }),
      svgText([PLOT.left, HEADING.subtitleBaseline], `ESTIMATED for ${listOf(options.regions)}`),
      ...renderCells(cells, options),
      ...renderAxes(),
      ...dots.map((dot) => renderDot(toSvgPoint(dot), dot.winner)),
      ...renderLegend(dots.map(({ winner }) => winner)),
      ...captionLines.map((line, i) =>
        svgText([PLOT.left, captionTop + i * LINE_HEIGHT], line, { fill: TEXT_COLOUR }),
      ),
    ],
  )
}

const toSvgPoint = ({ x, y }: MapPosition): SvgPoint => [
  PLOT.left + x * (PLOT.right - PLOT.left),
  PLOT.top + y * (PLOT.bottom - PLOT.top),
]

function renderCells(cells: readonly MapCell[], { cellPx }: MapOptions): string[] {
  return mergeMapCells(cells).map(({ first: { column, row, band }, count }) => {
    const left = PLOT.left + column * cellPx
    const top = PLOT.top + row * cellPx
    const fill = MAP_BANDS[band]?.colour ?? 'none'
    return svgRect([left, top], [left + count * cellPx, top + cellPx], {
      fill,
      'shape-rendering': 'crispEdges',
    })
  })
}

function renderAxes(): string[] {
  const centred = { 'text-anchor': 'middle' }
  const middle = (PLOT.top + PLOT.bottom) / 2
  return [
    svgRect([PLOT.left, PLOT.top], [PLOT.right, PLOT.bottom], { fill: 'none', stroke: DIM_TEXT_COLOUR }),
    ...MAP_WRITE_TICKS.map((writesPerSecond) => {
      const [x] = toSvgPoint(mapPositionOf({ writesPerSecond, skew: 0 }))
      return svgText([x, PLOT.bottom + AXIS.labelsBelow], formatCount(writesPerSecond), centred)
    }),
    ...MAP_SKEW_TICKS.map((skew) => {
      const [, y] = toSvgPoint(mapPositionOf({ writesPerSecond: 1, skew }))
      return svgText([PLOT.left - AXIS.labelGap, y + CENTRED_BASELINE], `${skew}`, { 'text-anchor': 'end' })
    }),
    svgText([(PLOT.left + PLOT.right) / 2, PLOT.bottom + AXIS.titleBelow], 'writes a second', centred),
    svgText([AXIS.titleLeft, middle], 'skew of the keys', {
      ...centred,
      transform: `rotate(-90 ${AXIS.titleLeft} ${middle})`,
    }),
  ]
}

const renderDot = (position: SvgPoint, winner: MapWinner) =>
  svgMarker(position, DOT_STYLES[winner], { isHollow: winner === 'tie' })

function renderLegend(winners: readonly MapWinner[]): string[] {
  const { left, rowHeight, markSize, textLeft } = LEGEND
  // A row of the legend is a function that draws it at the baseline `y`.
  const heading = (text: string) => (y: number) => [
    svgText([left, y], text, { fill: TEXT_COLOUR, 'font-weight': 'bold' }),
  ]
  const band =
    ({ colour, text }: (typeof MAP_BANDS)[number]) =>
    (y: number) => [
      svgRect([left, y - markSize + 2], [left + markSize, y + 2], { fill: colour, stroke: DIM_TEXT_COLOUR }),
      svgText([left + textLeft, y], text, { fill: TEXT_COLOUR }),
    ]
  const dot =
    ({ winner, text }: (typeof MAP_WINNERS)[number]) =>
    (y: number) => [
      renderDot([left + markSize / 2, y - CENTRED_BASELINE], winner),
      svgText([left + textLeft, y], `${text}: ${winners.filter((one) => one === winner).length}`, {
        fill: TEXT_COLOUR,
      }),
    ]
  const rows = [
    heading('Colour: with CRAQ,'),
    heading('the mean read takes'),
    ...MAP_BANDS.map(band),
    () => [],
    heading(`Dots: ${winners.length} caches at Twitter,`),
    heading('by the mean of their'),
    heading('reads and writes together'),
    ...MAP_WINNERS.map(dot),
  ]
  return rows.flatMap((draw, i) => draw(PLOT.top + markSize + i * rowHeight))
}

function describeRangeMs(timesUs: readonly number[]): string {
  const ends = [Math.min(...timesUs), Math.max(...timesUs)].map((us) => Math.round(us / 1000))
  return `${[...new Set(ends)].join(' to ')} ms`
}
