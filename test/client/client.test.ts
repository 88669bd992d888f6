/**
 * Tests the client's API against fake servers. By default there is one chain of n1, n2 and n3, whose head is
 * n1. Before its first write to a chain, a client opens a session there, which is a write of its own.
 */
import { afterEach, describe, expect, test, vi } from 'vitest'
import type { Client } from '../../client/client.ts'
import { type ConnectOptions, connectOverTransport } from '../../client/connect.ts'
import type { WriteCommand } from '../../protocol/commands.ts'
import type { ErrorCode } from '../../protocol/errors.ts'
import { StoreError } from '../../protocol/errors.ts'
import { asChainId, asEpoch, asKey } from '../../protocol/ids.ts'
import { DATE_MS_MAX, KEY_BYTES_MAX, MILLIS_MAX, VALUE_BYTES_MAX } from '../../protocol/limits.ts'
import { SLOT_COUNT, slotOfKey } from '../../protocol/slots.ts'
import { eventually } from '../coordinator/process/ensemble.ts'
import { useCountedTime } from '../support/counted-time.ts'
import { FakeCluster, fakeChain, fakeMap } from '../support/fake-server.ts'
import { createMemoryNetwork, type MemoryNetwork } from '../support/memory-network.ts'
import { statusOfServer } from '../support/statuses.ts'

useCountedTime()

const CLIENT_ID = 'client-1'
const FAR_FUTURE = new Date('2100-01-01T00:00:00Z')
const clients: Client[] = []

afterEach(async () => {
  await Promise.all(clients.splice(0).map((client) => client.close({ timeoutMs: 0 })))
})

interface TestCluster {
  readonly network: MemoryNetwork
  readonly cluster: FakeCluster
  connect(options?: Partial<ConnectOptions>): Promise<Client>
}

/** Starts a cluster of fake servers in this process. */
function startCluster(map = fakeMap([fakeChain({ chain: 'c0', servers: ['n1', 'n2', 'n3'] })])): TestCluster {
  const network = createMemoryNetwork()
  const cluster = new FakeCluster(map)
  for (const server of Object.keys(map.addresses))
    void cluster.listen(server, (events) => network.open(server, events))
  const connect = async (options: Partial<ConnectOptions> = {}) => {
    // With the transport `nats`, servers are named by their ids. The memory network replaces the broker.
    const all = { servers: ['n1', 'n2'], transport: 'nats://test', timeoutMs: 5_000, ...options }
    const client = await connectOverTransport(all, (events) => network.open(CLIENT_ID, events))
    clients.push(client)
    return client
  }
  return { network, cluster, connect }
}

/** Returns a map in which each of two chains owns half of the slots. */
const twoChains = () =>
  fakeMap([
    fakeChain({ chain: 'c0', servers: ['n1', 'n2'], share: [0, 2] }),
    fakeChain({ chain: 'c1', servers: ['n2', 'n1'], share: [1, 2] }),
  ])

/** Returns the error with which a promise is rejected. */
async function rejection(promise: Promise<unknown>): Promise<StoreError> {
  const error = await promise.then(
    () => null,
    (reason: unknown) => reason,
  )
  if (error instanceof StoreError) return error
  throw new Error(`not rejected with a StoreError: ${String(error)}`)
}

const codeOf = async (promise: Promise<unknown>): Promise<ErrorCode> => (await rejection(promise)).code

/** Returns the writes of one type that have arrived at n1. */
const writesAtHead = (cluster: FakeCluster, type: WriteCommand['type']) =>
  cluster.writesTo('n1').filter(({ command }) => command.type === type)

