import { describe, expect, test, vi } from 'vitest'
import { asServerId } from '../../../protocol/ids.ts'
import { serverRegistrationFromJson, serverRegistrationPath } from '../../../runtime/cluster-znodes.ts'
import { SimCluster } from '../../../workbench/sim/cluster.ts'
import type { SimClusterShape } from '../../../workbench/sim/cluster-shape.ts'
import { checkKvClientHistory, stopClientsAndRunFinalChecks } from '../../../workbench/sim/finish.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'

/** A run must answer more operations than this, or it has tested too little. */
const OPERATIONS_MIN = 300

async function startCluster(seed: number, shape: Partial<SimClusterShape> = {}): Promise<SimCluster> {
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
async function crashEachMember(seed: number, shape: Partial<SimClusterShape> = {}): Promise<SimCluster> {
  const cluster = await startCluster(seed, shape)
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
    const cluster = await startCluster(1)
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
      expect(server.stores.get(chain)?.flushed.meta.applied.seq).toBeGreaterThan(0)
    }
  })

  test('loses nothing when the head, the middle and the tail crash', async () => {
    const cluster = await crashEachMember(2)
    expect(cluster.history.counts.ok).toBeGreaterThan(OPERATIONS_MIN)
  })

  test('a client without a session gets unknown outcomes when members crash', async () => {
    const cluster = await crashEachMember(3, { plainClients: 1 })
    expect(cluster.history.counts.unknown).toBeGreaterThan(0)
  })

  test('loses nothing through the same crashes if messages and records are encoded', async () => {
    const cluster = await crashEachMember(4, { codec: true })
    expect(cluster.history.counts.ok).toBeGreaterThan(OPERATIONS_MIN)
  })

  test('a client that crashes leaves its operations open, and the history stays linearizable', async () => {
    const cluster = await startCluster(5, { clients: 2, thinkMs: [0, 1] })
    for (let i = 0; i < 20; i++) {
      await cluster.runForSeconds(0.2)
      cluster.clients[0]?.process.crash()
      cluster.start('client-1')
    }
    await expectNoViolation(cluster)
    expect(cluster.history.events.some((event) => event.type === 'info')).toBe(true)
  })

  test.each(['interval', 'memory'] as const)(
    'with the durability %s, loses nothing when all servers are killed but keep their page caches',
    async (durability) => {
      const cluster = await startCluster(6, { durability })
      for (const { disk } of cluster.servers) disk.keeps = 'all'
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
    const cluster = await startCluster(7, { coordinators: 3 })
    await cluster.runForSeconds(2)
    for (const server of cluster.servers) server.crash('power')
    await cluster.runForSeconds(1)
    for (const server of cluster.servers) server.boot()
    await expectWhole(cluster)
    await cluster.runForSeconds(1)
    await expectNoViolation(cluster)
  })

  test('drops a server whose disk is full, and rebuilds one whose log is corrupt', async () => {
    const cluster = await startCluster(8)
    const n2 = cluster.server('n2')
    n2.disk.full = true
    expect(await cluster.until(() => cluster.members().length === 2)).toBe(true)
    expect(n2.server?.storageError?.message).toContain('no space')

    // The server restarts with free space, but with a flipped bit in its log.
    n2.crash()
    n2.disk.full = false
    n2.flipBitOnDisk()
    n2.boot()
    expect(n2.damage.listAside().map(({ cause }) => cause)).toEqual(['log'])
    await expectWhole(cluster)
    expect(n2.server?.damage.status.repairs).toBe(1)
    expect(n2.damage.listAside()).toEqual([])
    await expectNoViolation(cluster)
  })

  test('lets a server that is stopped cleanly leave the chain within a second', async () => {
    const cluster = await startCluster(9)
    cluster.server('n1').stop()
    expect(await cluster.until(() => cluster.members().length === 2, 1)).toBe(true)
    expect(await cluster.until(() => !cluster.server('n1').process.alive, 1)).toBe(true)
    await expectNoViolation(cluster)
  })
})

describe('a server that is added to the cluster', () => {
  test('registers the newest epoch that it has seen, although it holds no data', async () => {
    const cluster = await startCluster(10)
    cluster.addServer().boot()
    await cluster.runForSeconds(3)
    const data = cluster.coordinators[0]?.tree?.nodes.get(serverRegistrationPath('n4'))?.data
    const registration = serverRegistrationFromJson(new TextDecoder().decode(data ?? undefined))
    expect(registration?.holds).toEqual({})
    expect(registration?.seen).toEqual({ c0: cluster.config('c0')?.epoch })
  })

  test('is looked up when it sends a message, and can join, although it was never announced', async () => {
    const cluster = await startCluster(11)
    // The three old servers miss the announcement of n4.
    const spies = cluster.servers.map(
      ({ server }) => server && vi.spyOn(server, 'learnServer').mockImplementation(() => {}),
    )
    cluster.addServer().boot()
    await cluster.runForSeconds(3)
    for (const spy of spies) spy?.mockRestore()
    const serversThatKnowN4 = cluster.servers.filter(({ server }) => server?.view.knows(asServerId('n4')))
    expect(serversThatKnowN4.map(({ name }) => name)).toEqual(['n4'])
    cluster.operator.scale(4)
    expect(await cluster.until(() => cluster.members().length === 4, 10)).toBe(true)
    await expectNoViolation(cluster)
  })
})
