import { expect, test } from 'vitest'
import { REDIS_COMMANDS_BY_NAME } from '../../../server/redis/registry.ts'
import { simulate } from '../../../workbench/sim/simulate.ts'

test('the simulated clients send every registered Redis command within 60 seeds', async () => {
  const unsent = new Set(REDIS_COMMANDS_BY_NAME.keys())
  for (let seed = 1; seed <= 60 && unsent.size > 0; seed++)
    for (const name of (await simulate({ seed, redis: true })).redis?.commands ?? []) unsent.delete(name)
  expect([...unsent]).toEqual([])
})
