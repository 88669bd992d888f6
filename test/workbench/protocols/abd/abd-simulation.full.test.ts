import { expect, test } from 'vitest'
import { simulate } from '../../../../workbench/sim/simulate.ts'

const TIMEOUT_MS = 300_000

// The simulator checks the invariants in the title, and reports a violation as `failure`.
// With the last seed, the power fails as soon as the groups serve.
test.each([1, 3, 3610000100])(
  'seed %i of abd is linearizable, and keeps SyncedAtMajority and OneValuePerTag',
  { timeout: TIMEOUT_MS },
  async (seed) => expect((await simulate({ seed, replication: 'abd' })).failure).toBeNull(),
)

// docs/internals/other-protocols.md promises this result. A change of the simulator may move the failure to
// another seed.
test('the checker finds a stale read of abd-no-write-back within 20 seeds', {
  timeout: TIMEOUT_MS,
}, async () => {
  let failure = null
  for (let seed = 1; seed <= 20 && failure === null; seed++)
    failure = (await simulate({ seed, replication: 'abd-no-write-back' })).failure
  // The checker says that one get found an old value, although an earlier get had found a newer one.
  expect(failure).toMatchObject({ kind: 'history', what: expect.stringMatching(/get .* although get/) })
})
