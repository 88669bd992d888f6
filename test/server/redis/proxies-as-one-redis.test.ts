/**
 * The proxies of three servers act as one Redis, and as its sentinels. The servers n1, n2 and n3 form the
 * chain c0, with n1 as its head.
 */

import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { asServerId } from '../../../protocol/ids.ts'
import { SLOT_COUNT } from '../../../protocol/slots.ts'
import { isSentinelPattern } from '../../../server/redis/peers/sentinel-channels.ts'
import { sha1 } from '../../../server/redis/programs/sha1.ts'
import { MovingCluster, WAIT_OPTIONS, wordsOf } from '../../support/moving-cluster.ts'
import { encodeRequest, RedisWire } from '../../support/redis-wire.ts'

const IDS = ['n1', 'n2', 'n3']
/** A server outside the chain disconnects its subscribers when it has heard nothing for this long. */
const SILENCE_MS = 3000
/** A request that needs other servers fails after this long. */
const DEADLINE_MS = 10_000

let cluster: MovingCluster
let atN1: RedisWire
let atN2: RedisWire
let atN3: RedisWire

beforeEach(async () => {
  cluster = await MovingCluster.start([[IDS, [[0, SLOT_COUNT - 1]]]], 'proxy')
  atN1 = await cluster.connect('n1')
  atN2 = await cluster.connect('n2')
  atN3 = await cluster.connect('n3')
})
afterEach(() => {
  vi.restoreAllMocks()
  return cluster.close()
})

/** Returns the strings and integers of the reply as a flat list. An integer keeps its RESP prefix: `:1`. */
const askForWords = async (wire: RedisWire, ...request: string[]) => wordsOf(await wire.ask(...request))

const proxyOf = (id: string) => cluster.node(id).listeners.proxy

/** Makes every server see the server `id` in this state, and all others as ready. */
function fakePresence(id: string, presence: 'ready' | 'silent' | 'gone'): void {
  for (const other of IDS)
    vi.spyOn(cluster.node(other).server.health, 'presenceOf').mockImplementation((server) =>
      server === id ? presence : 'ready',
    )
}

