/** Tests the Redis listener of real servers, first as a Redis Cluster and then as a proxy. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { Cluster } from 'ioredis'
import { createCluster } from 'redis'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import {
  membersOf,
  STORY_TIMEOUT_MS,
  startTestCluster,
  type TestCluster,
  withCluster,
} from '../support/cluster.ts'
import { RedisWire } from '../support/redis-wire.ts'

const run = promisify(execFile)
const WORKERS = 8
const WRITES_PER_WORKER = 150
/** The number of keys of each kind in the test of the proxy. They spread over both of its chains. */
const KEY_COUNT = 20
const RETRY = { timeout: 60_000, interval: 50 }

let testing: TestCluster
/** The last test of the shared cluster clears this flag. It tells `close` whether the run has failed. */
let failed = true

beforeAll(async () => {
  testing = await startTestCluster({ redis: 'cluster', coordinators: 1, sessionTimeoutMs: 4000 })
})

afterAll(async () => {
  await testing?.close({ failed })
})

const portOf = (server: string) => testing.cluster.redisPort(server)

const redisCli = async (server: string, ...words: string[]) => {
  const { stdout } = await run('redis-cli', ['-p', String(portOf(server)), ...words])
  return stdout.trim()
}

describe('a chain of three, as clients of Redis Cluster see it', () => {
  test('the head is the master, the others are its replicas', async () => {
    const [head = '', middle = '', tail = ''] = await membersOf(testing.cluster)
    const nodes = (await redisCli(middle, 'cluster', 'nodes')).split('\n')
    expect(nodes.filter((line) => line.includes('master')).join()).toContain(`:${portOf(head)}@`)
    expect(nodes.filter((line) => line.includes('slave'))).toHaveLength(2)
    expect(await redisCli(tail, 'cluster', 'info')).toContain('cluster_state:ok')
    expect(await redisCli(middle, 'role')).toMatch(/^slave/)
    // WAIT returns how many replicas have the earlier writes: here the middle and the tail.
    expect(await redisCli(head, 'wait', '2', '0')).toBe('2')
  })

  test('a replica redirects to the head with MOVED, and serves reads only after READONLY', async () => {
    const [head = '', , tail = ''] = await membersOf(testing.cluster)
    // 7629 is the slot of the key "k".
    expect(await redisCli(tail, 'set', 'k', '1')).toBe(`MOVED 7629 127.0.0.1:${portOf(head)}`)
    expect(await redisCli(tail, '-c', 'set', 'k', '1')).toBe('OK')
    expect(await redisCli(tail, 'get', 'k')).toMatch(/^MOVED/)
    const wire = await RedisWire.open(portOf(tail))
    expect(await wire.ask('READONLY')).toBe('+OK\r\n')
    expect(await wire.ask('GET', 'k')).toBe('$1\r\n1\r\n')
    expect(await wire.ask('SET', 'k', '2')).toMatch(/^-MOVED/)
    wire.close()
  })

  test('a subscriber at the tail gets the messages and keyspace events of the head', async () => {
    const [head = '', , tail = ''] = await membersOf(testing.cluster)
    const subscriber = await RedisWire.open(portOf(tail))
    await subscriber.ask('SUBSCRIBE', 'news')
    await subscriber.ask('SUBSCRIBE', '__keyevent@0__:set')
    // As in Redis Cluster, the reply counts only the subscribers at the same server.
    expect(await redisCli(head, 'publish', 'news', 'hello')).toBe('0')
    expect(await subscriber.reply()).toBe('*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$5\r\nhello\r\n')
    await redisCli(head, 'set', 'k', '3')
    expect(await subscriber.reply()).toContain('__keyevent@0__:set\r\n$1\r\nk\r\n')
    subscriber.close()
  })

  test('redis-benchmark reports a rate of SET and of GET', async () => {
    const options = ['-t', 'set,get', '-n', '2000', '-c', '10', '-P', '4', '--csv']
    const [head = ''] = await membersOf(testing.cluster)
    const { stdout } = await run('redis-benchmark', ['-p', String(portOf(head)), ...options])
    expect(stdout).toMatch(/"SET","[\d.]+"/)
    expect(stdout).toMatch(/"GET","[\d.]+"/)
  })

  // This test comes last, because the head stays dead.
  test('ioredis and node-redis see no lost write and no stale read when the head is killed', async () => {
    const members = await membersOf(testing.cluster)
    const [head = ''] = members
    const ioredis = new Cluster(
      members.map((server) => ({ host: '127.0.0.1', port: portOf(server) })),
      { scaleReads: 'slave', enableAutoPipelining: true, slotsRefreshInterval: 500 },
    )
    const nodeRedis = createCluster({
      rootNodes: members.map((server) => ({ url: `redis://127.0.0.1:${portOf(server)}` })),
    })
    nodeRedis.on('error', () => {})
    await nodeRedis.connect()

    const acknowledged = new Map<string, number>()
    const stale: string[] = []
    let failures = 0
    const attempt = async (work: () => Promise<void>) => {
      try {
        await work()
      } catch {
        failures++
      }
    }

    /** Writes 1, 2, 3, ... to the worker's key. Half of the workers write with each library. */
    const writeAndRead = async (worker: number) => {
      const key = `counter:${worker}`
      for (let i = 1; i <= WRITES_PER_WORKER; i++) {
        await attempt(async () => {
          if (worker % 2 === 0) await ioredis.set(key, i)
          else await nodeRedis.set(key, i)
          acknowledged.set(key, i)
        })
        const atLeast = acknowledged.get(key) ?? 0
        // The read must return at least the last acknowledged value. It may return a higher one, from a write
        // that got no answer.
        await attempt(async () => {
          const seen = Number(await ioredis.get(key))
          if (seen < atLeast) stale.push(`${key}: ${seen} after ${atLeast}`)
        })
        if (worker === 0 && i === WRITES_PER_WORKER / 2) await testing.cluster.process(head).kill()
      }
    }

    await Promise.all(Array.from({ length: WORKERS }, (_, worker) => writeAndRead(worker)))

    expect(await membersOf(testing.cluster)).not.toContain(head)
    expect(stale).toEqual([])
    expect(acknowledged.size).toBe(WORKERS)
    for (const [key, value] of acknowledged)
      expect(Number(await ioredis.get(key))).toBeGreaterThanOrEqual(value)
    // A read follows each write. Fewer than half of all requests may fail.
    const requestCount = 2 * WRITES_PER_WORKER * WORKERS
    expect(failures).toBeLessThan(requestCount / 2)
    ioredis.disconnect()
    nodeRedis.destroy()
    failed = false
  })
})

