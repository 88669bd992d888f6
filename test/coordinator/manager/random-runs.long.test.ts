import { test } from 'vitest'
import { checkRandomRuns } from './random-runs.ts'

// The checks that random-runs.full.test.ts describes, with five times as many seeds.
test('the planner keeps its invariants in 500 random runs', () => checkRandomRuns(500))
