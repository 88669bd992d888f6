/** Imports an RDB file of a real Redis, exports the data again, and compares it with the original. */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Redis } from 'ioredis'
import { afterAll, beforeAll, expect, test } from 'vitest'
import type { Client } from '../../client/index.ts'
import { LocalOperator } from '../../workbench/sim/local-cluster/local-operator.ts'
import { stateAt } from '../cli/redis-state.ts'
import { catenary } from '../cli/run-catenary.ts'
import { memberAt, type TestCluster, until, withCluster } from '../support/cluster.ts'
import { type RealRedis, startRealRedis } from '../support/redis-wire.ts'

/**
 * Creates many small keys, sorted sets, and lists that expire in the year 2096. An import needs several
 * writes for each list, so a duplicated write would be visible.
 */
const FILL_SCRIPT = `
  for i = 1, 20 do
    for item = 1, 2500 do redis.call('RPUSH', 'list ' .. i, item) end
    redis.call('PEXPIREAT', 'list ' .. i, 4000000000000 + i)
    redis.call('ZADD', 'zset ' .. i, i, 'member')
  end
  for i = 1, 3000 do redis.call('SET', 'key ' .. i, i) end`

let realRedis: RealRedis
let redis: Redis
let rdbFile: Buffer
/** All keys of the real Redis before the tests, as `stateAt` reads them. */
let originalState: Awaited<ReturnType<typeof stateAt>>

beforeAll(async () => {
  realRedis = await startRealRedis({ cluster: false })
  redis = new Redis(realRedis.port)
  for (const database of [1, 0]) {
    await redis.select(database)
    await redis.eval(FILL_SCRIPT, 0)
  }
  await redis.save()
  const [, directory = ''] = (await redis.config('GET', 'dir')) as string[]
  rdbFile = readFileSync(join(directory, 'dump.rdb'))
  originalState = await stateAt(realRedis.port)
})

afterAll(async () => {
  redis?.disconnect()
  await realRedis?.stop()
})

const run = ({ cluster }: TestCluster, words: readonly string[], input: Buffer = Buffer.alloc(0)) =>
  catenary([...words, '--timeout', '60s'], { env: { CATENARY_SERVERS: cluster.clientServers.join() }, input })

const hasKeys = async (client: Client) => (await client.scan({ pageSize: 1 }).next()).done !== true

/** Exports the data into the emptied Redis, which must then have its original data again. */
async function expectExportEqualsOriginal(testing: TestCluster): Promise<void> {
  const { status, stdout, stderr } = await run(testing, ['export', '--format', 'resp'])
  expect(status, stderr).toBe(0)
  await redis.flushall()
  expect(spawnSync('redis-cli', ['-p', `${realRedis.port}`, '--pipe'], { input: stdout }).status).toBe(0)
  expect(await stateAt(realRedis.port)).toEqual(originalState)
}

test('every key arrives once, although slots move and a head dies', () =>
  withCluster({ coordinators: 1 }, async (testing) => {
    const { cluster } = testing
    const client = await testing.connect()
    const head = await memberAt(cluster, 'head')
    const operator = new LocalOperator(cluster)
    try {
      let hasImportEnded = false
      // Few outstanding writes make the import slow enough for the faults.
      const importing = run(testing, ['import', '-', '--outstanding', '16'], rdbFile).finally(() => {
        hasImportEnded = true
      })
      await until('the import has begun', () => hasKeys(client))
      await operator.scaleChains(2) // begins to move slots to a second chain
      await cluster.process(head).kill()
      expect(hasImportEnded, 'the faults must strike during the import').toBe(false)
      cluster.process(head).start()
      const { status, stderr } = await importing
      expect(status, stderr).toBe(0)
      await operator.waitForSlotMoves()
      await operator.scaleChains(1) // moves the slots back
      await expectExportEqualsOriginal(testing)
    } finally {
      await operator.close()
    }
  }))

test('collections are also imported with Raft replication, which runs no scripts', () =>
  withCluster({ coordinators: 1, protocol: 'raft' }, async (testing) => {
    const { status, stderr } = await run(testing, ['import', '-'], rdbFile)
    expect(status, stderr).toBe(0)
    await expectExportEqualsOriginal(testing)
  }))
