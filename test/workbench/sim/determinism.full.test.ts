/** Checks that two simulations with the same options produce exactly the same trace. */
import { expect, test } from 'vitest'
import { simulate } from '../../../workbench/sim/simulate.ts'
import { firstSeeds, hashOf, SHORT, testSameTraces } from './same-traces.ts'

const REPEATED_SEEDS = firstSeeds(10)
const TRACED_SEEDS = firstSeeds(3)

/** Runs the same short simulation as `hashOf`, but also records the lines of its trace. */
async function runWithTrace(seed: number): Promise<{ lines: string[]; hash: string }> {
  const lines: string[] = []
  const trace = (atUs: number, who: string, what: string) => lines.push(`${atUs} ${who} ${what}`)
  const { traceHash } = await simulate({ seed, ...SHORT, trace })
  return { lines, hash: traceHash }
}

// This defines a test that runs 12 seeds here and in another process, and compares their traces.
testSameTraces(12)

test('earlier runs in the same process do not change a run', async () => {
  const first: string[] = []
  for (const seed of REPEATED_SEEDS) first.push(await hashOf(seed))
  const second: string[] = []
  for (const seed of REPEATED_SEEDS.toReversed()) second.unshift(await hashOf(seed))
  expect(second).toEqual(first)
})

test.for(TRACED_SEEDS)(
  'seed %i gives the same trace twice, and the same hash without a trace',
  async (seed) => {
    const { lines, hash } = await runWithTrace(seed)
    expect(lines.length, 'the run is long enough to compare').toBeGreaterThan(300)
    expect((await runWithTrace(seed)).lines).toEqual(lines)
    expect(hash).toBe(await hashOf(seed))
  },
)
