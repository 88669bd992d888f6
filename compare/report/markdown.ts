/** Renders a comparison as COMPARISON.md, with tables and pictures. It does not interpret the numbers. */

import { latencyText, rateText } from '../../runtime/number-text.ts'
import { escapeHtml } from '../../sim/checker/explain/text.ts'
import type { Point, Results } from '../results.ts'
import { medianOf } from '../statistics.ts'
import {
  type Contest,
  capital,
  clientShareOf,
  contests,
  contestTitle,
  nameOf,
  OURS,
  pointsOf,
  rateMatrix,
  rateOf,
  titleOf,
} from '../summary.ts'
import { contestHead, contestRows } from '../table.ts'
import { WARM_UP_RULE } from '../warm-up.ts'
import { barChart } from './bar-chart.ts'
import {
  contestBars,
  failureChart,
  paperChart,
  ratioChart,
  scalingChart,
  sizeChart,
  sweepChart,
} from './charts.ts'
import { type LineChart, lineChart } from './line-chart.ts'
import { failurePoints, STALL_HEAD, STALL_LEAD, stallRows } from './stalls.ts'
import { STYLE } from './style.ts'
import { FIRST_MINUTE_HEAD, FIRST_MINUTE_LEAD, firstMinuteRows, WARM_UP_HEAD, warmUpRows } from './warmth.ts'

interface ComparisonFile {
  /** The file's path, relative to the documentation folder. */
  readonly path: string
  readonly text: string
}

interface Picture {
  readonly name: string
  readonly title: string
  readonly svg: string
  /** Paragraphs below the picture. */
  readonly notes?: readonly string[]
}

/** `COMPARISON.md`, and the pictures that it shows in `comparison/`. */
export function comparisonFiles(results: Results): ComparisonFile[] {
  const pictures = picturesOf(results)
  return [
    { path: 'COMPARISON.md', text: markdown(results, pictures) },
    ...pictures.map(({ name, svg }) => ({ path: `comparison/${name}.svg`, text: `${standalone(svg)}\n` })),
  ]
}

/** Embeds the styles in an SVG, because a page's styles do not apply to an SVG that it shows as an image. */
function standalone(svg: string): string {
  return svg.replace('>', `><style>${STYLE}</style>`)
}

const WIDE = { width: 860, height: 340 }
const GROWTHS = [
  { experiment: 'chains', name: 'chains', kind: 'steps' },
  { experiment: 'key-count', name: 'keys', kind: 'log' },
] as const

function picturesOf(results: Results): Picture[] {
  const bars = contests(results).map((contest) => ({
    name: slug(`${contest.group}-${contest.workload}-${contest.outstanding}`),
    title: contestTitle(contest),
    svg: barChart(contestBars(contest), 640),
  }))
  const line = (name: string, title: string, chart: LineChart, notes: readonly string[] = []): Picture[] =>
    chart.series.length === 0 ? [] : [{ name, title, svg: lineChart(chart, WIDE), notes }]
  return [
    ...bars,
    ...line('read-ratio', 'Throughput by share of reads', ratioChart(results)),
    ...line('read-scaling', 'Reads with an equal share of CPU for every replica', scalingChart(results)),
    ...line(
      'chain-length',
      'Writes by chain length',
      sweepChart(results, { experiment: 'chain-length', workload: 'writes', name: 'replicas' }),
    ),
    ...line('value-size-reads', 'Reads by size of the value', sizeChart(results, 'reads')),
    ...line('value-size-writes', 'Writes by size of the value', sizeChart(results, 'writes')),
    ...['reads', '50 % reads', 'writes'].flatMap((workload) =>
      GROWTHS.flatMap((sweep) =>
        line(
          slug(`${sweep.experiment}-${workload}`),
          `${capital(workload)} by number of ${sweep.name}`,
          sweepChart(results, { workload, ...sweep }),
        ),
      ),
    ),
    ...failurePoints(results).flatMap((point) =>
      line(
        slug(`failure-${point.system}-${point.workload.name}`),
        `${nameOf(results, point)}: ${point.workload.name}`,
        failureChart(results, point),
      ),
    ),
    ...results.figures.flatMap((figure) =>
      line(`paper-${slug(figure.id)}`, `${figure.source}: ${figure.title}`, paperChart(figure), [
        figure.conditions,
        ...figure.remarks,
      ]),
    ),
  ]
}

const slug = (text: string) =>
  text
    .toLowerCase()
    .replace(/%/g, 'percent')
    .replace(/[^a-z0-9]+/g, '-')
    .replace(/^-|-$/g, '')