describe('operations', () => {
  test('get returns the value of a put, with its version and expiry', async () => {
    const client = await startCluster().connect()
    expect(await client.get('k')).toBeNull()
    const put = await client.put('k', 'grüß', { expiresAt: FAR_FUTURE })
    const got = await client.get('k')
    expect(got?.version).toBe(put.applied ? put.version : expect.fail('the put was not applied'))
    expect(got?.text()).toBe('grüß')
    expect(got?.expiresAt).toEqual(FAR_FUTURE)
    expect(got?.committed).toBe(true)
    expect(got?.value).toEqual(new Uint8Array(Buffer.from('grüß')))
  })

  test('a key and a value may be bytes', async () => {
    const client = await startCluster().connect()
    await client.put(Uint8Array.of(0, 255), Uint8Array.of(7))
    expect((await client.get(Uint8Array.of(0, 255)))?.value).toEqual(Uint8Array.of(7))
  })

  test('a put without an expiry removes the expiry of its own key only', async () => {
    const client = await startCluster().connect()
    await client.put('k', 'v', { expiresAt: FAR_FUTURE })
    await client.put('other', 'v')
    expect((await client.get('k'))?.expiresAt).toEqual(FAR_FUTURE)
    await client.put('k', '')
    expect((await client.get('k'))?.expiresAt).toBeNull()
  })

  test('the largest times that a caller may give can be sent, stored and read back', async () => {
    const client = await startCluster().connect()
    await client.put('k', 'v', { expiresAt: MILLIS_MAX })
    const got = await client.get('k', { consistency: { maxAgeMs: MILLIS_MAX } })
    // A `Date` cannot hold such a time, so the client shows the latest one that it can hold.
    expect(got?.expiresAt?.getTime()).toBe(DATE_MS_MAX)
    await client.put('k', 'v', { expiresInMs: MILLIS_MAX })
    expect((await client.get('k'))?.expiresAt?.getTime()).toBe(DATE_MS_MAX)
  })

  test('a time to live does not depend on the clock of the client', async () => {
    const { connect, cluster } = startCluster()
    const client = await connect()
    const sent: WriteCommand[] = []
    cluster.intercept = (_, message) => {
      if (message.type === 'write') sent.push(message.command)
      return null
    }
    const clock = vi.spyOn(Date, 'now').mockReturnValue(1)
    await client.put('k', 'v', { expiresInMs: 60_000 })
    await client.getAndSet('k', 'v', { expiresInMs: 60_000 })
    await client.expire('k', { inMs: 60_000 })
    await client.transaction({ write: [{ key: 'k', value: 'v', expiresInMs: 60_000 }] })
    clock.mockRestore()
    // Each command carries a duration, and no time that the client has computed from its wrong clock.
    const span = { type: 'span', ms: 60_000 }
    expect(sent.filter(({ type }) => type !== 'open-session')).toMatchObject([
      { type: 'put', expiry: span },
      { type: 'get-and-set', expiry: span },
      { type: 'expire-in', ms: 60_000 },
      { type: 'transaction', writes: [{ expiry: span }] },
    ])
  })

  test('a conditional write applies only if its condition holds, and else returns the current value', async () => {
    const client = await startCluster().connect()
    const first = await client.put('k', 'a', { ifAbsent: true })
    expect(first.applied).toBe(true)
    const second = await client.put('k', 'b', { ifAbsent: true })
    expect(second.applied ? null : second.current?.text()).toBe('a')
    const firstVersion = first.applied ? first.version : 0
    expect((await client.put('k', 'b', { ifVersion: firstVersion })).applied).toBe(true)
    expect((await client.delete('k', { ifVersion: firstVersion })).applied).toBe(false)
  })

  test('compareAndSet applies only if the key has the expected value, and null stands for an absent key', async () => {
    const client = await startCluster().connect()
    await client.put('k', 'b')
    expect((await client.compareAndSet('k', 'b', 'c')).applied).toBe(true)
    expect((await client.compareAndSet('k', 'b', null)).applied).toBe(false)
    expect((await client.compareAndSet('k', 'c', null)).applied).toBe(true)
    // The key is now deleted.
    expect(await client.put('k', 'x', { ifPresent: true })).toEqual({ applied: false, current: null })
    expect((await client.compareAndSet('k', null, 'new')).applied).toBe(true)
  })

  test('append and prepend extend a value, and getAndSet returns the old one', async () => {
    const client = await startCluster().connect()
    await client.append('k', 'b')
    const version = await client.prepend('k', 'a')
    expect((await client.get('k'))?.version).toBe(version)
    expect((await client.getAndSet('k', '5'))?.text()).toBe('ab')
  })

  test('increment and decrement return the new number', async () => {
    const client = await startCluster().connect()
    await client.put('k', '5')
    expect(await client.increment('k')).toBe(6)
    expect(await client.increment('k', 10)).toBe(16)
    expect(await client.decrement('k', 3)).toBe(13)
  })

  test('expire sets an expiry, and returns false once the key is deleted', async () => {
    const client = await startCluster().connect()
    await client.put('k', '13')
    expect(await client.expire('k', { inMs: 60_000 })).toBe(true)
    expect((await client.get('k'))?.expiresAt?.getTime()).toBeGreaterThan(Date.now())
    expect((await client.getAndSet('k', null))?.text()).toBe('13') // null deletes the key
    expect(await client.expire('k', null)).toBe(false)
  })

  test('increment refuses a value that is not a number', async () => {
    const client = await startCluster().connect()
    await client.put('k', 'text')
    expect(await rejection(client.increment('k'))).toMatchObject({
      code: 'NOT_A_NUMBER',
      outcome: 'definite',
    })
  })

  test('a transaction reads and writes several keys, and applies only if its conditions hold', async () => {
    const client = await startCluster(twoChains()).connect()
    // The tag `{a}` puts both keys on one chain. The transaction moves the value from one to the other.
    await client.put('{a}1', '100')
    const outcome = await client.transaction({
      compare: [{ key: '{a}1', ifValue: '100' }],
      read: ['{a}1', '{a}2'],
      write: [
        { key: '{a}1', value: null },
        { key: '{a}2', value: '100' },
      ],
    })
    expect(outcome.applied).toBe(true)
    // The reads show the values from before the writes.
    expect(outcome.reads.map((read) => read?.text() ?? null)).toEqual(['100', null])
    expect(await client.get('{a}1')).toBeNull()
    expect((await client.transaction({ compare: [{ key: '{a}1', ifPresent: true }] })).applied).toBe(false)
  })

  test('getMany reads from several chains, and keeps the order of its keys', async () => {
    const { connect, cluster } = startCluster(twoChains())
    const client = await connect()
    const keys = Array.from({ length: 20 }, (_, i) => `key-${i}`)
    await Promise.all(keys.map((key) => client.put(key, key)))
    const values = await client.getMany([...keys, 'absent'])
    expect(values.map((value) => value?.text() ?? null)).toEqual([...keys, null])
    const reads = cluster.received.filter((item) => item.message.type === 'read')
    expect(reads).toHaveLength(2) // one for each chain
    expect(await client.getMany([])).toEqual([])
  })

  /** Stores 25 keys with the prefix `s:`, and one without it, on two chains. */
  async function startWithKeysToScan() {
    const { connect, cluster } = startCluster(twoChains())
    const client = await connect()
    const keys = Array.from({ length: 25 }, (_, i) => `s:${String(i).padStart(2, '0')}`)
    await Promise.all([...keys, 'other'].map((key) => client.put(key, key)))
    return { client, cluster, keys }
  }

  test('scan merges all chains in the order of keys, page by page', async () => {
    const { client, keys } = await startWithKeysToScan()
    const seen: string[] = []
    for await (const item of client.scan({ prefix: 's:', pageSize: 3 })) {
      expect(item.text()).toBe(item.key)
      expect(item.keyBytes).toEqual(new Uint8Array(Buffer.from(item.key)))
      seen.push(item.key)
    }
    expect(seen).toEqual(keys)
  })

  test('a scan that ends at its first item has read only one page from each of two chains', async () => {
    const { client, cluster } = await startWithKeysToScan()
    const before = cluster.received.length
    for await (const item of client.scan({ pageSize: 2 })) {
      expect(item.key).toBe('other')
      break
    }
    expect(cluster.received.length - before).toBe(2)
  })

  test('status asks every server, and reports those that do not answer', async () => {
    const { connect, network } = startCluster()
    const client = await connect()
    network.break(CLIENT_ID, 'n3')
    const statuses = await client.status({ timeoutMs: 200 })
    expect(statuses.map(({ server, status }) => ({ server, status }))).toEqual([
      { server: 'n1', status: statusOfServer('n1') },
      { server: 'n2', status: statusOfServer('n2') },
      { server: 'n3', status: null },
    ])
    expect(statuses.find(({ server }) => server === 'n3')?.error).toBeInstanceOf(StoreError)
  })
})

