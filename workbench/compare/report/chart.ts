/**
 * Draws one chart for each metric of each case. A case that raises the rate also gets the chart of latency
 * against throughput. The conditions are in the report's text.
 */
import type { Contender } from '../description/contenders.ts'
import type { ExperimentCase } from '../description/experiment.ts'
import type { ResultsAnalysis } from './analysis.ts'
import { contenderLabel } from './captions.ts'
import { METRIC_DEFINITIONS } from './metrics.ts'
import { type ChartPanel, isBarChart, renderChartPanel } from './panels.ts'
import {
  SERIES_STYLES,
  SVG_CHARACTER_WIDTH_PX,
  svgDocument,
  svgLine,
  svgMarker,
  svgText,
  svgTranslate,
  TEXT_COLOUR,
  wrapTextToPixelWidth,
} from './svg.ts'
import { describeContest } from './verdicts.ts'

// All lengths in this file are in pixels.
const WIDTH = { bars: 380, lines: 560, rateChart: 800 }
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

/** Returns the charts of an experiment as SVG, in the order of its cases. */
export function renderSvgCharts(analysis: ResultsAnalysis): string[] {
  const [first, ...others] = analysis.contenders
  if (first === undefined) return []
  // The first contender is in every chart, as the common reference.
  const divideSeries = (othersPerChart: number) =>
    Array.from({ length: Math.max(1, Math.ceil(others.length / othersPerChart)) }, (_, i) =>
      assignStyles([first, ...others.slice(i * othersPerChart, (i + 1) * othersPerChart)]),
    )
  const lines = divideSeries(SERIES_MAX - 1)
  const bars = divideSeries(Math.max(1, others.length))
  return analysis.experiment.cases.flatMap((experimentCase) => [
    ...(experimentCase.varies === 'rate' ? lines : []).map((series) =>
      renderRateChart(analysis, experimentCase, series),
    ),
    ...analysis
      .measuredMetrics(experimentCase)
      .flatMap((metric) =>
        (isBarChart({ experimentCase, metric }) ? bars : lines).map((series) =>
          renderChart({ analysis, experimentCase, metric, series }),
        ),
      ),
  ])
}

/** Draws the median and the p99 side by side, in one row for reads and one for writes. */
function renderRateChart(
  analysis: ResultsAnalysis,
  experimentCase: ExperimentCase,
  series: ChartPanel['series'],
): string {
  const sheet = new Sheet(WIDTH.rateChart, { analysis, experimentCase }, 'latency against throughput')
  const panelWidth = sheet.width / 2
  const footnotes: string[] = []
  sheet.add(renderLegend(series, sheet.width))
  for (const kind of ['read', 'write'] as const) {
    const metrics = analysis.measuredMetrics({ ...experimentCase, show: [`${kind}-median`, `${kind}-p99`] })
    const row = metrics.map((metric) => ({
      title: METRIC_DEFINITIONS[metric].title,
      ...renderChartPanel({ analysis, experimentCase, metric, series }, panelWidth),
    }))
    const parts = row.map(({ title, parts }, i) =>
      svgTranslate(
        [i * panelWidth, 0],
        [svgText([0, TEXT.baseline], title, BOLD), svgTranslate([0, LINE_HEIGHT], parts)],
      ),
    )
    sheet.add({ parts, height: Math.max(0, ...row.map(({ height }) => LINE_HEIGHT + height)) })
    footnotes.push(...row.flatMap((panel) => panel.footnotes))
  }
  return sheet.finish(footnotes)
}

function renderChart(panel: ChartPanel): string {
  const { analysis, experimentCase, metric, series } = panel
  const { title: metricTitle, better } = METRIC_DEFINITIONS[metric]
  const subject = better === 'neither' ? metricTitle : `${metricTitle}, ${better} is better`
  const [point] = experimentCase.points
  const sheet = new Sheet(isBarChart(panel) ? WIDTH.bars : WIDTH.lines, panel, subject)
  const drawing = renderChartPanel(panel, sheet.width)

  if (!isBarChart(panel)) sheet.add(renderLegend(series, sheet.width))
  sheet.add(drawing)
  // Only bars show the figures of the whole slice, which this sentence quotes. A timeline does not.
  if (isBarChart(panel) && point !== undefined && better !== 'neither' && series.length > 1)
    sheet.write(describeContest({ analysis, experimentCase, point, metric }))
  return sheet.finish(drawing.footnotes)
}

/** Gives the usual protocols the same style in every chart, and gives the others the unused styles. */
function assignStyles(contenders: readonly Contender[]): ChartPanel['series'] {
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
class Sheet implements Block {
  readonly parts: string[] = []
  readonly width: number
  height = 0
  readonly #description: string

  constructor(
    width: number,
    { analysis, experimentCase }: Pick<ChartPanel, 'analysis' | 'experimentCase'>,
    subject: string,
  ) {
    const { description, costs } = analysis.experiment
    const title = experimentCase.name || (description.title ?? '')
    const subtitle = costs === null ? subject : `SIMULATED ${subject}`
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

  /** Adds wrapped text. Wrapping assumes the normal font, so a larger font needs a `widthShare` below 1. */
  write(text: string, attributes = {}, widthShare = 1): void {
    if (text === '') return
    const lines = wrapTextToPixelWidth(text, this.width * widthShare)
    const parts = lines.map((line, i) => svgText([0, TEXT.baseline + i * LINE_HEIGHT], line, attributes))
    this.add({ parts, height: lines.length * LINE_HEIGHT + TEXT.gapBelow })
  }
}

function renderLegend(series: ChartPanel['series'], widthMax: number): Block {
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
