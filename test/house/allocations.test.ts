import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import type { Allocations } from '../bench/allocations.ts'
import { builtEntry } from '../support/cluster.ts'

/** Two runs differ by less than half a percent if no code is optimized and no garbage is collected. */
const STEADY = [
  '--expose-gc',
  '--no-opt',
  '--no-sparkplug',
  '--min-semi-space-size=256',
  '--max-semi-space-size=256',
]

test('the hot paths allocate no more than they did', () => {
  const program = join(builtEntry(), '../../test/bench/allocations.js')
  const out = execFileSync(process.execPath, [...STEADY, program], {
    encoding: 'utf8',
    env: { PATH: process.env['PATH'] },
  })
  const { readBytes, writeBytes } = JSON.parse(out) as Allocations
  // Measured with Node 20.20; another version may lay out its objects differently.
  const slack = process.version.startsWith('v20.') ? 1.1 : 1.5
  expect(readBytes).toBeLessThan(2_025 * slack)
  expect(writeBytes).toBeLessThan(8_910 * slack)
  expect(Math.min(readBytes, writeBytes)).toBeGreaterThan(0)
})
