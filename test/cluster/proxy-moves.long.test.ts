/** Scans, keyspace events and caches at proxies, while real processes are scaled, drained and killed. */
import { expect, test } from 'vitest'
import { catenary } from '../cli/run-catenary.ts'
import { type TestCluster, until, withCluster } from '../support/cluster.ts'
import { wordsOf } from '../support/moving-cluster.ts'
import { RedisWire } from '../support/redis-wire.ts'

const STABLE_KEYS = Array.from({ length: 1000 }, (_, i) => `stays:${i}`).sort()
const PROXIES = ['n1', 'n2', 'n3']

async function run({ cluster }: TestCluster, ...words: string[]): Promise<void> {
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
async function listen(port: number, ...requests: string[][]) {
  const wire = await RedisWire.open(port)
  for (const request of requests) await wire.ask(...request)
  const heard = new Set<string>()
  const collect = async () => {
    while (!wire.closed) for (const word of wordsOf(await wire.reply())) heard.add(word)
  }
  void collect()
  return { wire, heard }
}

/** Returns the keys of a whole scan. A page that is refused for a while is asked for again. */
async function scanAt(wire: RedisWire): Promise<string[]> {
  const shown: string[] = []
  for (let [cursor, pages] = ['0', 0]; pages < 1000; pages++) {
    const [next = '', ...keys] = wordsOf(await wire.ask('SCAN', cursor, 'MATCH', 'stays:*', 'COUNT', '100'))
    if (/^-(TRYAGAIN|CLUSTERDOWN)/.test(next)) continue
    shown.push(...keys)
    cursor = next
    if (cursor === '0') break
  }
  return shown
}

test(
  'proxies show every key and report every change while slots move',
  () =>
    withCluster(
      { servers: 4, replication: 2, chains: 2, coordinators: 1, redis: 'proxy', sessionTimeoutMs: 4000 },
      async (testing) => {
        const { cluster } = testing
        const client = await testing.connect({ timeoutMs: 60_000 })
        await Promise.all(STABLE_KEYS.map((key) => client.put(key, 'v')))
        const ports = PROXIES.map((name) => cluster.redisPort(name))
        const subscribers = await Promise.all(
          ports.map((port) => listen(port, ['SUBSCRIBE', '__keyevent@0__:set'])),
        )
        const caches = await Promise.all(
          ports.map((port) => listen(port, ['HELLO', '3'], ['CLIENT', 'TRACKING', 'ON', 'BCAST'])),
        )
        const wires = await Promise.all(ports.map((port) => RedisWire.open(port)))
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
        const operate = async () => {
          await run(testing, 'scale', '--chains', '3', '--wait')
          await run(testing, 'chain', 'drain', 'n2')
          await run(testing, 'chain', 'add', 'n2', '--no-wait')
          await cluster.process('n4').kill()
          await run(testing, 'scale', '--chains', '1', '--wait')
        }
        const stop = () => {
          isOver = true
        }
        await Promise.all([write(), scan().finally(stop), operate().finally(stop)])
        // No change may be missed silently. A subscriber gets all keys or is disconnected. A cache gets all
        // keys or `_`, the null of RESP3, which invalidates the whole cache.
        const hasAll = (heard: ReadonlySet<string>) => written.every((key) => heard.has(key))
        await until('all are told', () =>
          subscribers.every(({ wire, heard }) => wire.closed || hasAll(heard)),
        )
        await until('all caches are told', () => caches.every(({ heard }) => heard.has('_') || hasAll(heard)))
        for (const wire of wires)
          expect(await wire.ask('DBSIZE')).toBe(`:${STABLE_KEYS.length + written.length}\r\n`)
        expect(await wires[1]?.ask('FLUSHALL')).toBe('+OK\r\n')
        expect((await client.scan().next()).done).toBe(true)
        for (const wire of [...wires, ...[...subscribers, ...caches].map((each) => each.wire)]) wire.close()
      },
    ),
  400_000,
)
