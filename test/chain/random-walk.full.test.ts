import { describe, expect, test } from 'vitest'
import { walk } from '../support/chain-walk.ts'

// SEED=552 STEPS=300 npx vitest run test/chain/random-walk.full.test.ts repeats one walk, with its trace.
// WALKS=10 runs ten times as many walks.
const replaySeed = process.env['SEED']
const replaySteps = Number(process.env['STEPS'] ?? 300)
const walkCountFactor = Number(process.env['WALKS'] ?? 1)

/**
 * Runs random walks with consecutive seeds. A walk that violates a guarantee is run again with its trace.
 *
 * @returns how many strong reads, acknowledged writes and snapshots the walks had in all.
 */
function walkMany(options: { firstSeed: number; count: number; steps: number }): {
  strongReads: number
  acknowledged: number
  snapshots: number
} {
  const totals = { strongReads: 0, acknowledged: 0, snapshots: 0 }
  for (let i = 0; i < options.count * walkCountFactor; i++) {
    const settings = { seed: options.firstSeed + i, steps: options.steps }
    try {
      const { clients, snapshots } = walk(settings)
      totals.strongReads += clients.stats.strongReads
      totals.acknowledged += clients.stats.acknowledged
      totals.snapshots += snapshots
    } catch (cause) {
      walk({ ...settings, trace: true }) // this should throw the same error, now with the trace
      throw new Error(`seed ${settings.seed} fails only without a trace`, { cause })
    }
  }
  return totals
}

const CHECKED_INVARIANTS =
  'UpdatePropagation, InprocessRequests, CleanMeansCommitted, AckAfterDurable, EpochFence, ' +
  'ReadUnderLease, ExactlyOnce'

// A walk is a random sequence of requests, deliveries and faults, and it throws if an invariant is violated.
// The lower bounds below only make sure that the walks have done real work.
describe.skipIf(replaySeed)(`random walks keep ${CHECKED_INVARIANTS}`, () => {
  test('in short walks on a new chain', () => {
    const totals = walkMany({ firstSeed: 1, count: 1500, steps: 120 })
    expect(totals.strongReads).toBeGreaterThan(1000)
  })

  test('in walks with joins, where the manager also keeps ServingNeverEmpty and HandoffBeforeServing', () => {
    const totals = walkMany({ firstSeed: 10_001, count: 1200, steps: 300 })
    expect(totals.strongReads).toBeGreaterThan(5000)
    expect(totals.acknowledged).toBeGreaterThan(5000)
    expect(totals.snapshots).toBeGreaterThan(250)
  })

  test('in long walks', () => {
    const totals = walkMany({ firstSeed: 100_001, count: 300, steps: 1200 })
    expect(totals.acknowledged).toBeGreaterThan(5000)
  })
})

test('the same seed gives the same walk', () => {
  const traceOf = () => walk({ seed: 77, steps: 400, trace: true }).world.trace?.join('\n')
  const first = traceOf()
  expect(first).toContain('n1 starts')
  expect(traceOf()).toBe(first)
})

if (replaySeed) {
  test(`seed ${replaySeed}`, () => {
    walk({ seed: Number(replaySeed), steps: replaySteps, trace: true })
  })
}
