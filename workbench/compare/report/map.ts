/** Draws the two charts of docs/comparing/COMPARISON.md: the map (map-estimates.ts), and the gain of reads. */

import { listOf } from '../../../runtime/list-text.ts'
import { PUBLISHED_WORKLOAD_NAMES } from '../description/published-workloads.ts'
import {
  bandOf,
  describeMapAssumptions,
  estimateMapCells,
  estimateMapDot,
  estimateMeanReadUs,
  MAP_AXIS_TITLES,
  MAP_BANDS,
  MAP_SKEW,
  MAP_TICKS,
  MAP_WINNERS,
  type MapCell,
  type MapGrid,
  type MapPosition,
  type MapSubject,
  type MapWinner,
  mergeMapCells,
  nameMapRival,
} from './map-estimates.ts'
import {
  DIM_TEXT_COLOUR,
  type SvgPoint,
  svgDocument,
  svgLine,
  svgMarker,
  svgRect,
  svgText,
  TEXT_COLOUR,
  wrapTextToPixelWidth,
} from './svg.ts'

/** A finer grid takes longer. */
export type MapOptions = MapSubject & MapGrid

export const PUBLISHED_MAP: MapOptions = {
  regions: ['us-east-1', 'eu-west-1', 'ap-northeast-1'],
  rival: 'raft-lease',
  columns: 80,
  rows: 80,
}

/** The functions that draw the charts of COMPARISON.md, by the names of their files. */
export const PUBLISHED_CHARTS: Readonly<Record<string, () => string>> = {
  'map-raft.svg': () => renderMap(PUBLISHED_MAP),
  'map-reads.svg': () => renderReadGain(PUBLISHED_MAP),
}

// All lengths in this file are in pixels. The charts are narrow, because the README shrinks the map to 380.
const WIDTH = { map: 550, reads: 430 }
const PLOT = { left: 64, right: 384, top: 58, bottom: 378 }
const LEGEND = { left: 402, rowHeight: 18, markSize: 12, textLeft: 18 }
const LINE_HEIGHT = 16
const HEADING = { titleBaseline: 22, subtitleBaseline: 40 }
/** The distances of texts from the plot. `titleLeft` is measured from the edge of the document. */
const AXIS = { labelsBelow: 19, titleBelow: 36, captionBelow: 58, labelGap: 8, titleLeft: 16 }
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
  const dots = PUBLISHED_WORKLOAD_NAMES.map((workload) => estimateMapDot(options, { workload }))
  const title = `CRAQ against ${nameMapRival(options.rival)}: the mean of all requests`
  return renderChart(options, { title, caption: describeMapAssumptions(options), width: WIDTH.map }, [
    ...renderCells([...estimateMapCells(options, options)], options),
    ...renderAxes(MAP_AXIS_TITLES, percentText),
    ...dots.map((dot) => renderDot(toSvgPoint(dot), dot.winner)),
    ...renderLegend(dots.map(({ winner }) => winner)),
  ])
}

/** Returns a chart of the mean read, against the share of the reads that meet a write. */
function renderReadGain(subject: MapSubject): string {
  const axisMaxMs = 100
  const steps = 10
  const renderLine = (protocol: string, { colour }: { colour: string }, label: string, labelStep: number) => {
    const line = Array.from({ length: steps + 1 }, (_, step) => {
      const ms = estimateMeanReadUs(subject, protocol, step / steps) / 1000
      return toSvgPoint({ x: step / steps, y: 1 - ms / axisMaxMs })
    })
    const [x = 0, y = 0] = line[labelStep] ?? []
    return [
      svgLine(line, colour, { 'stroke-width': 2 }),
      svgText([x + AXIS.labelGap, y + LINE_HEIGHT], label, { fill: colour, 'font-weight': 'bold' }),
    ]
  }
  const caption = `The lines assume 95 % reads, and a skew of ${MAP_SKEW}.`
  return renderChart(subject, { title: 'What CRAQ gains in reads alone', caption, width: WIDTH.reads }, [
    ...renderAxes({ x: MAP_AXIS_TITLES.y, y: 'mean of reads (ms)' }, (share) => `${share * axisMaxMs}`),
    ...renderLine('craq', DOT_STYLES.craq, 'CRAQ', steps / 2),
    ...renderLine(subject.rival, DOT_STYLES.rival, nameMapRival(subject.rival), 0),
  ])
}

function renderChart(
  { regions }: MapSubject,
  { title, caption, width }: { title: string; caption: string; width: number },
  parts: readonly string[],
): string {
  const captionLines = wrapTextToPixelWidth(caption, width - PLOT.left)
  const captionTop = PLOT.bottom + AXIS.captionBelow
  return svgDocument(
    `${title}. ${caption}`,
    [width, captionTop + captionLines.length * LINE_HEIGHT],
    [
      svgText([PLOT.left, HEADING.titleBaseline], title, {
        fill: TEXT_COLOUR,
        'font-weight': 'bold',
        'font-size': 14,
      }),
      svgText([PLOT.left, HEADING.subtitleBaseline], `ESTIMATED for ${listOf(regions)}`),
      ...parts,
      ...captionLines.map((line, i) =>
        svgText([PLOT.left, captionTop + i * LINE_HEIGHT], line, { fill: TEXT_COLOUR }),
      ),
    ],
  )
}

const percentText = (share: number) => `${100 * share} %`

const toSvgPoint = ({ x, y }: MapPosition): SvgPoint => [
  PLOT.left + x * (PLOT.right - PLOT.left),
  PLOT.top + y * (PLOT.bottom - PLOT.top),
]

function renderCells(cells: readonly MapCell[], { columns, rows }: MapGrid): string[] {
  return mergeMapCells(cells).map(({ first: { column, row, band }, count }) =>
    svgRect(
      toSvgPoint({ x: column / columns, y: row / rows }),
      toSvgPoint({ x: (column + count) / columns, y: (row + 1) / rows }),
      { fill: bandOf(band).colour, 'shape-rendering': 'crispEdges' },
    ),
  )
}

/** @param labelAtHeight - returns the label of the vertical axis at a share of its height. */
function renderAxes(titles: { x: string; y: string }, labelAtHeight: (share: number) => string): string[] {
  const centred = { 'text-anchor': 'middle' }
  const middle = (PLOT.top + PLOT.bottom) / 2
  return [
    svgRect([PLOT.left, PLOT.top], [PLOT.right, PLOT.bottom], { fill: 'none', stroke: DIM_TEXT_COLOUR }),
    ...MAP_TICKS.flatMap((share) => {
      const [x, y] = toSvgPoint({ x: share, y: 1 - share })
      return [
        svgText([x, PLOT.bottom + AXIS.labelsBelow], percentText(share), centred),
        svgText([PLOT.left - AXIS.labelGap, y + CENTRED_BASELINE], labelAtHeight(share), {
          'text-anchor': 'end',
        }),
      ]
    }),
    svgText([(PLOT.left + PLOT.right) / 2, PLOT.bottom + AXIS.titleBelow], titles.x, centred),
    svgText([AXIS.titleLeft, middle], titles.y, {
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
    heading('Which is faster'),
    ...MAP_BANDS.map(band),
    () => [],
    heading(`${winners.length} caches at Twitter`),
    ...MAP_WINNERS.map(dot),
  ]
  return rows.flatMap((draw, i) => draw(PLOT.top + markSize + i * rowHeight))
}
