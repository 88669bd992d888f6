/** Scans, keyspace events and caches at proxies, while real processes are scaled, drained and killed. */
import { expect, test } from 'vitest'
import type { Client } from '../../client/index.ts'
import { catenary } from '../cli/run-catenary.ts'
import { type TestCluster, until, withCluster } from '../support/cluster.ts'
import { wordsOf } from '../support/moving-cluster.ts'
import { RedisWire } from '../support/redis-wire.ts'

/** These keys exist all the time, so every scan must return each of them once. */
const STABLE_KEYS = Array.from({ length: 1000 }, (_, i) => `stays:${i}`).sort()
/** Every server is a Redis proxy. The test connects only to those that it does not kill. */
const PROXIES = ['n1', 'n2', 'n3']
const KILLED_SERVER = 'n4'
const SCAN_PAGES_MAX = 1000
const TIMEOUT_MS = 400_000
const SHAPE = {
  servers: 4,
  replication: 2,
  chains: 2,
  coordinators: 1,
  redis: 'proxy',
  sessionTimeoutMs: 4000,
} as const
/** The null of RESP3. An invalidation that has it in place of keys invalidates the whole cache. */
const INVALIDATE_ALL = '_'

/** A Redis connection that only receives pushed messages. */
interface Receiver {
  readonly wire: RedisWire
  /** All strings of the messages that have arrived. */
  readonly received: ReadonlySet<string>
}

async function runCommand({ cluster }: TestCluster, ...words: string[]): Promise<void> {
  const env = {
    CATENARY_COORDINATOR: cluster.coordinatorAddresses.join(),
    CATENARY_SERVERS: cluster.clientServers.join(),
  }
  const { status, stderr } = await catenary(words, { env })
  if (status !== 0) throw new Error(stderr)
}

/**
 * Opens a Redis connection and sends `requests`. Then it collects the strings of every message that arrives,
 * until the connection closes.
 */
async function receive(port: number, ...requests: string[][]): Promise<Receiver> {
  const wire = await RedisWire.open(port)
  for (const request of requests) await wire.ask(...request)
  const received = new Set<string>()
  const collect = async () => {
    while (!wire.closed) for (const word of wordsOf(await wire.reply())) received.add(word)
  }
  void collect()
  return { wire, received }
}

/** Returns the stable keys that a whole scan finds. It asks again for a page that is temporarily refused. */
async function scanAt(wire: RedisWire): Promise<string[]> {
  const found: string[] = []
  let cursor = '0'
  for (let pages = 0; pages < SCAN_PAGES_MAX; pages++) {
    const reply = await wire.ask('SCAN', cursor, 'MATCH', 'stays:*', 'COUNT', '100')
    const [next = '', ...keys] = wordsOf(reply)
    if (/^-(TRYAGAIN|CLUSTERDOWN)/.test(next)) continue
    found.push(...keys)
    cursor = next
    if (cursor === '0') break
  }
  return found
}

/** Goes from two chains to three and then to one, which moves slots. In between, two servers leave. */
async function reconfigure(testing: TestCluster): Promise<void> {
  await runCommand(testing, 'scale', '--chains', '3', '--wait')
  await runCommand(testing, 'chain', 'drain', 'n2')
  await runCommand(testing, 'chain', 'add', 'n2', '--no-wait')
  await testing.cluster.process(KILLED_SERVER).kill()
  await runCommand(testing, 'scale', '--chains', '1', '--wait')
}

/** Writes new keys and checks scans at each proxy in turn, until `operate` ends. Returns the written keys. */
async function writeAndScanDuring(
  operate: () => Promise<void>,
  client: Client,
  wires: readonly RedisWire[],
): Promise<string[]> {
  const written: string[] = []
  let isOver = false
  const write = async () => {
    for (let i = 0; !isOver; i++) {
      await client.put(`written:${i}`, 'v')
      written.push(`written:${i}`)
    }
  }
  const scan = async () => {
    for (let i = 0; !isOver; i++)
      expect(await scanAt(wires[i % wires.length] as RedisWire)).toEqual(STABLE_KEYS)
  }
  const stop = () => {
    isOver = true
  }
  await Promise.all([write(), scan().finally(stop), operate().finally(stop)])
  return written
}

test(
  'proxies show every key while slots move, and report each change or else disconnect or invalidate all',
  { timeout: TIMEOUT_MS },
  () =>
    withCluster(SHAPE, async (testing) => {
      const { cluster } = testing
      const client = await testing.connect({ timeoutMs: 60_000 })
      await Promise.all(STABLE_KEYS.map((key) => client.put(key, 'v')))

      // Each proxy gets three connections: a subscriber to the events of SET, a cache that asks for the
      // invalidations of all keys, and one for scans.
      const ports = PROXIES.map((name) => cluster.redisPort(name))
      const subscribers = await Promise.all(
        ports.map((port) => receive(port, ['SUBSCRIBE', '__keyevent@0__:set'])),
      )
      const caches = await Promise.all(
        ports.map((port) => receive(port, ['HELLO', '3'], ['CLIENT', 'TRACKING', 'ON', 'BCAST'])),
      )
      const wires = await Promise.all(ports.map((port) => RedisWire.open(port)))

      const written = await writeAndScanDuring(() => reconfigure(testing), client, wires)

      const hasAllKeys = ({ received }: Receiver) => written.every((key) => received.has(key))
      await until('each subscriber has every event, or was disconnected', () =>
        subscribers.every((subscriber) => subscriber.wire.closed || hasAllKeys(subscriber)),
      )
      await until('each cache has invalidated every key', () =>
        caches.every((cache) => cache.received.has(INVALIDATE_ALL) || hasAllKeys(cache)),
      )

      // DBSIZE and FLUSHALL cover the keys that have moved, too.
      for (const wire of wires)
        expect(await wire.ask('DBSIZE')).toBe(`:${STABLE_KEYS.length + written.length}\r\n`)
      expect(await wires[1]?.ask('FLUSHALL')).toBe('+OK\r\n')
      expect((await client.scan().next()).done).toBe(true)

      for (const wire of wires) wire.close()
      for (const { wire } of [...subscribers, ...caches]) wire.close()
    }),
)
