/**
 * Checks that the files in workbench/compare/experiments/papers reproduce the main claims of the papers. To
 * be fast, each test simulates a smaller version of its file. The protocol `chain` is plain chain
 * replication, in which only the tail answers reads.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { parseExperimentDescription } from '../../../workbench/compare/description/description.ts'
import { buildExperiment } from '../../../workbench/compare/description/experiment.ts'
import { simulatedSlices } from '../../support/simulated-slices.ts'

const FOLDER = 'workbench/compare/experiments/papers'
const readFigure = (file: string) =>
  parseExperimentDescription(JSON.parse(readFileSync(`${FOLDER}/${file}`, 'utf8')))

test.each(readdirSync(FOLDER))('%s is a simulation that names its source', (file) => {
  const { costs, description } = buildExperiment(readFigure(file))
  expect(costs, 'only a simulation has a model of costs').not.toBeNull()
  // Chain Replication was published in 2004, and CRAQ in 2009.
  expect(description.note).toMatch(/200[49], figure/)
})

// `sliceOf(protocol, index)` returns a protocol's measurement at the point with that index, by default 0.
test('CRAQ, figure 4: three replicas answer about three times as many reads as the tail', async () => {
  const { of: sliceOf } = await simulatedSlices({
    ...readFigure('craq-4.json'),
    replicas: 3,
    seconds: 0.05,
    bandwidth: 10,
  })
  expect(sliceOf('craq').perSecond / sliceOf('chain').perSecond).toBeCloseTo(3, 0)
})

test('CRAQ, figure 13: reads are local while writes are rare, but a plain chain asks the tail', async () => {
  const { of: sliceOf } = await simulatedSlices({ ...readFigure('craq-13.json'), rate: [5, 50], seconds: 1 })
  const [rareWrites, frequentWrites] = [0, 1]
  // The tail is at the other site, and a round trip to it takes 80 ms. A dirty read ends as soon as the write
  // that it has met is committed, so it may take only a part of that.
  const roundTripUs = 80_000
  expect(sliceOf('craq', rareWrites).reads?.p50Us).toBeLessThan(1000)
  expect(sliceOf('craq', frequentWrites).reads?.p50Us).toBeGreaterThan(roundTripUs / 2)
  expect(sliceOf('chain', rareWrites).reads?.p50Us).toBeGreaterThan(roundTripUs)
})

test('Chain Replication, figure 4: a chain of two beats primary/backup and weak reads', async () => {
  // The paper finds that weak reads (`craq-eventual`) lose above 15 % writes. Here there are 30 %.
  const changes = { vary: undefined, replicas: 2, reads: 70, records: 100, seconds: 0.1 }
  const { of: sliceOf } = await simulatedSlices({ ...readFigure('chain-replication-4.json'), ...changes })
  expect(sliceOf('chain').perSecond).toBeGreaterThan(sliceOf('primary-backup').perSecond)
  expect(sliceOf('chain').perSecond).toBeGreaterThan(sliceOf('craq-eventual').perSecond)
})
