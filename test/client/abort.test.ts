/**
 * Tests abort signals, and the writes that `update` sends. The memory network replaces the broker that the
 * transport `nats` would need.
 */
import { getEventListeners } from 'node:events'
import { expect, onTestFinished, test, vi } from 'vitest'
import { connectOverTransport } from '../../client/connect.ts'
import { coordinator } from '../../client/coordinator/client.ts'
import * as recipes from '../../client/recipes/index.ts'
import { ANY_VERSION } from '../../protocol/zookeeper/ops.ts'
import { FakeCluster, fakeChain, fakeMap } from '../support/fake-server.ts'
import { createMemoryNetwork } from '../support/memory-network.ts'

/** No call times out during a test, but an unanswered attempt is soon repeated. */
const OPTIONS = { servers: ['n1'], transport: 'nats://test', timeoutMs: 60_000, limits: { tryTimeoutMs: 30 } }
const REASON = 'the caller gave up'
const aborted = (outcome: string) => ({ name: 'AbortError', code: 'ABORTED', outcome, cause: REASON })
const listenerCount = (signal: AbortSignal) => getEventListeners(signal, 'abort').length

/** Starts a fake server in which the key `k` holds "0", and a client. `cluster.received` begins empty. */
async function start(options: { exactlyOnce?: boolean } = {}) {
  const network = createMemoryNetwork()
  const cluster = new FakeCluster(fakeMap([fakeChain({ chain: 'c0', servers: ['n1'] })]))
  await cluster.listen('n1', (events) => network.open('n1', events))
  const client = await connectOverTransport({ ...OPTIONS, ...options }, (events) =>
    network.open('client-1', events),
  )
  onTestFinished(() => client.close())
  await client.put('k', '0')
  cluster.received.length = 0
  const controller = new AbortController()
  return { cluster, client, signal: controller.signal, abort: () => controller.abort(REASON) }
}

test('no call sends anything if its signal has aborted already', async () => {
  const { cluster, client, signal, abort } = await start()
  abort()
  const options = { signal }
  const calls = [
    client.get('k', options),
    client.getMany(['k'], options),
    client.put('k', '1', options),
    client.delete('k', options),
    client.compareAndSet('k', '0', null, options),
    client.append('k', '1', options),
    client.increment('k', 1, options),
    client.getAndSet('k', '1', options),
    client.expire('k', null, options),
    client.transaction({ read: ['k'] }, options),
    client.script('return 1', options),
    client.update('k', () => '1', options),
    client.hash('h').get('f', options),
    client.hash('h').set({ f: '1' }, options),
    client.members('h', 'hash', options).next(),
    client.scan(options).next(),
    client.view().put('k', 1, options),
    client.status(options),
    (async () => client.watch('', options))(),
    connectOverTransport({ ...OPTIONS, signal }, () => expect.unreachable()),
  ]
  await Promise.all(calls.map((call) => expect(call).rejects.toMatchObject(aborted('definite'))))
  // A request of the calls above would arrive before this read, which must be the only request.
  await client.get('k')
  expect(cluster.received.filter(({ message }) => message.type !== 'map-request')).toHaveLength(1)
})

test('a write that is aborted before its batch leaves is definite, and later writes go on', async () => {
  const { client, signal, abort } = await start()
  const appendA = client.append('k', 'a')
  const appendB = client.append('k', 'b', { signal })
  const appendC = client.append('k', 'c')
  abort()
  await expect(appendB).rejects.toMatchObject(aborted('definite'))
  await Promise.all([appendA, appendC])
  expect(`${await client.get('k')}`).toBe('0ac')
})

test('an aborted write that was sent is indefinite', async () => {
  const { cluster, client, signal, abort } = await start()
  // The server applies the write and never answers. Then the caller aborts.
  cluster.intercept = () => {
    queueMicrotask(abort)
    return 'drop-answer'
  }
  await expect(client.put('k', '1', { signal })).rejects.toMatchObject(aborted('indefinite'))
})

test('many calls share one abort listener, which the last of them removes', async () => {
  const { client, signal } = await start()
  const watch = client.watch('', { signal })
  const calls = Array.from({ length: 50 }, (_, i) => client.update(`k${i % 5}`, () => '1', { signal }))
  expect(listenerCount(signal)).toBe(1)
  await Promise.all(calls)
  watch.close()
  expect(listenerCount(signal)).toBe(0)
})

