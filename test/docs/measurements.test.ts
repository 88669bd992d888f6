/**
 * Checks that the published tables, charts and figures follow from the results in docs/comparing/results.
 * After a new measurement, `REWRITE=1 npx vitest run test/docs/measurements.test.ts` writes the tables and the
 * charts anew. The sentences around them need a person.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { formatLatencyUs } from '../../runtime/number-text.ts'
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
import { type MedianAndRange, medianOrZero } from '../../workbench/compare/statistics.ts'

const ROOT = join(import.meta.dirname, '..', '..')
const FOLDER = 'docs/comparing'
/** A comment such as `<!-- figures: shards -->`, and the table below it. */
const TABLE = /(<!-- (figures|ratios): (\S+) -->\n)(?:\|.*\n)*/g
/** A comment such as `<!-- run: rates -->`, and the line below it. */
const RUN = /(<!-- run: (\S+) -->\n).*/g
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
  '%s takes the release, the runtime and the machine of each run on real processes from its results',
  (page) => {
    const text = read(`${FOLDER}/${page}`)
    const names = Array.from(text.matchAll(RESULT_FILE), ([, , name = '']) => name)
    const measured = new Set(names.filter((name) => !name.startsWith('simulated/')))
    expect(measured.size).toBeGreaterThan(0)
    expect(new Set(Array.from(text.matchAll(RUN), ([, , name]) => name))).toEqual(measured)
    expectFile(
      `${FOLDER}/${page}`,
      text.replace(RUN, (_, comment, name) => `${comment}${describeRun(name)}`),
    )
  },
)

function describeRun(name: string): string {
  const { commit, machine, systems, slices } = resultsOf(name)
  const { version } = systems.find(({ kind }) => kind === 'catenary')
  const loopUs = medianOrZero(slices.map((slice) => slice.loopUs))
  return `*Measured with version ${version} at commit ${commit.slice(0, 8)}, on Node.js ${machine.node.slice(1)} and ${machine.cores} cores of ${machine.cpu}. The fixed loop took ${formatLatencyUs(loopUs)}.*`
}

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

/** Returns the figures and ratios of an experiment, by the names of its stores and cases. */
function figuresOf(name: string) {
  const analysis = new ResultsAnalysis(resultsOf(name))
  const store = (wanted: string) =>
    analysis.contenders.find((one) => one.name === wanted) ?? expect.fail(wanted)
  const point = (caseName: string) =>
    analysis.experiment.cases.find((one) => one.name === caseName)?.points[0] ?? expect.fail(caseName)
  return {
    caseNames: analysis.experiment.cases.map((one) => one.name),
    rate: (caseName: string, storeName: string) =>
      analysis.figure(point(caseName), store(storeName), 'throughput') ?? expect.fail(storeName),
    ratio: (caseName: string, metric: MetricName, dividend: string, divisor: string) =>
      analysis.ratio(point(caseName), metric, [store(dividend), store(divisor)])?.median.toFixed(1),
  }
}

const stores = figuresOf('other-stores')
const million = figuresOf('million-keys')
const inThousands = (rate: number) => formatCount(1000 * Math.round(rate / 1000))

const README_STORES = [
  ['catenary', 'Catenary', '#4d9bd1'],
  ['redis-waitaof-tls', 'Redis', '#aab3bd'],
] as const

test('README quotes the medians and the ratios of the results', () => {
  const readme = read('README.md')
  for (const [store, title] of README_STORES) {
    const rates = million.caseNames.map((caseName) => inThousands(million.rate(caseName, store).median))
    expect(readme).toContain(`${title}: ${rates.join('; ')}.`)
  }
  const [shallow, deep, shared] = million.caseNames
  const ours = (caseName: string) => million.ratio(caseName, 'throughput', 'catenary', 'redis-waitaof-tls')
  expect(readme).toContain(`${ours(shallow)} to ${ours(deep)} times the reads`)
  expect(readme).toContain(
    `it reads ${million.ratio(shared, 'throughput', 'redis-waitaof-tls', 'catenary')} times as fast`,
  )
  expect(readme).toContain(
    `it reads ${stores.ratio('Reads', 'throughput', 'redis-waitaof', 'catenary')} times and`,
  )
  expect(readme).toContain(
    `writes [${stores.ratio('Synced writes', 'throughput', 'redis-waitaof', 'catenary')} times as fast]`,
  )
  expect(readme).toContain(
    `It takes ${stores.ratio('One synced write at a time', 'write-median', 'catenary', 'etcd')} times as long as in etcd`,
  )
})

test('the chart of README shows the medians and the ranges of the results', () => {
  const rates = million.caseNames.flatMap((one) => README_STORES.map(([store]) => million.rate(one, store)))
  const left = 310
  const xOf = (rate: number) => left + (340 * rate) / Math.max(...rates.map(({ max }) => max))
  const bold = { fill: TEXT_COLOUR, 'font-weight': 'bold' }
  const rows = million.caseNames.flatMap((caseName, group) => {
    const top = 47 + 56 * group
    const [title, remark] = caseName.split(', ')
    const bars = README_STORES.flatMap(([store, name, fill], row) => {
      const y = top + 22 * row
      const { median, min, max } = million.rate(caseName, store)
      const ends = [min, max].map((rate) => [xOf(rate), y] as const)
      return [
        svgText([left - 66, y + 4], name, { fill: TEXT_COLOUR }),
        svgRect([left, y - 9], [xOf(median), y + 9], { fill }),
        svgLine(ends, TEXT_COLOUR, { 'stroke-width': 1.5 }),
        svgText([xOf(max) + 6, y + 4], inThousands(median), { fill: TEXT_COLOUR }),
      ]
    })
    return [
      svgText([12, top + 6], title, { ...bold, 'font-size': 14 }),
      svgText([12, top + 23], remark),
      ...bars,
    ]
  })
  const parts = [
    svgText([12, 20], 'Reads a second among a million keys, with three members and TLS', bold),
    ...rows,
    svgRect([12, 202], [708, 203], { fill: GRID_COLOUR }),
    svgText(
      [12, 221],
      'A bar is the median of all starts. Its line goes from the slowest start to the fastest.',
    ),
  ]
  expectFile(`${FOLDER}/results/beside-redis.svg`, svgDocument('Catenary beside Redis', [720, 232], parts))
})
