/**
 * Draws one figure of one case: as lines over the parameter that varies, as lines over time if there are
 * faults, and otherwise as bars.
 */
import type { Contender } from '../description/contenders.ts'
import type { Case, Point } from '../description/experiment.ts'
import { faultText } from '../description/faults.ts'
import type { MetricName } from '../description/metrics.ts'
import { PARAMETERS } from '../description/parameters.ts'
import { type Spread, spreadOf } from '../statistics.ts'
import type { Analysis } from './analysis.ts'
import { labelOf } from './captions.ts'
import { isFitted, predict } from './formulas.ts'
import { METRICS } from './metrics.ts'
import { parameterScale, type Scale, valueScale } from './scale.ts'
import {
  ALARM,
  area,
  box,
  CHARACTER,
  cross,
  DIM,
  GRID,
  INK,
  type Look,
  line,
  mark,
  type Position,
  text,
} from './svg.ts'

export interface Panel {
  readonly analysis: Analysis
  readonly one: Case
  readonly metric: MetricName
  readonly lines: readonly { readonly contender: Contender; readonly look: Look }[]
}

export interface Drawing {
  readonly parts: readonly string[]
  readonly height: number
  /** Sentences that explain the special marks that were drawn. */
  readonly keys: readonly string[]
}

const PLOT = { left: 54, top: 8, bottom: 228, marginRight: 16 }
const HEIGHT = PLOT.bottom + 44
const BAR = 22
const CONTROL = { fill: DIM, 'fill-opacity': 0.22 }

const KEYS = {
  control: 'Grey: the spread of the control, inside which no winner is named.',
  formula: '×: what the formula predicts.',
  fitted: '×: the formula, with its constants taken from this run.',
  failed: 'Hollow mark: some requests failed.',
  published: '×: the number in the paper.',
  overloaded: 'Hollow mark: the system did not keep up with the rate.',
}

export const isBars = ({ one, metric }: Pick<Panel, 'one' | 'metric'>): boolean =>
  one.varies === null && (one.points[0]?.faults.length === 0 || METRICS[metric].during === undefined)

/** @param alike - the panels that share this one's vertical axis, so that they can be compared by eye. */
export function drawPanel(panel: Panel, options: { width: number; alike: readonly Panel[] }): Drawing {
  const [point] = panel.one.points
  if (point === undefined) return { parts: [], height: 0, keys: [] }
  if (isBars(panel)) return bars(panel, point, options.width)
  return panel.one.varies === null ? timeline(panel, point, options) : sweep(panel, options)
}

// Lines over a parameter

interface Sample {
  readonly x: number
  readonly figure: Spread
  readonly hasErrors: boolean
}

const samplesOf = ({ analysis, one, metric }: Panel, contender: Contender) =>
  one.points.flatMap((point) => {
    const figure = analysis.figure(point, contender, metric)
    return figure === null ? [] : [{ point, x: point.x ?? 0, figure }]
  })

/** Returns the numbers of the paper if the experiment has any, and otherwise those of the formulas. */
function expectationsOf({ analysis, one, metric }: Panel, contender: Contender): Position[] {
  const { description, cases } = analysis.experiment
  if (description.published !== undefined) {
    const isFirst = one === cases[0] && metric === one.show[0]
    const published = isFirst ? (description.published[contender.name] ?? []) : []
    return published.flatMap(([x = 0, y = 0]) => (one.points.some((point) => point.x === x) ? [[x, y]] : []))
  }
  return one.points.flatMap((point): Position[] => {
    const predicted = predict({ analysis, one, point, contender }, metric)
    return predicted === null ? [] : [[point.x ?? 0, predicted]]
  })
}

function expectationKeyOf({ analysis, one }: Panel): string {
  if (analysis.experiment.description.published !== undefined) return KEYS.published
  return isFitted(one) ? KEYS.fitted : KEYS.formula
}

