import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { builtEntry } from '../support/cluster.ts'
import type { Costs } from './costs.ts'

/**
 * Node.js flags that turn off code optimization and avoid garbage collection. With them, the allocated bytes
 * of two runs differ by less than half a percent.
 */
const STEADY_FLAGS = [
  '--expose-gc',
  '--no-opt',
  '--no-maglev',
  '--no-sparkplug',
  '--min-semi-space-size=256',
  '--max-semi-space-size=256',
]

/**
 * The costs of one round of each load in costs.ts, measured when the load was last made cheaper. Raise a
 * number only for a feature that is worth it.
 */
const MEASURED: Record<string, Costs> = {
  '64 writes': { bytes: 1_184_160, socketWrites: 8, logWrites: 6, clockReads: 125, wakeUps: 13 },
  '64 reads': { bytes: 129_060, socketWrites: 3, logWrites: 0, clockReads: 22, wakeUps: 3 },
  'one read': { bytes: 17_210, socketWrites: 2, logWrites: 0, clockReads: 13, wakeUps: 3 },
  '16 GETs': { bytes: 12_000, socketWrites: 1, logWrites: 0, clockReads: 13, wakeUps: 1 },
  'one GET': { bytes: 7_305, socketWrites: 1, logWrites: 0, clockReads: 13, wakeUps: 1 },
}

test('each load makes the measured system calls and wake-ups, and allocates hardly more bytes', () => {
  const script = join(builtEntry(), '../../test/bench/costs.js')
  const out = execFileSync(process.execPath, [...STEADY_FLAGS, script], {
    encoding: 'utf8',
    env: { PATH: process.env['PATH'] },
  })
  const loads = JSON.parse(out) as Record<string, Costs>
  // The bytes were measured with Node 26.15. Other versions get more slack, because they may lay out objects
  // differently.
  const slack = process.version.startsWith('v26.') ? 1.05 : 1.5
  for (const [name, { bytes: measuredBytes, ...measuredCounts }] of Object.entries(MEASURED)) {
    const { bytes, ...counts } = loads[name] as Costs
    expect(counts, name).toEqual(measuredCounts)
    expect(bytes, name).toBeGreaterThan(0)
    expect(bytes, name).toBeLessThan(measuredBytes * slack)
  }
})
