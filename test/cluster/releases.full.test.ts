/** Opens the directories and backups of earlier releases, and compares every key. */
import { readFileSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { pino } from 'pino'
import { describe, expect, test } from 'vitest'
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { coordinator } from '../../client/coordinator/client.ts'
import { type Client, connect } from '../../client/index.ts'
import { readClusterOptions } from '../../coordinator/manager-process/cluster-znode.ts'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../protocol/versions.ts'
import { CLUSTER_ZNODE_PATHS } from '../../runtime/cluster-znodes.ts'
import { packageVersion } from '../../runtime/package-version.ts'
import { startDevStore } from '../../server/node/local/dev-store.ts'
import { type LocalCluster, prepareLocalCluster } from '../../server/node/local/local-cluster.ts'
import { NODE_PORT_OPTION_NAMES } from '../../server/node/node-directory.ts'
import { findFreePorts } from '../../server/node/process/free-ports.ts'
import { withTemporarySession } from '../../server/node/sessions.ts'
import { DIRECTORY_FORMAT_VERSION } from '../../storage/directory/directory-format.ts'
import { catenary } from '../cli/run-catenary.ts'
import { builtEntry, checkLogs, until, withCluster } from '../support/cluster.ts'
import {
  addressOf,
  clientOf,
  closeAfterTest,
  command,
  move,
  node,
  REDUNDANT,
  root,
  sessionAt,
  tokenOf,
  useNodes,
} from '../support/nodes.ts'
import { type Contents, filesIn, RELEASES, THREE_NODES, unpack } from '../support/recordings.ts'

/** The recordings of formats 1 to 3, on which this build does not start. Never add a later one. */
const REFUSED = RELEASES.filter((release) => /^0\.[12]\./.test(release))
const READABLE = RELEASES.filter((release) => !REFUSED.includes(release))
/** The cluster that record.mjs runs. */
const SHAPE = { coordinators: 1, servers: 1, chains: 2, replication: 1, sessionTimeoutMs: 1000 }
const refusalOf = (directory: string) =>
  `Nothing was changed. Run \`catenary backup take all.backup --directory ${directory}\``
const logger = pino({ level: 'silent' })

/**
 * Runs a test with this version's processes on the directories of a release. The processes are not started
 * yet.
 */
async function withDirectories(
  release: string,
  run: (cluster: LocalCluster, contents: Contents) => Promise<void>,
) {
  const { directory, contents } = unpack(release)
  const cluster = await prepareLocalCluster({ directory, entry: builtEntry(), ...SHAPE })
  await run(cluster, contents).finally(() => cluster.kill())
}

/** Runs `catenary dev` in this process. */
async function withDevStore(options, run) {
  const { host, ports, stop } = await startDevStore({ ...options, logger })
  const servers = [`${host}:${ports.native}`]
  const coordinatorAddress = `${host}:${ports.coordinator}`
  const [client, tree] = [await connect({ servers }), coordinator({ servers: coordinatorAddress })]
  try {
    await run({
      client,
      tree,
      env: { CATENARY_SERVERS: servers[0], CATENARY_COORDINATOR: coordinatorAddress },
    })
  } finally {
    await Promise.all([client.close(), tree.close()])
    await stop()
  }
}

const backUp = (file: string, directories: readonly string[]) =>
  catenary(['backup', 'take', file, ...directories.flatMap((directory) => ['--directory', directory])])

const text = (bytes: Uint8Array) => Buffer.from(bytes).toString('latin1')

async function contentsOf(cluster: LocalCluster): Promise<Contents> {
  const client = await connect({ servers: cluster.clientServers })
  const tree = coordinator({ servers: cluster.coordinatorAddresses })
  return readContents(client, tree).finally(() => Promise.all([client.close(), tree.close()]))
}

async function readContents(client: Client, tree: CoordinatorClient): Promise<Contents> {
  const contents: Contents = { strings: {}, hashes: {}, collections: {}, znodes: {} }
  for await (const { keyBytes, type, value, expiresAt } of client.scan()) {
    const key = text(keyBytes)
    const expiry = expiresAt && { expiresAt: expiresAt.getTime() }
    if (type === 'string') contents.strings[key] = { value: text(value), ...expiry }
    else if (type === 'hash') {
      const fields = await client.hash(keyBytes).getAll()
      contents.hashes[key] = Object.fromEntries(Array.from(fields, ([name, field]) => [name, text(field)]))
    } else contents.collections[key] = { type, members: await readMembers(client, keyBytes, type), ...expiry }
  }
  // The recordings leave out the znodes of the cluster itself, and those of ZooKeeper.
  for (const name of await tree.getChildren('/'))
    if (name !== 'catenary' && name !== 'zookeeper')
      contents.znodes[`/${name}`] = text((await tree.getData(`/${name}`)).data)
  return contents
}

/** Returns the members of a collection as they are recorded: a list in its order, and the others sorted. */
async function readMembers(
  client: Client,
  key: Uint8Array,
  type: 'set' | 'zset' | 'list',
): Promise<string[]> {
  const members: string[] = []
  for await (const { field, value } of client.members(key, type)) {
    if (type === 'set') members.push(field)
    else if (type === 'zset') members.push(`${text(value)} ${field}`)
    else members.push(text(value))
  }
  return type === 'list' ? members : members.sort()
}

test('the version of this package has a recording that is not refused', () =>
  expect(READABLE).toContain(packageVersion()))

test.each(READABLE)('the directories of %s are read correctly', (release) =>
  withDirectories(release, async (cluster, contents) => {
    for (const process of cluster.processes) process.start()
    await cluster.untilWhole()
    expect(await contentsOf(cluster)).toEqual(contents)
    checkLogs(cluster)
  }),
)

test('`catenary dev` starts on the oldest format, and finishes its upgrade', async () => {
  const { directory, contents } = unpack('0.3.0')
  await withDevStore({ directory }, async ({ client, tree }) => {
    expect(await readContents(client, tree)).toEqual(contents)
    expect((await readClusterOptions(tree))?.options?.protocolVersion).toBe(
      SUPPORTED_PROTOCOL_VERSIONS.newest,
    )
  })
})

describe('catenary node', () => {
  useNodes()

  /** Gives nodes free ports, because other programs may use the recorded ones. */
  async function moveToFreePorts(names: readonly string[]): Promise<void> {
    const free = await findFreePorts(names.length * NODE_PORT_OPTION_NAMES.length)
    const ports = names.map(() =>
      Object.fromEntries(NODE_PORT_OPTION_NAMES.map((name) => [name, free.pop()])),
    )
    const nodes = ports.map((one, i) => `n${i + 1}=127.0.0.1:${one['peer-port']}:${one['coordinator-port']}`)
    for (const moved of names.map((name, i) => move(name, { ...ports[i], nodes: nodes.join() })))
      expect(await moved.status, moved.output).toBe(0)
  }

  test.each(THREE_NODES)('starts on %s, with its users, and finishes the upgrade', async (recording) => {
    const names = ['a', 'b', 'c']
    const { directory, users, inFlight, expectContents } = unpack(recording)
    expect(inFlight, 'the nodes were killed under load').not.toEqual({})
    for (const name of names) renameSync(join(directory, name), join(root, name))
    await moveToFreePorts(names)
    for (const run of names.map((name) => node(name))) await run.says(REDUNDANT)
    const client = await clientOf(names)
    expectContents(await withTemporarySession(sessionAt('a'), (tree) => readContents(client, tree)))

    expect(Object.keys(users)).toEqual(['first', 'second'])
    for (const [user, password] of Object.entries(users)) {
      const own = await connect({ servers: names.map(addressOf), user, password, tls: {} })
      closeAfterTest(own)
      expect((await own.get(`${user}/0`))?.text()).toBe('value 0')
      await expect(own.get('overwritten')).rejects.toMatchObject({ code: 'FORBIDDEN' })
    }

    for (const name of names)
      for (const file of ['node.json', 'server/identity.json', 'coordinator/identity.json'])
        expect(JSON.parse(readFileSync(join(root, name, file), 'utf8')).format).toBe(DIRECTORY_FORMAT_VERSION)
    await client.put('before the upgrade is finished', 'written')
    for (const words of ['upgrade finish', 'scrub'])
      expect(await command(words, names), words).toMatchObject({ status: 0 })
    expect((await client.get('before the upgrade is finished'))?.text()).toBe('written')
  })

  test.each(READABLE)('starts on the directory of %s', async (release) => {
    const { directory, contents } = unpack(release)
    // The helpers of nodes.ts call a node after its directory, and expect the first one in `a`.
    renameSync(join(directory, 'node'), join(root, 'a'))
    await moveToFreePorts(['a'])
    const first = node('a')
    await first.says('is ready')
    const client = await clientOf(['a'])
    expect(await withTemporarySession(sessionAt('a'), (tree) => readContents(client, tree))).toEqual(contents)

    // A join takes long, so only the oldest and the newest format get one.
    if (release !== READABLE[0] && release !== READABLE.at(-1)) return
    const token = await tokenOf('a')
    for (const name of ['b', 'c']) await node(name, { join: token }).says('is ready')
    await first.says(REDUNDANT)
  })
})

test.each(REFUSED)('the directories of %s are refused and left untouched', (release) =>
  withDirectories(release, async (cluster) => {
    const files = () => cluster.processes.map(({ name }) => filesIn(cluster.dataDirectory(name)))
    const before = files()
    for (const filesOfProcess of before) expect(filesOfProcess).not.toEqual([])
    for (const process of cluster.processes) process.start()
    for (const process of cluster.processes) {
      await until(`${process.name} has ended`, () => !process.isRunning)
      expect(await process.exited).toBe(1)
      expect(process.output).toContain(refusalOf(cluster.dataDirectory(process.name)))
    }
    // The offline recovery of a coordinator must refuse the directory, too.
    const ownFlags = ['--id', 'coordinator-1', '--data', cluster.dataDirectory('coordinator-1')]
    const recovery = await catenary(['coordinator', 'recover', '--force-new-cluster', ...ownFlags])
    expect(recovery.stderr).toContain(refusalOf(cluster.dataDirectory('coordinator-1')))
    // `catenary dev` names its whole folder.
    const { directory } = cluster.options
    await expect(startDevStore({ directory, logger })).rejects.toThrow(refusalOf(directory))
    expect(files()).toEqual(before)
  }),
)

// This test runs some forty commands, which can take minutes on a busy machine.
test(
  'the backup of every release is restored, and so is a backup that is taken from its directories',
  { timeout: 900_000 },
  () =>
    withCluster({ ...SHAPE, chains: 1 }, async ({ cluster, connect, coordinator }) => {
      const [client, tree] = [await connect(), coordinator()]
      const env = {
        CATENARY_SERVERS: cluster.clientServers.join(','),
        CATENARY_COORDINATOR: cluster.coordinatorAddresses.join(','),
      }
      for (const recording of [...RELEASES, ...THREE_NODES]) {
        const { directory, contents, expectContents } = unpack(recording)
        const hasNodes = THREE_NODES.includes(recording)
        const taken = join(cluster.options.directory, 'taken.backup')
        const before = filesIn(directory)
        const parts = hasNodes ? ['a', 'b', 'c'] : ['.']
        const ended = await backUp(
          taken,
          parts.map((part) => join(directory, part)),
        )
        expect(ended, recording).toMatchObject({ status: 0, stderr: '' })
        expect(filesIn(directory)).toEqual(before)

        for (const file of hasNodes ? [taken] : [taken, join(directory, 'all.backup')]) {
          const restored = await catenary(['restore', file], { env })
          expect(restored.status, restored.stderr).toBe(0)
          expectContents(await readContents(client, tree))
          // Empty the cluster for the next restore.
          const items = await Array.fromAsync(client.scan())
          await Promise.all(items.map(({ keyBytes }) => client.delete(keyBytes)))
          for (const path of Object.keys(contents.znodes)) await tree.delete(path)
        }
        if (hasNodes) expect(await tree.getChildren(CLUSTER_ZNODE_PATHS.users)).toContain('second')
        rmSync(taken)
      }
    }),
)

test('a backup from directories takes a last member, and not one that has left its chain', async () => {
  const scratch = unpack('0.1.0').directory
  const [directory, file] = [join(scratch, 'dev'), join(scratch, 'taken.backup')]
  await withDevStore({ directory, replicas: 2 }, ({ client }) => client.put('key', 'old'))
  let member = ''
  await withDevStore({ directory, replicas: 1 }, async ({ client, tree }) => {
    const members = async () =>
      JSON.parse(text((await tree.getData(`${CLUSTER_ZNODE_PATHS.chains}/c0`)).data)).members
    await expect.poll(members).toHaveLength(1)
    await client.put('key', 'new')
    member = (await members())[0].server
  })

  const former = join(directory, member === 'n1' ? 'n2' : 'n1')
  const refused = await backUp(file, [former, join(directory, 'coordinator-1')])
  expect(refused).toMatchObject({
    status: 1,
    stderr: expect.stringMatching(/may be missing|no complete copy/),
  })
  expect(await backUp(file, [former, directory])).toMatchObject({ status: 0 })
  await withDevStore({ directory: join(scratch, 'restored') }, async ({ client, env }) => {
    expect(await catenary(['restore', file], { env })).toMatchObject({ status: 0 })
    expect((await client.get('key'))?.text()).toBe('new')
  })
})

test('restore --tree brings back none of the orders that the old cluster had', () =>
  withCluster({ ...SHAPE, chains: 1 }, async ({ cluster, coordinator }) => {
    const tree = coordinator()
    const env = { CATENARY_COORDINATOR: cluster.coordinatorAddresses.join(',') }
    const file = join(cluster.options.directory, 'orders.backup')
    // Create znodes at the paths where operators store orders for the chain manager. The manager cannot carry
    // out these orders, so it does not delete them, and they still exist at the backup.
    const orders = [
      `${CLUSTER_ZNODE_PATHS.slotOrders}/move-1`,
      `${CLUSTER_ZNODE_PATHS.drain}/n2`,
      `${CLUSTER_ZNODE_PATHS.orders}/later`,
    ]
    for (const path of [...orders, '/application']) await tree.ensurePath(path)
    expect((await catenary(['backup', 'take', file], { env })).status).toBe(0)
    for (const path of [...orders, '/application']) await tree.delete(path)
    expect((await catenary(['restore', file, '--tree'], { env })).status).toBe(0)
    // An ordinary znode of the same backup is restored.
    expect(await tree.exists('/application')).not.toBeNull()
    for (const path of orders) expect(await tree.exists(path), path).toBeNull()
  }))