function sweep(panel: Panel, { width, alike }: { width: number; alike: readonly Panel[] }): Drawing {
  const { analysis, one, metric, lines } = panel
  const parameter = PARAMETERS[one.varies ?? 'replicas']
  const values = alike.flatMap((other) =>
    lines.flatMap(({ contender }) => [
      ...samplesOf(other, contender).flatMap(({ figure }) => [figure.min, figure.max]),
      ...expectationsOf(other, contender).map(([, value]) => value),
    ]),
  )
  const y = valueScale(values, [PLOT.bottom, PLOT.top])
  const x = parameterScale(
    one.points.map((point) => point.x ?? 0),
    [PLOT.left + 28, width - PLOT.marginRight - 28],
  )
  const keys = new Set<string>()
  const drawn = lines.flatMap(({ contender, look }, i) => {
    // Each line is moved a little to the side, so that equal figures do not hide each other.
    const at = (value: number, height: number): Position => [
      x.at(value) + 5 * (i - (lines.length - 1) / 2),
      y.at(height),
    ]
    const samples = samplesOf(panel, contender)
    const expected = expectationsOf(panel, contender).map((position) => cross(at(...position), look.colour))
    if (expected.length > 0) keys.add(expectationKeyOf(panel))
    const marks = samples.flatMap(({ point, x: value, figure }) => {
      const noise =
        contender === analysis.experiment.contenders[0] ? analysis.noise(one, point, metric) : null
      const isOverloaded = analysis.isOverloaded(point, contender)
      if (noise !== null) keys.add(KEYS.control)
      if (isOverloaded) keys.add(KEYS.overloaded)
      const [middle] = at(value, 0)
      const top = Math.max(PLOT.top, y.at(figure.median * (noise ?? 1)))
      return [
        noise === null ? '' : box([middle - 7, top], [middle + 7, y.at(figure.median / noise)], CONTROL),
        line([at(value, figure.min), at(value, figure.max)], look.colour),
        mark(at(value, figure.median), look, isOverloaded),
      ]
    })
    const path = samples.map(({ x: value, figure }) => at(value, figure.median))
    return [path.length > 1 ? line(path, look.colour, { 'stroke-width': 2 }) : '', ...marks, ...expected]
  })
  const frame = axes({ x, y, width, metric, title: parameter.title, xText: parameter.text })
  return { parts: [...frame, ...drawn], height: HEIGHT, keys: [...keys] }
}

// Lines over time

function timelineOf({ analysis, one, metric }: Panel, contender: Contender): Sample[] {
  const intervals = one.points
    .flatMap((point) => analysis.slicesOf(point, contender))
    .flatMap((slice) => slice.timeline ?? [])
  return [...new Set(intervals.map(({ atMs }) => atMs))].flatMap((atMs) => {
    const same = intervals.filter((interval) => interval.atMs === atMs)
    const figure = spreadOf(same.flatMap((interval) => METRICS[metric].during?.(interval) ?? []))
    return figure === null
      ? []
      : [{ x: atMs / 1000, figure, hasErrors: same.some(({ errors }) => errors > 0) }]
  })
}

function timeline(panel: Panel, point: Point, options: { width: number; alike: readonly Panel[] }): Drawing {
  const { metric, lines } = panel
  const { width, alike } = options
  const values = alike
    .flatMap((other) => lines.flatMap(({ contender }) => timelineOf(other, contender)))
    .flatMap(({ figure }) => [figure.min, figure.max])
  const y = valueScale(values, [PLOT.bottom, PLOT.top + 14])
  const x = valueScale([point.sliceMs / 1000], [PLOT.left, width - PLOT.marginRight])
  const drawn = lines.flatMap(({ contender, look }, i) => {
    const samples = timelineOf(panel, contender)
    if (samples.length === 0) return []
    const edge = (of: keyof Spread) => samples.map((one): Position => [x.at(one.x), y.at(one.figure[of])])
    return [
      area([...edge('max'), ...edge('min').reverse()], look.colour, { 'fill-opacity': 0.1 }),
      line(edge('median'), look.colour, { 'stroke-width': 1.6, 'stroke-linejoin': 'round' }),
      ...edge('median').flatMap((position, k) => {
        const hasErrors = samples[k]?.hasErrors === true
        return hasErrors || k % lines.length === i ? [mark(position, look, hasErrors)] : []
      }),
    ]
  })
  const faults = point.faults.flatMap((fault, i) => {
    const at = x.at(fault.atMs / 1000)
    return [
      line(
        [
          [at, PLOT.top],
          [at, PLOT.bottom],
        ],
        ALARM,
        { 'stroke-dasharray': '4 3' },
      ),
      text([at + 4, PLOT.top + 8 + 13 * i], faultText(fault), { fill: ALARM }),
    ]
  })
  const title = 'time at which a request was due'
  const frame = axes({ x, y, width, metric, title, xText: (seconds) => `${seconds} s` })
  const hasErrors = lines.some(({ contender }) => timelineOf(panel, contender).some((one) => one.hasErrors))
  return { parts: [...frame, ...faults, ...drawn], height: HEIGHT, keys: hasErrors ? [KEYS.failed] : [] }
}

