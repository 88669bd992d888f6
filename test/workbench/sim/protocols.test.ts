/** Runs each linearizable protocol in the simulator. The other test tiers have more and longer runs. */
import { expect, test } from 'vitest'
import { isLinearizable, REPLICATION_PROTOCOL_NAMES } from '../../../protocol/replication.ts'
import { simulate } from '../../../workbench/sim/simulate.ts'

const SMALL_RUN = {
  faultSeconds: 4,
  servers: 3,
  chains: 1,
  clients: 3,
  redis: false,
  shape: { thinkMs: [20, 200] },
} as const
const RUNS = REPLICATION_PROTOCOL_NAMES.filter(isLinearizable).flatMap((replication) =>
  [1, 2].map((seed) => ({ replication, seed })),
)

test.each(RUNS)('$replication survives the faults of seed $seed', async (run) => {
  const result = await simulate({ ...SMALL_RUN, ...run })
  expect(result.failure).toBeNull()
  expect(result.undecided, 'histories that the checker gave up on').toBe(0)
  // A run without faults or without answers would prove nothing.
  expect(result.faultsDone).toBeGreaterThan(0)
  expect(result.operations.ok).toBeGreaterThan(20)
})