describe('arguments', () => {
  const BAD_ARGUMENT = { code: 'BAD_ARGUMENT' }
  const errorWith = (code: ErrorCode, text: string) => ({ code, message: expect.stringContaining(text) })

  test.each<[what: string, call: (client: Client) => Promise<unknown>, error: object]>([
    ['an empty key', (client) => client.get(''), errorWith('BAD_ARGUMENT', `1 to ${KEY_BYTES_MAX} bytes`)],
    [
      'a key that is too long',
      (client) => client.get('k'.repeat(KEY_BYTES_MAX + 1)),
      errorWith('TOO_LARGE', `the limit is ${KEY_BYTES_MAX}`),
    ],
    [
      'a value that is too large',
      (client) => client.put('k', new Uint8Array(VALUE_BYTES_MAX + 1)),
      errorWith('TOO_LARGE', `the limit is ${VALUE_BYTES_MAX}`),
    ],
    ['a value that is a number', (client) => client.put('k', 5 as never), BAD_ARGUMENT],
    ['a second condition', (client) => client.put('k', 'v', { ifAbsent: true, ifVersion: 3 }), BAD_ARGUMENT],
    ['a second expiry', (client) => client.put('k', 'v', { expiresInMs: 5, keepExpiry: true }), BAD_ARGUMENT],
    ['a negative expiry', (client) => client.put('k', 'v', { expiresInMs: -5 }), BAD_ARGUMENT],
    ['a timeout of 0', (client) => client.get('k', { timeoutMs: 0 }), BAD_ARGUMENT],
    ['a maxAgeMs of 0', (client) => client.get('k', { consistency: { maxAgeMs: 0 } }), BAD_ARGUMENT],
    ['an unknown consistency', (client) => client.get('k', { consistency: 'stale' as never }), BAD_ARGUMENT],
    ['an unknown read policy', (client) => client.get('k', { readPolicy: 'any' as never }), BAD_ARGUMENT],
    ['an increment by a fraction', (client) => client.increment('k', 0.5), BAD_ARGUMENT],
    ['an empty transaction', (client) => client.transaction({}), BAD_ARGUMENT],
    ['a page size of 0', (client) => client.scan({ pageSize: 0 }).next(), BAD_ARGUMENT],
    [
      'a getMany of more than 32,768 keys',
      (client) => client.getMany(new Array(32_769).fill('k')),
      { code: 'TOO_LARGE' },
    ],
    [
      'a transaction across chains',
      (client) => client.transaction({ read: keysOfTwoChains() }),
      { code: 'CROSS_CHAIN', outcome: 'definite' },
    ],
  ])('%s is refused before anything is sent', async (_, call, error) => {
    const { connect, cluster } = startCluster(twoChains())
    const client = await connect()
    const before = cluster.received.length
    expect(await rejection(call(client))).toMatchObject(error)
    expect(cluster.received.length).toBe(before)
  })

  test('connect refuses invalid options', async () => {
    const { connect } = startCluster()
    expect(await codeOf(connect({ servers: [] }))).toBe('BAD_ARGUMENT')
    expect(await codeOf(connect({ transport: 'tcp', servers: ['nonsense'] }))).toBe('BAD_ARGUMENT')
    expect(await codeOf(connect({ servers: ['not an id'] }))).toBe('BAD_ARGUMENT')
  })
})

