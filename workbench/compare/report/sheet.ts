/** The parts that all charts of a report share: the title, the legend, the footnotes, and the lines' styles. */
import type { Contender } from '../description/contenders.ts'
import { contenderLabel } from './captions.ts'
import {
  SERIES_STYLES,
  type SeriesStyle,
  SVG_CHARACTER_WIDTH_PX,
  svgDocument,
  svgLine,
  svgMarker,
  svgText,
  svgTranslate,
  TEXT_COLOUR,
  wrapTextToPixelWidth,
} from './svg.ts'

export type ChartSeries = readonly { readonly contender: Contender; readonly style: SeriesStyle }[]

// All lengths in this file are in pixels.
const MARGIN = 14
const LINE_HEIGHT = 16
/** The title has a larger and bold font, so fewer of its characters fit into a line. */
const TITLE_WIDTH_SHARE = 0.78
const TEXT = { baseline: 12, gapBelow: 3 }
const BOLD = { fill: TEXT_COLOUR, 'font-weight': 'bold' }
const LEGEND = {
  top: 14,
  rowHeight: 18,
  entryPadding: 56,
  lineLength: 26,
  labelLeft: 32,
  labelBaseline: 4,
  gapBelow: 10,
}
/** A line chart has at most as many series as there are styles, so that no two series look alike. */
const SERIES_MAX = SERIES_STYLES.length
/** The contender at each index of this list always gets the style at the same index of `SERIES_STYLES`. */
const FIXED_STYLE_CONTENDERS = ['craq', 'raft-lease', 'raft-followers', 'abd', 'hermes', 'raft-quorum-leases']

/** Returns the series of each chart. The first contender is in every chart, as the common reference. */
export function divideIntoLineCharts([first, ...others]: readonly Contender[]): ChartSeries[] {
  if (first === undefined) return []
  const othersPerChart = SERIES_MAX - 1
  return Array.from({ length: Math.max(1, Math.ceil(others.length / othersPerChart)) }, (_, i) =>
    assignStyles([first, ...others.slice(i * othersPerChart, (i + 1) * othersPerChart)]),
  )
}

/** Gives the usual protocols the same style in every chart, and gives the others the unused styles. */
export function assignStyles(contenders: readonly Contender[]): ChartSeries {
  const fixedStyleOf = ({ name }: Contender) => SERIES_STYLES[FIXED_STYLE_CONTENDERS.indexOf(name)]
  const free = SERIES_STYLES.filter(
    (style) => !contenders.some((contender) => fixedStyleOf(contender) === style),
  )
  // Only a bar chart can have more contenders than there are styles, and it ignores the styles.
  return contenders.flatMap((contender, i) => {
    const style = fixedStyleOf(contender) ?? free.shift() ?? SERIES_STYLES[i % SERIES_STYLES.length]
    return style === undefined ? [] : [{ contender, style }]
  })
}

interface Block {
  readonly parts: readonly string[]
  readonly height: number
}

/** A chart with its title, which places blocks one below the other. */
export class Sheet implements Block {
  readonly parts: string[] = []
  readonly width: number
  height = 0
  readonly #description: string

  constructor(width: number, { title, subtitle }: { readonly title: string; readonly subtitle: string }) {
    this.width = width
    this.#description = `${title}: ${subtitle}`
    this.write(title, { ...BOLD, 'font-size': 14 }, TITLE_WIDTH_SHARE)
    this.write(subtitle, { fill: TEXT_COLOUR })
  }

  /** Adds each distinct footnote, and returns the SVG. */
  finish(footnotes: readonly string[]): string {
    this.write([...new Set(footnotes)].join(' '))
    return svgDocument(
      this.#description,
      [this.width + 2 * MARGIN, this.height + 2 * MARGIN],
      [svgTranslate([MARGIN, MARGIN], this.parts)],
    )
  }

  add({ parts, height }: Block): void {
    this.parts.push(svgTranslate([0, this.height], parts))
    this.height += height
  }

  /** Adds a row of blocks of the same width, each below its title. */
  addSideBySide(blocks: readonly (Block & { readonly title: string })[], width: number): void {
    const parts = blocks.map(({ title, parts }, i) =>
      svgTranslate(
        [i * width, 0],
        [svgText([0, TEXT.baseline], title, BOLD), svgTranslate([0, LINE_HEIGHT], parts)],
      ),
    )
    this.add({ parts, height: Math.max(0, ...blocks.map(({ height }) => LINE_HEIGHT + height)) })
  }

  /** Adds wrapped text. Wrapping assumes the normal font, so a larger font needs a `widthShare` below 1. */
  write(text: string, attributes = {}, widthShare = 1): void {
    if (text === '') return
    const lines = wrapTextToPixelWidth(text, this.width * widthShare)
    const parts = lines.map((line, i) => svgText([0, TEXT.baseline + i * LINE_HEIGHT], line, attributes))
    this.add({ parts, height: lines.length * LINE_HEIGHT + TEXT.gapBelow })
  }
}

export function renderLegend(series: ChartSeries, widthMax: number): Block {
  let x = 0
  let y = LEGEND.top
  const parts = series.flatMap(({ contender, style }) => {
    const label = contenderLabel(contender)
    const width = LEGEND.entryPadding + label.length * SVG_CHARACTER_WIDTH_PX
    if (x + width > widthMax) {
      x = 0
      y += LEGEND.rowHeight
    }
    const left = x
    x += width
    return [
      svgLine(
        [
          [left, y],
          [left + LEGEND.lineLength, y],
        ],
        style.colour,
        { 'stroke-width': 2 },
      ),
      svgMarker([left + LEGEND.lineLength / 2, y], style),
      svgText([left + LEGEND.labelLeft, y + LEGEND.labelBaseline], label, { fill: TEXT_COLOUR }),
    ]
  })
  return { parts, height: y + LEGEND.gapBelow }
}
