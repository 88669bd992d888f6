/**
 * Lays out the panels of an experiment as one picture, with a legend and a caption that says how it was made.
 */
import type { ComparedProtocolOrStore } from '../description/contenders.ts'
import type { ResultsAnalysis } from './analysis.ts'
import {
  comparedSystemLabel,
  describeControlRunAgreement,
  describeResultsProvenance,
  describeSampleSizes,
  describeSharedConditions,
} from './captions.ts'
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

const WIDTH = 960
const MARGIN = 14
const INNER = WIDTH - 2 * MARGIN
const LINE = 16
const BOLD = { fill: TEXT_COLOUR, 'font-weight': 'bold' }
/** A chart has at most as many lines as there are line styles, so that no two lines look alike. */
const LINES_MAX = SERIES_STYLES.length
const USUAL = ['craq', 'raft-lease', 'raft-followers', 'abd', 'hermes', 'primary-backup-local']

/** Returns the pictures of an experiment as SVG. There are several only if one would have too many lines. */
export function renderSvgCharts(analysis: ResultsAnalysis): string[] {
  const { contenders, experiment } = analysis
  const hasLines = experiment.cases.some((one) => one.show.some((metric) => !isBarChart({ one, metric })))
  const [first, ...others] = contenders
  if (first === undefined) return []
  if (!hasLines || contenders.length <= LINES_MAX) return [chartOf(analysis, contenders)]
  // The first contender is in every picture, as the common measure.
  const each = LINES_MAX - 1
  return Array.from({ length: Math.ceil(others.length / each) }, (_, i) =>
    chartOf(analysis, [first, ...others.slice(i * each, (i + 1) * each)]),
  )
}

function chartOf(analysis: ResultsAnalysis, contenders: readonly ComparedProtocolOrStore[]): string {
  const { description, cases } = analysis.experiment
  const lines = linesOf(contenders)
  const panels = cases.flatMap((one) =>
    one.show.map((metric): ChartPanel => ({ analysis, one, metric, lines })),
  )
  const lists = cases.map(describeSharedConditions)
  const shared = (lists[0] ?? []).filter((condition) => lists.every((list) => list.includes(condition)))
  const title = description.title ?? contenders.map((contender) => contender.title).join(' · ')

  const sheet = new Sheet()
  sheet.write(title, { ...BOLD, 'font-size': 15 }, INNER * 0.72)
  sheet.write(shared.join(', '))
  if (!panels.every(isBarChart)) sheet.add(legend(lines))
  const columns = panels.some(isBarChart) || panels.length % 3 !== 0 ? Math.min(2, panels.length) : 3
  const width = INNER / columns
  const keys = new Set<string>()
  for (let first = 0; first < panels.length; first += columns) {
    const row = panels.slice(first, first + columns).map((panel) => {
      const alike = panels.filter((other) => isAlike(other, panel))
      const drawing = renderChartPanel(panel, { width, alike })
      for (const key of drawing.keys) keys.add(key)
      return { heading: headingOf(panel, shared, width), drawing }
    })
    const top = Math.max(...row.map(({ heading }) => heading.height))
    sheet.add({
      height: top + Math.max(...row.map(({ drawing }) => drawing.height)),
      parts: row.map(({ heading, drawing }, i) =>
        svgTranslate([i * width, 0], [...heading.parts, svgTranslate([0, top], drawing.parts)]),
      ),
    })
  }
  const caption = [
    describeResultsProvenance(analysis),
    describeSampleSizes(analysis),
    describeControlRunAgreement(analysis),
    ...keys,
  ].join(' ')
  sheet.write(caption)
  if (description.note !== undefined) sheet.write(description.note)
  return svgDocument(
    `${title}. ${caption}`,
    [WIDTH, sheet.height + 2 * MARGIN],
    [svgTranslate([MARGIN, MARGIN], sheet.parts)],
  )
}

/** Gives the usual protocols the same look in every chart, and the others those that are left. */
function linesOf(contenders: readonly ComparedProtocolOrStore[]): ChartPanel['lines'] {
  const usualOf = ({ name }: ComparedProtocolOrStore) => SERIES_STYLES[USUAL.indexOf(name)]
  const free = SERIES_STYLES.filter((look) => !contenders.some((contender) => usualOf(contender) === look))
  // Only bars can have more contenders than there are looks, and each bar has its name beside it.
  return contenders.flatMap((contender, i) => {
    const look = usualOf(contender) ?? free.shift() ?? SERIES_STYLES[i % SERIES_STYLES.length]
    return look === undefined ? [] : [{ contender, look }]
  })
}

/** Whether two panels differ only in a number, so that they can share their vertical axis. */
const isAlike = (a: ChartPanel, b: ChartPanel) =>
  a.metric === b.metric && a.one.varies === b.one.varies && isBarChart(a) === isBarChart(b)

interface Block {
  readonly parts: readonly string[]
  readonly height: number
}

/** Places blocks one below the other. */
class Sheet implements Block {
  readonly parts: string[] = []
  height = 0

  add({ parts, height }: Block): void {
    this.parts.push(svgTranslate([0, this.height], parts))
    this.height += height
  }

  write(words: string, attributes = {}, width = INNER * 1.04): void {
    if (words === '') return
    const lines = wrapTextToPixelWidth(words, width)
    const parts = lines.map((one, i) => svgText([0, 12 + i * LINE], one, attributes))
    this.add({ parts, height: lines.length * LINE + 3 })
  }
}

/** Returns the title of a panel, and the conditions that only its case has. */
function headingOf({ one, metric }: ChartPanel, shared: readonly string[], width: number): Block {
  const sheet = new Sheet()
  const { title, better } = METRIC_DEFINITIONS[metric]
  const own = describeSharedConditions(one).filter(
    (condition) => !shared.includes(condition) && condition.toLowerCase() !== one.name.toLowerCase(),
  )
  sheet.height = 8
  sheet.write(one.name, BOLD, width - 30)
  sheet.write(better === 'neither' ? title : `${title}, ${better} is better`, { fill: TEXT_COLOUR }, width)
  sheet.write(own.join(', '), {}, width - 10)
  return sheet
}

function legend(lines: ChartPanel['lines']): Block {
  let [x, y] = [0, 14]
  const parts = lines.flatMap(({ contender, look }) => {
    const label = comparedSystemLabel(contender)
    const width = 56 + label.length * SVG_CHARACTER_WIDTH_PX
    if (x + width > INNER) [x, y] = [0, y + LINE + 2]
    const left = x
    x += width
    return [
      svgLine(
        [
          [left, y],
          [left + 26, y],
        ],
        look.colour,
        { 'stroke-width': 2 },
      ),
      svgMarker([left + 13, y], look),
      svgText([left + 32, y + 4], label, { fill: TEXT_COLOUR }),
    ]
  })
  return { parts, height: y + 10 }
}
