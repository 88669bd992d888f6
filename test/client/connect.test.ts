/** Tests which connections `connect` opens, keeps and closes. No timeout fires unless a test advances time. */
import { expect, onTestFinished, test, vi } from 'vitest'
import { NO_CALL } from '../../client/core/events.ts'
import { type ConnectOptions, connect } from '../../client/index.ts'
import { formatAddress } from '../../protocol/address.ts'
import { nameInClientId } from '../../protocol/client-id.ts'
import { encodeServerToClientBatch } from '../../protocol/codec/client-codec.ts'
import { openTcpServerTransport } from '../../transport/tcp.ts'
import { FakeCluster, fakeChain, fakeMap } from '../support/fake-server.ts'
import { useFakeTimeouts } from '../support/fake-timeouts.ts'
import { startTcpProxy } from '../support/tcp-proxy.ts'
import { EventRecorder } from '../transport/fabrics.ts'

useFakeTimeouts()

const HOST = '127.0.0.1'
const NEVER_MS = 1_800_000
const UNUSED_MS = 3000

/** Starts a chain of fake servers. `seen` records the connections of clients at all of them. */
async function startCluster(ids: readonly string[], clusterId = 'ours') {
  const cluster = new FakeCluster(fakeMap([fakeChain({ chain: 'c0', servers: ids })]))
  const seen = new EventRecorder()
  const open = (self: string) =>
    cluster.listen(self, ({ onPayload }) => {
      const events = { onPayload, onUp: seen.onUp.bind(seen), onDown: seen.onDown.bind(seen) }
      return openTcpServerTransport({ self, cluster: 'catenary', host: HOST, port: 0, events })
    })
  const servers = await Promise.all(ids.map(open))
  onTestFinished(async () => void (await Promise.all(servers.map((server) => server.close()))))
  const addresses = Object.fromEntries(servers.map(({ self, address }) => [self, { ...address, zone: 'z' }]))
  cluster.map = { ...cluster.map, clusterId, addresses }
  return {
    cluster,
    seen,
    servers,
    addresses: servers.map(({ address }) => formatAddress(address)),
    untilClosed: (count: number) => seen.until(`${count} are closed`, () => seen.downs.length >= count),
  }
}

/** Starts a proxy, which is another address of the same server. */
async function startProxy(address = '') {
  const proxy = await startTcpProxy(Number(address.split(':')[1]))
  onTestFinished(() => proxy.close())
  return { proxy, address: `${HOST}:${proxy.port}` }
}

const connectTo = (servers: readonly string[], more: Partial<ConnectOptions> = {}) =>
  connect({
    servers,
    connectTimeoutMs: NEVER_MS,
    timeoutMs: NEVER_MS,
    limits: { tryTimeoutMs: NEVER_MS, hedgeMinMs: NEVER_MS, mapAgeMaxMs: NEVER_MS },
    ...more,
  })

test.for([1, 3])(
  'a client that is given %i of three addresses connects once to each server',
  async (count) => {
    const { seen, addresses, untilClosed } = await startCluster(['n1', 'n2', 'n3'])
    const client = await connectTo(addresses.slice(0, count), { name: 'checkout' })
    await client.status() // this asks every server

    vi.advanceTimersByTime(UNUSED_MS) // a connection that has been used stays open
    await client.status()
    expect(seen.ups.map(nameInClientId)).toEqual(['checkout', 'checkout', 'checkout'])
    await client.close()
    await untilClosed(3)
  },
)

test('an idle client closes all connections but one, and opens them again when it needs them', async () => {
  const { cluster, seen, addresses, untilClosed } = await startCluster(['n1', 'n2', 'n3'])
  await using client = await connectTo(addresses)
  // The client asks one server for updates of the map.
  await new Promise<void>((resolve) => {
    cluster.intercept = (_server, { call }) => {
      if (call !== NO_CALL) resolve()
      return null
    }
  })
  vi.advanceTimersByTime(UNUSED_MS)
  await untilClosed(2)

  await client.status()
  expect([seen.ups.length, seen.downs.length]).toEqual([5, 2])
})