/** Runs scripts on keys of both chains, so that the proxy must forward some of them to another server. */
async function runScripts(wire: RedisWire): Promise<void> {
  const unknownHash = 'f'.repeat(40)
  const loaded = await wire.ask('SCRIPT', 'LOAD', "return redis.call('HINCRBY', KEYS[1], 'f', ARGV[1])")
  const [, hash = ''] = loaded.split('\r\n')
  for (let i = 0; i < KEY_COUNT; i++) {
    expect(await wire.ask('EVALSHA', unknownHash, '1', `h:${i}`)).toMatch(/^-NOSCRIPT/)
    expect(await wire.ask('EVALSHA', hash, '1', `h:${i}`, '7')).toBe(':7\r\n')
    expect(await wire.ask('HGET', `h:${i}`, 'f')).toBe('$1\r\n7\r\n')
  }
}

/** Creates the key `up`, and sets each counter `key:N` to N. */
async function createCounters(wire: RedisWire): Promise<void> {
  await vi.waitFor(async () => expect(await wire.ask('SET', 'up', '1')).toBe('+OK\r\n'), RETRY)
  // The write of `up` proves only that one of the two chains is ready. So retry each of the next writes,
  // in case its key belongs to the other chain.
  const set = async (i: number) => expect(await wire.ask('SET', `key:${i}`, `${i}`)).toBe('+OK\r\n')
  for (let i = 0; i < KEY_COUNT; i++) await vi.waitFor(() => set(i), RETRY)
}

/** Sends an INCR and a GET of each counter `key:N` at once. Both must return N + 1, in the order sent. */
async function incrementInPipeline(wire: RedisWire): Promise<void> {
  wire.send(
    Buffer.from(Array.from({ length: KEY_COUNT }, (_, i) => `INCR key:${i}\r\nGET key:${i}\r\n`).join('')),
  )
  for (let i = 0; i < KEY_COUNT; i++) {
    expect(await wire.reply()).toBe(`:${i + 1}\r\n`)
    expect(await wire.reply()).toMatch(new RegExp(`\r\n${i + 1}\r\n$`))
  }
}

async function createAndDeleteHashes(wire: RedisWire): Promise<void> {
  for (let i = 0; i < KEY_COUNT; i++) {
    expect(await wire.ask('HSET', `hash:${i}`, 'field', `${i}`)).toBe(':1\r\n')
    expect(await wire.ask('DEL', `hash:${i}`)).toBe(':1\r\n')
  }
}

async function checkAllAreMasters(proxied: TestCluster): Promise<void> {
  // With two chains on three servers, some server is the head of no chain. It must still report itself as a
  // master, because the client library Valkey GLIDE uses only masters.
  for (const { name } of proxied.cluster.servers) {
    const other = await RedisWire.open(proxied.cluster.redisPort(name))
    expect(await other.ask('INFO', 'replication')).toContain('role:master')
    expect(await other.ask('ROLE')).toContain('master')
    other.close()
  }
}

test(
  '--redis-proxy: one server answers for all chains, to a client that knows of no cluster',
  async () => {
    const shape = { servers: 3, chains: 2, replication: 1, coordinators: 1, durability: 'memory' } as const
    await withCluster({ ...shape, redis: 'proxy' }, async (proxied) => {
      // Retry the connection, because the cluster can be ready before n1 has started: both chains may run on
      // other servers.
      const wire = await vi.waitFor(() => RedisWire.open(proxied.cluster.redisPort('n1')), RETRY)
      await createCounters(wire)
      await incrementInPipeline(wire)
      await createAndDeleteHashes(wire)
      // The keys are the counters and `up`. The first line of the reply is their number.
      const [keyCountLine] = (await wire.ask('KEYS', '*')).split('\r\n')
      expect(keyCountLine).toBe(`*${KEY_COUNT + 1}`)
      await runScripts(wire)
      await checkAllAreMasters(proxied)
      wire.close()
    })
  },
  STORY_TIMEOUT_MS,
)