function axes(options: {
  readonly x: Scale
  readonly y: Scale
  readonly width: number
  readonly metric: MetricName
  readonly title: string
  xText(value: number): string
}): string[] {
  const { x, y, metric, title, xText } = options
  const right = options.width - PLOT.marginRight
  const rule = (height: number, colour: string) =>
    line(
      [
        [PLOT.left, height],
        [right, height],
      ],
      colour,
    )
  const centred = { 'text-anchor': 'middle' }
  let freeFrom = 0
  const labels = x.ticks.flatMap((tick) => {
    const half = (xText(tick).length * CHARACTER) / 2
    if (x.at(tick) - half < freeFrom) return []
    freeFrom = x.at(tick) + half
    return [text([x.at(tick), PLOT.bottom + 16], xText(tick), centred)]
  })
  return [
    ...y.ticks.flatMap((tick) => [
      rule(y.at(tick), GRID),
      text([PLOT.left - 5, y.at(tick) + 4], tickText(metric, tick), { 'text-anchor': 'end' }),
    ]),
    rule(PLOT.bottom, DIM),
    ...labels,
    text([(PLOT.left + right) / 2, PLOT.bottom + 33], title, centred),
  ]
}

/** Formats a round number without the zeros after its point. */
const tickText = (metric: MetricName, tick: number) =>
  tick === 0 ? '0' : METRICS[metric].text(tick).replace(/\.0+(?!\d)|(?<=\.[1-9])0+(?!\d)/, '')

// Bars

function bars({ analysis, one, metric, lines }: Panel, point: Point, width: number): Drawing {
  const rows = lines.flatMap(({ contender, look }) => {
    const figure = analysis.figure(point, contender, metric)
    const predicted = predict({ analysis, one, point, contender }, metric)
    return figure === null ? [] : [{ contender, look, figure, predicted }]
  })
  const left = 10 + CHARACTER * Math.max(0, ...rows.map(({ contender }) => labelOf(contender).length))
  const right = width - 76
  const highest = Math.max(1, ...rows.flatMap(({ figure, predicted }) => [figure.max, predicted ?? 0]))
  const at = (value: number) => left + Math.min(1, value / highest) * (right - left)
  const noise = analysis.noise(one, point, metric)
  const parts = rows.flatMap(({ contender, look, figure, predicted }, i) => {
    const middle = 12 + i * BAR
    const band =
      noise !== null && contender === analysis.experiment.contenders[0]
        ? box([at(figure.median / noise), middle - 10], [at(figure.median * noise), middle + 10], CONTROL)
        : ''
    return [
      text([left - 6, middle + 4], labelOf(contender), { 'text-anchor': 'end', fill: INK }),
      band,
      box([left, middle - 7], [at(figure.median), middle + 7], { fill: look.colour, 'fill-opacity': 0.7 }),
      line(
        [
          [at(figure.min), middle],
          [at(figure.max), middle],
        ],
        INK,
        { 'stroke-width': 1.4 },
      ),
      predicted === null ? '' : cross([at(predicted), middle], INK),
      text([right + 10, middle + 4], METRICS[metric].text(figure.median), { fill: INK }),
    ]
  })
  const hasFormula = rows.some(({ predicted }) => predicted !== null)
  const keys = [...(noise === null ? [] : [KEYS.control]), ...(hasFormula ? [KEYS.formula] : [])]
  return { parts, height: rows.length * BAR + 14, keys }
}
