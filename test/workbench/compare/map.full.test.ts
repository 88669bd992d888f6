/** Checks the charts in docs/comparing against the formulas, and the formulas against the real protocols. */
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { buildExperiment } from '../../../workbench/compare/description/experiment.ts'
import { PUBLISHED_WORKLOAD_NAMES } from '../../../workbench/compare/description/published-workloads.ts'
import { REGION_NAMES } from '../../../workbench/compare/description/regions.ts'
import { predictMetricByFormula } from '../../../workbench/compare/formulas/formulas.ts'
import { KNOWN_ERROR_OF_ESTIMATE } from '../../../workbench/compare/report/estimate-advice.ts'
import { PUBLISHED_CHARTS, PUBLISHED_MAP } from '../../../workbench/compare/report/map.ts'
import {
  bandOf,
  estimateMapCells,
  estimateMapDot,
  estimateMapRow,
  MAP_RIVALS,
} from '../../../workbench/compare/report/map-estimates.ts'
import { catenary } from '../../cli/run-catenary.ts'
import { exampleBelow } from '../../support/examples.ts'
import { simulatedSlices } from '../../support/simulated-slices.ts'

/** A site has 375 reads, whose mean varies by some percent. */
const SAMPLING_ERROR = 0.15
/** The formulas leave out the time of CPUs and disks. */
const PROCESSING_US = 1000

const readResult = (file: string) =>
  readFileSync(new URL(`../../../docs/comparing/results/${file}`, import.meta.url), 'utf8')

test.each(Object.entries(PUBLISHED_CHARTS))('%s is what `npm run docs` draws', (file, render) => {
  expect(readResult(file)).toBe(render())
})

test.each(MAP_RIVALS)('no win of %s lies on a colour of CRAQ, or the reverse', (rival) => {
  const map = { ...PUBLISHED_MAP, rival }
  const cells = [...estimateMapCells(map, map)]
  const indexAt = (share: number, count: number) => Math.min(count - 1, Math.floor(share * count))
  const contradicted = PUBLISHED_WORKLOAD_NAMES.filter((workload) => {
    const { x, y, winner } = estimateMapDot(map, { workload })
    const cell = cells.find(
      ({ column, row }) => column === indexAt(x, map.columns) && row === indexAt(y, map.rows),
    )
    const colour = bandOf(cell?.band ?? expect.fail(`${workload} is outside the map`)).winner
    return winner !== 'tie' && colour !== 'tie' && winner !== colour
  })
  expect(contradicted).toEqual([])
})

test.each(MAP_RIVALS)(
  'against %s, the caches without reads agree with their colour for all regions',
  (rival) => {
    const choices = REGION_NAMES.flatMap((a, i) =>
      REGION_NAMES.slice(i).flatMap((b, k) => REGION_NAMES.slice(i + k).map((c) => [a, b, c])),
    )
    expect(choices).toHaveLength(1330)
    const contradicted = choices.filter((regions) =>
      ['twitter-15', 'twitter-21'].some((workload) => {
        const { x, y, winner } = estimateMapDot({ regions, rival }, { workload })
        const centreOf = (share: number, count: number) =>
          (Math.min(count - 1, Math.floor(share * count)) + 0.5) / count
        const bandAtX = estimateMapRow({ regions, rival }, centreOf(y, PUBLISHED_MAP.rows))
        const colour = bandOf(bandAtX(centreOf(x, PUBLISHED_MAP.columns))).winner
        return winner !== 'tie' && colour !== 'tie' && winner !== colour
      }),
    )
    expect(contradicted).toEqual([])
  },
)

test.each([
  ['simulated/map-points.csv', 'in the simulator'],
  ['map-real.csv', 'on real processes'],
])('the known error of the estimate is that of %s', (file, where) => {
  // Only a case's name can be quoted, and contain a comma.
  const [header = [], ...rows] = readResult(file)
    .split('\n')
    .map((line) => line.replace(/"[^"]*"/, (name) => name.replaceAll(',', '')).split(','))
  const cellOf = (row: string[], column: string) => row[header.indexOf(column)]
  const means = rows.filter((row) => cellOf(row, 'figure') === 'mean')
  const percents = means.map(
    (row) => 100 * (Number(cellOf(row, 'median')) / Number(cellOf(row, 'formula')) - 1),
  )
  const [min, max] = [Math.min(...percents), Math.max(...percents)].map((percent) =>
    Math.round(percent).toLocaleString('en', { signDisplay: 'always' }),
  )
  const workloads = new Set(means.map((row) => cellOf(row, 'case'))).size
  expect(KNOWN_ERROR_OF_ESTIMATE).toContain(`${min} to ${max} % ${where} (${workloads} workloads)`)
})

test('the command of COMPARISON.md prints the estimate, its error and its advice, and runs nothing', async () => {
  const { code } = exampleBelow('## Your own workload', 'docs/comparing/COMPARISON.md')
  const { status, stdout } = await catenary(code.trim().replace('npx catenary ', '').split(' '))
  expect(status).toBe(0)
  expect(stdout.replace(/\s+/g, ' ')).toContain(KNOWN_ERROR_OF_ESTIMATE)
  expect(stdout).toContain('Between CRAQ and plain Raft, choose CRAQ.')
  expect(stdout).not.toContain('Raw results')
})

test('with skewed keys, the simulated reads and writes of each site are near their formulas', async () => {
  // In this order, no protocol has its best placement, so the simulator must move the head and the leader.
  const regions = ['eu-west-1', 'us-east-1', 'ap-northeast-1']
  const description = { regions, rate: 500, reads: 75, skew: 1.5, records: 100, seconds: 3 }
  const { contenders, points } = buildExperiment(description)
  const { of: sliceOf } = await simulatedSlices(description)
  expect(contenders.map(({ name }) => name)).toEqual(['craq', 'raft-lease', 'raft-quorum-leases'])

  const point = points[0] ?? expect.fail('the experiment has no point')
  for (const contender of contenders) {
    for (const site of regions) {
      const { reads, writes } = sliceOf(contender.name).sites?.[site] ?? {}
      for (const [metric, latencies] of [
        ['read-mean', reads],
        ['write-mean', writes],
      ] as const) {
        const label = `${metric} of ${contender.name} in ${site}`
        const simulatedUs = latencies?.meanUs ?? expect.fail(`${label} was not measured`)
        const formulaUs =
          predictMetricByFormula(contender, point, metric, site) ?? expect.fail(`${label} has no formula`)
        expect
          .soft(Math.abs(simulatedUs - formulaUs), label)
          .toBeLessThan(SAMPLING_ERROR * formulaUs + PROCESSING_US)
      }
    }
  }
})
