/** Checks that two simulations with the same options produce exactly the same trace. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { simulate } from '../../sim/simulate.ts'
import { builtEntry } from '../support/cluster.ts'

const SHORT = {
  faultSeconds: 1,
  servers: 3,
  clients: 2,
  chains: 1,
  shape: { coordinators: 3, thinkMs: [50, 300], znodeClients: 1, znodeThinkMs: [50, 300], pace: 2 },
} as const
const COUNT = process.env['CATENARY_TEST_LONG'] === undefined ? 12 : 100
const SEEDS = Array.from({ length: COUNT }, (_, i) => 7_000 + i)
const TWICE = SEEDS.slice(0, 10)
const IN_WORDS = SEEDS.slice(0, 3)

const hashOf = async (seed: number) => (await simulate({ seed, ...SHORT })).traceHash

async function inWords(seed: number): Promise<{ words: string[]; hash: string }> {
  const words: string[] = []
  const trace = (atUs: number, who: string, what: string) => words.push(`${atUs} ${who} ${what}`)
  const { traceHash } = await simulate({ seed, ...SHORT, trace })
  return { words, hash: traceHash }
}

/** Computes the hashes with the compiled code in another process. */
async function hashesElsewhere(seeds: readonly number[]): Promise<string[]> {
  const url = pathToFileURL(join(builtEntry(), '..', '..', 'sim', 'simulate.js')).href
  const program = `
    const { simulate } = await import(${JSON.stringify(url)})
    const hashes = []
    for (const seed of ${JSON.stringify(seeds)})
      hashes.push((await simulate({ seed, ...${JSON.stringify(SHORT)} })).traceHash)
    console.log(JSON.stringify(hashes))`
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program])
  return JSON.parse(stdout) as string[]
}

test(`${SEEDS.length} seeds have the same traces in two processes, and no two the same one`, async () => {
  const elsewhere = hashesElsewhere(SEEDS)
  const here: string[] = []
  for (const seed of SEEDS) here.push(await hashOf(seed))
  expect(here).toEqual(await elsewhere)
  expect(new Set(here).size).toBe(SEEDS.length)
})

test('what ran before in the process changes nothing', async () => {
  const first: string[] = []
  for (const seed of TWICE) first.push(await hashOf(seed))
  const second: string[] = []
  for (const seed of TWICE.toReversed()) second.unshift(await hashOf(seed))
  expect(second).toEqual(first)
})

test.for(IN_WORDS)('seed %i: the same words twice, and the hash of a run without words', async (seed) => {
  const { words, hash } = await inWords(seed)
  expect(words.length).toBeGreaterThan(300)
  expect((await inWords(seed)).words).toEqual(words)
  expect(hash).toBe(await hashOf(seed))
})
