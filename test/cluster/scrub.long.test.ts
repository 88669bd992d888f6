/** Tests on real processes that `catenary scrub` finds and repairs wrong rows whose checksums are valid. */

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Database, open } from 'lmdb'
import { expect, test } from 'vitest'
import { FIRST_KEY_BYTE } from '../../protocol/rows/row-layout.ts'
import { generateSecret } from '../../runtime/security/secret.ts'
import type { LocalCluster } from '../../server/node/local/local-cluster.ts'
import { catenary } from '../cli/run-catenary.ts'
import { STORY_TIMEOUT_MS, until, withCluster } from '../support/cluster.ts'
import { RedisWire } from '../support/redis-wire.ts'

/** Returns the key under which the LMDB file has the row of `key`. */
const rowKey = (key: string) => Buffer.concat([Buffer.of(FIRST_KEY_BYTE), Buffer.from(key)])

/** Stops n2, lets `use` read or change the rows in its file, waits for `whileStopped`, and restarts n2. */
async function withRowsOfN2<Result>(
  cluster: LocalCluster,
  use: (rows: Database<Buffer, Buffer>) => Result,
  whileStopped = async () => {},
) {
  await cluster.process('n2').stop()
  const root = open({ path: join(cluster.dataDirectory('n2'), 'chains', 'c0'), noSubdir: false })
  const result = use(root.openDB({ name: 'items', encoding: 'binary', keyEncoding: 'binary' }))
  await root.close()
  await whileStopped()
  cluster.process('n2').start()
  await until('n2 serves', async () => (await cluster.serverStatus('n2'))?.replicas[0]?.serving === true)
  await cluster.untilWhole()
  return result
}

test('a stale row and a missing row are repaired', { timeout: STORY_TIMEOUT_MS }, () =>
  withCluster({ coordinators: 1, secret: generateSecret() }, async ({ cluster, connect }) => {
    const env = {
      CATENARY_COORDINATOR: cluster.coordinatorAddresses.join(),
      CATENARY_SERVERS: cluster.clientServers.join(),
    }
    const runWithSecret = (command: string) =>
      catenary([command, '--secret-file', join(cluster.options.directory, 'cluster.secret')], { env })
    // `withRowsOfN2` restarts n2, so its count of repairs begins at 0 each time.
    const untilRepaired = async () => {
      await until('n2 is rebuilt', async () => (await cluster.serverStatus('n2'))?.damage?.repairs === 1)
      await cluster.untilWhole()
    }

    // Save two rows of n2, and then overwrite their keys. The saved rows are now stale, with valid checksums.
    const client = await connect()
    await Promise.all(Array.from({ length: 1500 }, (_, i) => client.put(`key ${i}`, 'old')))
    const [staleRow700, staleRow701] = await withRowsOfN2(cluster, (rows) => {
      const rowOf = (key: string) => Buffer.from(rows.get(rowKey(key)) ?? [])
      return [rowOf('key 700'), rowOf('key 701')] as const
    })
    for (const key of ['key 700', 'key 701']) await client.put(key, 'new')

    // A scrub needs the cluster's secret.
    expect(await catenary(['scrub'], { env })).toMatchObject({
      status: 1,
      stderr: expect.stringContaining('--secret-file'),
    })

    // n2 gets a stale row. The two other members outvote it, and it is rebuilt. A scrub that finds damage
    // exits with the status 1.
    await withRowsOfN2(cluster, (rows) => rows.putSync(rowKey('key 700'), staleRow700))
    expect(await runWithSecret('scrub')).toMatchObject({
      status: 1,
      // The report says "had" if the repair has already ended.
      stdout: expect.stringMatching(/! n2 (has|had) damaged data of c0.* outvoted/),
      stderr: expect.stringContaining('100 % scrubbed'),
    })
    await untilRepaired()
    const { stdout } = await runWithSecret('health')
    expect(stdout).toMatch(/n2 had damaged data of c0, and was repaired.*the last scrub of c0 ended at/s)

    // n2 gets the stale row again, and loses another row.
    await withRowsOfN2(cluster, (rows) => {
      rows.putSync(rowKey('key 700'), staleRow700)
      expect(rows.removeSync(rowKey('key 3'))).toBe(true)
    })
    await runWithSecret('scrub')
    await untilRepaired()

    // n2 gets a stale row, and is stopped during the scrub. Its repair needs no second scrub.
    await withRowsOfN2(
      cluster,
      (rows) => rows.putSync(rowKey('key 701'), staleRow701),
      async () => {
        expect(await runWithSecret('scrub')).toMatchObject({
          status: 3,
          stdout: expect.stringContaining('n2 does not answer, and was skipped'),
        })
      },
    )
    await untilRepaired()
    expect(await runWithSecret('scrub')).toMatchObject({
      status: 0,
      stdout: expect.stringContaining('no damage'),
    })

    // The file of n2 has the right rows again. A row ends with its value, and both values are equally long.
    const values = await withRowsOfN2(cluster, (rows) => {
      const storedValue = (key: string) => rows.get(rowKey(key))?.subarray(-'old'.length).toString()
      return { wasMissing: storedValue('key 3'), wasStale: storedValue('key 700') }
    })
    expect(values).toEqual({ wasMissing: 'old', wasStale: 'new' })
    expect((await cluster.serverStatus('n2'))?.replicas[0]?.scrub?.endedAtWallMs).toBeGreaterThan(0)
  }),
)