describe('subscribers', () => {
  test('PUBSUB counts the subscribers of all servers immediately, and PUBLISH eventually', async () => {
    await atN2.ask('SUBSCRIBE', 'news')
    await atN3.ask('PSUBSCRIBE', 'n*')
    expect(await askForWords(atN1, 'PUBSUB', 'NUMSUB', 'news', 'none')).toEqual(['news', ':1', 'none', ':0'])
    expect(await askForWords(atN1, 'PUBSUB', 'CHANNELS')).toEqual(['news'])
    expect(await askForWords(atN1, 'PUBSUB', 'NUMPAT')).toEqual([':1'])
    await expect.poll(() => atN1.ask('PUBLISH', 'news', 'hello'), WAIT_OPTIONS).toBe(':2\r\n')
    atN2.close()
    await expect.poll(() => atN1.ask('PUBLISH', 'news', 'hello'), WAIT_OPTIONS).toBe(':1\r\n')
  })

  test('every server delivers each message once and in order, also when the head changes', async () => {
    const subscribers = await Promise.all(['n2', 'n3'].map((id) => cluster.connect(id)))
    for (const wire of subscribers) await wire.ask('SUBSCRIBE', 'news')
    const texts = Array.from({ length: 300 }, (_, i) => `${i}`)
    const [earlyTexts, lateTexts] = [texts.slice(0, 100), texts.slice(100)]
    // The servers take turns to publish the early texts.
    for (const [i, text] of earlyTexts.entries())
      await [atN1, atN2, atN3][i % 3]?.ask('PUBLISH', 'news', text)

    // n3 publishes the late texts while the head n1 loses its successor, and is removed.
    cluster.network.break('n1', 'n2')
    atN3.send(Buffer.concat(lateTexts.map((text) => encodeRequest(['PUBLISH', 'news', text]))))
    cluster.dropMember('c0', 'n1')

    for (const _ of lateTexts) expect(await atN3.reply()).toMatch(/^:/)
    for (const wire of subscribers)
      for (const text of texts) expect(wordsOf(await wire.reply())).toEqual(['message', 'news', text])
  })

  test('an isolated server disconnects its subscribers, and acknowledges no PUBLISH', async () => {
    const subscriber = await cluster.connect('n3')
    const sentinel = await cluster.connect('n3')
    const script = await cluster.connect('n3')
    const transaction = await cluster.connect('n3')
    await subscriber.ask('SUBSCRIBE', 'news')
    await sentinel.ask('SUBSCRIBE', '+switch-master')
    // n3 leaves the chain, and publishes once while it can still reach the others.
    cluster.dropMember('c0', 'n3')
    await atN3.ask('PUBLISH', 'other', 'heard')

    // Isolate n3, and publish there in three ways.
    const { server } = cluster.node('n3')
    const sendBroadcast = vi.spyOn(server.peers, 'sendBroadcast').mockImplementation(() => {})
    const published = vi.spyOn(proxyOf('n3').channels, 'publish')
    for (const request of [['MULTI'], ['PUBLISH', 'news', 'queued']]) await transaction.ask(...request)
    const replies = [
      atN3.ask('PUBLISH', 'news', 'plain'),
      script.ask('EVAL', "redis.call('set', KEYS[1], 1) redis.call('publish', 'news', 1)", '1', 'k'),
      transaction.ask('EXEC'),
    ]
    await vi.waitUntil(() => published.mock.calls.length === 3, WAIT_OPTIONS)

    // Let time pass: first until the subscribers are disconnected, then until the requests time out.
    server.peers.broadcast?.onTick(SILENCE_MS)
    await subscriber.untilClosed()
    server.peers.broadcast?.onTick(DEADLINE_MS)

    const [plainReply, scriptReply, execReply] = await Promise.all(replies)
    // Both errors are correct: UNCERTAIN if the message may have left n3, and TRYAGAIN if it has not.
    for (const reply of [plainReply, execReply]) expect(reply).toMatch(/^-(UNCERTAIN|TRYAGAIN)/)
    expect(scriptReply).toMatch(/^-UNCERTAIN the keys are written/)
    sendBroadcast.mockRestore()
    // A connection that subscribes only to a channel of Sentinel stays open.
    expect(await sentinel.ask('PING')).toContain('pong')
  })

  test('a message is published only after the write before it is acknowledged', async () => {
    await atN3.ask('SUBSCRIBE', 'news')
    // The write commits, but n1 does not learn of that. So a later message overtakes the one behind it.
    const release = cluster.holdAcks('n1')
    atN1.send(Buffer.concat([encodeRequest(['SET', 'k', 'new']), encodeRequest(['PUBLISH', 'news', 'held'])]))
    await expect.poll(() => atN2.ask('GET', 'k'), WAIT_OPTIONS).toContain('new')

    await atN2.ask('PUBLISH', 'news', 'overtaking')
    release()

    for (const text of ['overtaking', 'held'])
      expect(wordsOf(await atN3.reply())).toEqual(['message', 'news', text])
  })

  test('in a transaction, a PUBLISH to a channel of Sentinel fails, and the other commands run', async () => {
    for (const request of ['MULTI', 'PUBLISH +sdown x', 'INCR n', 'PUBLISH none x'])
      await atN1.ask(...request.split(' '))
    expect(await askForWords(atN1, 'EXEC')).toEqual([
      expect.stringMatching(/^-ERR only the server/),
      ':1', // the result of INCR
      ':0', // the channel `none` has no subscribers
    ])
  })

  test('PUBSUB fails if a server is silent, and goes on without one that has left', async () => {
    cluster.network.break('n1', 'n2')
    const { peerRequests } = proxyOf('n1')
    const asked = vi.spyOn(peerRequests, 'ask')
    const reply = atN1.ask('PUBSUB', 'NUMSUB', 'news')
    await vi.waitUntil(() => asked.mock.calls.length > 0, WAIT_OPTIONS)
    peerRequests.onTick(DEADLINE_MS)
    expect(await reply).toMatch(/^-TRYAGAIN no answer has come from n2/)
    fakePresence('n2', 'gone')
    expect(await askForWords(atN1, 'PUBSUB', 'NUMSUB', 'news')).toEqual(['news', ':0'])
  })

  test('a request that is too long for the other servers is refused', async () => {
    expect(await atN1.ask('PUBSUB', 'NUMSUB', 'x'.repeat(2_000_000))).toMatch(/^-ERR .* ask for less/)
  })

  test('a transaction cannot wait for other servers, and says so', async () => {
    await atN1.ask('MULTI')
    await atN1.ask('PUBSUB', 'NUMSUB', 'news')
    expect(await atN1.ask('EXEC')).toContain('send it outside MULTI')
  })
})

