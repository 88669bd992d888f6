/**
 * Checks that the published tables, charts and figures follow from the results in docs/comparing/results.
 * After a new measurement, `REWRITE=1 npx vitest run test/docs/measurements.test.ts` writes the tables and the
 * charts anew. The sentences around them need a person.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import type { Contender } from '../../workbench/compare/description/contenders.ts'
import type { MetricName } from '../../workbench/compare/description/metrics.ts'
import { ResultsAnalysis } from '../../workbench/compare/report/analysis.ts'
import { formatCount, formatRatio } from '../../workbench/compare/report/captions.ts'
import { formatMarkdownTable } from '../../workbench/compare/report/markdown-table.ts'
import { METRIC_DEFINITIONS } from '../../workbench/compare/report/metrics.ts'
import { buildComparisonReport } from '../../workbench/compare/report/report.ts'
import {
  GRID_COLOUR,
  svgDocument,
  svgLine,
  svgRect,
  svgText,
  TEXT_COLOUR,
} from '../../workbench/compare/report/svg.ts'
import { type Contest, decideContest } from '../../workbench/compare/report/verdicts.ts'
import { parseResults } from '../../workbench/compare/results-file.ts'
import type { MedianAndRange } from '../../workbench/compare/statistics.ts'

const ROOT = join(import.meta.dirname, '..', '..')
const FOLDER = 'docs/comparing'
/** A comment such as `<!-- figures: shards -->`, and the table below it. */
const TABLE = /(<!-- (figures|ratios): (\S+) -->\n)(?:\|.*\n)*/g
/** A link to a CSV file or a chart. It captures the path, and the path without a chart's number. */
const RESULT_FILE = /\]\(results\/((\S+?)(?:-\d+)?\.(?:svg|csv))\)/g

const read = (path: string) => readFileSync(join(ROOT, path), 'utf8')
const resultsOf = (name: string) => parseResults(read(`${FOLDER}/results/${name}.results.json`))

function expectFile(path: string, text: string | undefined): void {
  if (process.env['REWRITE'] === '1' && text !== undefined) writeFileSync(join(ROOT, path), text)
  expect(read(path), path).toBe(text)
}