test(
  'a key that only one of two replicas has fails reads and backups until it is written, even after a restart',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster({ coordinators: 1, servers: 2, replication: 2 }, async ({ cluster, connect }) => {
      const env = {
        CATENARY_COORDINATOR: cluster.coordinatorAddresses.join(),
        CATENARY_SERVERS: cluster.clientServers.join(),
      }
      const backUp = () => catenary(['backup', join(cluster.options.directory, 'tied.backup')], { env })
      const client = await connect()
      await client.put('flag', 'old')
      await client.put('revoked', 'old')
      const oldRows = await withRowsOfN2(cluster, (rows) =>
        ['flag', 'revoked'].map((key) => [rowKey(key), Buffer.from(rows.get(rowKey(key)) ?? [])] as const),
      )
      await client.put('flag', 'new')
      await client.delete('revoked')
      await client.put('granted', 'new')
      // n2 loses all three writes. `revoked` comes back and `granted` vanishes, so its key count is right.
      await withRowsOfN2(cluster, (rows) => {
        for (const [key, row] of oldRows) rows.putSync(key, row)
        rows.removeSync(rowKey('granted'))
      })
      expect((await catenary(['scrub'], { env })).stdout).toContain('those keys are refused')

      // Restart n2 without a change of its rows.
      await withRowsOfN2(cluster, () => {})
      // The newer version of `flag` wins. A missing row has no version to compare, so the two other keys are
      // refused. The reads are repeated, because either replica may answer one.
      for (let i = 0; i < 10; i++) {
        expect(Buffer.from((await client.get('flag'))?.value ?? []).toString()).toBe('new')
        for (const key of ['granted', 'revoked'])
          await expect(client.get(key)).rejects.toMatchObject({ code: 'DAMAGED' })
      }
      expect(await backUp()).toMatchObject({ status: 1, stderr: expect.stringContaining('differ in a key') })

      // New writes make the replicas agree on both keys.
      await client.put('granted', 'again')
      await client.delete('revoked')
      expect(await client.get('revoked')).toBeNull()
      expect(await backUp()).toMatchObject({ status: 0 })
    }),
)

/** The scrub takes one or two steps for each row that differs, which lasts minutes on a busy machine. */
const MANY_ROWS_TIMEOUT_MS = 3 * STORY_TIMEOUT_MS

