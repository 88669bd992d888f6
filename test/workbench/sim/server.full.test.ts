/**
 * Runs whole data servers in the simulator, with their real code. Unless a test says otherwise, the servers
 * n1, n2 and n3 form the chain c0.
 */
import { describe, expect, test, vi } from 'vitest'
import { asServerId } from '../../../protocol/ids.ts'
import { serverRegistrationFromJson, serverRegistrationPath } from '../../../runtime/cluster-znodes.ts'
import { SimCluster } from '../../../workbench/sim/cluster.ts'
import type { SimClusterShape } from '../../../workbench/sim/cluster-shape.ts'
import { checkKvClientHistory, stopClientsAndRunFinalChecks } from '../../../workbench/sim/finish.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'

/** A run must answer more operations than this, or it has tested too little. */
const OPERATIONS_MIN = 300

type RunOptions = { seed: number } & Partial<SimClusterShape>

async function startCluster({ seed, ...shape }: RunOptions): Promise<SimCluster> {
  const cluster = new SimCluster({ rng: new Rng(seed), shape })
  expect(await cluster.begin()).toBe(true)
  return cluster
}

async function expectWhole(cluster: SimCluster): Promise<void> {
  expect(await cluster.until(() => cluster.isWhole)).toBe(true)
}

/** Checks that no observer reported a violation, and that the clients' history passes the checker. */
async function expectNoViolation(cluster: SimCluster): Promise<void> {
  await stopClientsAndRunFinalChecks(cluster)
  checkKvClientHistory(cluster)
  expect(cluster.failure).toBeNull()
}

/** A run in which the head, the middle and the tail crash one after the other. */
async function crashEachMember(options: RunOptions): Promise<SimCluster> {
  const cluster = await startCluster(options)
  for (const position of [0, 1, 2]) {
    await cluster.runForSeconds(1)
    const victim = cluster.members()[position] ?? expect.fail('the chain is too short')
    victim.crash()
    await cluster.runForSeconds(3)
    victim.boot()
    await expectWhole(cluster)
  }
  await expectNoViolation(cluster)
  return cluster
}

