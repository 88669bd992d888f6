import { test } from 'vitest'
import { checkRandomRuns } from './random-runs.ts'

test('the planner keeps its invariants in 500 random runs', () => checkRandomRuns(500))
