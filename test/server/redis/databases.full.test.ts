/**
 * Tests numbered databases (`redis://host/1`) for non-cluster clients, at a proxy that serves two chains.
 */
import { Redis } from 'ioredis'
import { createClient } from 'redis'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { RedisWire, startRealRedis } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

let solo: SoloServer
const clients: { disconnect(): void }[] = []

beforeAll(async () => {
  solo = await startSoloServer({ proxies: true, chains: 2 })
})

afterAll(async () => {
  for (const client of clients) client.disconnect()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

function connect(database: number): Redis {
  const client = new Redis(`redis://127.0.0.1:${solo.listener.port}/${database}`)
  clients.push(client)
  return client
}

async function scanAll(client: Redis): Promise<string[]> {
  const found: string[] = []
  let cursor = '0'
  do {
    const [next, keys] = await client.scan(cursor, 'COUNT', 3)
    cursor = next
    found.push(...keys)
  } while (cursor !== '0')
  return found.sort()
}

const NAMES = Array.from({ length: 12 }, (_, i) => `k${i}`).sort()

/** Empties the store, and writes the keys `NAMES` into the databases 0, 1 and 2. */
async function fillThreeDatabases() {
  const [zero, one, two] = [connect(0), connect(1), connect(2)]
  await zero.flushall()
  for (const [database, client] of [zero, one, two].entries())
    for (const name of NAMES) await client.set(name, `${name} of ${database}`)
  const sizes = async () => ({ zero: await zero.dbsize(), one: await one.dbsize(), two: await two.dbsize() })
  return { zero, one, two, sizes }
}

test('each database has its own value of a key', async () => {
  const { zero, one, two } = await fillThreeDatabases()
  await one.del('k3')
  expect(await zero.get('k3')).toBe('k3 of 0')
  expect(await one.get('k3')).toBeNull()
  expect(await two.get('k3')).toBe('k3 of 2')
})

test('DBSIZE, KEYS, SCAN and RANDOMKEY see only their own database', async () => {
  const { zero, one, sizes } = await fillThreeDatabases()
  // In the store, this key sorts after the keys of the other databases.
  await zero.set('zoo', 'x')
  await one.del('k3')
  expect(await sizes()).toEqual({ zero: NAMES.length + 1, one: NAMES.length - 1, two: NAMES.length })
  expect((await zero.keys('*')).sort()).toEqual([...NAMES, 'zoo'])
  expect(await scanAll(zero)).toEqual([...NAMES, 'zoo'])
  expect(await scanAll(one)).toEqual(NAMES.filter((name) => name !== 'k3'))
  expect((await one.keys('k1?')).sort()).toEqual(['k10', 'k11'])
  expect(await one.randomkey()).toMatch(/^k\d+$/)
})

test('transactions and commands with several keys stay in their database', async () => {
  const { zero, one } = await fillThreeDatabases()
  // ioredis gives an error or null, and the reply, for each command.
  expect(await one.multi().set('k1', 'new').get('k1').exec()).toEqual([
    [null, 'OK'],
    [null, 'new'],
  ])
  await one.mset({ '{t}a': 1, '{t}b': 2 })
  expect(await one.mget('{t}a', '{t}b', '{t}c')).toEqual(['1', '2', null])
  expect(await zero.get('k1')).toBe('k1 of 0')
  expect(await zero.exists('{t}a', '{t}b')).toBe(0)
})

test('FLUSHDB empties one database, and FLUSHALL all of them', async () => {
  const { zero, one, sizes } = await fillThreeDatabases()
  await one.flushdb()
  expect(await sizes()).toEqual({ zero: NAMES.length, one: 0, two: NAMES.length })
  await zero.flushdb()
  expect(await sizes()).toEqual({ zero: 0, one: 0, two: NAMES.length })
  await one.flushall()
  expect(await sizes()).toEqual({ zero: 0, one: 0, two: 0 })
})

test('keyspace events name the database of their key', async () => {
  const [subscriber, one] = [connect(0), connect(1)]
  const events: string[] = []
  subscriber.on('pmessage', (_, channel, message) => events.push(`${channel} ${message}`))
  await subscriber.psubscribe('__key*@1__:*')
  // Repeat the write until its events have arrived.
  await vi.waitFor(async () => {
    await one.set('a', 'x')
    expect(events).toContain('__keyspace@1__:a set')
    expect(events).toContain('__keyevent@1__:set a')
  }, 60_000)
})

test('there are as many databases as CONFIG GET says', async () => {
  const wire = await RedisWire.open(solo.listener.port)
  expect(await wire.ask('CONFIG', 'GET', 'databases')).toMatch(/\r\n16\r\n$/)
  expect(await wire.ask('SELECT', '15')).toBe('+OK\r\n')
  expect(await wire.ask('SELECT', '16')).toBe('-ERR DB index is out of range\r\n')
  wire.close()
})

test('neither COPY nor a transaction may span databases', async () => {
  const wire = await RedisWire.open(solo.listener.port)
  const ask = (line: string) => wire.ask(...line.split(' '))
  expect(await ask('SELECT 1')).toBe('+OK\r\n')
  expect(await ask('SET b x')).toBe('+OK\r\n')
  // Database 2 exists, but COPY accepts no other database than the selected one.
  expect(await ask('COPY b c DB 2')).toBe('-ERR DB index is out of range\r\n')
  for (const line of ['MULTI', 'SET b y', 'SELECT 2']) await ask(line)
  expect(await ask('EXEC')).toMatch(/^-EXECABORT/)
  wire.close()

  // The transaction has changed nothing. node-redis reads the key, to check that it selects a database, too.
  const client = createClient({ url: `redis://127.0.0.1:${solo.listener.port}/1` })
  await client.connect()
  expect(await client.get('b')).toBe('x')
  client.destroy()
})

test('a proxy describes itself as redis-server does without cluster mode', async () => {
  const real = await startRealRedis({ cluster: false })
  onTestFinished(() => real.stop())
  const requests = [
    'READONLY',
    'READWRITE',
    'ASKING',
    'CONFIG GET cluster-enabled',
    'INFO cluster',
    'ROLE',
    'CLUSTER',
    ...[
      'INFO',
      'SLOTS',
      'NODES',
      'HELP',
      'KEYSLOT a',
      'KEYSLOT',
      'COUNTKEYSINSLOT 1',
      'GETKEYSINSLOT 1',
      'foo',
    ].map((rest) => `CLUSTER ${rest}`),
  ]
  const repliesAt = async (port: number) => {
    const wire = await RedisWire.open(port)
    const replies: Record<string, unknown> = {}
    for (const request of requests) replies[request] = await wire.ask(...request.split(' '))
    // Only parts of these replies are compared, because the rest differs between any two servers.
    await wire.ask('SELECT', '3')
    replies['the mode in HELLO'] = (await wire.ask('HELLO')).match(/mode\r\n.*\r\n.*/)?.[0]
    replies['the mode in INFO'] = (await wire.ask('INFO')).match(/(redis_mode|connected_slaves):.*/g)
    replies['the database in CLIENT INFO'] = (await wire.ask('CLIENT', 'INFO')).match(/ db=\d+/)?.[0]
    wire.close()
    return replies
  }
  expect(await repliesAt(solo.listener.port)).toEqual(await repliesAt(real.port))
})
