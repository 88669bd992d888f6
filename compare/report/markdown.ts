/** A comparison as docs/COMPARISON.md and its pictures, which follow the reader's light or dark. */

import { latencyText, rateText } from '../../runtime/number-text.ts'
import { failurePoints, findings } from '../findings.ts'
import { goals, goalsText } from '../goals.ts'
import type { Results } from '../results.ts'
import { type Contest, contests, contestTitle, nameOf, OURS, pointsOf, rateMatrix } from '../summary.ts'
import { contestHead, contestRows, GOAL_HEAD, goalRows } from '../table.ts'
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
import { drawingStyle } from './palette.ts'
import { FIRST_MINUTE_HEAD, FIRST_MINUTE_LEAD, firstMinuteRows, WARM_UP_HEAD, warmUpRows } from './warmth.ts'

interface ComparisonFile {
  /** The path from the documents' folder. */
  readonly path: string
  readonly text: string
}

interface Picture {
  readonly name: string
  readonly title: string
  readonly svg: string
}

/** `COMPARISON.md`, and the pictures that it shows in `comparison/`. */
export function comparisonFiles(results: Results): ComparisonFile[] {
  const pictures = picturesOf(results)
  return [
    { path: 'COMPARISON.md', text: markdown(results, pictures) },
    ...pictures.map(({ name, svg }) => ({ path: `comparison/${name}.svg`, text: `${standalone(svg)}\n` })),
  ]
}

/** A page that shows it as an image gives it no styles: it brings its own. */
function standalone(svg: string): string {
  return svg.replace('>', `><style>${drawingStyle()}svg{background:var(--card)}</style>`)
}

const WIDE = { width: 860, height: 340 }

function picturesOf(results: Results): Picture[] {
  const bars = contests(results).map((contest) => ({
    name: slug(`${contest.group}-${contest.workload}-${contest.outstanding}`),
    title: contestTitle(contest),
    svg: barChart(contestBars(contest), 640),
  }))
  const line = (name: string, title: string, chart: LineChart): Picture[] =>
    chart.series.length === 0 ? [] : [{ name, title, svg: lineChart(chart, WIDE) }]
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
    ...failurePoints(results).flatMap((point) =>
      line(
        slug(`failure-${point.system}-${point.workload.name}`),
        `${nameOf(results, point)}: ${point.workload.name}`,
        failureChart(results, point),
      ),
    ),
    ...results.figures.flatMap((figure) =>
      line(`paper-${slug(figure.id)}`, `${figure.source}: ${figure.title}`, paperChart(figure)),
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
  const parts = [
    '# Comparison',
    `Written by \`catenary compare --markdown\` from one run; [the guide](guide/chain-or-quorum.md) says why the numbers are as they are. On your own machine: \`npm run compare\`.`,
    `${machine.cores} × ${machine.cpu}, ${machine.memoryGiB} GiB, ${machine.kernel}, Node ${machine.node}, ${machine.fileSystem}; one fdatasync takes ${latencyText(machine.fdatasyncUs)}. Servers and load generator share the machine. ${results.began.slice(0, 10)}, commit ${results.commit}: \`${results.command}\`.`,
    ...(results.ended === null ? ['**Interrupted:** not every point has all of its rounds.'] : []),
    '## What was found',
    findings(results)
      .map(({ sign, text }) => `- ${SIGNS[sign]}${cell(text)}`)
      .join('\n'),
    ...goalTable(results),
    '## Side by side',
    'Medians (worst … best round). CPU and memory are those of all server processes.',
    ...contests(results).map(
      (contest) =>
        `### ${contestTitle(contest)}\n\n${pictureOf(pictures, contestTitle(contest))}\n\n${contestTable(contest)}`,
    ),
    ...tableSection('Warming up', WARM_UP_RULE, [WARM_UP_HEAD, ...warmUpRows(results)]),
    ...tableSection('The first minute', FIRST_MINUTE_LEAD, [FIRST_MINUTE_HEAD, ...firstMinuteRows(results)]),
    ...ycsbTable(results),
    ...pictures
      .filter(({ title }) => !contests(results).some((contest) => contestTitle(contest) === title))
      .map(({ title }) => `## ${title}\n\n${pictureOf(pictures, title)}`),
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

const SIGNS = { ours: '**+** ', theirs: '**−** ', note: '' } as const

function pictureOf(pictures: readonly Picture[], title: string): string {
  const found = pictures.find((picture) => picture.title === title)
  return found === undefined ? '' : `<img src="comparison/${found.name}.svg" alt="${title}">`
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

function goalTable(results: Results): string[] {
  const found = goals(results)
  if (found.length === 0) return []
  return [
    '## Goals',
    `${goalsText(found)}. Each is a ratio of two medians of this run: ours, then the other.`,
    mdTable(GOAL_HEAD, goalRows(found, '**missed**')),
  ]
}

function ycsbTable(results: Results): string[] {
  const points = pointsOf(results, 'ycsb')
  if (points.length === 0) return []
  const { head, rows } = rateMatrix(results, points, 'where it reads')
  const cells = rows.map(({ name, rates }) => [
    name,
    ...rates.map((rate) => (rate === null ? '' : rateText(rate))),
  ])
  return ['## YCSB', mdTable(head, cells)]
}

export function mdTable(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) => `| ${cells.map(cell).join(' | ')} |`
  return [line(head), `| ${head.map(() => '---').join(' | ')} |`, ...rows.map(line)].join('\n')
}

const cell = (text: string) => text.replace(/\|/g, '\\|').replace(/</g, '&lt;').replace(/\n/g, ' ')
