import { test } from 'vitest'
import { checkRandomRuns } from './random-runs.ts'

test('ServingNeverEmpty, TwoServeOn, HandoffBeforeServing, order, epochs, leases; then every chain becomes whole, with its sites in order', () =>
  checkRandomRuns(100))