/** Returns one key from each half of the slots. */
function keysOfTwoChains(): [string, string] {
  const keys = Array.from({ length: 100 }, (_, i) => `key-${i}`)
  const inFirst = keys.find((key) => slotOfKey(asKey(key)) < SLOT_COUNT / 2)
  const inSecond = keys.find((key) => slotOfKey(asKey(key)) >= SLOT_COUNT / 2)
  return [inFirst ?? '', inSecond ?? '']
}

describe('batching', () => {
  test('requests of one iteration of the event loop share one payload per server', async () => {
    const { connect, cluster } = startCluster(fakeMap([fakeChain({ chain: 'c0', servers: ['n1'] })]))
    const client = await connect()
    await client.put('k', 'v') // opens the session
    const before = cluster.payloads
    await Promise.all(Array.from({ length: 100 }, () => client.get('k')))
    expect(cluster.payloads - before).toBe(1)
  })

  test('requests that are too large for one payload are sent in several', async () => {
    const { connect, cluster } = startCluster(fakeMap([fakeChain({ chain: 'c0', servers: ['n1'] })]))
    const client = await connect()
    await client.put('k', 'v') // opens the session
    const before = cluster.payloads
    // A payload holds 8 MiB, so no two of these values fit into one.
    const value = new Uint8Array(5 * 1024 * 1024)
    await Promise.all(Array.from({ length: 4 }, (_, i) => client.put(`k${i}`, value)))
    expect(cluster.payloads - before).toBe(4)
  })
})

