/**
 * Keyspace subscribers and tracking clients must be notified of every change, or learn that they missed some.
 *
 * Each of the servers n1, n2 and n3 has a `proxy` port, which serves all keys, and a `cluster` port for Redis
 * Cluster clients. The server n3 is in no chain.
 */
import { afterEach, describe, expect, test, vi } from 'vitest'
import type { SlotRange } from '../../../protocol/slots.ts'
import { MovingCluster, WAIT_OPTIONS, wordsOf } from '../../support/moving-cluster.ts'
import type { RedisWire } from '../../support/redis-wire.ts'

/** These keys have the slots 3300 and 15495. */
const [LOW_SLOT_KEY, HIGH_SLOT_KEY] = ['b', 'a']
const LOW_SLOTS: SlotRange = [0, 8191]
const HIGH_SLOTS: SlotRange = [8192, 16_383]
/** The part of `LOW_SLOTS` that the tests move. It includes the slot of `LOW_SLOT_KEY`. */
const MOVING_SLOTS: SlotRange = [0, 4000]
const SET_EVENTS_CHANNEL = '__keyevent@0__:set'
/** The RESP3 push that tells a client to flush its whole cache: an invalidation with a null key. */
const FLUSH = '>2\r\n$10\r\ninvalidate\r\n_\r\n'

let cluster: MovingCluster
afterEach(() => cluster.close())

/** Starts the chains c0 and c1. @returns a connection for writes. */
async function startTwoChains(): Promise<RedisWire> {
  cluster = await MovingCluster.start([
    [['n1', 'n2'], [LOW_SLOTS]],
    [['n2'], [HIGH_SLOTS]],
  ])
  return cluster.connect('n2')
}

/** Starts the chain c0, which has all slots. @returns a connection for writes. */
async function startOneChain(): Promise<RedisWire> {
  cluster = await MovingCluster.start([[['n1', 'n2'], [[0, 16_383]]]])
  return cluster.connect('n1')
}

/** Connects a client that gets an event for each SET. */
async function openSubscriber(id: string, kind: 'proxy' | 'cluster' = 'proxy'): Promise<RedisWire> {
  const wire = await cluster.connect(id, kind)
  await wire.ask('SUBSCRIBE', SET_EVENTS_CHANNEL)
  return wire
}

/** Connects a client with a cache: it gets an invalidation when a key that it has read changes. */
async function openTrackingClient(
  id: string,
  kind: 'proxy' | 'cluster',
  ...mode: string[]
): Promise<RedisWire> {
  const wire = await cluster.connect(id, kind)
  await wire.ask('HELLO', '3')
  if (kind === 'cluster') await wire.ask('READONLY')
  expect(await wire.ask('CLIENT', 'TRACKING', 'ON', ...mode)).toBe('+OK\r\n')
  return wire
}

/**
 * Returns the last word of the next message: the key of an event or an invalidation, or the value of a reply.
 */
const nextWord = async (wire: RedisWire) => wordsOf(await wire.reply()).at(-1)

/**
 * Advances the listeners' clocks by a second at a time until `outcome` resolves. Each step calls `meanwhile`.
 */
async function advanceTimeUntil(outcome: Promise<unknown>, meanwhile = () => {}): Promise<void> {
  let hasHappened = false
  void outcome.then(() => {
    hasHappened = true
  })
  const step = () => {
    if (hasHappened) return true
    meanwhile()
    cluster.skip(1000)
    return false
  }
  // The listener looks at its clock every 100 ms of real time, so it sees each step.
  await vi.waitUntil(step, { ...WAIT_OPTIONS, interval: 120 })
}

describe.each(['n1', 'n2', 'n3'])('the proxy of %s', (id) => {
  test('reports every change in order while slots move, and chains come and go', async () => {
    const writer = await startTwoChains()
    const [events, cache] = [await openSubscriber(id), await openTrackingClient(id, 'proxy')]
    const expectChangeReported = async (key: string) => {
      await cache.ask('GET', key)
      expect(await writer.ask('SET', key, 'v')).toBe('+OK\r\n')
      expect(await nextWord(events)).toEqual(key)
      expect(await nextWord(cache)).toEqual(key)
    }
    for (const key of [LOW_SLOT_KEY, HIGH_SLOT_KEY]) await expectChangeReported(key)

    await cluster.move('c0', 'c1', [MOVING_SLOTS])
    for (const key of [LOW_SLOT_KEY, HIGH_SLOT_KEY]) await expectChangeReported(key)

    cluster.addChain('c2', ['n1'])
    await cluster.move('c1', 'c2', [MOVING_SLOTS, HIGH_SLOTS])
    for (const key of [HIGH_SLOT_KEY, LOW_SLOT_KEY]) await expectChangeReported(key)

    cluster.removeChain('c1')
    await expectChangeReported(HIGH_SLOT_KEY)
  })
})

