/** Tests how the real client dials its servers over tcp. The servers are fakes that listen on real ports. */
import { afterEach, expect, test } from 'vitest'
import { connect } from '../../client/index.ts'
import { openTcpServerTransport } from '../../transport/tcp.ts'
import { FakeCluster, fakeChain, fakeMap } from '../support/fake-server.ts'

const closers: (() => Promise<void>)[] = []

afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close()
})

/** Starts fake servers on local ports, and returns their addresses. */
async function startServers(names: readonly string[], cluster: FakeCluster): Promise<string[]> {
  const addresses: Record<string, { host: string; port: number; zone: string }> = {}
  for (const self of names) {
    const server = await cluster.listen(self, (events) =>
      openTcpServerTransport({ self, cluster: 'catenary', host: '127.0.0.1', port: 0, events }),
    )
    closers.push(async () => server.close())
    const address = server.address ?? expect.fail(`${self} does not listen`)
    addresses[self] = { ...address, zone: 'z' }
  }
  cluster.map = { ...cluster.map, addresses }
  return Object.values(addresses).map(({ host, port }) => `${host}:${port}`)
}

test('one address is enough: the client discovers the other servers, and reads from all', async () => {
  const cluster = new FakeCluster(fakeMap([fakeChain({ chain: 'c0', servers: ['n1', 'n2', 'n3'] })]))
  const [, addressOfN2 = ''] = await startServers(['n1', 'n2', 'n3'], cluster)
  const client = await connect({ servers: [addressOfN2] })
  closers.push(() => client.close())
  await client.put('k', 'v')
  const values = await Promise.all(Array.from({ length: 9 }, () => client.get('k')))
  expect(values.map((value) => value?.text())).toEqual(new Array(9).fill('v'))
  const reads = cluster.received.filter(({ message }) => message.type === 'read')
  expect(new Set(reads.map(({ server }) => server))).toEqual(new Set(['n1', 'n2', 'n3']))
})

test('a client skips the addresses at which nobody listens', async () => {
  const cluster = new FakeCluster(fakeMap([fakeChain({ chain: 'c0', servers: ['n1'] })]))
  const [address = ''] = await startServers(['n1'], cluster)
  // Nobody listens on the ports 1 and 2.
  const client = await connect({ servers: ['127.0.0.1:1', address, '127.0.0.1:2'] })
  closers.push(() => client.close())
  expect((await client.put('k', 'v')).applied).toBe(true)
})

test('several values of 8 MiB can be sent at once', async () => {
  const cluster = new FakeCluster(fakeMap([fakeChain({ chain: 'c0', servers: ['n1'] })]))
  const [address = ''] = await startServers(['n1'], cluster)
  const client = await connect({ servers: [address], timeoutMs: 60_000 })
  closers.push(() => client.close())
  const value = new Uint8Array(8 * 1024 * 1024).fill(9)
  const keys = ['a', 'b', 'c']
  await Promise.all(keys.map((key) => client.put(key, value)))
  const items = await client.getMany(keys)
  // Compare the bytes here, because a failure would otherwise print 8 MiB.
  const intactKeys = keys.filter((_, index) => Buffer.from(items[index]?.value ?? []).equals(value))
  expect(intactKeys).toEqual(keys)
})
