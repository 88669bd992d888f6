/** Opens the directories and backups of earlier releases. test/releases/record.mjs has recorded them. */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, test } from 'vitest'
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { coordinator } from '../../client/coordinator/client.ts'
import { type Client, connect } from '../../client/index.ts'
import { CLUSTER_ZNODE_PATHS } from '../../runtime/cluster-znodes.ts'
import { packageVersion } from '../../runtime/package-version.ts'
import { type LocalCluster, prepareLocalCluster } from '../../server/node/local/local-cluster.ts'
import { NODE_PORT_OPTION_NAMES } from '../../server/node/node-directory.ts'
import { findFreePorts } from '../../server/node/process/free-ports.ts'
import { withTemporarySession } from '../../server/node/sessions.ts'
import { catenary } from '../cli/run-catenary.ts'
import { builtEntry, checkLogs, until, withCluster } from '../support/cluster.ts'
import { clientOf, move, node, REDUNDANT, root, sessionAt, tokenOf, useNodes } from '../support/nodes.ts'

/** The data of a recorded cluster. Each character of a key or value is one byte. */
interface Contents {
  readonly strings: Record<string, { value: string; expiresAt?: number }>
  readonly hashes: Record<string, Record<string, string>>
  /** The sets, sorted sets and lists. A member of a sorted set is its score, a space, and its name. */
  readonly collections: Record<string, { type: string; members: string[]; expiresAt?: number }>
  readonly znodes: Record<string, string>
}

const FOLDER = join(import.meta.dirname, '..', 'releases')
const RELEASES = readdirSync(FOLDER).flatMap((file) => /^(.*)\.tar\.gz$/.exec(file)?.[1] ?? [])
/**
 * The recordings whose directories this build refuses. A release must start on the directories of the one
 * just before it (CHANGELOG.md), so the newest release may never be added here.
 */
const REFUSED = ['0.1.0', '0.2.0', '0.2.0-8099c27b']
const READABLE = RELEASES.filter((release) => !REFUSED.includes(release))
/** The cluster that record.mjs runs. */
const SHAPE = { coordinators: 1, servers: 1, chains: 2, replication: 1, sessionTimeoutMs: 1000 }
const REFUSAL = /has format \d+\b.*Nothing was changed\..*catenary backup.*catenary restore/s

const scratch = mkdtempSync(join(tmpdir(), 'catenary-releases-'))
afterAll(() => rmSync(scratch, { recursive: true }))

function unpack(release: string): { directory: string; contents: Contents } {
  const directory = mkdtempSync(join(scratch, release))
  execFileSync('tar', ['-xzf', join(FOLDER, `${release}.tar.gz`), '-C', directory])
  const contents = JSON.parse(readFileSync(join(directory, 'contents.json'), 'utf8'))
  expect(Object.keys(contents.strings), `the strings of ${release}`).not.toEqual([])
  // The oldest recordings have no collections.
  return { directory, contents: { collections: {}, ...contents } }
}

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

/** Returns the path and the content of every file below a directory. */
const filesIn = (directory: string) =>
  readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((file) => file.isFile())
    .map((file) => join(file.parentPath, file.name))
    .map((path) => [path, readFileSync(path, 'base64')])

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

describe('catenary node', () => {
  useNodes()

  test.each(READABLE)('starts on the directory of %s, and new nodes join it', async (release) => {
    const { directory, contents } = unpack(release)
    // The helpers of nodes.ts call a node after its directory, and expect the first one in `a`.
    renameSync(join(directory, 'node'), join(root, 'a'))
    // Move the node to free ports, because other programs may use the recorded ones.
    const free = await findFreePorts(NODE_PORT_OPTION_NAMES.length)
    const moved = move('a', Object.fromEntries(NODE_PORT_OPTION_NAMES.map((name, i) => [name, free[i] ?? 0])))
    expect(await moved.status, moved.output).toBe(0)
    const first = node('a')
    await first.says('is ready')
    const client = await clientOf(['a'])
    expect(await withTemporarySession(sessionAt('a'), (tree) => readContents(client, tree))).toEqual(contents)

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
      expect(process.output).toMatch(REFUSAL)
    }
    // The offline recovery of a coordinator must refuse the directory, too.
    const ownFlags = ['--id', 'coordinator-1', '--data', cluster.dataDirectory('coordinator-1')]
    const recovery = await catenary(['coordinator', 'recover', '--force-new-cluster', ...ownFlags])
    expect(recovery.stderr).toMatch(REFUSAL)
    expect(files()).toEqual(before)
  }),
)

test('the backup of every release is restored', () =>
  withCluster({ ...SHAPE, chains: 1 }, async ({ cluster, connect, coordinator }) => {
    const [client, tree] = [await connect(), coordinator()]
    const env = {
      CATENARY_SERVERS: cluster.clientServers.join(','),
      CATENARY_COORDINATOR: cluster.coordinatorAddresses.join(','),
    }
    for (const release of RELEASES) {
      const { directory, contents } = unpack(release)
      const ended = await catenary(['restore', join(directory, 'all.backup')], { env })
      expect(ended.status, ended.stderr).toBe(0)
      expect(await contentsOf(cluster), release).toEqual(contents)
      // Empty the cluster for the next restore.
      for await (const { keyBytes } of client.scan()) await client.delete(keyBytes)
      for (const path of Object.keys(contents.znodes)) await tree.delete(path)
    }
  }))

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