test('the subscriber of a proxy misses no event while its server leaves the chain and rejoins', async () => {
  const writer = await startOneChain()
  const events = await openSubscriber('n2')
  cluster.dropMember('c0', 'n2')
  await writer.ask('SET', 'away', 'v')
  await cluster.addMember('c0', 'n2')
  await writer.ask('SET', 'back', 'v')
  expect([await nextWord(events), await nextWord(events)]).toEqual(['away', 'back'])
})

test('a server that leaves its chain disconnects subscribers and flushes caches, and rejoins', async () => {
  const writer = await startOneChain()
  const [events, cache] = [await openSubscriber('n2', 'cluster'), await openTrackingClient('n2', 'cluster')]
  await cache.ask('GET', LOW_SLOT_KEY)
  cluster.dropMember('c0', 'n2')
  await events.untilClosed()
  expect(await cache.reply()).toBe(FLUSH)

  // n2 is outside the chain now, so this subscriber misses all writes until n2 rejoins. It must then be
  // disconnected.
  const earlySubscriber = await openSubscriber('n2', 'cluster')
  await cluster.addMember('c0', 'n2')
  await earlySubscriber.untilClosed()
  const newSubscriber = await openSubscriber('n2', 'cluster')
  await writer.ask('SET', 'back', 'v')
  expect(await nextWord(newSubscriber)).toBe('back')
})

test('a master that gives slots up disconnects subscribers of events and flushes caches', async () => {
  await startTwoChains()
  const [events, cache] = [await openSubscriber('n1', 'cluster'), await openTrackingClient('n1', 'cluster')]
  const newsSubscriber = await cluster.connect('n1', 'cluster')
  await newsSubscriber.ask('SUBSCRIBE', 'news')
  await cache.ask('GET', LOW_SLOT_KEY)
  await cluster.move('c0', 'c1', [MOVING_SLOTS])
  await events.untilClosed()
  expect(await cache.reply()).toBe(FLUSH)
  // A subscriber of an ordinary channel has missed nothing, and stays connected.
  expect(await newsSubscriber.ask('PING')).toContain('pong')
})

test.each(['proxy', 'cluster'] as const)(
  'a server that is cut off flushes caches of all modes, and then disconnects subscribers: %s',
  async (kind) => {
    await startOneChain()
    const redirectTarget = await cluster.connect('n2', kind)
    // Strip the `:` and the line end from the integer reply.
    const clientId = (await redirectTarget.ask('CLIENT', 'ID')).slice(1, -2)
    await redirectTarget.ask('SUBSCRIBE', '__redis__:invalidate')
    // This RESP2 client has its invalidations sent to `redirectTarget`.
    await (await cluster.connect('n2', kind)).ask('CLIENT', 'TRACKING', 'ON', 'REDIRECT', clientId)
    const caches: RedisWire[] = []
    for (const mode of [[], ['BCAST'], ['OPTIN'], ['OPTOUT']])
      caches.push(await openTrackingClient('n2', kind, ...mode))
    const events = await openSubscriber('n2', kind)

    cluster.cutOff('n2')
    const invalidated = Promise.all([redirectTarget, ...caches].map((wire) => wire.reply()))
    await advanceTimeUntil(invalidated)
    const [redirected, ...flushes] = await invalidated
    // In RESP2, a flush is a message of the invalidation channel with a null key.
    expect(redirected).toMatch(/invalidate\r\n\$-1\r\n$/)
    expect(flushes).toEqual(caches.map(() => FLUSH))
    await advanceTimeUntil(events.untilClosed())

    // The server tells its clients again to flush their caches, because they may have read and cached the
    // keys through another server meanwhile.
    const secondFlushes = Promise.all(caches.map((wire) => wire.reply()))
    await advanceTimeUntil(secondFlushes)
    expect(await secondFlushes).toEqual(caches.map(() => FLUSH))
  },
)

