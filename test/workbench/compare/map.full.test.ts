/** Checks the charts in docs/comparing against the formulas, and the formulas against the real protocols. */
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { buildExperiment } from '../../../workbench/compare/description/experiment.ts'
import { PUBLISHED_WORKLOAD_NAMES } from '../../../workbench/compare/description/published-workloads.ts'
import { predictMetricByFormula } from '../../../workbench/compare/formulas/formulas.ts'
import { PUBLISHED_CHARTS, PUBLISHED_MAP } from '../../../workbench/compare/report/map.ts'
import {
  bandOf,
  estimateMapCells,
  estimateMapDot,
  MAP_RIVALS,
} from '../../../workbench/compare/report/map-estimates.ts'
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
