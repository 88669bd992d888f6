/**
 * Tests several chains on the same servers. Each server is the head of one chain and a member of others.
 * Redis Cluster clients must reach every key.
 */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { Cluster } from 'ioredis'
import { createCluster } from 'redis'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { coordinator } from '../../client/coordinator/client.ts'
import type { Client } from '../../client/index.ts'
import { asChainId } from '../../protocol/ids.ts'
import { serverRegistrationFromJson, serverRegistrationPath } from '../../runtime/cluster-znodes.ts'
import { builtEntry, startTestCluster, type TestCluster, until } from '../support/cluster.ts'

const run = promisify(execFile)
const KEYS = Array.from({ length: 60 }, (_, i) => `key:${i}`)

const WORKERS = 8
const COUNTERS = 400
/** The error for a slot whose move is slow, as on a busy machine. node-redis does not retry it. */
const SLOW_MOVE_ERROR = 'TRYAGAIN the slot is on its way to another chain'
/** The server holds the first request for 1.5 s before it sends that error. This bound is generous. */
const SLOW_MOVE_WAIT_MIN_MS = 500

/** Increments many keys without a pause. Every increment must be applied exactly once. */
function startIncrements(increment: (key: string) => Promise<number>) {
  const counts = new Map<string, number>()
  let isOver = false
  let sawSlowMove = false
  let longestWaitMs = 0
  const incrementWithRetry = (key: string): Promise<number> =>
    increment(key).catch((error) => {
      if (error.message !== SLOW_MOVE_ERROR) throw error
      sawSlowMove = true
      return incrementWithRetry(key)
    })
  const work = async (worker: number) => {
    for (let i = worker; !isOver; i += WORKERS) {
      const key = `count:${i % COUNTERS}`
      const beganMs = performance.now()
      const count = await incrementWithRetry(key)
      longestWaitMs = Math.max(longestWaitMs, performance.now() - beganMs)
      const expected = (counts.get(key) ?? 0) + 1
      if (count !== expected) throw new Error(`${key} is ${count} after ${expected - 1}`)
      counts.set(key, count)
    }
  }
  // Worker n increments the keys whose number modulo `WORKERS` is n, so each key has only one writer.
  const workers = Promise.all(Array.from({ length: WORKERS }, (_, worker) => work(worker)))
  workers.catch(() => {}) // `end` awaits them
  return {
    /** Stops the workers, and returns the count that each key must have. */
    end: async () => {
      isOver = true
      await workers
      // The error is allowed only after a wait. Requests that came after the first one are refused together
      // with it, so only the longest wait counts.
      if (sawSlowMove) expect(longestWaitMs).toBeGreaterThan(SLOW_MOVE_WAIT_MIN_MS)
      return counts
    },
  }
}

/** Returns the stored counters with this prefix. The map's keys are `count:N`, as in `startIncrements`. */
const storedCounts = async (client: Client, prefix: string): Promise<Map<string, number>> => {
  const found = new Map<string, number>()
  for await (const item of client.scan({ prefix }))
    found.set(item.key.slice(item.key.indexOf('count:')), Number(item.text()))
  return found
}

let testing: TestCluster
/** The last test clears this flag. It tells `close` whether the run has failed. */
let failed = true
let ports: number[] = []

beforeAll(async () => {
  testing = await startTestCluster({ redis: 'cluster', coordinators: 1, chains: 3, durability: 'memory' })
  ports = testing.cluster.servers.map(({ name }) => testing.cluster.redisPort(name))
})

afterAll(() => testing?.close({ failed }))

const rootNodes = () => ports.map((port) => ({ host: '127.0.0.1', port }))

const openIoredis = (options: object = {}) => new Cluster(rootNodes(), options)

async function openNodeRedis(options: object = {}) {
  const client = createCluster({
    rootNodes: ports.map((port) => ({ url: `redis://127.0.0.1:${port}` })),
    ...options,
  })
  client.on('error', () => {})
  await client.connect()
  return client
}

async function writeAndReadWithIoredis(): Promise<void> {
  const writer = openIoredis()
  for (const [i, key] of KEYS.entries())
    await vi.waitFor(async () => expect(await writer.set(key, i)).toBe('OK'), { timeout: 60_000 })

  // A scan covers one master, so the scans of all masters together must find all keys.
  const found: string[] = []
  for (const node of writer.nodes('master')) {
    let cursor = '0'
    do {
      const [next, keys] = await node.scan(cursor)
      cursor = next
      found.push(...keys)
    } while (cursor !== '0')
  }
  expect(new Set(found)).toEqual(new Set(KEYS))

  const reader = openIoredis({ scaleReads: 'slave' })
  for (const [i, key] of KEYS.entries()) expect(await reader.get(key)).toBe(String(i))
  // Each of the three servers is a replica in the chains of which it is not the head.
  expect(reader.nodes('slave').length).toBe(3)
  for (const client of [writer, reader]) client.disconnect()
}