test('of two addresses of one server, the client keeps the one that the server advertises', async () => {
  const { seen, addresses, untilClosed } = await startCluster(['n1'])
  const { proxy, address } = await startProxy(addresses[0])
  await using client = await connectTo([address, ...addresses])
  await untilClosed(1)
  proxy.cut = true
  await client.put('k', 'v')
  expect(seen.ups.length).toBe(2)
  expect(seen.downs.map(({ reason }) => reason)).toEqual(['closed by the peer'])
})

test('a late connection through another address does not replace the one in use', async () => {
  const { cluster, seen, addresses, untilClosed } = await startCluster(['n1'])
  const { proxy, address } = await startProxy(addresses[0])
  proxy.cut = true
  const connecting = connectTo([address, ...addresses])
  const waitForOthers = setInterval(() => cluster.received.length > 0 && vi.advanceTimersByTime(100), 10)
  await using client = await connecting.finally(() => clearInterval(waitForOthers))
  await client.put('k', 'v')

  proxy.cut = false // the hello that has waited in the proxy arrives now
  await untilClosed(1)
  await client.put('k', 'w')
  expect(seen.ups.length).toBe(2)
  expect(seen.downs.map(({ peer }) => peer)).toEqual([seen.ups[1]])
})

test('a server of another cluster with the same id is not used', async () => {
  const [ours, foreign] = await Promise.all([startCluster(['n1']), startCluster(['n1'], 'foreign')])
  await using client = await connectTo([...foreign.addresses, ...ours.addresses], { clusterId: 'ours' })
  await foreign.untilClosed(1)
  await client.put('k', 'v')
  expect(foreign.cluster.writesTo('n1')).toEqual([])
  expect(ours.seen.ups.length).toBe(1)
})

test('a failed connect leaves no connection and no timeout', async () => {
  const clusters = await Promise.all([startCluster(['n1']), startCluster(['n1'], 'foreign')])
  await expect(connectTo(clusters.flatMap(({ addresses }) => addresses))).rejects.toMatchObject({
    code: 'OTHER_CLUSTER',
  })
  await Promise.all(clusters.map(({ untilClosed }) => untilClosed(1)))
  expect(vi.getTimerCount()).toBe(0)
})

test('close leaves no timeout of an unused connection', async () => {
  const { addresses, untilClosed } = await startCluster(['n1', 'n2', 'n3'])
  await (await connectTo(addresses)).close()
  await untilClosed(3)
  expect(vi.getTimerCount()).toBe(0)
})

// The id lets the server drop a connection of which only the client knows that it is broken.
test('after a reused connection has broken, the client connects again under the same id', async () => {
  const { seen, servers, addresses } = await startCluster(['n1'])
  await using client = await connectTo(addresses)
  await client.put('k', 'v')
  const [id = ''] = seen.ups
  servers[0]?.refuse?.(id, 'the test breaks it')
  expect((await client.get('k'))?.text()).toBe('v')
  // If a request for the map was lost, too, the client asks the given address again, under another id.
  expect(seen.ups.filter((one) => one === id)).toHaveLength(2)
})

test('a late answer to the survey ends no request of the client', async () => {
  const { cluster, seen, servers, addresses } = await startCluster(['n1'])
  await using client = await connectTo([...addresses, (await startProxy(addresses[0])).address])
  const [call = -1] = cluster.received.map(({ message }) => message.call)
  const failure = { type: 'failure', code: 'FORBIDDEN', message: 'it answers the survey' } as const
  cluster.intercept = () => {
    for (const id of seen.ups)
      servers[0]?.send(id, encodeServerToClientBatch([{ type: 'failed', call, failure, map: null }]))
    return null
  }
  for (let reads = 0; reads < 5; reads++) expect(await client.get('k')).toBeNull()
})
