/** Opens the directories and backups of earlier releases. test/releases/record.mjs has recorded them. */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { coordinator } from '../../client/coordinator/client.ts'
import { connect } from '../../client/index.ts'
import { type LocalCluster, prepareLocalCluster } from '../../launcher/local-cluster.ts'
import { CLUSTER_ZNODE_PATHS } from '../../runtime/cluster-znodes.ts'
import { packageVersion } from '../../runtime/package-version.ts'
import { DIRECTORY_FORMAT_VERSION } from '../../runtime/storage/directory-format.ts'
import { catenary } from '../cli/run-catenary.ts'
import { builtEntry, checkLogs, until, withCluster } from '../support/cluster.ts'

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
/** The recordings whose directories have the current format. */
const CURRENT = [`format-${DIRECTORY_FORMAT_VERSION}`]
const SHAPE = { coordinators: 1, servers: 1, chains: 2, replication: 1, sessionTimeoutMs: 1000 }
const WAY_OUT = /has format \d+\b.*Nothing was changed\..*catenary backup.*catenary restore/s

const scratch = mkdtempSync(join(tmpdir(), 'catenary-releases-'))
afterAll(() => rmSync(scratch, { recursive: true }))

function unpack(release: string): { directory: string; contents: Contents } {
  const directory = mkdtempSync(join(scratch, release))
  execFileSync('tar', ['-xzf', join(FOLDER, `${release}.tar.gz`), '-C', directory])
  const contents = JSON.parse(readFileSync(join(directory, 'contents.json'), 'utf8'))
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

const filesIn = (directory: string) =>
  readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((file) => file.isFile())
    .map((file) => join(file.parentPath, file.name))
    .map((path) => [path, readFileSync(path, 'base64')])

const text = (bytes: Uint8Array) => Buffer.from(bytes).toString('latin1')

async function contentsOf(cluster: LocalCluster): Promise<Contents> {
  const contents: Contents = { strings: {}, hashes: {}, collections: {}, znodes: {} }
  const client = await connect({ servers: cluster.clientServers })
  for await (const { keyBytes, type, value, expiresAt } of client.scan()) {
    const key = text(keyBytes)
    if (type === 'string')
      contents.strings[key] = { value: text(value), ...(expiresAt && { expiresAt: +expiresAt }) }
    else if (type !== 'hash') {
      const members: string[] = []
      for await (const { field, value } of client.members(keyBytes, type))
        members.push({ set: field, zset: `${text(value)} ${field}`, list: text(value) }[type])
      if (type !== 'list') members.sort()
      contents.collections[key] = { type, members, ...(expiresAt && { expiresAt: +expiresAt }) }
    } else {
      const fields = await client.hash(keyBytes).getAll()
      contents.hashes[key] = Object.fromEntries(Array.from(fields, ([name, field]) => [name, text(field)]))
    }
  }
  await client.close()
  const tree = coordinator({ servers: cluster.coordinatorAddresses })
  for (const name of await tree.getChildren('/'))
    if (name !== 'catenary' && name !== 'zookeeper')
      contents.znodes[`/${name}`] = text((await tree.getData(`/${name}`)).data)
  await tree.close()
  return contents
}

test('the newest release is recorded', () => expect(RELEASES).toContain(packageVersion()))

// This fails if the files have changed, and the number of their format has not.
test.each(CURRENT)('the directories of %s are read correctly', (release) =>
  withDirectories(release, async (cluster, contents) => {
    for (const process of cluster.processes) process.start()
    await cluster.untilWhole()
    expect(await contentsOf(cluster)).toEqual(contents)
    checkLogs(cluster)
  }),
)

test.each(RELEASES.filter((release) => !CURRENT.includes(release)))(
  'the directories of %s are refused and left untouched',
  (release) =>
    withDirectories(release, async (cluster) => {
      const files = () => cluster.processes.map(({ name }) => filesIn(cluster.dataDirectory(name)))
      const before = files()
      for (const process of cluster.processes) process.start()
      for (const process of cluster.processes) {
        await until(`${process.name} has ended`, () => !process.isRunning)
        expect(await process.exited).toBe(1)
        expect(process.output).toMatch(WAY_OUT)
      }
      const own = ['--id', 'coordinator-1', '--data', cluster.dataDirectory('coordinator-1')]
      const recovery = await catenary(['coordinator', 'recover', '--force-new-cluster', ...own])
      expect(recovery.stderr).toMatch(WAY_OUT)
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
      const restore = ['restore', join(directory, 'all.backup')]
      for (const ended of await Promise.all([
        catenary(restore, { env }),
        catenary([...restore, '--tree'], { env }),
      ]))
        expect(ended.status, ended.stderr).toBe(0)
      expect(await contentsOf(cluster), release).toEqual(contents)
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
    expect(await tree.exists('/application')).not.toBeNull()
    for (const path of orders) expect(await tree.exists(path), path).toBeNull()
  }))