function markdown(results: Results, pictures: readonly Picture[]): string {
  const { machine } = results
  const contended = [...pointsOf(results, 'hot-key'), ...pointsOf(results, 'reads-under-writes')]
  const parts = [
    '# Comparison',
    `Written by \`catenary compare --markdown\` from one run; [the guide](guide/chain-or-quorum.md) says why the numbers are as they are. On your own machine: \`npm run compare\`.`,
    `${machine.cores} × ${machine.cpu}, ${machine.memoryGiB} GiB, ${machine.kernel}, Node ${machine.node}, ${machine.fileSystem}; one fdatasync takes ${latencyText(machine.fdatasyncUs)}. Servers and load generator share the machine. ${results.began.slice(0, 10)}, commit ${results.commit}: \`${results.command}\`.`,
    ...(results.ended === null ? ['**Interrupted:** not every point has all of its rounds.'] : []),
    ...saturationNote(results),
    '## Side by side',
    'Medians (worst … best round). CPU and memory are those of all server processes.',
    ...contests(results).map(
      (contest) =>
        `### ${contestTitle(contest)}\n\n${pictureOf(pictures, contestTitle(contest))}\n\n${contestTable(contest)}`,
    ),
    ...tableSection('Warming up', WARM_UP_RULE, [WARM_UP_HEAD, ...warmUpRows(results)]),
    ...tableSection('The first minute', FIRST_MINUTE_LEAD, [FIRST_MINUTE_HEAD, ...firstMinuteRows(results)]),
    ...tableSection('Failover', STALL_LEAD, [STALL_HEAD, ...stallRows(results)]),
    ...rateTable('YCSB', rateMatrix(results, pointsOf(results, 'ycsb'), 'where it reads')),
    ...rateTable('Contention', rateMatrix(results, contended, 'always')),
    ...tableSection('At a fixed rate', OPEN_LOOP_LEAD, [OPEN_LOOP_HEAD, ...openLoopRows(results)]),
    ...pictures
      .filter(({ title }) => !contests(results).some((contest) => contestTitle(contest) === title))
      .flatMap(({ title, notes = [] }) => [
        `## ${cell(title)}`,
        pictureOf(pictures, title),
        ...notes.map(cell),
      ]),
    '## Systems',
    mdTable(
      ['', 'version', 'replicas', 'durability', 'flags'],
      results.systems.map(({ title, version, replicas, durability, flags }) => [
        title,
        version,
        String(replicas),
        durability,
        flags.map((flag) => `\`${flag}\``).join(' '),
      ]),
    ),
    ...(results.problems.length === 0
      ? []
      : [
          '## Not measured, and why',
          results.problems.map(({ system, what }) => `- ${cell(`${system}: ${what}`)}`).join('\n'),
        ]),
  ]
  return `${parts.join('\n\n')}\n`
}

/**
 * Returns a warning about the measurements in which the load generator, and not the store, may have been the
 * bottleneck.
 */
function saturationNote(results: Results): string[] {
  const saturated = results.points.filter((point) => (clientShareOf(point)?.median ?? 0) > 0.9)
  if (saturated.length === 0) return []
  const names = [...new Set(saturated.map((point) => titleOf(results, point)))].join('; ')
  return [
    cell(
      `In ${saturated.length} of ${results.points.length} points the load generator used more than 0.9 of a core: there the store may be faster than shown (${names}).`,
    ),
  ]
}

function pictureOf(pictures: readonly Picture[], title: string): string {
  const found = pictures.find((picture) => picture.title === title)
  return found === undefined ? '' : `<img src="comparison/${found.name}.svg" alt="${escapeHtml(title)}">`
}

function contestTable(contest: Contest): string {
  const rows = contestRows(contest).map(([name = '', ...cells], i) => {
    const isOurs = contest.entries[i]?.point.system.startsWith(OURS) === true
    return [isOurs ? `**${name}**` : name, ...cells]
  })
  return mdTable(contestHead(contest), rows)
}

const tableSection = (title: string, lead: string, [head = [], ...rows]: readonly string[][]): string[] =>
  rows.length === 0 ? [] : [`## ${title}`, lead, mdTable(head, rows)]

function rateTable(title: string, { head, rows }: ReturnType<typeof rateMatrix>): string[] {
  const cells = rows.map(({ name, rates }) => [
    name,
    ...rates.map((rate) => (rate === null ? '' : rateText(rate))),
  ])
  return rows.length === 0 ? [] : [`## ${title}`, mdTable(head, cells)]
}

const OPEN_LOOP_LEAD = 'Operations begin when they are due, and their latency counts from that moment.'
const OPEN_LOOP_HEAD = ['', 'offered', 'reached', 'median', 'p99']

function openLoopRows(results: Results): string[][] {
  const latencyOf = ({ runs }: Point, field: 'p50Us' | 'p99Us') =>
    latencyText(medianOf(runs.map(({ load }) => load.all[field])))
  return pointsOf(results, 'open-loop').map((point) => [
    nameOf(results, point),
    point.loop.type === 'open' ? rateText(point.loop.perSecond) : '',
    rateText(rateOf(point)?.median ?? 0),
    latencyOf(point, 'p50Us'),
    latencyOf(point, 'p99Us'),
  ])
}

export function mdTable(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) => `| ${cells.map(cell).join(' | ')} |`
  return [line(head), `| ${head.map(() => '---').join(' | ')} |`, ...rows.map(line)].join('\n')
}

const cell = (text: string) => text.replace(/\|/g, '\\|').replace(/</g, '&lt;').replace(/\n/g, ' ')
