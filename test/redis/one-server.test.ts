/** The proxies of three servers act as one Redis, and as its sentinels. */

import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { SLOT_COUNT } from '../../protocol/slots.ts'
import { isSentinelPattern } from '../../redis/peers/sentinel-channels.ts'
import { sha1 } from '../../redis/programs/sha1.ts'
import { MovingCluster, PATIENCE, wordsOf } from '../support/moving-cluster.ts'
import type { RedisWire } from '../support/redis-wire.ts'

const IDS = ['n1', 'n2', 'n3']

let cluster: MovingCluster
let a: RedisWire
let b: RedisWire
let c: RedisWire

beforeEach(async () => {
  cluster = await MovingCluster.start([[IDS, [[0, SLOT_COUNT - 1]]]], 'proxy')
  ;[a, b, c] = [await cluster.connect('n1'), await cluster.connect('n2'), await cluster.connect('n3')]
})
afterEach(() => {
  vi.restoreAllMocks()
  return cluster.close()
})

const words = async (wire: RedisWire, ...request: string[]) => wordsOf(await wire.ask(...request))

/** Lets the other servers see a server in this state. */
function pretend(id: string, presence: 'ready' | 'silent' | 'gone'): void {
  for (const other of IDS)
    vi.spyOn(cluster.node(other).server.health, 'presenceOf').mockImplementation((server) =>
      server === id ? presence : 'ready',
    )
}

describe('subscribers', () => {
  test('PUBSUB counts those of all servers at once, and PUBLISH soon', async () => {
    await b.ask('SUBSCRIBE', 'news')
    await c.ask('PSUBSCRIBE', 'n*')
    expect(await words(a, 'PUBSUB', 'NUMSUB', 'news', 'none')).toEqual(['news', ':1', 'none', ':0'])
    expect(await words(a, 'PUBSUB', 'CHANNELS')).toEqual(['news'])
    expect(await words(a, 'PUBSUB', 'NUMPAT')).toEqual([':1'])
    await expect.poll(() => a.ask('PUBLISH', 'news', 'hello'), PATIENCE).toBe(':2\r\n')
    b.close()
    await expect.poll(() => a.ask('PUBLISH', 'news', 'hello'), PATIENCE).toBe(':1\r\n')
  })

  test('PUBSUB fails if a server is silent, and goes on without one that has left', async () => {
    cluster.network.break('n1', 'n2')
    const { peerRequests } = cluster.node('n1').listeners.proxy
    const asked = vi.spyOn(peerRequests, 'ask')
    const reply = a.ask('PUBSUB', 'NUMSUB', 'news')
    await vi.waitUntil(() => asked.mock.calls.length > 0, PATIENCE)
    peerRequests.onTick(10_000)
    expect(await reply).toMatch(/^-TRYAGAIN no answer has come from n2/)
    pretend('n2', 'gone')
    expect(await words(a, 'PUBSUB', 'NUMSUB', 'news')).toEqual(['news', ':0'])
  })

  test('a request that is too long is not sent to the other servers', async () => {
    expect(await a.ask('PUBSUB', 'NUMSUB', 'x'.repeat(2_000_000))).toMatch(/^-ERR .* ask for less/)
  })

  test('a transaction cannot wait for other servers, and says so', async () => {
    await a.ask('MULTI')
    await a.ask('PUBSUB', 'NUMSUB', 'news')
    expect(await a.ask('EXEC')).toContain('send it outside MULTI')
  })
})

describe('clients', () => {
  const idOf = async (wire: RedisWire) => (await wire.ask('CLIENT', 'ID')).slice(1, -2)

  test('CLIENT LIST and CLIENT KILL reach those of other servers, and no others', async () => {
    const ids = await Promise.all([a, b, c].map(idOf))
    expect((await a.ask('CLIENT', 'LIST')).match(/(?<=\bid=)\d+/g)?.sort()).toEqual([...new Set(ids)].sort())
    expect(await a.ask('CLIENT', 'KILL', 'ID', ids[1] ?? '')).toBe(':1\r\n')
    await b.untilClosed()
    expect([await a.ask('PING'), await c.ask('PING')]).toEqual(['+PONG\r\n', '+PONG\r\n'])
  })

  test('a request that another server repeats is carried out once', async () => {
    const { peerRequests } = cluster.node('n2').listeners.proxy
    const onRequest = vi.spyOn(peerRequests, 'onRequest')
    await a.ask('CLIENT', 'KILL', 'TYPE', 'normal')
    const later = await cluster.connect('n2')
    await later.ask('PING')
    for (const call of [...onRequest.mock.calls]) peerRequests.onRequest(...call)
    expect([await later.ask('GET', 'k'), await later.ask('PING')]).toEqual(['$-1\r\n', '+PONG\r\n'])
  })

  test('invalidations cannot be redirected to another server', async () => {
    expect(await a.ask('CLIENT', 'TRACKING', 'ON', 'REDIRECT', await idOf(b))).toMatch(
      /^-ERR .* at the same node/,
    )
  })
})

