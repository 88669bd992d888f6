/** The sections that show what was measured, in the order of the report. */

import { bytesText, countText, latencyText, microsText, rateText } from '../../runtime/number-text.ts'
import { escapeHtml } from '../../sim/checker/explain/text.ts'
import { failurePoints, pauseText, writesBeside } from '../findings.ts'
import { goals, goalsText } from '../goals.ts'
import type { Point, Results } from '../results.ts'
import { medianOf, type Spread, spreadText } from '../statistics.ts'
import {
  bytesOf,
  capital,
  contests,
  contestTitle,
  cpuUsOf,
  groupOf,
  memoryOf,
  messagesOf,
  nameOf,
  outstandingOf,
  pointsOf,
  rateMatrix,
  rateOf,
  syncsOf,
  titleOf,
  usualHeadline,
} from '../summary.ts'
import { GOAL_HEAD } from '../table.ts'
import { WARM_UP_RULE } from '../warm-up.ts'
import { barChart } from './bar-chart.ts'
import {
  contestBars,
  failureChart,
  growthText,
  latencyChart,
  paperChart,
  ratioChart,
  scalingChart,
  sizeChart,
  sweepChart,
} from './charts.ts'
import { cards, drawing, htmlTable, lineFigure, type Section } from './section.ts'
import { FIRST_MINUTE_HEAD, FIRST_MINUTE_LEAD, firstMinuteRows, WARM_UP_HEAD, warmUpRows } from './warmth.ts'

export const MEASURED_SECTIONS: readonly Section[] = [
  {
    id: 'goals',
    title: 'Our own goals',
    lead: (results) =>
      `${goalsText(goals(results))}. They were set before anything was measured; each is a ratio of two medians of this run.`,
    body: goalTable,
  },
  {
    id: 'headline',
    title: 'Side by side',
    lead: 'Medians of all rounds; the thin line runs from the worst round to the best. Reads of the pale bars may be stale: they promise less. Grey is a bare process without any protocol, the yardstick of what this machine allows.',
    body: (results) =>
      cards(
        contests(results).map((contest) => {
          const chart = contestBars(contest)
          const better = contest.measure === 'rate' ? 'longer is better' : 'shorter is better'
          return `<figure class="card half"><figcaption>${escapeHtml(contestTitle(contest))} <small>${better}</small></figcaption>${drawing(({ width }) => barChart(chart, width), { width: 480, height: 0 })}</figure>`
        }),
      ),
  },
  {
    id: 'warm-up',
    title: 'Warming up',
    lead: WARM_UP_RULE,
    body: (results) => tableCard(WARM_UP_HEAD, warmUpRows(results)),
  },
  {
    id: 'first-minute',
    title: 'The first minute',
    lead: FIRST_MINUTE_LEAD,
    body: (results) => tableCard(FIRST_MINUTE_HEAD, firstMinuteRows(results)),
  },
  {
    id: 'read-ratio',
    title: 'From reads to writes',
    lead: 'The share of reads falls from left to right. Dashed lines may read stale values. The scale is logarithmic: equal steps are equal factors.',
    body: (results) => lineFigure({ title: 'Throughput by share of reads', chart: ratioChart(results) }),
  },
  {
    id: 'latency',
    title: 'Latency',
    lead: 'How many of the operations were answered within a time. Curves further left are faster; the flatter the top, the longer the slow few take.',
    body: latencyFigures,
  },
  {
    id: 'scaling',
    title: 'More replicas',
    lead: 'On one machine all replicas share its processors, so that more of them cannot read faster. With 5 % of a core and one client for each, as if each had a small machine to itself, the protocol shows: who may answer reads decides.',
    body: scalingFigures,
  },
  {
    id: 'cost',
    title: 'What an operation costs',
    lead: 'CPU time of all server processes together, and what servers said to each other, for one operation with many outstanding; and the memory of all of them. Empty where a system does not count it.',
    body: costTable,
  },
  {
    id: 'contention',
    title: 'Under pressure',
    lead: 'Reads of keys that are written at the same time are where apportioned queries cost something: a replica that holds a version which is not committed asks the tail.',
    body(results) {
      const hot = [...pointsOf(results, 'hot-key'), ...pointsOf(results, 'reads-under-writes')]
      const open = pointsOf(results, 'open-loop')
      const hotCard = `<div class="card"><h3>One key, or few, for everybody</h3>${matrix(results, hot)}</div>`
      const openCard = `<div class="card"><h3>At a fixed rate</h3><p class="remark">Operations begin when they are due, whatever becomes of them: median and 99 % from the moment at which each was due.</p>${openTable(results, open)}</div>`
      return `${hot.length === 0 ? '' : hotCard}${open.length === 0 ? '' : openCard}`
    },
  },
  {
    id: 'failure',
    title: 'While something dies',
    lead: 'Reads and writes, each eight at a time, without a pause, while one process is killed and comes back later. A stall is a time with less than a twentieth of the usual answers. A loop stands still once all of its eight wait: when CRAQ’s tail dies, for the few keys that were being written; clean ones could be read. How long a system waits before it believes that a member is dead is a setting of each; the flags are below.',
    body: (results) =>
      cards(
        failurePoints(results).map((point) => {
          const title = `${titleOf(results, point)}: ${point.workload.name}`
          const both = [point, writesBeside(results, point)]
          const errors = both.reduce((sum, one) => sum + (one?.runs[0]?.load.errors ?? 0), 0)
          const remark = `Longest stall: ${pauseText(results, point)}. ${errors.toLocaleString('en')} operations failed.`
          return lineFigure({ title, chart: failureChart(results, point), remark, isHalf: true })
        }),
      ),
  },
  {
    id: 'ycsb',
    title: 'YCSB',
    lead: 'The six core workloads of the Yahoo! Cloud Serving Benchmark, zipfian keys, 64 outstanding. Bold is the best of a column; empty: the system cannot do it.',
    body(results) {
      const points = pointsOf(results, 'ycsb')
      return points.length === 0 ? '' : `<div class="card">${matrix(results, points)}</div>`
    },
  },
  {
    id: 'value-size',
    title: 'Size of values',
    lead: 'Both scales are logarithmic. Large values are moved, not computed: there the links between replicas decide. A system ends where its limit for a value is.',
    body: (results) =>
      (['reads', 'writes'] as const)
        .map((workload) => lineFigure({ title: capital(workload), chart: sizeChart(results, workload) }))
        .join(''),
  },
  {
    id: 'growth',
    title: 'More chains, more keys',
    lead: 'All chains live on the same three servers and share their logs, so that on one machine more of them show what a chain costs, not what it gains. A replica finds a record in memory or in a tree on disk, which grows deeper with the logarithm of their number. To load ten million keys takes minutes: `--long` asks for it.',
    body: growthFigures,
  },
  {
    id: 'papers',
    title: 'The papers’ figures, repeated',
    lead: 'Solid: ours. Dashed: the numbers that the paper gives. The papers’ machines and networks were others; the shapes are what should agree.',
    body: ({ figures }) =>
      figures
        .map((figure) => {
          const { source, how, conditions, remarks } = figure
          const title = `${source}: ${figure.title}`
          const remark = `Ours is ${how === 'measured' ? 'measured on this machine' : 'simulated: the real code in virtual time'}. ${conditions}`
          const items = remarks.map((text) => `<li>${escapeHtml(text)}</li>`).join('')
          return `<div class="block">${lineFigure({ title, remark, chart: paperChart(figure) })}${items === '' ? '' : `<ul class="remarks">${items}</ul>`}</div>`
        })
        .join(''),
  },
]

