/** Checks that two simulations with the same options produce exactly the same trace. */
import { expect, test } from 'vitest'
import { simulate } from '../../../workbench/sim/simulate.ts'
import { firstSeeds, hashOf, SHORT, testSameTraces } from './same-traces.ts'

const TWICE = firstSeeds(10)
const IN_WORDS = firstSeeds(3)

async function inWords(seed: number): Promise<{ words: string[]; hash: string }> {
  const words: string[] = []
  const trace = (atUs: number, who: string, what: string) => words.push(`${atUs} ${who} ${what}`)
  const { traceHash } = await simulate({ seed, ...SHORT, trace })
  return { words, hash: traceHash }
}

testSameTraces(12)

test('earlier runs in the same process do not change a run', async () => {
  const first: string[] = []
  for (const seed of TWICE) first.push(await hashOf(seed))
  const second: string[] = []
  for (const seed of TWICE.toReversed()) second.unshift(await hashOf(seed))
  expect(second).toEqual(first)
})

test.for(IN_WORDS)('seed %i gives the same trace twice, and the same hash without a trace', async (seed) => {
  const { words, hash } = await inWords(seed)
  expect(words.length).toBeGreaterThan(300)
  expect((await inWords(seed)).words).toEqual(words)
  expect(hash).toBe(await hashOf(seed))
})