describe('scripts', () => {
  test('one that any server knows runs at all, until SCRIPT FLUSH at any', async () => {
    await a.ask('SCRIPT', 'LOAD', 'return 1')
    await b.ask('EVAL', 'return 2', '0')
    expect(await words(c, 'SCRIPT', 'EXISTS', sha1('return 2'), sha1('return 3'))).toEqual([':1', ':0'])
    for (const number of [1, 2])
      expect(await c.ask('EVALSHA', sha1(`return ${number}`), '1', 'k')).toBe(`:${number}\r\n`)
    expect(await b.ask('SCRIPT', 'FLUSH')).toBe('+OK\r\n')
    expect(await c.ask('EVALSHA', sha1('return 1'), '0')).toMatch(/^-NOSCRIPT/)
  })

  test('a script lists keys, with its own changes', async () => {
    await a.ask('MSET', 'limit:1', 'x', 'limit:2', 'x', 'other', 'x')
    await a.ask('HSET', 'limit:3', ...Array.from({ length: 400 }, (_, i) => `${i}`))
    const source = `redis.call('del', 'limit:1') redis.call('set', 'limit:4', 'x')
      local cursor, scanned = '0', 0
      repeat
        local page = redis.call('scan', cursor, 'count', 1)
        cursor, scanned = page[1], scanned + #page[2]
      until cursor == '0'
      return {redis.call('keys', 'limit:*'), redis.call('dbsize'), scanned}`
    expect(await words(b, 'EVAL', source, '0')).toEqual(['limit:2', 'limit:3', 'limit:4', ':4', ':4'])
    cluster.addChain('c1', IDS)
    await cluster.move('c0', 'c1', [[0, 100]])
    await expect
      .poll(() => b.ask('EVAL', "return redis.call('keys', '*')", '0'), PATIENCE)
      .toContain('only in a cluster of one chain')
  })
})

describe('sentinels', () => {
  const masterAt = async (wire: RedisWire) => {
    const [, port] = await words(wire, 'SENTINEL', 'GET-MASTER-ADDR-BY-NAME', 'mymaster')
    return IDS.find((id) => `${cluster.node(id).listeners.proxy.port}` === port) ?? ''
  }

  test('they agree on the master of a client, and spread the clients over the servers', async () => {
    expect(new Set(await Promise.all([a, b, c].map(masterAt))).size).toBe(1)
    const { sentinel, sessions } = cluster.node('n1').listeners.proxy
    const [client] = sessions
    const masterOf = (remote: string) =>
      sentinel.masterOf(Object.create(client ?? null, { remote: { value: remote } }))?.server
    const masters = () => Array.from({ length: 300 }, (_, i) => masterOf(`10.0.${i >> 8}.${i & 255}:5000`))
    const before = masters()
    for (const id of IDS) expect(before.filter((master) => master === id).length).toBeGreaterThan(70)
    expect(masterOf('[::ffff:10.0.0.7]:6000')).toBe(before[7])
    pretend('n2', 'silent')
    expect(masters().map((master, i) => master !== before[i])).toEqual(
      before.map((master) => master === 'n2'),
    )
  })

  test('the patterns of node-redis match only their events', async () => {
    await a.ask('PSUBSCRIBE', '[-+]sdown')
    expect(cluster.node('n1').listeners.proxy.channels.eventsWanted).toBe(false)
    expect(['[-+]sdown', '[+-]sdown', '*'].map(isSentinelPattern)).toEqual([true, false, false])
  })

  test('they list each other and no replicas, and know one name', async () => {
    expect(
      (await words(a, 'SENTINEL', 'SENTINELS', 'mymaster')).filter((word) => IDS.includes(word)),
    ).toEqual(['n2', 'n3'])
    expect(await a.ask('SENTINEL', 'REPLICAS', 'mymaster')).toBe('*0\r\n')
    expect(await a.ask('SENTINEL', 'MASTER', 'other')).toContain("its name is 'mymaster'")
  })

  test('a subscriber is told when its own master changes, and no client can say so', async () => {
    const master = await masterAt(a)
    const [other = '', third = ''] = IDS.filter((id) => id !== master)
    const subscriber = await cluster.connect(other)
    const { sentinel, port } = cluster.node(other).listeners.proxy
    sentinel.onTick()
    await subscriber.ask('SUBSCRIBE', '+switch-master')
    expect(await a.ask('PUBLISH', '+switch-master', 'forged')).toMatch(/^-ERR only the server/)
    expect(await a.ask('EVAL', "return redis.call('publish', '+sdown', 'forged')", '0')).toMatch(
      /^-ERR only the server/,
    )
    pretend(master, 'silent')
    const ports = [port, cluster.node(third).listeners.proxy.port].join('|')
    const old = cluster.node(master).listeners.proxy.port
    expect(await subscriber.reply()).toMatch(new RegExp(`\nmymaster 127.0.0.1 ${old} 127.0.0.1 (${ports})\r`))
  })
})
