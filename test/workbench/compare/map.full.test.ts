/** Checks the map of docs/comparing/COMPARISON.md against its formulas, and the formulas against the real protocols. */
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { buildExperiment } from '../../../workbench/compare/description/experiment.ts'
import { predictMetricByFormula } from '../../../workbench/compare/formulas/formulas.ts'
import { PUBLISHED_MAPS, renderMap } from '../../../workbench/compare/report/map.ts'
import { simulatedSlices } from '../../support/simulated-slices.ts'

test.each(Object.entries(PUBLISHED_MAPS))('%s is what `npm run docs` draws', (file, options) => {
  const published = new URL(`../../../docs/comparing/results/${file}`, import.meta.url)
  expect(readFileSync(published, 'utf8')).toBe(renderMap(options))
})

test('at each site, the simulated reads and writes are near their formulas, although many reads are dirty', async () => {
  // In this order, no protocol has its best placement, so the simulator must move the head and the leader.
  const regions = ['eu-west-1', 'us-east-1', 'ap-northeast-1']
  const description = { regions, rate: 500, reads: 75, skew: 1.5, records: 100, seconds: 3 }
  const { contenders, points } = buildExperiment(description)
  const { of: sliceOf } = await simulatedSlices(description)
  expect(contenders.map(({ name }) => name)).toEqual(['craq', 'raft-lease', 'raft-quorum-leases'])

  // A site has 375 reads, whose mean varies by some percent. The formulas leave out the time of CPUs and disks.
  const expectNear = (what: string, simulatedUs = Number.NaN, formulaUs: number | null) =>
    expect.soft(Math.abs(simulatedUs - (formulaUs ?? 0)), what).toBeLessThan(0.15 * (formulaUs ?? 0) + 1000)
  for (const contender of contenders)
    for (const point of points)
      for (const site of regions) {
        const { reads, writes } = sliceOf(contender.name).sites?.[site] ?? {}
        const where = `${contender.name} in ${site}`
        expectNear(
          `reads of ${where}`,
          reads?.meanUs,
          predictMetricByFormula(contender, point, 'read-mean', site),
        )
        expectNear(
          `writes of ${where}`,
          writes?.meanUs,
          predictMetricByFormula(contender, point, 'write-mean', site),
        )
      }
})
