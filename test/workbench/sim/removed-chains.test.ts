import { expect, test } from 'vitest'
import { SimCluster } from '../../../workbench/sim/cluster.ts'
import { createClusterFaults } from '../../../workbench/sim/cluster-faults.ts'
import { checkKvClientHistory, stopClientsAndRunFinalChecks } from '../../../workbench/sim/finish.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'

/** Starts the servers n1, n2 and n3. Each is a member of both chains, c0 and c1. */
async function startCluster() {
  const cluster = new SimCluster({
    rng: new Rng(1),
    shape: { chains: 2, clients: 2, thinkMs: [100, 400] },
    slotsStay: false,
  })
  expect(await cluster.begin()).toBe(true)
  /** Waits until exactly these chains exist, and no slots move. */
  const untilChains = async (...names: string[]) =>
    expect(
      await cluster.until(() => cluster.chains.join() === names.join() && cluster.areSlotMovesDone),
    ).toBe(true)
  const finishAndCheck = async () => {
    await stopClientsAndRunFinalChecks(cluster)
    checkKvClientHistory(cluster)
    expect(cluster.failure).toBeNull()
  }
  return { cluster, untilChains, finishAndCheck }
}

test('a removed chain leaves no store, even at an absent server, and its name is not reused', async () => {
  const { cluster, untilChains, finishAndCheck } = await startCluster()
  await cluster.runForSeconds(1)
  cluster.server('n3').crash()
  cluster.operator.scaleChains(1) // this removes c1
  await untilChains('c0')
  expect(cluster.server('n3').stores.size, 'n3 was away, so it still has the store of c1').toBe(2)

  cluster.start('n3')
  expect(await cluster.until(() => cluster.isWhole)).toBe(true)
  // The log of n3 still has records of c1. Another restart must not bring the store back.
  cluster.server('n3').crash()
  cluster.start('n3')
  for (const { name, stores } of cluster.servers) expect([...stores.keys()], name).toEqual(['c0'])

  // The next new chain is not called c1 again.
  cluster.operator.scaleChains(2)
  await untilChains('c0', 'c2')
  await finishAndCheck()
})

test('restored coordinators learn which chains were removed and added since their backup', async () => {
  const { cluster, untilChains, finishAndCheck } = await startCluster()
  const restoreCoordinators = createClusterFaults(cluster).backUpCoordinators()
  cluster.operator.scaleChains(1)
  await untilChains('c0')
  cluster.operator.scaleChains(2)
  await untilChains('c0', 'c2')
  await cluster.runForSeconds(1)

  cluster.process('coordinator-1')?.crash()
  restoreCoordinators()
  cluster.start('coordinator-1')
  // At first, the coordinator knows only its backup. It then recovers the chains from the data servers.
  expect(cluster.chains).toEqual(['c0', 'c1'])
  await untilChains('c0', 'c2')
  await finishAndCheck()
})
