/** Tests that store files shrink after deletions, both through `catenary compact` and automatically. */
import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import type { Client } from '../../client/index.ts'
import { CLUSTER_ZNODE_PATHS } from '../../runtime/cluster-znodes.ts'
import { compactionLockPath } from '../../runtime/compaction-znodes.ts'
import { catenary, type Ended, startCatenary } from '../cli/run-catenary.ts'
import { STORY_TIMEOUT_MS, type TestCluster, until, withCluster } from '../support/cluster.ts'
import { ClusterLoad } from '../support/cluster-load.ts'
import { startNatsServer } from '../support/nats-server.ts'

const MIB = 1024 * 1024
/** The values take 40 MB. A quarter survives the deletions. */
const KEY_COUNT = 400
const VALUE = 'v'.repeat(100_000)
/** A compacted file has the remaining 10 MB, and some overhead. */
const COMPACTED_BYTES_MAX = 16 * MIB
/** A generated secret has 43 characters. */
const SECRET = 's'.repeat(43)
const OPTIONS = { timeout: STORY_TIMEOUT_MS }

const run = ({ cluster }: TestCluster, ...words: string[]): Promise<Ended> =>
  catenary(words, {
    env: {
      CATENARY_COORDINATOR: cluster.coordinatorAddresses.join(),
      CATENARY_SERVERS: cluster.clientServers.join(),
    },
  })

/** Returns the status of a chain's store file at each server that answers. */
async function filesOf(client: Client, chain = 'c0') {
  const replicas = (await client.status()).flatMap(({ status }) => status?.replicas ?? [])
  return replicas.flatMap((replica) => (replica.chain === chain ? (replica.file ?? []) : []))
}

/** Calls `work` with the number of each key, twenty at a time. */
async function forEachKey(work: (i: number) => unknown): Promise<void> {
  for (let i = 0; i < KEY_COUNT; i += 20) await Promise.all(Array.from({ length: 20 }, (_, n) => work(i + n)))
}

/** Writes all keys, and waits until every server has them in its store files. */
async function fill(client: Client): Promise<void> {
  await forEachKey((i) => client.put(`large:${i}`, VALUE))
  await until('the files have the data', async () =>
    (await client.status()).every(({ status }) =>
      status?.replicas.every((one) => one.storeBacklogBytes === 0),
    ),
  )
}

/** Deletes three of four keys. */
async function deleteMostKeys(client: Client): Promise<void> {
  await forEachKey((i) => i % 4 !== 0 && client.delete(`large:${i}`))
}

/** Checks the values of the keys that `deleteMostKeys` leaves. */
async function expectEveryFourthKey(client: Client): Promise<void> {
  for (let i = 0; i < KEY_COUNT; i += 4)
    expect((await client.get(`large:${i}`))?.text() === VALUE, `large:${i} is intact`).toBe(true)
}

/** Takes the compaction lock of c0 in the name of a server n9, which does not exist. */
async function holdLock(tree: CoordinatorClient): Promise<void> {
  await tree.ensurePath(CLUSTER_ZNODE_PATHS.compactionLocks)
  await tree.create(compactionLockPath('c0'), 'n9', { ephemeral: true })
}

/** Lists the orders: the znodes with which the command asks a server to compact, and the server answers. */
const listOrders = (tree: CoordinatorClient) =>
  tree.getChildren(CLUSTER_ZNODE_PATHS.compactionOrders).catch(() => [])

test('`catenary compact` shrinks each member under load, and waits for the lock of the chain', OPTIONS, () =>
  withCluster({ coordinators: 1 }, async (testCluster) => {
    const [client, tree] = [await testCluster.connect(), testCluster.coordinator()]
    expect((await run(testCluster, 'settings', '--auto-compact', 'off')).stdout).toMatch(
      /auto-compact +│ off/,
    )
    await fill(client)
    await deleteMostKeys(client)
    await until('most of each file is free', async () =>
      (await filesOf(client)).every((file) => file.freeShare > 0.7),
    )
    // The status table shows the size of a file, and that about three quarters of it are free.
    expect((await run(testCluster, 'status')).stdout).toMatch(/│ \d\d\.\d MiB │ 7\d % │/)
    const epoch = (await testCluster.cluster.chain())?.epoch
    const load = await ClusterLoad.start(testCluster, { timeoutMs: 60_000 })

    // While the lock is held, the first server reports that it waits for it.
    await holdLock(tree)
    const compacting = run(testCluster, 'compact', '--json')
    await until('a server waits', async () => {
      const [order] = await listOrders(tree)
      if (order === undefined) return false
      const { data } = await tree.getData(`${CLUSTER_ZNODE_PATHS.compactionOrders}/${order}`)
      return Buffer.from(data).includes('n9 is compacting its store of c0')
    })

    // Once the lock is free, all three members compact.
    await tree.delete(compactionLockPath('c0'))
    const { status, stdout, stderr } = await compacting
    expect(status, stderr).toBe(0)
    expect(JSON.parse(stdout).stores).toMatchObject(new Array(3).fill({ chain: 'c0', state: 'done' }))
    const files = await filesOf(client)
    expect(files).toHaveLength(3)
    for (const file of files) expect(file.bytes).toBeLessThan(COMPACTED_BYTES_MAX)

    // No write was lost, and no member has left the chain.
    await load.progress()
    await load.stop()
    await load.verify()
    await expectEveryFourthKey(client)
    expect((await testCluster.cluster.chain())?.epoch).toBe(epoch)
  }),
)