test('a proxy whose changefeed stalls flushes caches, although its server is connected', async () => {
  const writer = await startOneChain()
  const cache = await openTrackingClient('n3', 'proxy')
  await cache.ask('GET', 'lagging')
  cluster.node('n3').listeners.proxy.store.changes = () => {}
  const invalidated = cache.reply()
  // Keep writing while time passes, because a changefeed request that was already in flight may still return
  // one page of changes.
  await advanceTimeUntil(invalidated, () => writer.send(Buffer.from('SET other v\r\n')))
  expect(await invalidated).toBe(FLUSH)
})

test('POSITION_LOST flushes caches and disconnects subscribers, and the changefeed restarts', async () => {
  const writer = await startOneChain()
  const [events, cache] = [await openSubscriber('n3'), await openTrackingClient('n3', 'proxy')]
  const { store } = cluster.node('n3').listeners.proxy
  vi.spyOn(store, 'changes').mockImplementationOnce((_, __, done) =>
    done({ type: 'failure', code: 'POSITION_LOST', message: 'the log is gone' }),
  )
  await writer.ask('SET', LOW_SLOT_KEY, 'v')
  await events.untilClosed()
  expect(await cache.reply()).toBe(FLUSH)
  const newSubscriber = await openSubscriber('n3')
  await writer.ask('SET', HIGH_SLOT_KEY, 'v')
  expect(await nextWord(newSubscriber)).toBe(HIGH_SLOT_KEY)
})

test('a BCAST invalidation that overtakes the reply of a read is repeated after that reply', async () => {
  const writer = await startOneChain()
  await writer.ask('SET', LOW_SLOT_KEY, 'old')
  const cache = await openTrackingClient('n3', 'proxy', 'BCAST')
  const { store } = cluster.node('n3').listeners.proxy
  const read = store.read.bind(store)
  // Hold back the result of the GET. Let scans pass, because the server needs them to follow changes.
  const held = new Promise<() => void>((resolve) => {
    store.read = (chain, command, done) =>
      read(chain, command, (result) => (command.type === 'scan' ? done(result) : resolve(() => done(result))))
  })

  cache.send(Buffer.from(`GET ${LOW_SLOT_KEY}\r\n`))
  const releaseReply = await held
  await writer.ask('SET', LOW_SLOT_KEY, 'new')
  expect(await nextWord(cache), 'the first invalidation').toBe(LOW_SLOT_KEY)
  releaseReply()
  // The reply has the old value, so the key must be invalidated again.
  expect(await nextWord(cache), 'the reply').toBe('old')
  expect(await nextWord(cache), 'the second invalidation').toBe(LOW_SLOT_KEY)
})

test('the invalidation for a cluster client has the whole key, with its database prefix', async () => {
  const writer = await startOneChain()
  const cache = await openTrackingClient('n1', 'cluster')
  await cache.ask('GET', 'redis-db-1/k')
  await writer.ask('SET', 'redis-db-1/k', 'v')
  expect(await nextWord(cache)).toBe('redis-db-1/k')
})

test('PUBSUB counts a subscriber only at the port to which it is connected', async () => {
  await startTwoChains()
  const subscriber = await cluster.connect('n2', 'cluster')
  for (const command of ['SUBSCRIBE', 'PSUBSCRIBE', 'SSUBSCRIBE']) await subscriber.ask(command, 'news')
  const pubSubAt = async (wire: RedisWire) => ({
    subscribers: wordsOf(await wire.ask('PUBSUB', 'NUMSUB', 'news')),
    shardSubscribers: wordsOf(await wire.ask('PUBSUB', 'SHARDNUMSUB', 'news')),
    patterns: wordsOf(await wire.ask('PUBSUB', 'NUMPAT')),
    channels: wordsOf(await wire.ask('PUBSUB', 'CHANNELS')),
    shardChannels: wordsOf(await wire.ask('PUBSUB', 'SHARDCHANNELS')),
  })

  expect(await pubSubAt(await cluster.connect('n2', 'cluster'))).toEqual({
    subscribers: ['news', ':1'],
    shardSubscribers: ['news', ':1'],
    patterns: [':1'],
    channels: ['news'],
    shardChannels: ['news'],
  })
  // The replica port is another port of the same server.
  expect(await pubSubAt(await cluster.connect('n2', 'replica'))).toEqual({
    subscribers: ['news', ':0'],
    shardSubscribers: ['news', ':0'],
    patterns: [':0'],
    channels: [],
    shardChannels: [],
  })
})