test(
  'no key fails for any second while the head is outvoted in 4,000 rows',
  { timeout: MANY_ROWS_TIMEOUT_MS },
  () =>
    withCluster({ coordinators: 1, redis: 'proxy' }, async ({ cluster, connect }) => {
      const env = {
        CATENARY_COORDINATOR: cluster.coordinatorAddresses.join(),
        CATENARY_SERVERS: cluster.clientServers.join(),
      }
      const client = await connect()
      const keyAt = (i: number) => `k${10_000 + i}`
      const keys = Array.from({ length: 6000 }, (_, i) => keyAt(i))
      // Of every three keys, n2 lacks the first, has the deleted second one again, and is right in the third.
      const lost = keys.filter((_, i) => i % 3 === 0)
      const deleted = keys.filter((_, i) => i % 3 === 1)
      for (let i = 0; i < keys.length; i += 1000)
        await client.transaction({ write: keys.slice(i, i + 1000).map((key) => ({ key, value: '1' })) })
      const oldRows = await withRowsOfN2(cluster, (rows) =>
        deleted.map((key) => [rowKey(key), Buffer.from(rows.get(rowKey(key)) ?? [])] as const),
      )
      await Promise.all(deleted.map((key) => client.delete(key)))
      await withRowsOfN2(cluster, (rows) =>
        rows.transactionSync(() => {
          for (const key of lost) rows.removeSync(rowKey(key))
          for (const [key, row] of oldRows) rows.putSync(key, row)
        }),
      )
      const moveHead = await catenary(['chain', 'move-head', 'c0', '--to', 'n2', '--wait'], { env })
      expect(moveHead).toMatchObject({ status: 0 })

      const mirror = await client.view('k100').mirror()
      const redis = await RedisWire.open(cluster.redisPort('n2'))
      const scrub = catenary(['scrub'], { env })
      const replicaOf = async (name: string) => (await cluster.serverStatus(name))?.replicas[0]
      await until('n2 refuses two keys', async () => ((await replicaOf('n2'))?.refusedKeys ?? 0) >= 2)
      expect(await client.increment(keyAt(0))).toBe(2)
      expect((await replicaOf('n1'))?.members[0]?.server).not.toBe('n2')
      const backup = catenary(['backup', join(cluster.options.directory, 'outvoted.backup')], { env })

      // The Redis and HTTP clients ask n2 itself.
      const probes = {
        'a lost key': async () => (await client.get(keyAt(0)))?.text() === '2',
        'a deleted key': async () => (await client.get(keyAt(1))) === null,
        'healthy keys': async () =>
          (await client.getMany(keys.filter((_, i) => i % 30 === 2))).every((found) => found !== null),
        mirror: async () => (await mirror.get('00')) === 2,
        redis: async () => (await redis.ask('GET', keyAt(0))) === '$1\r\n2\r\n',
        http: async () =>
          (await fetch(`http://127.0.0.1:${cluster.httpPort('n2')}/kv/${keyAt(1)}`)).status === 404,
      }
      const failedSeconds = new Set<string>()
      const isRebuilt = async () => (await cluster.serverStatus('n2'))?.damage?.repairs === 1
      for (const beganMs = performance.now(); !(await isRebuilt()); await sleep(100)) {
        const second = Math.floor((performance.now() - beganMs) / 1000)
        expect(second).toBeLessThan(MANY_ROWS_TIMEOUT_MS / 1000)
        for (const [name, probe] of Object.entries(probes))
          if (!(await probe().catch(() => false))) failedSeconds.add(`${name} in second ${second}`)
      }
      redis.close()
      expect([...failedSeconds]).toEqual([])
      expect(await backup).toMatchObject({ status: 0 })
      expect((await scrub).stdout).toMatch(/n2 (has|had) damaged data/)
      await cluster.untilWhole()
      expect((await client.getMany(deleted)).every((found) => found === null)).toBe(true)
    }),
)
