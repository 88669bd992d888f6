import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { simulate } from '../../../workbench/sim/simulate.ts'
import { builtEntry } from '../../support/cluster.ts'

export const SHORT = {
  faultSeconds: 1,
  servers: 3,
  clients: 2,
  chains: 1,
  shape: { coordinators: 3, thinkMs: [50, 300], znodeClients: 1, znodeThinkMs: [50, 300], pace: 2 },
} as const

export const firstSeeds = (count: number) => Array.from({ length: count }, (_, i) => 7_000 + i)

export const hashOf = async (seed: number) => (await simulate({ seed, ...SHORT })).traceHash

/** Defines a test that runs this many seeds here and in another process, and compares their traces. */
export function testSameTraces(count: number): void {
  const seeds = firstSeeds(count)
  test(`${seeds.length} seeds have the same traces in two processes, and no two the same one`, async () => {
    const elsewhere = hashesElsewhere(seeds)
    const here: string[] = []
    for (const seed of seeds) here.push(await hashOf(seed))
    expect(here).toEqual(await elsewhere)
    expect(new Set(here).size).toBe(seeds.length)
  })
}

/** Computes the hashes with the compiled code in another process. */
async function hashesElsewhere(seeds: readonly number[]): Promise<string[]> {
  const url = pathToFileURL(join(builtEntry(), '..', '..', 'workbench', 'sim', 'simulate.js')).href
  const program = `
    const { simulate } = await import(${JSON.stringify(url)})
    const hashes = []
    for (const seed of ${JSON.stringify(seeds)})
      hashes.push((await simulate({ seed, ...${JSON.stringify(SHORT)} })).traceHash)
    console.log(JSON.stringify(hashes))`
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program])
  return JSON.parse(stdout) as string[]
}
