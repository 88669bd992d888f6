import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { builtEntry } from '../support/cluster.ts'
import type { Allocations } from './allocations.ts'

/**
 * Node.js flags that turn off code optimization and avoid garbage collection. With them, the allocated bytes
 * of two runs differ by less than half a percent.
 */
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
  // The limits below were measured with Node 20.20. Other versions get more slack, because they may lay out
  // objects differently.
  const slack = process.version.startsWith('v20.') ? 1.1 : 1.5
  expect(readBytes).toBeLessThan(2_025 * slack)
  expect(writeBytes).toBeLessThan(8_910 * slack)
  expect(Math.min(readBytes, writeBytes)).toBeGreaterThan(0)
})