describe('clients', () => {
  /** Returns the client id, without the `:` and the line end of the reply. */
  const idOf = async (wire: RedisWire) => (await wire.ask('CLIENT', 'ID')).slice(1, -2)

  test('CLIENT LIST and CLIENT KILL reach other servers, and only the named client is killed', async () => {
    const [idAtN1, idAtN2, idAtN3] = await Promise.all([idOf(atN1), idOf(atN2), idOf(atN3)])
    const distinctIds = new Set([idAtN1, idAtN2, idAtN3])
    const listedIds = (await atN1.ask('CLIENT', 'LIST')).match(/(?<=\bid=)\d+/g)
    expect(listedIds?.sort()).toEqual([...distinctIds].sort())
    expect(await atN1.ask('CLIENT', 'KILL', 'ID', idAtN2)).toBe(':1\r\n')
    await atN2.untilClosed()
    expect(await atN1.ask('PING')).toBe('+PONG\r\n')
    expect(await atN3.ask('PING')).toBe('+PONG\r\n')
  })

  test('a request that another server repeats is carried out once', async () => {
    const { peerRequests } = proxyOf('n2')
    const onRequest = vi.spyOn(peerRequests, 'onRequest')
    await atN1.ask('CLIENT', 'KILL', 'TYPE', 'normal')
    await atN2.untilClosed()
    const killRequest = onRequest.mock.lastCall ?? expect.unreachable('n2 has received no request')
    const later = await cluster.connect('n2')
    await later.ask('PING')

    peerRequests.onRequest(...killRequest)

    // A second run of the request would have killed this connection.
    expect(await later.ask('GET', 'k')).toBe('$-1\r\n')
    expect(await later.ask('PING')).toBe('+PONG\r\n')
  })

  test('invalidations cannot be redirected to another server', async () => {
    expect(await atN1.ask('CLIENT', 'TRACKING', 'ON', 'REDIRECT', await idOf(atN2))).toMatch(
      /^-ERR .* at the same node/,
    )
  })
})

