/**
 * Checks that data which one part of the system accepts can be read by all other parts. It sends the edge
 * cases of test/support/edge-commands.ts: every command, with each field at and beyond its limits. Then come
 * a backup, a restart, a join and a restore.
 */
import { createHash } from 'node:crypto'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { openBackup, readAndVerifyBackup } from '../../cli/backup/backup-file.ts'
import { restoreKeys } from '../../cli/backup/restore-keys.ts'
import { takeBackup } from '../../cli/backup/take-backup.ts'
import { parseImportRecord, recordToJsonLine } from '../../cli/records/record.ts'
import { type Client, StoreError } from '../../client/index.ts'
import { drainOrderPath } from '../../runtime/cluster-znodes.ts'
import { keyChangeToJson } from '../../runtime/json-records.ts'
import { decodeItemBlock } from '../../server/data/backup/format.ts'
import { readClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'
import { type TestCluster, until, withCluster } from '../support/cluster.ts'
import { COMMANDS, casesOf, type Listeners, TEMPORARY_SUFFIX } from '../support/edge-commands.ts'
import { RedisWire } from '../support/redis-wire.ts'

const sha1 = (bytes: Uint8Array) => createHash('sha1').update(bytes).digest('hex')

/**
 * Some cases make a key expire at once. It does not matter here whether such a key has been deleted yet.
 * An expiry time of 0 means never, and 10^12 ms is in the year 2001.
 */
const hasExpired = (expiresAtMs: number) => expiresAtMs > 0 && expiresAtMs < 1_000_000_000_000

const describeItem = (key: Uint8Array, value: Uint8Array, expiresAtMs: number) =>
  `${Buffer.from(key).toString('hex')} ${sha1(value)} ${expiresAtMs}`

/** Returns a line for each key that a client finds: the key, a hash of its value, and its expiry. */
async function describeKeys(client: Client): Promise<string[]> {
  const items: string[] = []
  for await (const item of client.scan({ pageSize: 16 })) {
    const { keyBytes, value, expiresAt } = item
    const expiresAtMs = expiresAt?.getTime() ?? 0
    if (!hasExpired(expiresAtMs)) items.push(describeItem(keyBytes, value, expiresAtMs))
  }
  return items
}

/** Checks that every item can be converted to the text formats of `export`, `import` and `watch --json`. */
async function checkTextFormats(client: Client, keyCount: number): Promise<void> {
  for await (const { keyBytes, value, expiresAt } of client.scan({ pageSize: 16 })) {
    const record = { key: Buffer.from(keyBytes), value: Buffer.from(value), expiresAt }
    expect(() => parseImportRecord(Buffer.from(recordToJsonLine(record)))).not.toThrow()
  }
  const watch = client.watch('', { snapshot: true })
  for (let shown = 0; shown < keyCount;) {
    const page = await watch.nextPage()
    for (const change of page) expect(() => JSON.stringify(keyChangeToJson(change))).not.toThrow()
    shown += page.length
  }
  watch.close()
}

/** Returns the name and a hash of the data of each znode that the cases have created. */
async function describeZnodes(client: Listeners['znodes']): Promise<string[]> {
  const all = await client.getChildren('/edges')
  // Znodes with this suffix are deleted automatically, so they cannot be compared.
  const children = all.filter((name) => !name.endsWith(TEMPORARY_SUFFIX)).sort()
  return Promise.all(
    children.map(async (name) => `${name} ${sha1((await client.getData(`/edges/${name}`)).data)}`),
  )
}

/** The whole test takes twenty seconds on an idle machine. This timeout allows for a busy machine. */
const STEP_TIMEOUT_MS = 300_000

/** The number of maximum-size values that are kept for the later steps. */
const LARGE_VALUES_KEPT = 3

/** Sends all cases, and returns a description of each one that behaved wrongly. */
async function sendAll(listeners: Listeners): Promise<string[]> {
  const problems: string[] = []
  let largeValueCount = 0
  for (const { name, isValid, send, largeKey } of COMMANDS.flatMap(casesOf)) {
    try {
      await send(listeners)
      if (largeKey !== null) {
        largeValueCount++
        if (largeValueCount > LARGE_VALUES_KEPT) await listeners.client.delete(largeKey)
      }
      if (!isValid) problems.push(`${name}: accepted`)
    } catch (error) {
      // An invalid case must fail with a definite error. Only a `StoreError` can be checked for that: a
      // coordinator just disconnects if a request is too long.
      const isDefinite = !(error instanceof StoreError) || error.outcome === 'definite'
      if (isValid || !isDefinite) problems.push(`${name}: ${(error as Error).message}`)
    }
  }
  return problems
}

/**
 * Takes a backup, checks that the chain is still whole, and describes the backup's keys. After a join they
 * come from the new member, which is the tail.
 */
async function backUp({ cluster, coordinator }: TestCluster, file: string): Promise<string[]> {
  await takeBackup(file, () => readClusterMetadata(coordinator()))
  const items: string[] = []
  await readAndVerifyBackup(await openBackup(file), {
    onBlock: async ({ type, payload }) => {
      if (type !== 'items') return
      for (const { key, value, expiresAtWallMs } of decodeItemBlock(payload))
        if (!hasExpired(expiresAtWallMs))
          items.push(describeItem(Buffer.from(key, 'latin1'), value, expiresAtWallMs))
    },
  })
  expect(await cluster.isWhole()).toBe(true)
  return items
}

/** Drains the head, so that the spare server joins and gets a copy of all data. */
async function replaceHead({ cluster }: TestCluster, znodes: Listeners['znodes']): Promise<void> {
  const currentHead = async () => (await cluster.chain())?.members[0]?.server
  const oldHead = await currentHead()
  await znodes.ensurePath(drainOrderPath(oldHead ?? ''))
  await until(
    'the head has left, and the spare has joined',
    async () => (await currentHead()) !== oldHead && (await cluster.isWhole()),
    STEP_TIMEOUT_MS,
  )
}

async function deleteAllKeys(client: Client): Promise<void> {
  const deletes: Promise<unknown>[] = []
  for await (const { keyBytes } of client.scan({ pageSize: 16 })) deletes.push(client.delete(keyBytes))
  await Promise.all(deletes)
}

test(
  'the edge cases that a listener accepts survive replication, recovery and a backup',
  { timeout: 2 * STEP_TIMEOUT_MS },
  () =>
    withCluster(
      { servers: 4, coordinators: 1, redis: 'proxy', durability: 'memory', sessionTimeoutMs: 6000 },
      async (testCluster) => {
        const { cluster } = testCluster
        const client = await testCluster.connect({ timeoutMs: STEP_TIMEOUT_MS })
        let wire = await RedisWire.open(cluster.redisPort('n1'))
        // Some invalid cases make the server close the connection.
        const redis = async () => {
          if (wire.closed) wire = await RedisWire.open(cluster.redisPort('n1'))
          return wire
        }
        // The cases reach the native, Redis and ZooKeeper listeners through these clients.
        const listeners: Listeners = { client, redis, znodes: testCluster.coordinator() }

        // Every valid case is accepted, and every other one is refused.
        await listeners.znodes.create('/edges', null)
        expect(await sendAll(listeners)).toEqual([])
        wire.close()

        // All that was accepted fits into a backup, and into the text formats.
        const keysBefore = await describeKeys(client)
        const znodesBefore = await describeZnodes(listeners.znodes)
        const file = join(cluster.options.directory, 'first.backup')
        const backedUp = await backUp(testCluster, file)
        expect(backedUp).toHaveLength(keysBefore.length)
        await checkTextFormats(client, keysBefore.length)

        // The data survives a kill of all processes.
        await cluster.kill()
        for (const child of cluster.processes) child.start()
        await cluster.untilWhole({ timeoutMs: STEP_TIMEOUT_MS })
        expect(await describeKeys(client)).toEqual(keysBefore)
        expect(await describeZnodes(listeners.znodes)).toEqual(znodesBefore)

        // The data is copied to a new member.
        await replaceHead(testCluster, listeners.znodes)
        const later = join(cluster.options.directory, 'later.backup')
        expect(await backUp(testCluster, later)).toEqual(backedUp)

        // The data can be restored from a backup.
        await deleteAllKeys(client)
        expect(await describeKeys(client)).toEqual([])
        expect(await restoreKeys(await openBackup(later), client, { outstandingMax: 64 })).toMatchObject({
          stored: keysBefore.length,
        })
        expect(await describeKeys(client)).toEqual(keysBefore)
      },
    ),
)
