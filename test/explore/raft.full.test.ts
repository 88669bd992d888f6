/** Runs the model checker on three Raft members. `traceOf` is empty if no invariant was violated. */
import { expect, test } from 'vitest'
import { Rng } from '../../workbench/sim/kernel/rng.ts'
import { explored, firstDifference, traceOf, unmerged } from './explored.ts'
import { RaftModel, type RaftScope } from './raft/model.ts'

const ONE_ELECTION: Partial<RaftScope> = { entries: 0, crashes: 0, campaigns: 1 }

interface Case {
  readonly scope: Partial<RaftScope>
  /** The search must visit more states than this, so that it cannot pass by exploring almost nothing. */
  readonly statesMin: number
}

/**
 * The model checker tries every order of events in these scopes. A scope says how many events of each kind
 * may happen, where that differs from `ONE_ELECTION`. `campaigns` counts the elections.
 */
test.each<[what: string, Case]>([
  ['two entries (Raft §5.3)', { scope: { entries: 2 }, statesMin: 20_000 }],
  ['an entry and a crash', { scope: { entries: 1, crashes: 1 }, statesMin: 20_000 }],
  ['two elections (Raft §5.2)', { scope: { campaigns: 2 }, statesMin: 100_000 }],
  [
    'an election, messages that overtake each other and a crash',
    { scope: { network: 'any', crashes: 1 }, statesMin: 2_000 },
  ],
])('the invariants hold in every order of %s', (_, { scope, statesMin }) => {
  const search = explored(new RaftModel({ ...ONE_ELECTION, ...scope }))
  expect(traceOf(search)).toBe('')
  expect(search.frontier).toBe(0) // no state is left unexplored
  expect(search.states).toBeGreaterThan(statesMin)
})

test('the invariants hold for two entries, a crash and two elections, in every order up to a depth', () => {
  const search = explored(new RaftModel({ entries: 2, crashes: 1, campaigns: 2 }), { depthMax: 12 })
  expect(traceOf(search)).toBe('')
  expect(search.completeDepth).toBe(12)
  expect(search.states).toBeGreaterThan(5_000)
})

// The model treats equivalent states of a member as one state. The wrapper `unmerged` turns that off.
test('the merging of equivalent states does not change the behaviour of the model', () => {
  const scope: Partial<RaftScope> = { entries: 3, crashes: 3, campaigns: 6, heartbeats: 6 }
  const noBrokenRule = null
  const [merged, apart] = [new RaftModel(scope), new RaftModel(scope, noBrokenRule, unmerged)]
  expect(firstDifference(merged, apart, { walks: 25, steps: 200, rng: new Rng(7) })).toBeNull()
})
