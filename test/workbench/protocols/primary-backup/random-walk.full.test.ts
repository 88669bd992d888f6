import { describe, expect, test } from 'vitest'
import { walk } from '../../../support/chain-walk.ts'
import { primaryBackup } from './stories.ts'

// SEED=552 STEPS=300 npx vitest run test/workbench/protocols/primary-backup/random-walk.full.test.ts repeats one walk, with its trace.
const seed = Number(process.env['SEED'] ?? 0)
const steps = Number(process.env['STEPS'] ?? 300)
const factor = Number(process.env['WALKS'] ?? 1)

/** Runs random walks of a primary and its backups, with the same checker and manager as for a chain. */
function walkMany(localReads: boolean, options: { first: number; count: number; steps: number }) {
  const sum = { strongReads: 0, acknowledged: 0, snapshots: 0 }
  for (let i = 0; i < options.count * factor; i++) {
    const one = { seed: options.first + i, steps: options.steps, ...primaryBackup(localReads) }
    try {
      const { clients, snapshots } = walk(one)
      sum.strongReads += clients.stats.strongReads
      sum.acknowledged += clients.stats.acknowledged
      sum.snapshots += snapshots
    } catch {
      walk({ ...one, trace: true })
      throw new Error(`seed ${one.seed} fails only without a trace`)
    }
  }
  return sum
}

describe.each([
  ['reads at the primary', false],
  ['local reads', true],
])('%s', (_, localReads) => {
  test.skipIf(seed !== 0)('random walks are linearizable, and commit each write once at every member', () => {
    const sum = walkMany(localReads, { first: 1, count: 400, steps: 120 })
    const more = walkMany(localReads, { first: 10_001, count: 600, steps: 300 })
    expect(sum.strongReads + more.strongReads).toBeGreaterThan(2_000)
    expect(sum.acknowledged + more.acknowledged).toBeGreaterThan(2_000)
    expect(sum.snapshots + more.snapshots).toBeGreaterThan(100)
  })

  test.skipIf(seed === 0)(`seed ${seed}`, () => {
    walk({ seed, steps, trace: true, ...primaryBackup(localReads) })
  })
})