const tableCard = (head: readonly string[], rows: readonly (readonly string[])[]): string =>
  rows.length === 0 ? '' : `<div class="card">${htmlTable(head, rows)}</div>`

function goalTable(results: Results): string {
  const found = goals(results)
  if (found.length === 0) return ''
  const rows = found.map(({ what, against, numbers, measured, goal, met }, i) => {
    const isFirst = found[i - 1]?.what !== what
    const alike = found.filter((other) => other.what === what).length
    const verdict = met ? '<span class="met">✓ met</span>' : '<span class="missed">✗ missed</span>'
    const name = isFirst ? `<th scope="rowgroup" rowspan="${alike}">${escapeHtml(what)}</th>` : ''
    return `<tr${isFirst ? ' class="first"' : ''}>${name}<td class="words">${escapeHtml(against)}</td><td>${escapeHtml(numbers)}</td><td><b>${escapeHtml(measured)}</b></td><td>${escapeHtml(goal)}</td><td>${verdict}</td></tr>`
  })
  const heads = GOAL_HEAD.map((text) => `<th scope="col">${text}</th>`)
  return `<div class="card goals"><div class="scroll" tabindex="0" role="region" aria-label="Goals"><table><thead><tr>${heads.join('')}</tr></thead><tbody>${rows.join('')}</tbody></table></div></div>`
}

const PERCENTILES = [
  ['median', 'p50Us'],
  ['90 %', 'p90Us'],
  ['99 %', 'p99Us'],
  ['99.9 %', 'p999Us'],
  ['worst', 'maxUs'],
] as const

type Percentile = (typeof PERCENTILES)[number][1]

const latencyAt = ({ runs }: Point, field: Percentile) =>
  latencyText(medianOf(runs.map(({ load }) => load.all[field])))

