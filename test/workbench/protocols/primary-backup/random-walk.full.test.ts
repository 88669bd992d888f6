/** Random walks over bare primary/backup cores. A walk is a seeded sequence of requests and faults. */
import { describe, expect, test } from 'vitest'
import { walk } from '../../../support/chain-walk.ts'
import { primaryBackup } from './stories.ts'

// This repeats one walk, with its trace:
// SEED=552 STEPS=300 npx vitest run test/workbench/protocols/primary-backup/random-walk.full.test.ts
const REPLAY_SEED = Number(process.env['SEED'] ?? 0)
const REPLAY_STEPS = Number(process.env['STEPS'] ?? 300)
/** Multiplies the number of walks, for a longer search. */
const WALKS_FACTOR = Number(process.env['WALKS'] ?? 1)

const SERIES = [
  { firstSeed: 1, count: 400, steps: 120 },
  { firstSeed: 10_001, count: 600, steps: 300 },
]
/** The number of walks with a factor of 1. */
const WALK_COUNT = SERIES.reduce((sum, { count }) => sum + count, 0)

/** Runs a walk. If it fails, this runs it again with a trace, so that the error shows each step. */
function walkAndExplainFailure(options: Parameters<typeof walk>[0]) {
  try {
    return walk(options)
  } catch (cause) {
    walk({ ...options, trace: true })
    throw new Error(`seed ${options.seed} fails only without a trace`, { cause })
  }
}

describe.each([
  { reads: 'at the primary', localReads: false },
  { reads: 'at every member', localReads: true },
])('with reads $reads', ({ localReads }) => {
  const protocol = primaryBackup({ localReads })

  // `walk` throws if a property is violated. It has the same checker and manager as for a chain.
  test.runIf(REPLAY_SEED === 0)(
    'random walks are linearizable, and commit each write once at every member',
    () => {
      const total = { strongReads: 0, acknowledged: 0, snapshots: 0 }
      for (const { firstSeed, count, steps } of SERIES) {
        for (let i = 0; i < count * WALKS_FACTOR; i++) {
          const { clients, snapshots } = walkAndExplainFailure({ seed: firstSeed + i, steps, ...protocol })
          total.strongReads += clients.stats.strongReads
          total.acknowledged += clients.stats.acknowledged
          total.snapshots += snapshots
        }
      }
      // Walks in which nothing happens would pass too. So require two reads and two writes in an average
      // walk, and a snapshot in every tenth.
      expect(total.strongReads).toBeGreaterThan(2 * WALK_COUNT)
      expect(total.acknowledged).toBeGreaterThan(2 * WALK_COUNT)
      expect(total.snapshots).toBeGreaterThan(WALK_COUNT / 10)
    },
  )

  test.runIf(REPLAY_SEED !== 0)(`the walk of seed ${REPLAY_SEED} violates no property`, () => {
    walk({ seed: REPLAY_SEED, steps: REPLAY_STEPS, trace: true, ...protocol })
  })
})
