import { expect, test } from 'vitest'
import type { ReplicaOptions } from '../../chain/extensions.ts'
import { createPrimaryBackup } from '../../replication/primary-backup/state.ts'
import { step } from '../../replication/primary-backup/step.ts'
import type { Core } from '../../sim/server/bare-replica.ts'
import { walk } from '../support/chain-walk.ts'

// SEED=552 STEPS=300 npx vitest run test/primary-backup/random-walk.test.ts repeats one walk, with its trace.
const seed = Number(process.env['SEED'] ?? 0)
const steps = Number(process.env['STEPS'] ?? 300)
const factor = Number(process.env['WALKS'] ?? 1)

const primaryBackup = (options: ReplicaOptions): Core => {
  const state = createPrimaryBackup(options)
  return { replica: state.replica, step: (event, out) => step(state, event, out) }
}

/** Runs random walks of a primary and its backups, with the same checker and manager as for a chain. */
function walkMany(options: { first: number; count: number; steps: number }) {
  const sum = { strongReads: 0, acknowledged: 0, snapshots: 0 }
  for (let i = 0; i < options.count * factor; i++) {
    const one = { seed: options.first + i, steps: options.steps, core: primaryBackup, siblings: true }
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

test.skipIf(seed !== 0)('random walks: linearizable, exactly once, committed at every member', () => {
  const sum = walkMany({ first: 1, count: 800, steps: 120 })
  const more = walkMany({ first: 10_001, count: 1000, steps: 300 })
  expect(sum.strongReads + more.strongReads).toBeGreaterThan(2_000)
  expect(sum.acknowledged + more.acknowledged).toBeGreaterThan(2_000)
  expect(sum.snapshots + more.snapshots).toBeGreaterThan(100)
})

test.skipIf(seed === 0)(`seed ${seed}`, () => {
  walk({ seed, steps, trace: true, core: primaryBackup, siblings: true })
})