function latencyFigures(results: Results): string {
  const headline = usualHeadline(results).filter(
    // Reads wait for no disk: those of every group are alike.
    (point) => point.workload.name === 'reads' || groupOf(results, point) === 'durable',
  )
  const figures = ['one at a time', 'many outstanding'].flatMap((how) =>
    ['reads', 'writes'].map((workload) => {
      const points = headline.filter(
        (point) =>
          point.workload.name === workload && (outstandingOf(point) === 1) === (how === 'one at a time'),
      )
      const title = `${capital(workload)}, ${how}`
      const figure = lineFigure({ title, chart: latencyChart(results, points) })
      const rows = points.map((point) => [
        nameOf(results, point),
        ...PERCENTILES.map(([, field]) => latencyAt(point, field)),
      ])
      const table = htmlTable(['', ...PERCENTILES.map(([name]) => name)], rows)
      return figure === '' ? '' : `<div class="block">${figure}<div class="card">${table}</div></div>`
    }),
  )
  return figures.join('')
}

function scalingFigures(results: Results): string {
  const scaling = scalingChart(results)
  const byLength = { experiment: 'chain-length', name: 'replicas' } as const
  const reads = sweepChart(results, { ...byLength, workload: 'reads' })
  const writes = sweepChart(results, { ...byLength, workload: 'writes' })
  const alone = sweepChart(results, { ...byLength, workload: 'writes', isAlone: true })
  const isHalf = true
  const first = lineFigure({
    title: 'Reads, every replica with the same small share of a core',
    chart: scaling,
    remark: growthText(scaling),
  })
  return `${first}${cards([
    lineFigure({ title: 'Reads by chain length, no limit of CPU', chart: reads, isHalf }),
    lineFigure({ title: 'Writes by chain length', chart: writes, remark: growthText(writes), isHalf }),
    lineFigure({ title: 'One write at a time, by chain length', chart: alone, isHalf }),
  ])}`
}

function costTable(results: Results): string {
  const textOf = (spread: Spread | null, text: (value: number) => string) =>
    spread === null ? '' : text(spread.median)
  const rows = usualHeadline(results).flatMap((point) => {
    const { loop, workload } = point
    const cpu = cpuUsOf(point)
    if (cpu === null || loop.type !== 'closed' || loop.outstanding === 1) return []
    if (workload.name !== 'reads' && workload.name !== 'writes') return []
    const group = groupOf(results, point)
    return [
      [
        `${nameOf(results, point)}${group === 'durable' || workload.name === 'reads' ? '' : ` (${group})`}`,
        workload.name,
        spreadText(cpu, microsText),
        textOf(messagesOf(point), countText),
        textOf(bytesOf(point), bytesText),
        textOf(syncsOf(point), countText),
        textOf(memoryOf(point), bytesText),
      ],
    ]
  })
  rows.sort((a, b) => (a[1] ?? '').localeCompare(b[1] ?? ''))
  const head = ['', 'operation', 'CPU time', 'messages', 'bytes between servers', 'disk syncs', 'memory']
  return tableCard(head, rows)
}

/** Systems down, workloads across, rates inside. */
function matrix(results: Results, points: readonly Point[]): string {
  // Each way to read has a row, which also shows the writes beside such reads.
  const { head, rows } = rateMatrix(results, points, 'always')
  const cells = rows.map(({ name, rates }) => [
    name,
    ...rates.map((rate, i) => {
      const best = Math.max(...rows.map((row) => row.rates[i] ?? 0))
      return rate === null ? '' : `${rate === best ? '*' : ''}${rateText(rate)}`
    }),
  ])
  return htmlTable(head, cells)
}

function openTable(results: Results, points: readonly Point[]): string {
  const rateWanted = ({ loop }: Point) => (loop.type === 'open' ? loop.perSecond : 0)
  const rates = [...new Set(points.map(rateWanted))].sort((a, b) => a - b)
  const names = [...new Set(points.map((point) => nameOf(results, point)))]
  const rows = names.map((name) => [
    name,
    ...rates.map((rate) => {
      const point = points.find((one) => nameOf(results, one) === name && rateWanted(one) === rate)
      if (point === undefined) return ''
      const got = rateOf(point)?.median ?? 0
      if (got < 0.97 * rate) return got === 0 ? 'not reached' : `not reached: ${rateText(got)}`
      return `${latencyAt(point, 'p50Us')} · ${latencyAt(point, 'p99Us')}`
    }),
  ])
  return htmlTable(['', ...rates.map((rate) => rateText(rate))], rows)
}

function growthFigures(results: Results): string {
  const shapes = [
    { experiment: 'chains', name: 'chains', of: 'chains on three servers', kind: 'steps' },
    { experiment: 'key-count', name: 'keys', of: 'keys', kind: 'log' },
  ] as const
  return cards(
    shapes.flatMap(({ of, ...shape }) =>
      ['reads', '50 % reads', 'writes'].map((workload) => {
        const chart = sweepChart(results, { ...shape, workload })
        const title = `${capital(workload)} by number of ${of}`
        return lineFigure({ title, chart, remark: growthText(chart), isHalf: true })
      }),
    ),
  )
}
