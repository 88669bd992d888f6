/** Checks the maps in docs/comparing against the formulas, and the formulas against the real protocols. */
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { buildExperiment } from '../../../workbench/compare/description/experiment.ts'
import { predictMetricByFormula } from '../../../workbench/compare/formulas/formulas.ts'
import { PUBLISHED_MAPS, renderMap } from '../../../workbench/compare/report/map.ts'
import { simulatedSlices } from '../../support/simulated-slices.ts'

/** A site has 375 reads, whose mean varies by some percent. */
const SAMPLING_ERROR = 0.15
/** The formulas leave out the time of CPUs and disks. */
const PROCESSING_US = 1000

test.each(Object.entries(PUBLISHED_MAPS))('%s is what `npm run docs` draws', (file, options) => {
  const published = new URL(`../../../docs/comparing/results/${file}`, import.meta.url)
  expect(readFileSync(published, 'utf8')).toBe(renderMap(options))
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
