/**
 * A member of a simulated cluster returns after its neighbours have dropped what it has missed from their
 * logs.
 */
import { expect, test } from 'vitest'
import { SimCluster } from '../../../workbench/sim/cluster.ts'
import { stopClientsAndRunFinalChecks } from '../../../workbench/sim/finish.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'

test.each(['sound', 'damaged'])(
  'a returning member gets a snapshot only if the retained logs of the others are damaged: %s',
  async (state) => {
    const shape = { servers: 3, chains: 1, clients: 4, retainedBytesMax: 2_000 }
    const cluster = new SimCluster({
      rng: new Rng(1),
      shape: { ...shape, segmentBytes: 1_024, retainedLogBytesMax: 2 ** 24 },
      slotsStay: true,
    })
    expect(await cluster.begin()).toBe(true)
    await cluster.runForSeconds(1)
    const victim = cluster.members()[0]
    victim?.crash()
    await cluster.runForSeconds(8)
    if (state === 'damaged') for (const server of cluster.servers) server.damageRetainedLog()
    victim?.boot()
    expect(await cluster.until(() => cluster.isWhole)).toBe(true)
    const replicas = cluster.servers.flatMap((server) => [...(server.replicas?.values() ?? [])])
    expect(replicas.some(({ transfers }) => transfers > 0)).toBe(state === 'damaged')
    expect(cluster.servers.flatMap(({ damage }) => [...damage.marks()])).toEqual([])
    await stopClientsAndRunFinalChecks(cluster)
    expect(cluster.failure).toBeNull()
  },
)
