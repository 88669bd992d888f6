import { expect, test } from 'vitest'
import { simulate } from '../../../../workbench/sim/simulate.ts'

test.each([1, 2, 3])(
  'seed %i of hermes is linearizable, and keeps ValidMeansSynced and OneValuePerTag',
  { timeout: 300_000 },
  async (seed) => expect((await simulate({ seed, replication: 'hermes' })).failure).toBeNull(),
)
