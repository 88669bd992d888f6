/** Tests the events that a client emits, and what it publishes on its diagnostics channel. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { tracingChannel } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { inspect } from 'node:util'
import { runInNewContext } from 'node:vm'
import { expect, onTestFinished, test } from 'vitest'
import { connect } from '../../client/connect.ts'
import type { OperationMessage } from '../../client/diagnostics.ts'
import { openTcpServerTransport } from '../../transport/tcp.ts'
import { useCountedTime } from '../support/counted-time.ts'
import { FakeCluster, fakeChain, fakeMap } from '../support/fake-server.ts'

useCountedTime()

/** Starts two fake servers on real sockets, and a client that records its events. */
async function start() {
  const cluster = new FakeCluster(fakeMap([fakeChain({ chain: 'c0', servers: ['n1', 'n2'] })]))
  const listen = async (self: string, port = 0) => {
    const options = { self, cluster: 'catenary', host: '127.0.0.1', port }
    const server = await cluster.listen(self, (events) => openTcpServerTransport({ events, ...options }))
    onTestFinished(async () => server.close())
    return server
  }
  const [n1, n2] = [await listen('n1'), await listen('n2')]
  const addresses = { n1: { zone: 'z', ...n1.address }, n2: { zone: 'z', ...n2.address } }
  cluster.map = { ...cluster.map, addresses }
  const client = await connect({ servers: [`127.0.0.1:${n1.address.port}`] })
  onTestFinished(() => client.close())
  const events: string[] = []
  client.on('disconnect', ({ server }) => events.push(`disconnect ${server}`))
  client.on('reconnect', ({ server }) => events.push(`reconnect ${server}`))
  client.on('reconfigure', ({ chain, epoch, members }) =>
    events.push(`reconfigure ${chain} epoch=${epoch} members=${members}`),
  )
  return { cluster, client, events, n1, n2, listen }
}

test('an outage is reported once, however many attempts fail, and so is its end', async () => {
  const { client, events, n1, listen } = await start()
  await client.put('k', 'v')
  const { port } = n1.address
  await n1.close()
  await once(client, 'disconnect')
  await expect(client.put('k', 'w', { timeoutMs: 200 })).rejects.toMatchObject({
    code: expect.stringMatching(/^(CONNECTION_LOST|TIMEOUT)$/), // it depends on the state of the last attempt
  })
  await listen('n1', port)
  await once(client, 'reconnect')
  expect(events).toEqual(['disconnect n1', 'reconnect n1'])
})

test('an idle client reports a reconfiguration, and no disconnect from the removed server', async () => {
  const { cluster, client, events, n1 } = await start()
  await client.status() // this connects to n2, too, which the next map no longer has
  const chains = [fakeChain({ chain: 'c0', servers: ['n1'], epoch: 2 })]
  const addresses = { n1: { zone: 'z', ...n1.address } }
  cluster.map = { ...cluster.map, chains, addresses }
  await once(client, 'reconfigure')
  await client.put('k', 'v')
  expect(events).toEqual(['reconfigure c0 epoch=2 members=n1'])
})

test('an event handler may close the client, and no event follows', async () => {
  const { cluster, client, events } = await start()
  // The next map changes two chains, so it would cause two events.
  const chainAt = (index: number) =>
    fakeChain({ chain: `c${index}`, servers: ['n1', 'n2'], epoch: 2, share: [index, 2] })
  cluster.map = { ...cluster.map, chains: [chainAt(0), chainAt(1)] }
  await new Promise((closed) => client.on('reconfigure', () => closed(client.close())))
  await new Promise((later) => setImmediate(later))
  expect(events).toEqual(['reconfigure c0 epoch=2 members=n1,n2'])
})

test('an operation is published in its caller’s context, with key and outcome but no value', async () => {
  const { client, cluster } = await start()
  const { asyncEnd } = tracingChannel('catenary:operation')
  const caller = new AsyncLocalStorage<string>()
  const seen: (OperationMessage & { caller: string | undefined })[] = []
  const record = (message: unknown) =>
    seen.push({ caller: caller.getStore(), ...(message as OperationMessage) })
  asyncEnd.subscribe(record)
  onTestFinished(() => void asyncEnd.unsubscribe(record))

  await caller.run('the caller', async () => {
    // The key is "k", as a Uint8Array of another realm, for which `instanceof` fails.
    await client.put(runInNewContext('new Uint8Array([107])'), 'secret')
    await client.put('k', 'secret', { ifAbsent: true })
    expect((await client.get('k'))?.text()).toBe('secret')
    await client.getMany(['k', 'other'])
    await client.transaction({ read: ['k'] })
    for await (const item of client.scan({ prefix: 'k' })) expect(item.key).toBe('k')
    await expect(client.increment('k')).rejects.toMatchObject({ code: 'NOT_A_NUMBER' })
    await expect(client.get('')).rejects.toMatchObject({ code: 'BAD_ARGUMENT' })
    cluster.intercept = () => 'drop'
    await expect(client.hash('h').set('f', 'secret', { timeoutMs: 50 })).rejects.toMatchObject({
      code: 'TIMEOUT',
    })
  })
  expect(seen.map(({ operation, key, outcome }) => `${operation} "${key}": ${outcome}`)).toEqual([
    'put "k": ok',
    'put "k": not-applied',
    'get "k": ok',
    'getMany "k": ok', // only the first key is published
    'transaction "k": ok',
    'scan "k": ok',
    'increment "k": failed',
    'get "": failed',
    'HSET "h": indefinite', // a method of a hash has the name of its Redis command
  ])
  expect(new Set(seen.map((message) => message.caller))).toEqual(new Set(['the caller']))
  expect(seen.filter((message) => Reflect.get(message, 'result') !== undefined)).toEqual([])
  expect(inspect(seen, { depth: null })).not.toContain('secret')
  expect(seen.at(-1)?.error).toMatchObject({ code: 'TIMEOUT' })
})