describe('a chain of simulated servers', () => {
  test('serves, and every server has the newest committed entry on its disk', async () => {
    const cluster = await startCluster({ seed: 1 })
    await cluster.runForSeconds(10)
    await expectNoViolation(cluster)
    expect(cluster.history.counts.ok).toBeGreaterThan(OPERATIONS_MIN)
    const [chain] = cluster.chains
    if (chain === undefined) throw new Error('there is no chain')
    const committed = cluster.observer.chains.committed(chain)
    const newest = committed.at(committed.last)
    if (newest === null) throw new Error('nothing is committed')
    expect(newest.seq).toBeGreaterThan(100)
    for (const server of cluster.servers) {
      expect(server.replicas?.get(chain)?.log.commit.seq).toBe(newest.seq)
      expect(server.durablyHolds(chain, newest)).not.toBeNull()
      // The store is flushed later than the log, so it need not have the newest entry yet.
      expect(server.stores.get(chain)?.flushed.meta.applied.seq).toBeGreaterThan(0)
    }
  })

  test('loses nothing when the head, the middle and the tail crash', async () => {
    const cluster = await crashEachMember({ seed: 2 })
    expect(cluster.history.counts.ok).toBeGreaterThan(OPERATIONS_MIN)
  })

  test('clients without a session get unknown outcomes when members crash', async () => {
    // `plainClients` is the share of the clients that have no session, and so cannot retry a write.
    const cluster = await crashEachMember({ seed: 3, plainClients: 1 })
    expect(cluster.history.counts.unknown).toBeGreaterThan(0)
  })

  test('loses nothing through the same crashes if messages and records are encoded', async () => {
    const cluster = await crashEachMember({ seed: 4, codec: true })
    expect(cluster.history.counts.ok).toBeGreaterThan(OPERATIONS_MIN)
  })

  test('a client that crashes leaves unknown outcomes, and the history stays linearizable', async () => {
    const cluster = await startCluster({ seed: 5, clients: 2, thinkMs: [0, 1] })
    for (let i = 0; i < 20; i++) {
      await cluster.runForSeconds(0.2)
      cluster.process('client-1')?.crash()
      cluster.start('client-1')
    }
    await expectNoViolation(cluster)
    // An `info` event marks an operation whose outcome is unknown.
    expect(cluster.history.events.some((event) => event.type === 'info')).toBe(true)
  })

  test.each(['interval', 'memory'] as const)(
    'with the durability %s, loses nothing when all servers are killed but keep their page caches',
    async (durability) => {
      const cluster = await startCluster({ seed: 6, durability })
      for (const { disk } of cluster.servers) disk.keeps = 'all' // unsynced writes survive
      await cluster.runForSeconds(1)
      for (const server of cluster.servers) server.crash('kill')
      await cluster.runForSeconds(1)
      for (const server of cluster.servers) server.boot()
      await expectWhole(cluster)
      await cluster.runForSeconds(1)
      await expectNoViolation(cluster)
    },
  )

  test('comes back from a power cut of all servers with every acknowledged write', async () => {
    const cluster = await startCluster({ seed: 7, coordinators: 3 })
    await cluster.runForSeconds(2)
    for (const server of cluster.servers) server.crash('power')
    await cluster.runForSeconds(1)
    for (const server of cluster.servers) server.boot()
    await expectWhole(cluster)
    await cluster.runForSeconds(1)
    await expectNoViolation(cluster)
  })

  test('drops a server whose disk is full, and rebuilds it when it returns with a corrupt log', async () => {
    const cluster = await startCluster({ seed: 8 })
    const n2 = cluster.server('n2')
    n2.disk.full = true
    expect(await cluster.until(() => cluster.members().length === 2)).toBe(true)
    expect(n2.server?.storageError?.message).toContain('no space')

    // The server restarts with free space, but with a flipped bit in its log.
    n2.crash()
    n2.disk.full = false
    n2.flipBitOnDisk()
    n2.boot()
    // It sets the corrupt log aside, and deletes it once the chain has repaired its replica.
    expect(n2.damage.listAside().map(({ cause }) => cause)).toEqual(['log'])
    await expectWhole(cluster)
    expect(n2.server?.damage.status.repairs).toBe(1)
    expect(n2.damage.listAside()).toEqual([])
    await expectNoViolation(cluster)
  })

  test('a server that is stopped cleanly leaves within a second, and exits within another', async () => {
    const cluster = await startCluster({ seed: 9 })
    cluster.server('n1').stop()
    expect(await cluster.until(() => cluster.members().length === 2, /* seconds */ 1)).toBe(true)
    expect(await cluster.until(() => !cluster.server('n1').process.alive, /* seconds */ 1)).toBe(true)
    await expectNoViolation(cluster)
  })
})

describe('a server that is added to the cluster', () => {
  test('registers the newest epoch that it has seen, although it holds no data', async () => {
    const cluster = await startCluster({ seed: 10 })
    cluster.addServer().boot() // this is n4
    await cluster.runForSeconds(3)
    const data = cluster.coordinators[0]?.tree?.nodes.get(serverRegistrationPath('n4'))?.data
    const registration = serverRegistrationFromJson(new TextDecoder().decode(data ?? undefined))
    expect(registration?.holds).toEqual({})
    expect(registration?.seen).toEqual({ c0: cluster.config('c0')?.epoch })
  })

  test('is looked up when it sends a message, and can join, although it was never announced', async () => {
    const cluster = await startCluster({ seed: 11 })
    // The three old servers miss the announcement of n4.
    const spies = cluster.servers.map(
      ({ server }) => server && vi.spyOn(server, 'learnServer').mockImplementation(() => {}),
    )
    cluster.addServer().boot()
    await cluster.runForSeconds(3)
    for (const spy of spies) spy?.mockRestore()
    const serversThatKnowN4 = cluster.servers.filter(({ server }) => server?.view.knows(asServerId('n4')))
    expect(serversThatKnowN4.map(({ name }) => name)).toEqual(['n4'])
    cluster.operator.scale(4) // the chain is to have four members, so n4 must join
    expect(await cluster.until(() => cluster.members().length === 4, /* seconds */ 10)).toBe(true)
    await expectNoViolation(cluster)
  })
})
