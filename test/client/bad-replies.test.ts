/** Tests that a result which does not fit its request fails the call, and is not taken for an answer. */
import { expect, onTestFinished, test } from 'vitest'
import { connectOverTransport } from '../../client/connect.ts'
import type { Client } from '../../client/index.ts'
import type { ReadResult, WriteResult } from '../../protocol/commands.ts'
import { asSeq } from '../../protocol/ids.ts'
import { FakeCluster, fakeChain, fakeMap } from '../support/fake-server.ts'
import { createMemoryNetwork } from '../support/memory-network.ts'

const at = asSeq(1)
const PAGE: ReadResult = { type: 'page', keys: [], values: [], more: false, committed: true, at }
const NO_VALUES: ReadResult = { type: 'values', values: [], committed: true, at }
const WRITTEN: WriteResult = { type: 'written', version: at, number: null }
const UNMATCHED: WriteResult = { type: 'unmatched', current: null }
const READ_BACK: WriteResult = { type: 'read-back', applied: true, version: at, reads: [] }

type Call = (client: Client) => Promise<unknown>

async function start() {
  const network = createMemoryNetwork()
  const cluster = new FakeCluster(fakeMap([fakeChain({ chain: 'c0', servers: ['n1'] })]))
  await cluster.listen('n1', (events) => network.open('n1', events))
  const client = await connectOverTransport(
    { servers: ['n1'], transport: 'nats://test', timeoutMs: 1_800_000 },
    (events) => network.open('client-1', events),
  )
  onTestFinished(() => client.close())
  await client.put('k', '7')
  return { cluster, client }
}

test.for<[string, ReadResult, Call]>([
  ['get', PAGE, (client) => client.get('k')],
  ['get', NO_VALUES, (client) => client.get('k')],
  ['getMany', NO_VALUES, (client) => client.getMany(['k', 'l'])],
  ['scan', NO_VALUES, (client) => client.scan()[Symbol.asyncIterator]().next()],
  ['the get of a hash', PAGE, (client) => client.hash('h').get('f')],
])('%s fails definitely (%#)', async ([, result, run]) => {
  const { cluster, client } = await start()
  cluster.intercept = (_, { type, call }) => (type === 'read' ? { type: 'read-reply', call, result } : null)
  await expect(run(client)).rejects.toMatchObject({ code: 'BAD_REPLY', outcome: 'definite' })
})

test.for<[string, WriteResult, Call]>([
  ['put', READ_BACK, (client) => client.put('k', '1')],
  ['append', UNMATCHED, (client) => client.append('k', '1')],
  ['increment', WRITTEN, (client) => client.increment('k')],
  ['expire', READ_BACK, (client) => client.expire('k', null)],
  ['getAndSet', WRITTEN, (client) => client.getAndSet('k', '1')],
  ['getAndSet', READ_BACK, (client) => client.getAndSet('k', '1')],
  ['transaction', WRITTEN, (client) => client.transaction({ read: ['k'] })],
  ['the delete of a hash', WRITTEN, (client) => client.hash('h').delete('f')],
])('%s fails indefinitely (%#)', async ([, result, run]) => {
  const { cluster, client } = await start()
  cluster.intercept = (_, { type, call }) => (type === 'write' ? { type: 'write-reply', call, result } : null)
  await expect(run(client)).rejects.toMatchObject({ code: 'BAD_REPLY', outcome: 'indefinite' })
})
