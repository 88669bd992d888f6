/** The liveness check must fail if a chain is stalled although it could go on, and pass otherwise. */
import { expect, test } from 'vitest'
import type { Fault } from '../../../../workbench/sim/faults/plan.ts'
import { checkLiveness } from '../../../../workbench/sim/liveness.ts'
import { Bench, FOR_EVER } from './bench.ts'

const forMs = FOR_EVER
const processNamed = (name: string) => ({ role: 'process', name }) as const

/**
 * Makes the tail's disk hang, injects the other faults, and returns the failure that the check finds. Without
 * a manager, nobody removes the tail, so the chain stalls.
 */
async function failureOf(
  { hasManager }: { hasManager: boolean },
  otherFaults: (bench: Bench) => Fault[],
): Promise<string | undefined> {
  const bench = await Bench.begin({ shape: { clients: 0 } })
  if (!hasManager) for (const manager of bench.cluster.managers.values()) manager.stop()
  bench.inject({ type: 'hung-disk', target: bench.at('tail'), forMs }, ...otherFaults(bench))
  await checkLiveness(bench.cluster)
  return bench.cluster.failure?.what
}

test('the check passes if the chain goes on without the faulty member', async () => {
  expect(await failureOf({ hasManager: true }, () => [])).toBeUndefined()
})

test('the check fails if the chain waits for the faulty member, even with a paused follower', async () => {
  const pauseFollower = (): Fault[] => [{ type: 'pause', target: { role: 'follower' }, forMs }]
  // A viable member is one with which the chain could go on. Two of three coordinators are enough for that.
  expect(await failureOf({ hasManager: false }, pauseFollower)).toMatch(/c0 can go on with n1, n2/)
})

test.each<[string, (bench: Bench) => Fault[]]>([
  [
    'a majority of the coordinators',
    () => [1, 2].map((number) => ({ type: 'pause', target: processNamed(`coordinator-${number}`), forMs })),
  ],
  [
    'a healthy member that reaches the coordinators',
    (bench) => [
      { type: 'pause', target: bench.at('head'), forMs },
      // This partition cuts the middle member off from all coordinators.
      { type: 'partition', shape: { type: 'control', target: bench.at('middle') }, forMs },
    ],
  ],
])('the check passes if the stalled chain lacks %s', async (_, otherFaults) => {
  expect(await failureOf({ hasManager: false }, otherFaults)).toBeUndefined()
})