async function readWithNodeRedis(): Promise<void> {
  const reader = await openNodeRedis({ useReplicas: true })
  const seen = new Set<string>()
  for (const { client } of reader.masters) {
    const master = await client
    if (master === undefined) continue
    for await (const keys of master.scanIterator()) for (const key of [keys].flat()) seen.add(String(key))
  }
  expect(seen).toEqual(new Set(KEYS))
  for (const [i, key] of KEYS.entries()) expect(await reader.get(key)).toBe(String(i))
  reader.destroy()
}

async function readAndDeleteWithPython(): Promise<void> {
  const { stdout } = await run('/usr/bin/python3', [
    join(import.meta.dirname, 'redis-chains.py'),
    String(ports[0]),
    String(KEYS.length),
  ])
  expect(stdout).toBe('all is well\n')
}

test('every client reaches all keys, at masters and at replicas', async () => {
  // The two other libraries read the keys that ioredis writes. redis-py then deletes them all.
  await writeAndReadWithIoredis()
  await readWithNodeRedis()
  await readAndDeleteWithPython()
})

const catenary = async (...words: string[]): Promise<string> => {
  const ensemble = ['--coordinator', testing.cluster.coordinatorAddresses.join(',')]
  return (await run(process.execPath, [builtEntry(), ...words, ...ensemble])).stdout
}

async function checkSlotsAfterMoves(): Promise<void> {
  const { stdout } = await run('redis-cli', ['--cluster', 'check', `127.0.0.1:${ports[0]}`])
  expect(stdout).toContain('All 16384 slots covered')
  const { chains } = JSON.parse(await catenary('slots', 'list', '--json'))
  const [c0, c1, c2, ...furtherChains] = chains.map(({ slots }: { slots: number[][] }) =>
    slots.map((firstAndLast) => firstAndLast.join('-')),
  )
  // Before the moves, c0 had 0-5460, c1 had 5461-10921, and c2 had the rest. Then 100-9000 went to c2, and
  // 4000-5000 went back to c0.
  expect({ c0, c1, c2, furtherChains }).toEqual({
    c0: ['0-99', '4000-5000'],
    c1: ['9001-10921'],
    c2: ['100-3999', '5001-9000', '10922-16383'],
    furtherChains: [],
  })
}

/** Balancing needs the size of each chain. A server reports it once a slot move has flushed its store. */
async function untilChainSizeIsReported(): Promise<void> {
  const tree = coordinator({ servers: testing.cluster.coordinatorAddresses })
  const readRegistration = async () =>
    serverRegistrationFromJson(
      Buffer.from((await tree.getData(serverRegistrationPath('n1'))).data).toString(),
    )
  await until(
    'n1 reports the size of c2',
    async () => ((await readRegistration())?.bytes?.[asChainId('c2')] ?? 0) > 0,
  )
  await tree.close()
}

test('while slots move, each increment of four client libraries is applied exactly once', async () => {
  const client = await testing.connect()
  const ioredis = openIoredis({ keyPrefix: 'ioredis:' })
  const nodeRedis = await openNodeRedis()
  const python = run('/usr/bin/python3', [join(import.meta.dirname, 'redis-counts.py'), String(ports[0])])
  // redis-py increments and checks its own counters until its input ends. It prints when it begins.
  await Promise.race([python, new Promise((begun) => python.child.stdout?.once('data', begun))])
  // `prefix` is what the stored keys of a load begin with. The first load uses our native client.
  const loads = [
    { prefix: 'count:', load: startIncrements((key) => client.increment(key)) },
    { prefix: 'ioredis:', load: startIncrements((key) => ioredis.incr(key)) },
    {
      prefix: 'node-redis:',
      load: startIncrements((key) => nodeRedis.incr(`node-redis:${key}`).then(Number)),
    },
  ]

  // Leave some slots in c0. The library node-redis disconnects from a server that has no slots, and loses the
  // requests in flight to it.
  await catenary('slots', 'move', '100-9000', '--to', 'c2', '--wait')
  await catenary('slots', 'move', '4000-4999,5000', '--to', 'c0', '--wait')
  python.child.stdin?.end()
  await python

  await checkSlotsAfterMoves()
  for (const { prefix, load } of loads) {
    const expected = await load.end()
    expect(await storedCounts(client, prefix)).toEqual(expected)
  }
  await untilChainSizeIsReported()

  ioredis.disconnect()
  nodeRedis.destroy()
  failed = false
})
