/**
 * Every coordinator has a manager in its process, and only that of the Raft leader is active. These tests
 * kill the leader, freeze it, and reset its connections.
 */

import { expect, test } from 'vitest'
import { SimCluster } from '../../../../workbench/sim/cluster.ts'
import { findRaftLeader } from '../../../../workbench/sim/faults/targets.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'

async function startCluster(seed: number, coordinators = 3) {
  const cluster = new SimCluster({ rng: new Rng(seed), shape: { coordinators, clients: 0 } })
  expect(await cluster.begin()).toBe(true)
  await cluster.runForSeconds(0.5)
  const leader = () => findRaftLeader(cluster.view) ?? expect.fail('there is no leader')
  /** Lists the processes whose manager is active. That must be the Raft leader alone. */
  const activeManagers = () =>
    [...cluster.managers].filter(([, one]) => one.status().leads).map(([name]) => name)
  const processOf = (name: string) => cluster.process(name) ?? expect.fail(`there is no process ${name}`)
  return { cluster, leader, activeManagers, processOf }
}

test.each([
  { seed: 1, coordinators: 3 },
  { seed: 3, coordinators: 5 },
])(
  'another leader and its manager take over within 0.3 s (seed $seed, $coordinators coordinators)',
  async ({ seed, coordinators }) => {
    const { cluster, leader, activeManagers, processOf } = await startCluster(seed, coordinators)
    for (let round = 0; round < 3; round++) {
      const killed = leader()
      expect(activeManagers()).toEqual([killed])
      processOf(killed).crash()
      await cluster.runForSeconds(0.3)
      expect(activeManagers()).toEqual([leader()])
      cluster.start(killed)
      await cluster.runForSeconds(0.5)
    }
    expect(cluster.failure).toBe(null)
  },
)

test('a leader that freezes is replaced together with its manager, which resigns when it wakes', async () => {
  const { cluster, leader, activeManagers, processOf } = await startCluster(/* seed */ 4)
  const frozen = leader()
  processOf(frozen).pause()
  await cluster.runForSeconds(1.5)
  processOf(frozen).resume()
  await cluster.runForSeconds(1.5)
  expect(leader()).not.toBe(frozen)
  expect(activeManagers()).toEqual([leader()])
  expect(cluster.failure).toBe(null)
})

test('connection resets change neither the leader nor the manager', async () => {
  const { cluster, leader, activeManagers } = await startCluster(/* seed */ 5)
  const firstLeader = leader()
  const terms = () => cluster.coordinators.map(({ raft }) => raft?.term)
  const termsBefore = terms()
  for (let round = 0; round < 10; round++) {
    for (const name of cluster.coordinatorNames)
      if (name !== firstLeader) cluster.network.break(firstLeader, name)
    await cluster.runForSeconds(0.13) // much less than an election timeout
  }
  expect(terms()).toEqual(termsBefore)
  expect(activeManagers()).toEqual([firstLeader])
})
