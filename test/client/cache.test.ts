/** Tests the client's cache against a real server. */

import { connect as dial } from 'node:net'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import type { DelegationTable } from '../../chain/extensions/client-caches/delegation-table.ts'
import { type Client, connect } from '../../client/index.ts'
import { asChainId } from '../../protocol/ids.ts'
import type { WorkQueue } from '../../server/data/scheduler.ts'
import { eventually } from '../coordinator/process/ensemble.ts'
import { replicaIn } from '../support/protocols.ts'
import { encodeRequest } from '../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../support/solo-server.ts'

let solo: SoloServer
let caching: Client
/** A client without a cache. */
let plain: Client

beforeAll(async () => {
  solo = await startSoloServer({ native: { cluster: 'catenary', onProtocolError: () => {} } })
  const servers = [`127.0.0.1:${solo.server.address?.port}`]
  caching = await connect({ servers, cache: true })
  plain = await connect({ servers })
})

afterAll(async () => {
  await caching?.close()
  await plain?.close()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

/** Returns the number of strong reads that the server has answered. */
const readsAtServer = () =>
  solo.server.status().replicas[0]?.counters.localReads ?? expect.fail('the server has no replica')

/** Repeats a read until the cache answers it. On a slow machine, a key may leave the cache early. */
async function repeatUntilHit(read: () => Promise<unknown>): Promise<void> {
  const { hits } = caching.cacheStats
  await eventually('a cache hit', async () => {
    await read()
    return caching.cacheStats.hits > hits
  })
}

test('a client that caches sees every write that was acknowledged before its read', async () => {
  await plain.put('k', '0')
  for (let n = 1; n <= 50; n++) {
    expect((await caching.get('k'))?.text()).toBe(`${n - 1}`)
    // The two clients take turns in writing.
    await (n % 2 === 0 ? plain : caching).put('k', `${n}`)
    expect((await caching.get('k'))?.text()).toBe(`${n}`)
  }
})

test('a read with options is answered from the cache, unless it is aborted or invalid', async () => {
  const options = { timeoutMs: 60_000, signal: new AbortController().signal }
  await repeatUntilHit(() => caching.get('options', options))
  await expect(caching.get('options', { signal: AbortSignal.abort() })).rejects.toMatchObject({
    code: 'ABORTED',
  })
  await expect(caching.get('options', { timeoutMs: 0 })).rejects.toMatchObject({ code: 'BAD_ARGUMENT' })
})

test('a repeated read sends no request', async () => {
  const readTwice = async () => {
    await caching.get('again')
    const before = readsAtServer()
    await caching.get('again')
    return readsAtServer() === before
  }
  await expect.poll(readTwice).toBe(true) // a slow machine may need some tries
})

test('a caller that overwrites the bytes of an answer does not change the cache', async () => {
  await plain.put('bytes', 'abc')
  const readAndOverwrite = async () => {
    const found = await caching.get('bytes')
    expect(found?.text()).toBe('abc')
    found?.value.fill(0)
  }
  await repeatUntilHit(readAndOverwrite) // overwrites the answers to a miss and to a hit
  await repeatUntilHit(readAndOverwrite) // a later hit still finds "abc"
})

test('an absent key is cached, too', async () => {
  await repeatUntilHit(async () => expect(await caching.get('later')).toBeNull())
  await plain.put('later', 'here')
  expect((await caching.get('later'))?.text()).toBe('here')
})

test.for([
  {
    name: 'getMany',
    read: async () => {
      const [, b] = await caching.getMany(['{many}a', '{many}b'])
      return b?.text()
    },
    write: (text: string) => plain.put('{many}b', text),
  },
  {
    name: 'a field of a hash',
    read: async () => (await caching.hash('hash').get('f'))?.text(),
    write: (text: string) => plain.hash('hash').set('f', text),
  },
])('$name is answered from the cache, and sees each write', async ({ read, write }) => {
  // A small hash is packed into one row. The second value is too large for that, so it gets its own row.
  for (const text of ['small', 'large'.repeat(2000), 'small again']) {
    await write(text)
    await repeatUntilHit(async () => expect(await read()).toBe(text))
  }
})

test('a cached field does not hide that its key holds a hash', async () => {
  await plain.hash('typed').set('f', '1')
  await repeatUntilHit(() => caching.hash('typed').get('f'))
  await expect(caching.get('typed')).rejects.toMatchObject({ code: 'WRONG_TYPE' })
})

test('the statistics of a client without a cache name the option that turns it on', () => {
  expect(plain.cacheStats).toEqual({ hits: 0, misses: 0, refusal: expect.stringContaining('option cache') })
})

test('a client that closes returns its delegations (its rights to cache keys)', async () => {
  const closing = await connect({ servers: [`127.0.0.1:${solo.server.address?.port}`], cache: true })
  const [chain] = solo.server.view.chains
  const delegations = replicaIn(solo.server, chain?.chain ?? asChainId(''))?.delegations
  const giveBack = vi.spyOn(delegations as DelegationTable, 'giveBack')
  await closing.get('brief')
  await closing.close()
  await expect.poll(() => giveBack.mock.calls.map(([key]) => key)).toContain('brief')
})

/**
 * The server works in time slices, and checks between requests whether a slice is over. This makes three of
 * every four checks say so, even before the first request of a slice. So requests queue up in the server.
 */
function simulateBusyMachine(): void {
  let checks = 0
  const queues: WorkQueue = Object.getPrototypeOf(solo.server.scheduler.queue())
  const slices = vi.spyOn(queues, 'isOver', 'get').mockImplementation(() => {
    checks++
    return checks % 4 !== 0
  })
  onTestFinished(() => slices.mockRestore())
}

test('Redis writes of cached keys are applied although their client has hung up', async () => {
  simulateBusyMachine()
  const keys = Array.from({ length: 20 }, (_, i) => `sent/${i}`)
  for (const key of keys) await caching.get(key)

  // A Redis client sends all writes at once, and resets its connection at the first reply.
  const socket = dial(solo.listener.port, '127.0.0.1')
  socket.write(Buffer.concat(keys.map((key) => encodeRequest(['SET', key, '1']))))
  socket.once('data', () => socket.resetAndDestroy())
  const isAnyKeyMissing = async () => (await plain.getMany(keys)).includes(null)
  await expect.poll(isAnyKeyMissing).toBe(false)
  await expect.poll(() => solo.listener.connectionCount).toBe(0)
})

test('invalid cache limits are refused', async () => {
  const options = { servers: ['127.0.0.1:1'], cache: { keysMax: 0 } }
  await expect(connect(options)).rejects.toMatchObject({ code: 'BAD_ARGUMENT' })
})