test('a compaction needs the secret, and a lone server survives kill -9 during one', OPTIONS, () =>
  withCluster({ coordinators: 1, servers: 1, replication: 1, secret: SECRET }, async (testCluster) => {
    const { cluster } = testCluster
    const client = await testCluster.connect()
    const secretFlags = ['--secret-file', join(cluster.options.directory, 'cluster.secret')]
    const directory = join(cluster.dataDirectory('n1'), 'chains', 'c0')
    await fill(client)
    expect(await run(testCluster, 'compact')).toMatchObject({
      status: 1,
      stderr: expect.stringContaining('--secret-file'),
    })

    // The server is killed while it copies its store. It removes the partial copy when it returns.
    const compacting = run(testCluster, 'compact', ...secretFlags)
    await until('the copy has begun', () => existsSync(join(directory, 'compacting')))
    await cluster.process('n1').kill()
    cluster.process('n1').start()
    expect(await compacting).toMatchObject({ status: 1, stderr: expect.stringContaining('n1 has stopped') })
    await cluster.untilWhole()
    const filesOfStore = 'data.mdb,lock.mdb'
    await until('no copy is left', () => readdirSync(directory).sort().join() === filesOfStore)
    expect((await run(testCluster, 'compact', ...secretFlags)).stdout).toContain('1 of 1 stores compacted')
    await expectEveryFourthKey(client)
  }),
)

test('Ctrl-C ends a waiting `catenary compact`, even if the coordinators do not answer', OPTIONS, () =>
  withCluster({ coordinators: 1, servers: 1, replication: 1 }, async (testCluster) => {
    const { cluster } = testCluster
    const tree = testCluster.coordinator()
    await holdLock(tree)
    const compacting = startCatenary(['compact', '--coordinator', cluster.coordinatorAddresses.join()])
    await until('there is an order', async () => (await listOrders(tree)).length > 0)
    const coordinator = cluster.process('coordinator-1')
    coordinator.signal('SIGSTOP')
    compacting.interrupt()
    const ended = await compacting.ended.finally(() => coordinator.signal('SIGCONT'))
    // A program that SIGINT has ended has the status 130.
    expect(ended).toMatchObject({ status: 130, stderr: expect.stringMatching(/keeps its file\n$/) })
  }),
)

async function expectAutomaticCompaction(testCluster: TestCluster): Promise<void> {
  const client = await testCluster.connect()
  await fill(client)
  await deleteMostKeys(client)
  await until('all three members have compacted', async () => {
    const files = await filesOf(client)
    return (
      files.filter(({ compactions, bytes }) => compactions > 0 && bytes < COMPACTED_BYTES_MAX).length === 3
    )
  })
  await expectEveryFourthKey(client)
}

test('the members of a Raft group compact by themselves', OPTIONS, () =>
  withCluster({ coordinators: 1, protocol: 'raft' }, expectAutomaticCompaction),
)

test('the members of a chain compact by themselves, over NATS', OPTIONS, async () => {
  const broker = await startNatsServer()
  await withCluster({ coordinators: 1, transport: broker.url }, expectAutomaticCompaction).finally(() =>
    broker.dispose(),
  )
})

test('a store shrinks by itself after all its slots have moved away', OPTIONS, () =>
  withCluster({ coordinators: 1, servers: 1, replication: 1, chains: 2 }, async (testCluster) => {
    const client = await testCluster.connect()
    await fill(client)
    // The chain c0 has the slots 0 to 8191, and so about half of the 40 MB.
    const bytesOfC0 = async () => (await filesOf(client, 'c0'))[0]?.bytes
    expect(await bytesOfC0()).toBeGreaterThan(17 * MIB)
    expect((await run(testCluster, 'slots', 'move', '0-8191', '--to', 'c1', '--wait')).status).toBe(0)
    await until('c0 is small', async () => ((await bytesOfC0()) ?? Infinity) < MIB)
    await expectEveryFourthKey(client)
  }),
)
