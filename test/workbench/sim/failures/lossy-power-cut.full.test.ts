import { expect, test } from 'vitest'
import { simulate } from '../../../../workbench/sim/simulate.ts'

test.each([
  ['craq', 'interval'],
  ['chain', 'memory'],
] as const)('%s with durability %s is whole again after power cuts', async (replication, durability) => {
  let runsWithPowerCut = 0
  for (let seed = 1; runsWithPowerCut < 2; seed++) {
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
})