describe('failures', () => {
  test.each([0, 20])('close fails a write that has no answer after %i ms', async (timeoutMs) => {
    const { connect, cluster } = startCluster()
    const client = await connect()
    await client.put('k', 'v')
    cluster.intercept = () => 'drop'
    const [read, write] = [rejection(client.get('k')), rejection(client.put('k', 'w'))]
    await eventually('the second put has arrived', () => writesAtHead(cluster, 'put').length === 2)
    await client.close({ timeoutMs })
    expect(await read).toMatchObject({ code: 'CLOSED', outcome: 'definite' })
    expect(await write).toMatchObject({ code: 'CLOSED', outcome: 'indefinite' })
    expect(await codeOf(client.get('k'))).toBe('CLOSED')
  })

  test('a write without a session ends as an indefinite CONNECTION_LOST if its connection breaks', async () => {
    const { connect, cluster, network } = startCluster()
    const client = await connect({ exactlyOnce: false })
    cluster.intercept = (_, message) => (message.type === 'write' ? 'drop' : null)
    const write = rejection(client.put('k', 'v'))
    await eventually('the write has arrived', () => cluster.writesTo('n1').length === 1)
    network.break(CLIENT_ID, 'n1')
    expect(await write).toMatchObject({ code: 'CONNECTION_LOST', outcome: 'indefinite' })
  })

  test('a write with a session is applied once if its connection breaks', async () => {
    const { connect, cluster, network } = startCluster()
    const client = await connect()
    expect(await client.increment('k')).toBe(1)
    // The head applies the write, but the connection breaks before the answer is sent.
    cluster.intercept = (server, message) => {
      if (message.type !== 'write') return null
      cluster.intercept = () => null
      network.break(CLIENT_ID, server)
      return null
    }
    const sum = client.increment('k')
    await eventually('the increment has arrived', () => writesAtHead(cluster, 'increment').length === 2)
    network.heal(CLIENT_ID, 'n1')
    expect(await sum).toBe(2)
    const [_firstIncrement, attempt, retry] = writesAtHead(cluster, 'increment')
    expect(retry?.identity).toEqual(attempt?.identity ?? expect.fail('the write has no identity'))
    expect((await client.get('k'))?.text()).toBe('2')
  })

  test('a session that expired while idle is opened again', async () => {
    const { connect, cluster } = startCluster()
    const client = await connect()
    await client.put('k', '1')
    cluster.expireSessions()
    await Promise.all([client.put('k', '2'), client.increment('n')])
    expect((await client.get('k'))?.text()).toBe('2')
  })

  test('a new head is found through the other servers', async () => {
    const { connect, cluster, network } = startCluster()
    const client = await connect()
    await client.put('k', '1')
    network.break(CLIENT_ID, 'n1')
    cluster.map = fakeMap([fakeChain({ chain: 'c0', servers: ['n2', 'n3'], epoch: 2 })])
    await client.put('k', '2')
    expect(cluster.writesTo('n2').length).toBeGreaterThan(0)
    expect((await client.get('k'))?.text()).toBe('2')
  })

  /** Starts one chain. The first request for `keys` finds that half of the slots have moved to c1. */
  async function startBeforeSlotMove() {
    const { connect, cluster } = startCluster(fakeMap([fakeChain({ chain: 'c0', servers: ['n1', 'n2'] })]))
    const client = await connect()
    const keys = keysOfTwoChains()
    for (const key of keys) await client.put(key, `value of ${key}`)

    const moved = twoChains()
    const chains = moved.chains.map((config) => ({ ...config, epoch: asEpoch(2) }))
    cluster.intercept = (_, message) => {
      if (message.type !== 'read' && message.type !== 'write') return null
      cluster.intercept = () => null
      cluster.map = { ...moved, chains }
      const failure = { type: 'failure', code: 'WRONG_CHAIN', message: 'moved' } as const
      return { type: 'failed', call: message.call, failure, map: cluster.map }
    }
    return { client, cluster, keys }
  }

  test('if a move puts its keys on different chains, getMany reads them from both', async () => {
    const { client, cluster, keys } = await startBeforeSlotMove()
    const values = await client.getMany(keys)
    expect(values.map((value) => value?.text())).toEqual(keys.map((key) => `value of ${key}`))
    const chains = cluster.received.flatMap(({ message }) => (message.type === 'read' ? [message.chain] : []))
    expect(new Set(chains)).toEqual(new Set(['c0', 'c1']))
  })

  test('if a move puts its keys on different chains, a transaction fails, and names the slots', async () => {
    const { client, keys } = await startBeforeSlotMove()
    const error = await rejection(client.transaction({ read: keys }))
    expect(error).toMatchObject({ code: 'CROSS_CHAIN', outcome: 'definite' })
    expect(error.message).toMatch(`slots ${keys.map((key) => slotOfKey(asKey(key))).join(' and ')}`)
  })

  test('a read goes to another replica if its connection breaks', async () => {
    const { connect, cluster, network } = startCluster()
    const client = await connect()
    await client.put('k', 'v')
    // The connection to the head breaks while the read is there.
    const asked: string[] = []
    cluster.intercept = (server, { type }) => {
      if (type === 'read') asked.push(server)
      if (server === 'n1') network.break(CLIENT_ID, server)
      return null
    }
    expect((await client.get('k', { readPolicy: 'head' }))?.text()).toBe('v')
    expect(asked).toEqual(['n1', expect.stringMatching(/n2|n3/)])
  })

  test('a read goes to another server if one answers with garbage', async () => {
    const { connect, network } = startCluster()
    const client = await connect()
    await client.put('k', 'v')
    let garbledCount = 0
    // This endpoint takes the place of n3.
    const garbler = network.open('n3', {
      onPayload: (from) => {
        garbledCount++
        garbler.send(from, Uint8Array.of(1, 2, 3))
      },
      onDown: () => {},
    })
    await eventually('a read has gone to that server', async () => {
      expect((await client.get('k'))?.text()).toBe('v')
      return garbledCount > 0
    })
  })

  test('connect times out and names the servers if none answers', async () => {
    const { connect, network } = startCluster()
    network.break(CLIENT_ID, 'n1')
    network.break(CLIENT_ID, 'n2')
    const error = await rejection(connect({ connectTimeoutMs: 150 }))
    expect(error).toMatchObject({ code: 'TIMEOUT', outcome: 'definite' })
    expect(error.message).toMatch('n1, n2')
  })

  test('connect waits for a cluster that has no chain yet', async () => {
    const { connect, cluster } = startCluster()
    const { map } = cluster
    cluster.map = { ...map, chains: [] }
    const connecting = connect()
    await eventually('two requests for the map have arrived', () => cluster.received.length >= 2)
    cluster.map = map
    await (await connecting).put('k', 'v')
    expect(writesAtHead(cluster, 'put')[0]?.chain).toBe(asChainId('c0'))
  })

  test('a put succeeds although an overloaded head refuses three attempts to open the session', async () => {
    const { connect, cluster } = startCluster()
    const client = await connect()
    const refusalCount = 3
    let attempts = 0
    cluster.intercept = (server, message) => {
      if (message.type !== 'write') return null
      attempts++
      if (attempts > refusalCount) return null
      const failure = { type: 'failure', code: 'OVERLOADED', message: `${server} is busy` } as const
      return { type: 'failed', call: message.call, failure, map: null }
    }
    expect((await client.put('k', 'v')).applied).toBe(true)
    expect(attempts).toBeGreaterThan(refusalCount)
  })
})