test('an abort ends a waiting watch, and a scan in the middle of a page', async () => {
  const { client, signal, abort } = await start()
  await client.put('l', '0') // with `k`, the scan's page has two keys
  const [watch, scan] = [client.watch('', { signal }), client.scan({ signal })]
  await Promise.all([watch.ready(), scan.next()])
  const next = watch.next()
  abort()
  await expect(next).rejects.toMatchObject(aborted('definite'))
  await expect(scan.next()).rejects.toMatchObject(aborted('definite'))
  expect(listenerCount(signal)).toBe(0)
})

test('an abort ends a connect that gets no answer', async () => {
  const controller = new AbortController()
  const transport = createMemoryNetwork().open('client-1', { onPayload: () => {}, onDown: () => {} })
  const [flush, close] = [vi.spyOn(transport, 'flush'), vi.spyOn(transport, 'close')]
  const connecting = connectOverTransport(
    { ...OPTIONS, connectTimeoutMs: 60_000, signal: controller.signal },
    () => transport,
  )
  // Wait until the client has sent its first request. No server is on this network.
  await vi.waitUntil(() => flush.mock.calls.length > 0, { timeout: 60_000 })
  controller.abort(REASON)
  await expect(connecting).rejects.toMatchObject(aborted('definite'))
  expect(close).toHaveBeenCalled()
})

test('an update whose answer is lost is applied once', async () => {
  const { cluster, client } = await start()
  // The server applies the first attempt of the write, but its answer is lost.
  cluster.intercept = (_, { type }) =>
    type === 'write' && cluster.writesTo('n1').length === 1 ? 'drop-answer' : null
  expect(`${await client.update('k', (current) => `${current}+`)}`).toBe('0+')
  expect(`${await client.get('k')}`).toBe('0+')
  expect(cluster.writesTo('n1').length, 'the write was repeated').toBeGreaterThan(1)
})

test('an update stores a value that its function has changed in place', async () => {
  const { client } = await start()
  await client.update('k', (current) => {
    current?.value.set(Buffer.from('7'))
    return current
  })
  expect(`${await client.get('k')}`).toBe('7')
})

test('without a session, an update is not repeated if its write fails as indefinite', async () => {
  const { cluster, client } = await start({ exactlyOnce: false })
  const failure = { type: 'failure', code: 'CONNECTION_LOST', message: 'the head stepped down' } as const
  cluster.intercept = (_, { type, call }) =>
    type === 'write' ? { type: 'failed', call, failure, map: null } : null
  await expect(client.update('k', () => '1')).rejects.toMatchObject({ outcome: 'indefinite' })
  expect(cluster.writesTo('n1')).toHaveLength(1)
})

test('the coordinator client and the recipes end at an abort, with one abort listener', async () => {
  const controller = new AbortController()
  const options = { signal: controller.signal }
  // No coordinator listens at this address, so every call waits for a connection.
  await using zk = coordinator({ servers: '127.0.0.1:1' })
  const requests = [
    zk.create('/a', null, options),
    zk.ensurePath('/a', options),
    zk.getData('/a', options),
    zk.setData('/a', null, ANY_VERSION, options),
    zk.delete('/a', ANY_VERSION, options),
    zk.multi([], options),
    zk.addWatch('/a', () => {}, options),
  ]
  const runningRecipes = [
    recipes.addTo(zk, '/a', 1, options),
    recipes.announce(zk, '/a', 'here', options),
    recipes.leaderOf(zk, '/a', options),
    recipes.meet(zk, '/a', options),
    recipes.openRendezvous(zk, '/a', options),
    recipes.publishAtOnce(zk, '/a', {}, options),
    recipes.publishWithReady(zk, '/a', {}, options),
    recipes.readAtOnce(zk, '/a', options),
  ]
  expect(listenerCount(controller.signal)).toBe(1)
  controller.abort(REASON)
  // A request reports its outcome. A recipe passes the signal's reason on.
  await Promise.all([
    ...requests.map((request) => expect(request).rejects.toMatchObject(aborted('definite'))),
    ...runningRecipes.map((recipe) => expect(recipe).rejects.toBe(REASON)),
  ])
  expect(listenerCount(controller.signal)).toBe(0)
})
