/** Runs the seeds that every commit must pass. The title of each test is the command that repeats it. */
import { expect, test } from 'vitest'
import { PROFILE_NAMES } from '../../../workbench/sim/profiles.ts'
import { type SimulationOptions, simulate } from '../../../workbench/sim/simulate.ts'

const SEEDS_PER_PROFILE = 16
const SEEDS_WITHOUT_PROFILE = 8

async function expectNoFailure(options: SimulationOptions): Promise<void> {
  const { failure, undecided } = await simulate(options)
  expect(failure && `${failure.kind}: ${failure.what}\n${failure.details}`).toBeNull()
  expect(undecided, 'histories that the checker gave up on').toBe(0)
}

for (const profile of PROFILE_NAMES)
  for (let seed = 1; seed <= SEEDS_PER_PROFILE; seed++)
    test(`catenary sim --seed ${seed} --profile ${profile}`, () => expectNoFailure({ seed, profile }))

for (let seed = 1; seed <= SEEDS_WITHOUT_PROFILE; seed++)
  test(`catenary sim --seed ${seed}`, () => expectNoFailure({ seed }))
