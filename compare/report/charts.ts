/** The charts of a report, made from its results. */

import { bytesText, latencyText, rateText } from '../../runtime/number-text.ts'
import type { Experiment, Figure, Point, Results } from '../results.ts'
import { byName, type Contest, contestTitle, nameOf, OURS, pointsOf, rateOf, titleOf } from '../summary.ts'
import { readShare } from '../workloads.ts'
import type { BarChart } from './bar-chart.ts'
import type { Axis, LineChart, Series } from './line-chart.ts'
import { lookNumber, lookOf } from './palette.ts'
import { writesBeside } from './stalls.ts'

/** Formats a rate briefly, for an axis label. */
function axisRate(value: number): string {
  if (value >= 1e6) return `${trim(value / 1e6)}M`
  return value >= 1000 ? `${trim(value / 1000)}k` : trim(value)
}

const trim = (value: number) => String(Math.round(value * 100) / 100)

const RATE: Axis = { name: 'operations/s', kind: 'linear', text: axisRate }

export function contestBars(contest: Contest): BarChart {
  const text = contest.measure === 'rate' ? rateText : latencyText
  const isRead = contest.workload !== 'writes'
  return {
    about: `${contestTitle(contest)}: ${contest.entries.map(({ name, value }) => `${name} ${text(value.median)}`).join(', ')}`,
    text,
    bars: contest.entries.map(({ point, name, level, value }) => ({
      name,
      look: lookOf(point.system),
      value,
      isOurs: point.system.startsWith(OURS) && level === 'linearizable',
      isStale: isRead && level === 'stale',
    })),
  }
}

/**
 * Groups the measurements into one line of the chart for each system and read mode (such as "any replica").
 */
function seriesOf(
  results: Results,
  points: readonly Point[],
  { x }: { x: (point: Point) => number },
): Series[] {
  const lines = byName(points, ({ system, variant }) => JSON.stringify([system, variant]))
  return [...lines.values()].map((line) => {
    const [first] = line as [Point, ...Point[]]
    const isStale = first.level === 'stale' && line.some(({ workload }) => readShare(workload) > 0)
    const drawn = line.flatMap((point) => {
      const spread = rateOf(point)
      return spread === null ? [] : [{ x: x(point), y: spread.median, low: spread.min, high: spread.max }]
    })
    return {
      name: nameOf(results, line.find(({ workload }) => readShare(workload) > 0) ?? first),
      look: lookOf(first.system),
      points: drawn.sort((a, b) => a.x - b.x),
      isOurs: first.system === OURS && !isStale,
      isStale,
    }
  })
}

export function ratioChart(results: Results): LineChart {
  const points = pointsOf(results, 'read-ratio')
  // A write-only load is measured only once per system, because the read mode (such as "any replica") does
  // not affect it. The chart has a line for each read mode, so copy that measurement into each line.
  const shared = points.flatMap((point) => {
    if (readShare(point.workload) > 0) return [point]
    const ways = new Set(points.filter(({ system }) => system === point.system).map(({ variant }) => variant))
    return [...ways].map((variant) => {
      const like = points.find((other) => other.system === point.system && other.variant === variant)
      return { ...point, variant, level: like?.level ?? point.level }
    })
  })
  return {
    about: 'Throughput by share of reads, from reads alone to writes alone',
    x: { name: 'reads (%)', kind: 'steps', text: trim, isReversed: true },
    y: { ...RATE, kind: 'log' },
    series: seriesOf(results, shared, { x: ({ workload }) => Math.round(readShare(workload) * 100) }),
  }
}

interface Sweep {
  readonly experiment: Experiment
  readonly workload: string
  readonly name: string
  readonly kind?: Axis['kind']
}

/**
 * Builds a chart of one workload's throughput against the value that the experiment varies, such as the
 * number of replicas.
 */
export function sweepChart(results: Results, sweep: Sweep): LineChart {
  const { experiment, workload, name, kind = 'steps' } = sweep
  const points = pointsOf(results, experiment).filter(
    ({ workload: { name }, x, loop }) =>
      name === workload && x !== null && loop.type === 'closed' && loop.outstanding > 1,
  )
  return {
    about: `${workload} by ${name}`,
    x: { name, kind, text: axisRate },
    y: RATE,
    series: seriesOf(results, points, { x: ({ x }) => x ?? 0 }),
  }
}

