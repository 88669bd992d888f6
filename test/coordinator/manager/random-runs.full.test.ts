import { test } from 'vitest'
import { checkRandomRuns } from './random-runs.ts'

// Each run injects faults, and checks every configuration that the planner writes: ServingNeverEmpty,
// TwoServeOn, HandoffBeforeServing, the order of members, epochs and leases. Then the faults end, and each
// chain must get all its members back, in the order of their sites.
test('the planner keeps its invariants in 100 random runs', () => checkRandomRuns(100))
