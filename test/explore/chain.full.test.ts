/**
 * Runs the model checker on a chain. `traceOf` is empty if no invariant was violated, and a `frontier` of 0
 * means that no state is left to explore.
 *
 * A scope says how many events of each kind may happen. `flips` counts damaged values, and `hasty` early
 * retries. The second write of a scope with `flips` is a deletion. The chain has three members by default.
 */
import { describe, expect, test } from 'vitest'
import { Rng } from '../../workbench/sim/kernel/rng.ts'
import { ChainModel } from './chain/model.ts'
import type { ChainScope } from './chain/scope.ts'
import { explored, firstDifference, traceOf, unmerged } from './explored.ts'

const NO_EVENTS: Partial<ChainScope> = { writes: 0, reads: 0, crashes: 0, joins: 0 }

interface Case {
  readonly scope: Partial<ChainScope>
  /** The search must visit more states than this, so that it cannot pass by exploring almost nothing. */
  readonly statesMin: number
}

// The model checker tries every order of events in these scopes. Events that are not named never happen.
test.each<[what: string, Case]>([
  ['two writes and a read (CRAQ §2.3)', { scope: { writes: 2, reads: 1 }, statesMin: 5_000 }],
  ['a write and a crash', { scope: { writes: 1, crashes: 1 }, statesMin: 5_000 }],
  [
    'a read, a write and a server that is cut off (docs/internals/leases.md)',
    { scope: { writes: 1, reads: 1, partitions: 1 }, statesMin: 15_000 },
  ],
  ['a join', { scope: { joins: 1 }, statesMin: 2_000 }],
  [
    'a write and a head that becomes the tail',
    { scope: { members: 2, writes: 1, rotations: 1 }, statesMin: 300 },
  ],
  [
    'a write and a server that restarts',
    { scope: { members: 2, writes: 1, crashes: 1, restarts: 1 }, statesMin: 5_000 },
  ],
  [
    'a put, a deletion and a damaged value (RepairMatchesLog)',
    { scope: { members: 2, writes: 2, flips: 1 }, statesMin: 300 },
  ],
  [
    'a crash and a partition, which may leave no member with a session',
    { scope: { members: 2, crashes: 1, partitions: 1, restarts: 1 }, statesMin: 1_000 },
  ],
])('the invariants hold in every order of %s', (_, { scope, statesMin }) => {
  const search = explored(new ChainModel({ ...NO_EVENTS, ...scope }))
  expect(traceOf(search)).toBe('')
  expect(search.frontier).toBe(0)
  expect(search.states).toBeGreaterThan(statesMin)
})

/**
 * In these cases the model checker tries only some orders of events. Requests and faults happen at every
 * possible moment. All other events run in one fixed order. `holds` is the number of components, such as
 * links and disks, that the search may delay.
 */
test.each<[what: string, Case]>([
  [
    'a write, a read, a crash and a join',
    { scope: { members: 2, writes: 1, reads: 1, crashes: 1, joins: 1, holds: 0 }, statesMin: 15_000 },
  ],
  [
    'a write and a join by snapshot, one component delayed',
    { scope: { writes: 1, joins: 1, snapshots: true, holds: 1 }, statesMin: 10_000 },
  ],
  [
    'a put, a deletion and two damaged values, one component delayed',
    { scope: { writes: 2, flips: 2, holds: 1 }, statesMin: 1_000 },
  ],
  [
    'a write, a damaged value and a server that restarts',
    { scope: { members: 2, writes: 1, flips: 1, crashes: 1, restarts: 1, holds: 0 }, statesMin: 1_000 },
  ],
])('the invariants hold for %s, with other events in a fixed order', (_, { scope, statesMin }) => {
  const search = explored(new ChainModel({ ...NO_EVENTS, ...scope }))
  expect(traceOf(search)).toBe('')
  expect(search.frontier).toBe(0)
  expect(search.states).toBeGreaterThan(statesMin)
})

test('the invariants hold for two writes, a read, a crash and a join, in every order up to a depth', () => {
  const search = explored(new ChainModel({ writes: 2, reads: 1, crashes: 1, joins: 1 }), { depthMax: 9 })
  expect(traceOf(search)).toBe('')
  expect(search.completeDepth).toBe(9)
  expect(search.states).toBeGreaterThan(10_000)
})

// The model treats equivalent states of a process as one state. The wrapper `unmerged` turns that off.
describe('the merging of equivalent states', () => {
  test('does not change the behaviour of the model', () => {
    const noBrokenRule = null
    // These scopes add to the default of two writes, a read, a crash and a join.
    for (const scope of [{}, { partitions: 1, restarts: 2, hasty: 2 }, { snapshots: true, restarts: 1 }]) {
      const [merged, apart] = [new ChainModel(scope), new ChainModel(scope, noBrokenRule, unmerged)]
      const options = { walks: 20, steps: 150, rng: new Rng(7) }
      expect(firstDifference(merged, apart, options)).toBeNull()
    }
  })

  test('gives a search of the same size in every run', () => {
    const explore = () => explored(new ChainModel({ ...NO_EVENTS, writes: 1, crashes: 1 }))
    const first = explore()
    const second = explore()
    expect(first.states).toBeGreaterThan(1_000)
    expect(first.states).toEqual(second.states)
    expect(first.transitions).toEqual(second.transitions)
    expect(first.completeDepth).toEqual(second.completeDepth)
  })
})