describe('scripts', () => {
  test('a script that one server knows runs at every server, until SCRIPT FLUSH at any of them', async () => {
    await atN1.ask('SCRIPT', 'LOAD', 'return 1')
    await atN2.ask('EVAL', 'return 2', '0')
    const [known, unknown] = [sha1('return 2'), sha1('return 3')]
    expect(await askForWords(atN3, 'SCRIPT', 'EXISTS', known, unknown)).toEqual([':1', ':0'])
    for (const number of [1, 2])
      expect(await atN3.ask('EVALSHA', sha1(`return ${number}`), '1', 'k')).toBe(`:${number}\r\n`)
    expect(await atN2.ask('SCRIPT', 'FLUSH')).toBe('+OK\r\n')
    expect(await atN3.ask('EVALSHA', sha1('return 1'), '0')).toMatch(/^-NOSCRIPT/)
  })

  test('a transaction runs two scripts that only another server knows', async () => {
    const sources = ['return 1', 'return 2']
    for (const source of sources) await atN2.ask('EVAL', source, '0')
    await atN3.ask('MULTI')
    for (const source of sources) await atN3.ask('EVALSHA', sha1(source), '1', 'k')
    expect(await atN3.ask('EXEC')).toBe('*2\r\n:1\r\n:2\r\n')
  })

  test('KEYS, DBSIZE and SCAN in a script see the changes of that script', async () => {
    await atN1.ask('MSET', 'limit:1', 'x', 'limit:2', 'x', 'other', 'x')
    await atN1.ask('HSET', 'limit:3', ...Array.from({ length: 400 }, (_, i) => `${i}`))
    const source = `redis.call('del', 'limit:1') redis.call('set', 'limit:4', 'x')
      local cursor, scanned = '0', 0
      repeat
        local page = redis.call('scan', cursor, 'count', 1)
        cursor, scanned = page[1], scanned + #page[2]
      until cursor == '0'
      return {redis.call('keys', 'limit:*'), redis.call('dbsize'), scanned}`
    const matching = ['limit:2', 'limit:3', 'limit:4']
    // DBSIZE and the scan also count the key `other`, but not the fields of the large hash.
    const keyCount = `:${matching.length + 1}`
    expect(await askForWords(atN2, 'EVAL', source, '0')).toEqual([...matching, keyCount, keyCount])
  })

  test('a script cannot list all keys once there is a second chain', async () => {
    cluster.addChain('c1', IDS)
    await cluster.move('c0', 'c1', [[0, 100]])
    await expect
      .poll(() => atN2.ask('EVAL', "return redis.call('keys', '*')", '0'), WAIT_OPTIONS)
      .toContain('only in a cluster of one chain')
  })
})

