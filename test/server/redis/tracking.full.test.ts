/** Tests client-side caching (CLIENT TRACKING), with node-redis and in comparison with redis-server. */
import { createClient } from 'redis'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { WAIT_OPTIONS } from '../../support/moving-cluster.ts'
import { encodeRequest, type RealRedis, RedisWire, startRealRedis } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

let solo: SoloServer
let real: RealRedis

beforeAll(async () => {
  solo = await startSoloServer({ proxies: true, bounds: { trackedBytesMax: 1024 * 1024 } })
  real = await startRealRedis({ cluster: false })
})

afterAll(async () => {
  await real?.stop()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

test('node-redis caches what it has read, until another client changes it', async () => {
  const url = `redis://127.0.0.1:${solo.listener.port}`
  const other = await createClient({ url }).connect()
  const client = createClient({
    url,
    RESP: 3,
    clientSideCache: { ttl: 0, maxEntries: 0, evictPolicy: 'LRU' },
  })
  await client.connect()
  const commandCount = () => solo.listener.statistics.commands

  await other.set('cached', '1')
  await vi.waitFor(async () => {
    // The server needs a moment to start following the changes. After that, the second read comes from the
    // client's cache.
    expect(await client.get('cached')).toBe('1')
    const before = commandCount()
    expect(await client.get('cached')).toBe('1')
    expect(commandCount()).toBe(before)
  }, WAIT_OPTIONS)

  for (let i = 2; i < 50; i++) {
    await other.set('cached', `${i}`)
    await vi.waitFor(async () => expect(await client.get('cached')).toBe(`${i}`), WAIT_OPTIONS)
  }

  await other.hSet('hash', 'field', '1')
  expect(await client.hGet('hash', 'field')).toBe('1')
  await other.hSet('hash', 'field', '2')
  await vi.waitFor(async () => expect(await client.hGet('hash', 'field')).toBe('2'), WAIT_OPTIONS)
  client.destroy()
  other.destroy()
})

const CACHING_YES = ['CLIENT', 'CACHING', 'YES']
/** This key is written last, so its invalidation shows that all others have arrived. */
const LAST_KEY = 'user:end'

/**
 * Returns the invalidations that a client with these tracking options receives while another client writes.
 */
async function invalidationsWith(port: number, protocol: string, ...options: string[]): Promise<string[]> {
  const [reader, writer, subscriber] = [
    await RedisWire.open(port),
    await RedisWire.open(port),
    await RedisWire.open(port),
  ]
  await writer.ask('FLUSHALL')
  await reader.ask('HELLO', protocol)
  const redirect: string[] = []
  if (protocol === '2') {
    // RESP2 has no pushes, so the invalidations go to a second connection.
    redirect.push('REDIRECT', /\d+/.exec(await subscriber.ask('CLIENT', 'ID'))?.[0] ?? '')
    await subscriber.ask('SUBSCRIBE', '__redis__:invalidate')
  }
  await reader.ask('CLIENT', 'TRACKING', 'ON', ...options, ...redirect)

  await writer.ask('SET', 'user:1', 'a')
  for (const key of ['user:1', 'user:2', LAST_KEY]) {
    // With OPTIN, one key is read without asking for it to be tracked.
    if (options.includes('OPTIN') && key !== 'user:2') await reader.ask(...CACHING_YES)
    await reader.ask('GET', key)
  }
  for (const key of ['user:1', 'user:2', 'other', 'user:1', LAST_KEY]) await writer.ask('SET', key, 'b')

  const invalidations: string[] = []
  const incoming = protocol === '2' ? subscriber : reader
  while (!invalidations.at(-1)?.includes(LAST_KEY)) invalidations.push(await incoming.reply())
  for (const wire of [reader, writer, subscriber]) wire.close()
  return invalidations
}

describe('the same messages as from Redis 7', () => {
  test.each([
    { protocol: '3', options: [] },
    { protocol: '2', options: [] },
    { protocol: '3', options: ['BCAST', 'PREFIX', 'user:'] },
    { protocol: '2', options: ['BCAST', 'PREFIX', 'user:'] },
    { protocol: '3', options: ['OPTIN'] },
    { protocol: '3', options: ['OPTOUT'] },
    { protocol: '2', options: ['NOLOOP'] },
  ])('over RESP $protocol, with the options $options', async ({ protocol, options }) => {
    expect(await invalidationsWith(solo.listener.port, protocol, ...options)).toEqual(
      await invalidationsWith(real.port, protocol, ...options),
    )
  })
})

/**
 * Returns which of the keys `a` and `b` are invalidated for a client that sends these requests, after which
 * another client sets the keys `changed`.
 *
 * @param mode - OPTIN tracks only the reads after CLIENT CACHING YES. OPTOUT tracks all reads but those after
 *   CLIENT CACHING NO. Before a transaction, these commands apply to all of it.
 */
async function keysInvalidatedAfter(
  port: number,
  mode: string,
  requests: string[][],
  changed: string[],
): Promise<string[]> {
  const [reader, writer] = [await RedisWire.open(port), await RedisWire.open(port)]
  await writer.ask('MSET', 'a', '1', 'b', '1', LAST_KEY, '1')
  await reader.ask('HELLO', '3')
  await reader.ask('CLIENT', 'TRACKING', 'ON', mode)

  // The client also tracks `LAST_KEY`, and the reply to ECHO shows that all its requests were served.
  const last = [...(mode === 'OPTIN' ? [CACHING_YES] : []), ['GET', LAST_KEY], ['ECHO', 'all sent']]
  reader.send(Buffer.concat([...requests, ...last].map((request) => encodeRequest(request))))
  const incoming: string[] = []
  while (!incoming.at(-1)?.includes('all sent')) incoming.push(await reader.reply())

  for (const key of [...changed, LAST_KEY]) await writer.ask('SET', key, '2')
  while (!incoming.at(-1)?.includes(LAST_KEY)) incoming.push(await reader.reply())
  for (const wire of [reader, writer]) wire.close()
  // In RESP3, a push such as an invalidation begins with `>`.
  return ['a', 'b'].filter((key) =>
    incoming.some((text) => text.startsWith('>') && text.includes(`\n${key}\r`)),
  )
}

const parseRequests = (text: string) => text.split(', ').map((request) => request.split(' '))
const GET_SCRIPT = 'return(redis.call("GET",KEYS[1]))'

// In each case, the client tracks its read of `a`. It does not read `b`, or that read is not tracked.
describe('reads in transactions, scripts and pipelines are tracked as in Redis 7', () => {
  test.each([
    {
      title: 'the requests of the Go client rueidis',
      mode: 'OPTIN',
      requests: 'CLIENT CACHING YES, MULTI, PTTL a, GET a, EXEC, GET b',
    },
    {
      title: 'CLIENT CACHING inside the transaction',
      mode: 'OPTIN',
      requests: 'MULTI, CLIENT CACHING YES, GET a, EXEC, GET b',
    },
    { title: 'CLIENT CACHING NO', requests: 'CLIENT CACHING NO, MULTI, PING, GET b, EXEC, GET a' },
    { title: 'CLIENT CACHING NO before an error', requests: 'CLIENT CACHING NO, NONSENSE, GET a' },
    { title: 'a transaction that writes', requests: 'MULTI, SET b 3, STRLEN a, EXEC' },
    {
      title: 'a transaction that changes what it has read',
      requests: 'MULTI, GET a, SET a 3, EXEC',
      changed: [],
    },
    { title: 'a script', requests: `EVAL ${GET_SCRIPT} 1 a` },
    { title: 'a script that only reads', requests: `EVAL_RO ${GET_SCRIPT} 1 a` },
    { title: 'a read after a write', requests: 'SET b 3, GET a' },
  ])('$title: only the key a is invalidated', async ({ mode = 'OPTOUT', requests, changed = ['a', 'b'] }) => {
    for (const port of [real.port, solo.listener.port])
      expect(await keysInvalidatedAfter(port, mode, parseRequests(requests), changed)).toEqual(['a'])
  })
})

test('a key that a script reads without declaring it is tracked, and so are its KEYS', async () => {
  const keysInvalidatedWith = ({ declared }: { declared: string[] }) => {
    const readOfA = ['EVAL', 'return redis.call("GET", "a")', `${declared.length}`, ...declared]
    return keysInvalidatedAfter(solo.listener.port, 'OPTOUT', [readOfA], ['a', 'b'])
  }
  expect(await keysInvalidatedWith({ declared: [] })).toEqual(['a'])
  expect(await keysInvalidatedWith({ declared: ['b'] })).toEqual(['a', 'b'])
})

test('the oldest tracked key is invalidated when the tracked keys take too much memory', async () => {
  const [reader, subscriber] = [
    await RedisWire.open(solo.listener.port),
    await RedisWire.open(solo.listener.port),
  ]
  // Strip the `:` and the line end from the integer reply.
  const id = (await subscriber.ask('CLIENT', 'ID')).slice(1, -2)
  await subscriber.ask('SUBSCRIBE', '__redis__:invalidate')
  await reader.ask('CLIENT', 'TRACKING', 'ON', 'REDIRECT', id)
  await reader.ask('GET', 'oldest')
  // These keys have 8 MB together, and the server tracks at most 1 MiB.
  const long = 'x'.repeat(4000)
  for (let i = 0; i < 2000; i += 100)
    await reader.ask('MGET', ...Array.from({ length: 100 }, (_, j) => `${i + j}${long}`))
  // The oldest key is invalidated without any write, because too many keys are tracked.
  expect(await subscriber.reply()).toContain('oldest')
  reader.close()
  subscriber.close()
})

test('the prefixes of a connection and of a user are limited', async () => {
  const open = () => RedisWire.open(solo.listener.port)
  const prefixes = (count: number) =>
    Array.from({ length: count }, (_, i) => ['PREFIX', `${i}:${'x'.repeat(4000)}`]).flat()
  const [first, second, third] = await Promise.all([open(), open(), open()])
  const trackPrefixes = (wire: RedisWire, count: number) =>
    wire.ask('CLIENT', 'TRACKING', 'ON', 'BCAST', ...prefixes(count))
  expect(await trackPrefixes(first, 1001)).toContain('at most 1000 prefixes')
  // The quota of a user has room for 900 such prefixes once, but not twice.
  expect(await trackPrefixes(first, 900)).toBe('+OK\r\n')
  expect(await trackPrefixes(second, 900)).toContain('too many prefixes of this user')
  // After RESET, a connection's prefixes no longer count towards the user's limit.
  await first.ask('RESET')
  expect(await trackPrefixes(third, 900)).toBe('+OK\r\n')
  for (const wire of [first, second, third]) wire.close()
})