// The other sections of PERFORMANCE are from benchmarks, which save no results.
test.each([
  ['MEASUREMENTS.md', /.*/s],
  ['PERFORMANCE.md', /\n## Beside other stores\n.*?\n## /s],
])('the tables and charts of %s are computed', (page, computedPart) => {
  const text = read(`${FOLDER}/${page}`)
  const computed = computedPart.exec(text)?.[0] ?? expect.fail(`${page} lacks ${computedPart}`)
  expect(computed.replace(TABLE, ''), 'a table that is not computed').not.toContain('| --- |')
  expectFile(
    `${FOLDER}/${page}`,
    text.replace(TABLE, (_, comment, kind, name) => `${comment}${tableOf(name, kind)}\n`),
  )
  for (const [, file = '', name = ''] of text.matchAll(RESULT_FILE))
    expectFile(`${FOLDER}/results/${file}`, buildComparisonReport(resultsOf(name), name).files[file])
})

test.each(['MEASUREMENTS.md', 'MAP.md', 'PERFORMANCE.md'])(
  '%s names the build, the runtime and the machine of its real processes',
  (page) => {
    const text = read(`${FOLDER}/${page}`)
    const names = Array.from(text.matchAll(RESULT_FILE), ([, , name = '']) => name)
    const measured = new Set(names.filter((name) => !name.startsWith('simulated/')))
    expect(measured.size).toBeGreaterThan(0)
    for (const name of measured) {
      const { commit, machine } = resultsOf(name)
      expect(text, name).toContain(
        `commit ${commit.slice(0, 8)}, Node.js ${machine.node.slice(1)}, ${machine.cores} cores of ${machine.cpu}`,
      )
    }
  },
)

/** A table has a column for each figure that the experiment shows. */
function tableOf(name: string, kind: 'figures' | 'ratios'): string {
  const analysis = new ResultsAnalysis(resultsOf(name))
  const { contenders, experiment } = analysis
  const columns = experiment.cases.flatMap((experimentCase) =>
    experimentCase.points.flatMap((point) =>
      experimentCase.show.map((metric): Contest => ({ analysis, experimentCase, point, metric })),
    ),
  )
  const titleOf = ({ experimentCase: { name, show }, metric }: Contest) =>
    [name, show.length > 1 ? METRIC_DEFINITIONS[metric].title : ''].filter(Boolean).join(': ')
  const [first = expect.fail('nothing was measured'), ...rivals] = contenders
  const ratioRow = (rival: Contender) => [
    `${first.title} ÷ ${rival.title}`,
    ...columns.map(({ point, metric }) => spread(analysis.ratio(point, metric, [first, rival]), formatRatio)),
  ]
  const controlRow = [
    '*the control*',
    ...columns.map(({ point, metric }) => {
      const verdict = analysis.controlHolds(point, metric) ? '' : ', fails'
      return `${spread(analysis.control(point, metric), formatRatio)}${verdict}`
    }),
  ]
  const figureRow = (contender: Contender) => [
    contender.title,
    ...columns.map((contest) => {
      const { point, metric } = contest
      const outcome = decideContest(contest)
      const bold = outcome.type === 'won' && outcome.leaders.includes(contender) ? '**' : ''
      const figure = spread(analysis.figure(point, contender, metric), METRIC_DEFINITIONS[metric].text)
      return `${bold}${figure}${bold}${analysis.sampleSize(point, contender).isCapped ? '†' : ''}`
    }),
  ]
  const rows = kind === 'figures' ? [...contenders.map(figureRow), controlRow] : rivals.map(ratioRow)
  return formatMarkdownTable(['', ...columns.map(titleOf)], rows)
}

/** Returns a text such as `32.4k/s (31.7k to 37.5k)`. The range repeats the unit only if it differs. */
function spread(figure: MedianAndRange | null, format: (value: number) => string): string {
  const { median, min, max } = figure ?? expect.fail('a figure is missing')
  const unit = /( .*|\/s|×)$/.exec(format(median))?.[0] ?? ''
  return `${format(median)} (${format(min).replace(unit, '')} to ${format(max).replace(unit, '')})`
}

const stores = new ResultsAnalysis(resultsOf('other-stores'))
const storeNamed = (name: string) => stores.contenders.find((one) => one.name === name) ?? expect.fail(name)
const pointOf = (caseName: string) =>
  stores.experiment.cases.find(({ name }) => name === caseName)?.points[0] ?? expect.fail(caseName)
const rateOf = (store: string, caseName: string) =>
  stores.figure(pointOf(caseName), storeNamed(store), 'throughput') ?? expect.fail(store)
const inHundreds = (rate: number) => formatCount(100 * Math.round(rate / 100))

const README_STORES = [
  ['catenary', 'Catenary, with TLS', 'linearizable, at every replica'],
  ['etcd', 'etcd', 'linearizable, confirmed by the leader'],
  ['redis-waitaof-tls', 'Redis with WAITAOF and TLS', 'a failover can undo what was read'],
  ['redis-waitaof', 'Redis with WAITAOF', 'the same, without TLS'],
] as const
const README_CASES = [
  { caseName: '95 % reads', title: 'Requests a second, 95 % reads', left: 254 },
  { caseName: 'Synced writes', title: 'Synced writes a second', left: 545 },
]

test('README quotes the medians and the ratios of the results', () => {
  const readme = read('README.md')
  for (const [store, title] of README_STORES) {
    const rates = README_CASES.map(({ caseName }) => inHundreds(rateOf(store, caseName).median))
    expect(readme).toContain(`${title}: ${rates.join(' and ')}.`)
  }
  const ratio = (caseName: string, metric: MetricName, dividend: string, divisor: string) =>
    stores.ratio(pointOf(caseName), metric, [storeNamed(dividend), storeNamed(divisor)])?.median.toFixed(1)
  expect(readme).toContain(
    `Redis is [${ratio('Synced writes', 'throughput', 'redis-waitaof', 'catenary')} times as fast]`,
  )
  expect(readme).toContain(
    `It takes ${ratio('One synced write at a time', 'write-median', 'catenary', 'etcd')} times as long as in etcd`,
  )
})

test('the chart of README shows the medians and the ranges of the results', () => {
  const highest = Math.max(...README_STORES.map(([store]) => rateOf(store, '95 % reads').max))
  const pixelsOf = (rate: number) => (222 * rate) / highest
  const bold = { fill: TEXT_COLOUR, 'font-weight': 'bold' }
  const label = (y: number, title: string, remark: string) => [
    svgText([12, y - 3], title, { ...bold, 'font-size': 14 }),
    svgText([12, y + 13], remark),
  ]
  const rows = README_STORES.flatMap(([store, title, remark], row) => {
    const y = 47 + 41 * row
    const bars = README_CASES.flatMap(({ caseName, left }) => {
      const { median, min, max } = rateOf(store, caseName)
      const ends = [min, max].map((rate) => [left + pixelsOf(rate), y] as const)
      return [
        svgRect([left, y - 10], [left + pixelsOf(median), y + 10], {
          fill: row === 0 ? '#4d9bd1' : '#aab3bd',
        }),
        svgLine(ends, TEXT_COLOUR, { 'stroke-width': 1.5 }),
        svgText([left + pixelsOf(max) + 6, y + 4], inHundreds(median), { fill: TEXT_COLOUR }),
      ]
    })
    return [...label(y, title, remark), ...bars]
  })
  const parts = [
    ...README_CASES.map(({ title, left }) => svgText([left, 20], title, bold)),
    ...rows,
    svgRect([12, 196], [708, 197], { fill: GRID_COLOUR }),
    svgText(
      [12, 216],
      'A bar is the median of all starts. Its line goes from the slowest start to the fastest.',
    ),
  ]
  expectFile(
    `${FOLDER}/results/etcd-and-redis.svg`,
    svgDocument('Catenary beside etcd and Redis', [720, 228], parts),
  )
})
