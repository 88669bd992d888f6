/** Tests `client.watch` with fake servers: which requests it sends, and when. */
import { afterEach, beforeEach, expect, test } from 'vitest'
import type { Client } from '../../client/client.ts'
import { connectOverTransport } from '../../client/connect.ts'
import type { Change, Watch } from '../../client/watch.ts'
import type { ErrorCode } from '../../protocol/errors.ts'
import { useCountedTime } from '../support/counted-time.ts'
import { FakeCluster, fakeChain, fakeMap } from '../support/fake-server.ts'
import { createMemoryNetwork } from '../support/memory-network.ts'

useCountedTime()

let cluster: FakeCluster
let client: Client

beforeEach(async () => {
  const network = createMemoryNetwork()
  cluster = new FakeCluster(fakeMap([fakeChain({ chain: 'c0', servers: ['n1', 'n2'] })]))
  for (const server of ['n1', 'n2']) await cluster.listen(server, (events) => network.open(server, events))
  const limits = { tryTimeoutMs: 50, backoffFirstMs: 2, backoffMaxMs: 10, suspectMs: 20, mapPauseMs: 5 }
  // With the transport `nats`, servers are named by their ids. The memory network replaces the broker.
  const options = { servers: ['n1', 'n2'], transport: 'nats://test', timeoutMs: 500, limits }
  client = await connectOverTransport(options, (events) => network.open('client-1', events))
})

afterEach(() => client.close())

const countChangesRequests = () => cluster.received.filter(({ message }) => message.type === 'changes').length

/** Returns the reply with which a server refuses a request. */
const refusal = ({ call }: { call: number }, code: ErrorCode) =>
  ({ type: 'failed', call, failure: { type: 'failure', code, message: 'in a test' }, map: null }) as const

/** Returns the next `count` changes, and closes the watch. */
async function take(watch: Watch, count: number): Promise<Change[]> {
  const changes: Change[] = []
  for await (const change of watch) {
    changes.push(change)
    if (changes.length === count) break
  }
  return changes
}

test('a watch shows writes in order, and a resumed one repeats a whole unfinished transaction', async () => {
  const watch = client.watch('a:')
  await watch.ready()
  await client.put('a:1', 'x')
  await client.put('b:1', 'y') // this key is outside the watched prefix
  await client.transaction({
    write: [
      { key: 'a:2', value: 'both' },
      { key: 'a:1', value: null },
    ],
  })
  const [singlePut, transactionPut, transactionDelete] = await take(watch, 3)
  expect(singlePut?.toJSON()).toMatchObject({ key: 'a:1', value: 'x' })
  expect(singlePut?.deleted).toBe(false)
  expect(transactionPut?.toJSON()).toMatchObject({ key: 'a:2', value: 'both' })
  expect(transactionDelete).toMatchObject({ key: 'a:1', deleted: true })
  expect(transactionDelete?.seq).toEqual(transactionPut?.seq)
  expect((await watch.next()).done).toBe(true) // `take` has closed the watch

  // A change counts as handled when the caller asks for the next one. The watch was closed before that, so a
  // watch that resumes from its position repeats the last log entry, which is the whole transaction.
  const repeated = await take(client.watch('a:', { fromSeq: watch.positions }), 2)
  expect(repeated.map(({ key, seq }) => `${seq} ${key}`)).toEqual(
    [transactionPut, transactionDelete].map((change) => `${change?.seq} ${change?.key}`),
  )
})

test('a watch sends the stamp of its position, so that a server can detect a rolled-back log', async () => {
  const watch = client.watch('e:')
  await watch.ready()
  await client.put('e:1', 'x')
  expect((await watch.next()).value).toMatchObject({ key: 'e:1', epoch: 1 })
  void watch.next() // this sends the next request
  await expect
    .poll(() => cluster.received.findLast(({ message }) => message.type === 'changes')?.message)
    .toMatchObject({ command: { prefix: 'e:', after: { stamp: 1, version: expect.any(Number) } } })
  watch.close()
})

test('a watch fetches no further page until its caller has consumed the first', async () => {
  // This watch only finds the position before the writes.
  const earlier = client.watch('slow:')
  await earlier.ready()
  earlier.close()
  await Promise.all(
    Array.from({ length: 2_500 }, (_, n) => client.put(`slow:${n}`, 'x', { timeoutMs: 60_000 })),
  )
  const before = countChangesRequests()
  const watch = client.watch('slow:', { fromSeq: earlier.positions['c0'] ?? 1 })
  // A page has 1,000 changes, so the first change and 999 more need only one request.
  expect((await watch.next()).value).toMatchObject({ key: 'slow:0' })
  await take(watch, 999)
  await client.status() // a second request would reach the servers before this one
  expect(countChangesRequests() - before).toBe(1)
})

test('a watch retries while servers refuse or do not answer', async () => {
  const watch = client.watch('w:')
  await watch.ready()
  // The next nine requests for changes are refused and dropped alternately.
  let requestCount = 0
  cluster.intercept = (_, message) => {
    if (message.type !== 'changes') return null
    requestCount++
    if (requestCount > 9) return null
    if (requestCount % 2 === 0) return 'drop'
    return refusal(message, 'NOT_SERVING')
  }
  await client.put('w:1', 'x')
  expect((await take(watch, 1))[0]?.key).toBe('w:1')
  expect(requestCount).toBeGreaterThan(9)
})

test('a position counts as lost only when all replicas have said so', async () => {
  const lostAt: string[] = []
  cluster.intercept = (server, message) => {
    if (message.type !== 'changes') return null
    lostAt.push(server)
    return refusal(message, 'POSITION_LOST')
  }
  await expect(client.watch('', { fromSeq: 1 }).next()).rejects.toMatchObject({ code: 'POSITION_LOST' })
  expect(lostAt.sort()).toEqual(['n1', 'n2'])
})

test('a watch goes on at another replica if only one has lost its position', async () => {
  await client.put('k', 'v')
  const lostAt: string[] = []
  cluster.intercept = (server, message) => {
    if (message.type !== 'changes' || lostAt.length > 0) return null
    lostAt.push(server)
    return refusal(message, 'POSITION_LOST')
  }
  expect((await client.watch('', { fromSeq: 1 }).next()).value).toMatchObject({ key: 'k' })
  expect(lostAt).toHaveLength(1)
})

test('LOG_SET_BACK from one replica ends a watch, although another would accept its position', async () => {
  await client.put('k', 'v')
  // Only the first replica that is asked refuses. The client reports LOG_SET_BACK as POSITION_LOST.
  cluster.intercept = (_, message) => {
    if (message.type !== 'changes') return null
    cluster.intercept = () => null
    return refusal(message, 'LOG_SET_BACK')
  }
  await expect(client.watch('', { fromSeq: 1 }).next()).rejects.toMatchObject({ code: 'POSITION_LOST' })
})

test('invalid arguments are refused', () => {
  expect(() => client.watch('', { fromSeq: 0 })).toThrow(/fromSeq 0/)
  // No watch saves a field with the name `c0_?`.
  expect(() => client.watch('', { fromSeq: { c0: 2, 'c0_?': 1 } })).toThrow(/not from the positions/)
  expect(() => client.watch('', { fromSeq: 1, snapshot: true })).toThrow(/either/)
})

test('a closed client ends its watches', async () => {
  const watch = client.watch('nothing:')
  await watch.ready()
  const next = watch.next()
  await client.close()
  await expect(next).rejects.toMatchObject({ code: 'CLOSED' })
})
