/**
 * Tests that a `get` with options takes the fast path, which bypasses the client's state machine, and that
 * the options have their effect there.
 */
import { getEventListeners } from 'node:events'
import { expect, onTestFinished, test, vi } from 'vitest'
import { connectOverTransport } from '../../client/connect.ts'
import { ClientEngine } from '../../client/engine.ts'
import { FakeCluster, fakeChain, fakeMap } from '../support/fake-server.ts'
import { createMemoryNetwork } from '../support/memory-network.ts'

/** Longer than a test may take, so that no read leaves the fast path because the machine is slow. */
const NEVER_MS = 1_800_000
const REASON = 'the caller gave up'
const ABORTED = { code: 'ABORTED', outcome: 'definite', cause: REASON }
const listenerCount = (signal: AbortSignal) => getEventListeners(signal, 'abort').length

/** Starts a fake chain with the head n1 and the tail n2, and stores the text `7` under the key `k`. */
async function start() {
  const network = createMemoryNetwork()
  const servers = ['n1', 'n2']
  const cluster = new FakeCluster(fakeMap([fakeChain({ chain: 'c0', servers })]))
  for (const name of servers) await cluster.listen(name, (events) => network.open(name, events))
  const limits = { hedgeMinMs: NEVER_MS, tryTimeoutMs: NEVER_MS, mapAgeMaxMs: NEVER_MS }
  // With the transport `nats`, servers are named by their ids. The memory network replaces the broker.
  const client = await connectOverTransport(
    { servers, transport: 'nats://test', timeoutMs: NEVER_MS, limits },
    (events) => network.open('client-1', events),
  )
  await client.put('k', '7')
  // This method runs once for each read that ends on the fast path.
  const fastReads = vi.spyOn(ClientEngine.prototype, 'completeFastRead')
  onTestFinished(() => client.close().then(() => fastReads.mockRestore()))
  const serversRead = () =>
    cluster.received.filter(({ message }) => message.type === 'read').map(({ server }) => server)
  const controller = new AbortController()
  return {
    cluster,
    client,
    fastReads,
    serversRead,
    signal: controller.signal,
    abort: () => controller.abort(REASON),
  }
}

test.for<[string, object | undefined]>([
  ['no options', undefined],
  ['empty options', {}],
  [
    'undefined fields',
    { timeoutMs: undefined, signal: undefined, consistency: undefined, readPolicy: undefined },
  ],
  ['the default options', { consistency: 'strong', readPolicy: 'spread' }],
  ['a timeout', { timeoutMs: NEVER_MS - 1 }], // it differs from the client's default
  ['a signal', { signal: new AbortController().signal }],
  ['a read policy', { readPolicy: 'nearest' }],
])('a get with %s takes the fast path, also through a view', async ([, options]) => {
  const { client, fastReads } = await start()
  expect(`${await client.get('k', options)}`).toBe('7')
  expect(await client.view().get('k', options)).toBe(7) // a view parses JSON
  expect(fastReads).toHaveBeenCalledTimes(2)
})

test('a get follows its own read policy', async () => {
  const { client, serversRead } = await start()
  for (const readPolicy of ['tail', 'tail', 'head', 'head'] as const) await client.get('k', { readPolicy })
  expect(serversRead()).toEqual(['n2', 'n2', 'n1', 'n1'])
})

test('a get ends at its own timeout, and stops listening to its signal', async () => {
  const { cluster, client, signal } = await start()
  cluster.intercept = () => 'drop-answer'
  await expect(client.get('k', { timeoutMs: 3, signal })).rejects.toThrow(/no reply .* in 3 ms/)
  expect(listenerCount(signal)).toBe(0)
})

test('an abort cancels its read before it is sent, and leaves the others on the fast path', async () => {
  const { client, fastReads, serversRead, signal, abort } = await start()
  const otherSignal = new AbortController().signal
  const abortedRead = client.get('k', { signal })
  const otherReads = [client.get('k', { signal: otherSignal }), client.get('k')]
  abort()
  await expect(abortedRead).rejects.toMatchObject(ABORTED)
  await Promise.all(otherReads)
  expect(serversRead()).toHaveLength(otherReads.length)
  expect(fastReads).toHaveBeenCalledTimes(otherReads.length)
  expect(listenerCount(signal)).toBe(0)
  expect(listenerCount(otherSignal)).toBe(0)
})

test('2,000 reads in flight share one listener on their signal, and an abort ends them all', async () => {
  const { cluster, client, serversRead, signal, abort } = await start()
  cluster.intercept = () => 'drop-answer'
  const reads = Array.from({ length: 2000 }, () => client.get('k', { signal }).catch(({ code }) => code))
  await expect.poll(() => serversRead().length).toBe(2000)
  expect(listenerCount(signal)).toBe(1)
  abort()
  expect(listenerCount(signal)).toBe(0)
  expect(new Set(await Promise.all(reads))).toEqual(new Set(['ABORTED']))
})

test('an abort ends a read that the state machine has taken over', async () => {
  const { cluster, client, serversRead, signal, abort } = await start()
  const failure = { type: 'failure', code: 'NOT_SERVING', message: 'it has no lease' } as const
  // The first attempt is refused, so the state machine retries the read. The retry gets no answer.
  cluster.intercept = (_, { type, call }) =>
    type === 'read' && serversRead().length === 1
      ? { type: 'failed', call, failure, map: null }
      : 'drop-answer'
  const read = client.get('k', { signal })
  await expect.poll(serversRead).toHaveLength(2)
  abort()
  await expect(read).rejects.toMatchObject(ABORTED)
  expect(listenerCount(signal)).toBe(0)
})
