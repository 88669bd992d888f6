/**
 * A member of a simulated cluster returns after a crash. The other members no longer have the entries that it
 * has missed in memory, but their disks still retain those entries.
 */
import { expect, test } from 'vitest'
import { SimCluster } from '../../../workbench/sim/cluster.ts'
import { stopClientsAndRunFinalChecks } from '../../../workbench/sim/finish.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'

test.each([
  { logs: 'intact', catchUp: 'entries' },
  { logs: 'damaged', catchUp: 'snapshot' },
])(
  'if the retained logs of the others are $logs, a returning member catches up by $catchUp',
  async ({ logs, catchUp }) => {
    // A replica retains only 2 kB of entries in memory, but its server retains 16 MiB of log on the disk.
    const shape = { servers: 3, chains: 1, clients: 4, retainedBytesMax: 2_000 }
    const cluster = new SimCluster({
      rng: new Rng(1),
      shape: { ...shape, segmentBytes: 1_024, retainedLogBytesMax: 2 ** 24 },
      slotsStay: true,
    })
    expect(await cluster.begin()).toBe(true)
    await cluster.runForSeconds(1)
    const victim = cluster.members()[0] ?? expect.fail('there is no head')
    victim.crash()
    await cluster.runForSeconds(8) // the others write more than they retain in memory
    if (logs === 'damaged') for (const server of cluster.servers) server.damageRetainedLog()
    victim.boot()
    expect(await cluster.until(() => cluster.isWhole)).toBe(true)
    const replicas = cluster.servers.flatMap((server) => [...(server.replicas?.values() ?? [])])
    // `transfers` counts the snapshots that a replica has begun to send.
    const hasSentSnapshot = replicas.some(({ transfers }) => transfers > 0)
    expect(hasSentSnapshot ? 'snapshot' : 'entries').toBe(catchUp)
    // Damage in a retained log does not make a replica count as damaged.
    expect(cluster.servers.flatMap(({ damage }) => [...damage.marks()])).toEqual([])
    await stopClientsAndRunFinalChecks(cluster)
    expect(cluster.failure).toBeNull()
  },
)
