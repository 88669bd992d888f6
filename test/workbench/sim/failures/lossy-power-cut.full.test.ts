import { expect, test } from 'vitest'
import { simulate } from '../../../../workbench/sim/simulate.ts'

const RUNS_WITH_POWER_CUT = 2
const SEED_COUNT_MAX = 20

test.each([
  ['craq', 'interval'],
  ['chain', 'memory'],
] as const)('%s with durability %s recovers from power cuts', async (replication, durability) => {
  let runsWithPowerCut = 0
  // Not every seed draws a power cut. A run fails by itself if the chain does not recover.
  for (let seed = 1; seed <= SEED_COUNT_MAX && runsWithPowerCut < RUNS_WITH_POWER_CUT; seed++) {
    const { failure, plan } = await simulate({
      seed,
      replication,
      faults: ['lossy-power-cut'],
      faultSeconds: 8,
      clients: 2,
      shape: { durability, chains: 1, znodeClients: 0, scrubsOften: false, thinkMs: [20, 200] },
    })
    expect(failure, `seed ${seed}`).toBeNull()
    if (plan.actions.length > 0) runsWithPowerCut++
  }
  expect(runsWithPowerCut).toBe(RUNS_WITH_POWER_CUT)
})