/**
 * Draws read throughput against the number of replicas. A reference line shows how Catenary's throughput
 * would grow if it scaled linearly.
 */
export function scalingChart(results: Results): LineChart {
  const chart = sweepChart(results, { experiment: 'read-scaling', workload: 'reads', name: 'replicas' })
  const ours = chart.series.find(({ isOurs }) => isOurs)?.points
  const first = ours?.[0]
  if (ours === undefined || first === undefined) return chart
  const points = ours.map(({ x }) => ({ x, y: (first.y * x) / first.x }))
  const mixed = sweepChart(results, { experiment: 'read-scaling', workload: '95 % reads', name: 'replicas' })
  const withWrites = mixed.series.map(({ name, look, points }): Series => {
    return { name: `${name}, 5 % writes`, look: { ...look, mark: 'ring' }, points }
  })
  return { ...chart, series: [...chart.series, ...withWrites], ideal: { name: 'perfect scaling', points } }
}

/** Formats a size without trailing zeros: `1 kB`, not `1.00 kB`. */
const axisBytes = (bytes: number) => bytesText(bytes).replace(/\.0+(?= )/, '')

export function sizeChart(results: Results, workload: 'reads' | 'writes'): LineChart {
  const points = pointsOf(results, 'value-size').filter((point) => point.workload.name === workload)
  return {
    about: `${workload} by size of the value`,
    x: { name: 'bytes of a value', kind: 'log', text: axisBytes },
    y: { ...RATE, kind: 'log' },
    series: withoutStrays(seriesOf(results, points, { x: ({ workload: { valueBytes } }) => valueBytes })),
  }
}

/**
 * Drops the chart's lines that have only one point, because that point was measured for a different
 * experiment. If all lines have only one point, they are all kept.
 */
function withoutStrays(series: Series[]): Series[] {
  const isLine = ({ points }: Series) => points.length > 1
  return series.some(isLine) ? series.filter(isLine) : series
}

/** Draws the throughput of reads and of concurrent writes over time, during a failure. */
export function failureChart(results: Results, reads: Point): LineChart {
  const title = titleOf(results, reads)
  const writes = writesBeside(results, reads)
  const look = lookOf(reads.system)
  const otherLook = lookOf(reads.system === 'etcd' ? 'zookeeper' : 'redis')
  return {
    about: `${title}, ${reads.workload.name}: operations answered in each second`,
    x: { name: 'seconds', kind: 'linear', text: trim },
    y: RATE,
    series: [
      ...timelineOf(reads, { name: writes === null ? title : 'reads', look, area: true }),
      ...(writes === null ? [] : timelineOf(writes, { name: 'writes', look: otherLook, isOurs: true })),
    ],
    events: reads.runs[0]?.events.map(({ atMs, what }) => ({ x: atMs / 1000, text: what })) ?? [],
    names: 'below',
  }
}

function timelineOf({ runs: [run] }: Point, shape: Omit<Series, 'points' | 'marks'>): Series[] {
  const timeline = run?.load.timeline
  if (run === undefined || timeline == null || timeline.length === 0) return []
  const bucket = run.load.seconds / timeline.length
  const points = timeline.map(({ done }, i) => ({ x: (i + 0.5) * bucket, y: done / bucket }))
  return [{ ...shape, points, marks: false }]
}

/** Draws a paper's figure, with solid lines for our results and dashed lines for the paper's. */
export function paperChart(figure: Figure): LineChart {
  return {
    about: `${figure.title}, ${figure.source}`,
    x: { name: figure.xLabel, kind: 'linear', text: axisRate },
    y: { name: figure.yLabel, kind: 'linear', text: axisRate },
    series: figure.series.flatMap(({ name, ours, paper }, i): Series[] => {
      const look = lookNumber(i === 1 ? 2 : i > 1 ? i + 1 : i)
      const drawn = (points: NonNullable<typeof paper>, shape: Omit<Series, 'points' | 'marks'>): Series => ({
        ...shape,
        points: points.map(([x, y]) => ({ x, y })),
        marks: points.length <= 24,
      })
      const mine = drawn(ours, { name, look, isOurs: i === 0 })
      if (paper === null) return [mine]
      return [mine, drawn(paper, { name: `${name}, paper`, look: { ...look, mark: 'ring' }, isStale: true })]
    }),
  }
}
