/** The coordinators' leader dies, and with it the manager in its process. */

import { expect, test } from 'vitest'
import { SimCluster } from '../../../../workbench/sim/cluster.ts'
import { findRaftLeader } from '../../../../workbench/sim/faults/targets.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'

async function startCluster(seed: number, coordinators = 3) {
  const cluster = new SimCluster({ rng: new Rng(seed), shape: { coordinators, clients: 0 } })
  expect(await cluster.begin()).toBe(true)
  await cluster.runForSeconds(0.5)
  const leader = () => findRaftLeader(cluster.view) ?? expect.fail('there is no leader')
  const managers = () => [...cluster.managers].filter(([, one]) => one.status().leads).map(([name]) => name)
  return { cluster, leader, managers }
}

// `managers()` lists the processes whose manager is active. That must be the Raft leader alone.
test.each([
  [1, 3],
  [3, 5],
])('the next leader and its manager follow within 0.3 s (seed %i, %i coordinators)', async (seed, size) => {
  const { cluster, leader, managers } = await startCluster(seed, size)
  for (let round = 0; round < 3; round++) {
    const killed = leader()
    expect(managers()).toEqual([killed])
    cluster.process(killed)?.crash()
    await cluster.runForSeconds(0.3)
    expect(managers()).toEqual([leader()])
    cluster.start(killed)
    await cluster.runForSeconds(0.5)
  }
  expect(cluster.failure).toBe(null)
})

test('a leader that freezes is replaced together with its manager, which resigns when it wakes', async () => {
  const { cluster, leader, managers } = await startCluster(4)
  const frozen = leader()
  cluster.process(frozen)?.pause()
  await cluster.runForSeconds(1.5)
  cluster.process(frozen)?.resume()
  await cluster.runForSeconds(1.5)
  expect(leader()).not.toBe(frozen)
  expect(managers()).toEqual([leader()])
  expect(cluster.failure).toBe(null)
})

test('connection resets change neither the leader nor the manager', async () => {
  const { cluster, leader, managers } = await startCluster(5)
  const first = leader()
  const terms = () => cluster.coordinators.map(({ raft }) => raft?.term)
  const before = terms()
  for (let round = 0; round < 10; round++) {
    for (const name of cluster.coordinatorNames) if (name !== first) cluster.network.break(first, name)
    await cluster.runForSeconds(0.13)
  }
  expect(terms()).toEqual(before)
  expect(managers()).toEqual([first])
})
