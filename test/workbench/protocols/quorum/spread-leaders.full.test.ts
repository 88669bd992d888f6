import { expect, test } from 'vitest'
import { SimCluster } from '../../../../workbench/sim/cluster.ts'
import { FAULT_FREE_ENVIRONMENT } from '../../../../workbench/sim/cluster-shape.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'

const WAIT_SECONDS_MAX = 10

test.each(['raft', 'raft-lease', 'raft-quorum-leases'] as const)(
  '%s: each of five servers leads one of five groups, also after a restart',
  async (replication) => {
    const cluster = new SimCluster({
      rng: new Rng(1),
      shape: { replication, servers: 5, replicationFactor: 5, chains: 5, clients: 0 },
      environment: FAULT_FREE_ENVIRONMENT,
    })
    // A Raft group appears as a chain whose first member is its leader.
    const leaders = () => new Set(cluster.chains.map((chain) => cluster.members(chain)[0]?.name))
    const isSpread = () => cluster.isWhole && leaders().size === 5
    cluster.boot()
    expect(await cluster.until(isSpread, WAIT_SECONDS_MAX)).toBe(true)
    cluster.server('n2').crash()
    await cluster.runForSeconds(5)
    expect(leaders()).not.toContain('n2')
    cluster.server('n2').boot()
    expect(await cluster.until(isSpread, WAIT_SECONDS_MAX)).toBe(true)
    expect(cluster.failure).toBeNull()
  },
)
