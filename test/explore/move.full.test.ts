import { expect, test } from 'vitest'
import { Rng } from '../../workbench/sim/kernel/rng.ts'
import { explored, firstDifference, traceOf, unmerged } from './explored.ts'
import { MoveModel } from './move/model.ts'
import type { MoveScope } from './move/scope.ts'

/** `members` is the length of the chain that the slot leaves, and `targets` that of its new chain. */
const ONE_MEMBER_EACH = { members: 1, targets: 1 }

/**
 * The model checker explores each of these scopes. A scope says how often each kind of event may happen. By
 * default, each chain has two members, and there is one move, one write, one retry by the client and one
 * crash. The last member of a chain never crashes. `hasty` counts the retries that a head makes while its
 * messages are still in flight.
 */
test.each<[string, Partial<MoveScope>]>([
  ['a client retries a write', { ...ONE_MEMBER_EACH, writes: 1, retries: 1 }],
  ['a read at the old chain races with a write at the new one', { ...ONE_MEMBER_EACH, reads: 1, retries: 0 }],
  ['a member of either chain crashes', { writes: 0, crashes: 1 }],
  ['the manager cancels the move at any moment', { ...ONE_MEMBER_EACH, writes: 0, cancels: 1 }],
  ['a cut between the chains stalls the move', { ...ONE_MEMBER_EACH, writes: 0, cuts: 1 }],
  // A head that has restarted must not accept a page of moved keys that answers a request from before its
  // restart.
  [
    'a chain has a power cut, and a request is repeated',
    { ...ONE_MEMBER_EACH, writes: 0, powerCuts: 1, hasty: 1 },
  ],
])('OneOwner, ExactlyOnce: a slot moves, and %s', (_, scope) => {
  const search = explored(new MoveModel(scope), { statesMax: 200_000 })
  expect(traceOf(search)).toBe('') // no invariant was violated
  expect(search.frontier).toBe(0) // no state is left unexplored
  expect(search.states).toBeGreaterThan(1000) // the search has not passed by exploring almost nothing
})

// The model treats equivalent states of a client as one state. The wrapper `unmerged` turns that off.
test('the merging of equivalent client states does not change the behaviour of the model', () => {
  const scope = { moves: 2, writes: 2, reads: 1, hasty: 1, everyOrder: true }
  const [merged, apart] = [new MoveModel(scope), new MoveModel(scope, unmerged)]
  expect(firstDifference(merged, apart, { walks: 10, steps: 100, rng: new Rng(7) })).toBeNull()
})
