import { test } from 'vitest'
import { checkRandomRuns } from './random-runs.ts'

test('random runs keep ServingNeverEmpty, TwoServeOn, HandoffBeforeServing, order, epochs and leases, and end with whole chains in site order', () =>
  checkRandomRuns(100))