describe('sentinels', () => {
  /** Returns the server that a sentinel names as the master for this test's client address. */
  const masterAt = async (wire: RedisWire) => {
    const [, port] = await askForWords(wire, 'SENTINEL', 'GET-MASTER-ADDR-BY-NAME', 'mymaster')
    return (
      IDS.find((id) => `${proxyOf(id).port}` === port) ?? expect.unreachable(`no proxy has the port ${port}`)
    )
  }

  const advanceSeconds = (seconds: number) => {
    for (let i = 0; i < seconds; i++) {
      cluster.skip(1000)
      for (const id of IDS) proxyOf(id).sentinel.onTick()
    }
  }

  /** Makes all servers ready for the 10 s after which they get clients, even if no report has arrived. */
  const makeAllServersEligible = () => {
    fakePresence('n2', 'ready') // and so are the others
    cluster.skip(10_000)
  }

  /** Returns the masters that n1 names for the client addresses 10.0.0.0, 10.0.0.1 and so on. */
  const mastersOfAddresses = (count: number) =>
    Array.from({ length: count }, (_, i) => masterOfAddress(`10.0.${Math.floor(i / 256)}.${i % 256}:5000`))
  const masterOfAddress = (remote: string) => proxyOf('n1').sentinel.masterOf({ remote })?.server

  test('all sentinels agree on the master of a client', async () => {
    const master = await masterAt(atN1)
    expect([await masterAt(atN2), await masterAt(atN3)]).toEqual([master, master])
  })

  test('a sentinel spreads the clients over the servers', () => {
    makeAllServersEligible()
    const masters = mastersOfAddresses(300)
    // An even share would be 100 of the 300 addresses.
    for (const id of IDS) expect(masters.filter((master) => master === id).length).toBeGreaterThan(70)
  })

  test('a client has the same master from another port, and under the IPv6 form of its address', () => {
    expect(masterOfAddress('[::ffff:10.0.0.7]:6000')).toBe(masterOfAddress('10.0.0.7:5000'))
  })

  test('only the clients of a silent server get another master', () => {
    makeAllServersEligible()
    const before = mastersOfAddresses(300)
    expect(before).toContain('n2')
    fakePresence('n2', 'silent')
    const anotherServer = expect.stringMatching(/^n[13]$/)
    expect(mastersOfAddresses(300)).toEqual(
      before.map((master) => (master === 'n2' ? anotherServer : master)),
    )
  })

  test('the sentinel pattern of node-redis does not turn keyspace events on', async () => {
    await atN1.ask('PSUBSCRIBE', '[-+]sdown')
    expect(proxyOf('n1').channels.eventsWanted).toBe(false)
    // Only the spelling that node-redis uses is recognised.
    expect(['[-+]sdown', '[+-]sdown', '*'].filter(isSentinelPattern)).toEqual(['[-+]sdown'])
  })

  test('a sentinel lists the other sentinels', async () => {
    const words = await askForWords(atN1, 'SENTINEL', 'SENTINELS', 'mymaster')
    expect(words.filter((word) => IDS.includes(word))).toEqual(['n2', 'n3'])
  })

  test('the error for an unknown master names the known one', async () => {
    expect(await atN1.ask('SENTINEL', 'MASTER', 'other')).toContain("its name is 'mymaster'")
  })

  test('a sentinel lists every ready server as a replica, at a port that reports that role', async () => {
    fakePresence('n3', 'silent')
    const fields = await askForWords(atN1, 'SENTINEL', 'REPLICAS', 'mymaster')
    const ports = fields.filter((_, i) => fields[i - 1] === 'port').map(Number)
    expect(ports).toEqual(['n1', 'n2'].map((id) => proxyOf(id).replicaPort))

    const replica = await RedisWire.open(proxyOf('n2').replicaPort)
    await atN1.ask('SET', 'k', 'v')
    expect(await askForWords(replica, 'GET', 'k')).toEqual(['v'])
    expect(await askForWords(replica, 'ROLE')).toEqual(expect.arrayContaining(['slave', 'connected']))
    expect(await replica.ask('INFO', 'replication')).toMatch(/role:slave.*master_link_status:up/s)
    replica.close()
  })

  test('the first server that a client address uses is its master, until that server fails', async () => {
    // The master of this test's address will be `first`, then `second`, and then `third`.
    const first = await masterAt(atN1)
    const [second = '', third = ''] = IDS.filter((id) => id !== first)
    const sentinels = await Promise.all(IDS.map((id) => cluster.connect(id)))
    const sentinelAtFirst = sentinels[IDS.indexOf(first)] as RedisWire
    const masters = () => Promise.all(sentinels.map(masterAt))
    const subscriber = await cluster.connect(first)
    await subscriber.ask('SUBSCRIBE', '+switch-master')
    // This script fails to forge an event of Sentinel. It has no keys, so it is not a use of data.
    expect(await atN1.ask('EVAL', "return redis.call('publish', '+sdown', 'forged')", '0')).toMatch(
      /^-ERR only the server/,
    )
    atN1.close()

    // The first server at which the address uses data becomes its master.
    await (await cluster.connect(second)).ask('GET', 'k')
    await expect.poll(masters, WAIT_OPTIONS).toEqual([second, second, second])

    // Using another server later does not change the master.
    const reports = vi.spyOn(proxyOf(first).sentinel, 'onReport')
    await (await cluster.connect(third)).ask('GET', 'k')
    await vi.waitUntil(
      () => reports.mock.calls.some(([from, { addresses }]) => from === third && addresses.length > 0),
      WAIT_OPTIONS,
    )
    proxyOf(first).sentinel.onTick()
    expect(await masters()).toEqual([second, second, second])

    // When the master fails, that other server takes over, and subscribers are notified.
    fakePresence(second, 'silent')
    const [oldPort, newPort] = [second, third].map((id) => proxyOf(id).port)
    await expect.poll(() => masterAt(sentinelAtFirst), WAIT_OPTIONS).toBe(third)
    expect(await subscriber.reply()).toContain(`\nmymaster 127.0.0.1 ${oldPort} 127.0.0.1 ${newPort}\r`)

    // The old master returns and still has its connection from this address, but does not become the master
    // again.
    fakePresence(second, 'ready')
    for (let seconds = 0; seconds < 15; seconds++) {
      advanceSeconds(1)
      expect(await masterAt(sentinelAtFirst)).toBe(third)
    }
    // The subscriber has got no further event: the next thing that it reads is the reply to its PING.
    expect(await subscriber.ask('PING')).toContain('pong')
  })

  test.each([
    { fault: 'hears no other server', silent: ['n2', 'n3'], cutOff: null },
    { fault: 'is cut off', silent: ['n3'], cutOff: 'it reaches neither n3 nor the coordinators' },
  ])('a server that $fault names the same master afterwards', async ({ silent, cutOff }) => {
    const { sentinel } = proxyOf('n1')
    const onReport = vi.spyOn(sentinel, 'onReport')
    const untilClientIsReportedBy = async (id: string) => {
      onReport.mockClear()
      advanceSeconds(1)
      await vi.waitUntil(
        () => onReport.mock.calls.some(([from, { addresses }]) => from === id && addresses.length > 0),
        WAIT_OPTIONS,
      )
    }
    // This test's address uses n3 first, and n2 some seconds later.
    await atN3.ask('GET', 'k')
    advanceSeconds(5)
    await atN2.ask('GET', 'k')
    for (const id of ['n2', 'n3']) await untilClientIsReportedBy(id)
    expect(await masterAt(atN1)).toBe('n3')

    // Only n1 sees a fault.
    const { health } = cluster.node('n1').server
    const faults = [
      vi.spyOn(health, 'presenceOf').mockImplementation((id) => (silent.includes(id) ? 'silent' : 'ready')),
      vi.spyOn(health, 'cutOff', 'get').mockReturnValue(cutOff),
    ]
    advanceSeconds(1)
    for (const fault of faults) fault.mockRestore()

    for (const id of ['n2', 'n3']) await untilClientIsReportedBy(id)
    expect(await Promise.all([atN1, atN2, atN3].map(masterAt))).toEqual(['n3', 'n3', 'n3'])
  })

  test('a late report misleads a sentinel only until the next one arrives', () => {
    makeAllServersEligible()
    const report = (from: string, ageMs: number) =>
      proxyOf('n1').sentinel.onReport(asServerId(from), {
        type: 'sentinel',
        readyMs: 10_000,
        addresses: [['10.0.0.7', ageMs]],
        wantsReport: false,
      })
    // The client has used n3 for 5 s, and n2 for 4.5 s. The first report of n3 has been on its way for 1 s.
    report('n3', 4000)
    report('n2', 4500)
    expect(masterOfAddress('10.0.0.7:5000')).toBe('n2')
    report('n3', 5000)
    expect(masterOfAddress('10.0.0.7:5000')).toBe('n3')
    // Another late report changes nothing.
    report('n3', 4000)
    expect(masterOfAddress('10.0.0.7:5000')).toBe('n3')
  })

  test('a server that says it is not ready is not listed again between its reports', () => {
    makeAllServersEligible()
    const { sentinel } = proxyOf('n1')
    const listedAfterReport = (readyMs: number | null) => {
      sentinel.onReport(asServerId('n2'), { type: 'sentinel', readyMs, addresses: [], wantsReport: false })
      sentinel.onTick()
      return sentinel.replicas.map(({ server }) => server)
    }
    expect(listedAfterReport(10_000)).toContain('n2')
    expect(listedAfterReport(null)).not.toContain('n2')
    expect(listedAfterReport(0)).toContain('n2')
  })

  test('a server that has returned becomes the master of new clients only after 10 s', async () => {
    // All servers have been ready for more than 10 s when n2 fails.
    advanceSeconds(11)
    fakePresence('n2', 'gone')
    advanceSeconds(1)
    fakePresence('n2', 'ready')
    advanceSeconds(1)
    expect(mastersOfAddresses(30)).not.toContain('n2')
    advanceSeconds(10)
    expect(mastersOfAddresses(30)).toContain('n2')
  })
})
