/**
 * These tests only need a running store, so they share one. A test here must cause no fault.
 *
 * Most send invalid or oversized commands, through the client library or over a raw connection that bypasses
 * the library's checks.
 */
import { describe, expect, test } from 'vitest'
import { connectOverTransport } from '../../client/connect.ts'
import { type Client, StoreError } from '../../client/index.ts'
import { asKey, asMillis, asSessionId, asSessionRequestNumber } from '../../protocol/ids.ts'
import type { TransportEvents } from '../../protocol/transport.ts'
import { openTcpClientTransport } from '../../transport/tcp-outbound.ts'
import { memberAt, until } from '../support/cluster.ts'
import { ENDLESS_COUNT, HUGE_COUNT, rawPayload } from '../support/raw-payload.ts'
import { startTcpProxy, type TcpProxy } from '../support/tcp-proxy.ts'
import { besideLoad, bytes, put, RawNativeClient, read, write } from './bad-input-raw-client.ts'

const MIB = 1024 * 1024
const VALUE_BYTES_MAX = 8 * MIB
const LONGEST_KEY = 'k'.repeat(4096)
/** The result of `refusalOf` for a write that the server has accepted. */
const ACCEPTED = 'not refused: write-reply'
/** Returns the shared cluster. Ordinary clients use it meanwhile, and must make progress without errors. */
const sharedCluster = besideLoad()

async function rawClientAtHead(): Promise<RawNativeClient> {
  const { cluster } = sharedCluster()
  return new RawNativeClient(cluster.port(await memberAt(cluster, 'head')))
}

/** Checks that an attempt fails with a definite error, and returns that error as `CODE: message`. */
async function errorOf(attempt: Promise<unknown>): Promise<string> {
  const error = await attempt.then(
    () => null,
    (reason: unknown) => reason,
  )
  if (!(error instanceof StoreError)) throw new Error(`expected a StoreError, not ${String(error)}`)
  expect(error.outcome).toBe('definite')
  return `${error.code}: ${error.message}`
}

// The errors name the limits in bytes: 8388608 (8 MiB) for values, 4194304 (4 MiB) for the keys of a command,
// and 33554432 (32 MiB) for the values of a multi-get.
describe('sizes', () => {
  test('the longest key is accepted, and a longer or empty one is refused', async () => {
    const client = await sharedCluster().connect()
    const rawClient = await rawClientAtHead()
    await client.put(LONGEST_KEY, 'longest')
    expect((await client.get(LONGEST_KEY))?.text()).toBe('longest')
    const tooLong = /^TOO_LARGE: .*4097 bytes.*limit is 4096/
    const empty = /^BAD_ARGUMENT: .*key is empty/
    for (const [key, expectedError] of [
      [`${LONGEST_KEY}k`, tooLong],
      ['', empty],
    ] as const) {
      for (const attempt of [
        client.put(key, 'x'),
        client.get(key),
        client.delete(key),
        client.increment(key),
      ])
        expect(await errorOf(attempt)).toMatch(expectedError)
      expect(await rawClient.refusalOf(write(put(key, bytes(1))))).toMatch(expectedError)
      expect(await rawClient.refusalOf(read({ type: 'get', keys: [asKey(key)] }))).toMatch(expectedError)
      const transaction = { type: 'transaction', compares: [], reads: [asKey(key)], writes: [] } as const
      expect(await rawClient.refusalOf(write(transaction))).toMatch(expectedError)
    }
    rawClient.end()
  })

  test('the largest value is accepted, and a write that would exceed it is refused', async () => {
    const client = await sharedCluster().connect()
    const rawClient = await rawClientAtHead()
    const large = bytes(VALUE_BYTES_MAX).fill(7)
    await client.put('large', large)
    expect(Buffer.compare((await client.get('large'))?.value ?? bytes(0), large)).toBe(0)
    expect(await errorOf(client.put('larger', bytes(VALUE_BYTES_MAX + 1)))).toMatch(
      /^TOO_LARGE: .*8388609 .*8388608/,
    )
    expect(await rawClient.refusalOf(write(put('larger', bytes(VALUE_BYTES_MAX + 1))))).toMatch(
      /^TOO_LARGE: .*8388609 .*8388608/,
    )
    expect(await client.get('larger')).toBeNull()
    // An append that would grow the value beyond the limit changes nothing.
    expect(await errorOf(client.append('large', 'x'))).toMatch(/^TOO_LARGE: append: .*8388609 .*8388608/)
    expect(await errorOf(client.prepend('large', 'x'))).toMatch(/^TOO_LARGE: prepend: .*8388609 .*8388608/)
    expect((await client.get('large'))?.value.length).toBe(VALUE_BYTES_MAX)
    rawClient.end()
  })

  test('a transaction is refused if its writes or its reads are too large in total', async () => {
    const client = await sharedCluster().connect()
    const rawClient = await rawClientAtHead()
    const halves = [
      { key: 'half/1', value: bytes(VALUE_BYTES_MAX / 2) },
      { key: 'half/2', value: bytes(VALUE_BYTES_MAX / 2) },
    ]
    expect((await client.transaction({ write: halves })).applied).toBe(true)
    const more = [...halves, { key: 'half/3', value: 'x' }]
    expect(await errorOf(client.transaction({ write: more }))).toMatch(/^TOO_LARGE: .*8388609 .*8388608/)
    // The server refuses it, too. Each of these two values is one byte above half of the limit.
    const mutations = [0, 1].map(
      (n) => ({ ...put(`half/${n}`, bytes(VALUE_BYTES_MAX / 2 + 1)), type: 'put' }) as const,
    )
    const tooMuch = { type: 'transaction', compares: [], reads: [], writes: mutations } as const
    expect(await rawClient.refusalOf(write(tooMuch))).toMatch(/^TOO_LARGE: .*8388610 .*8388608/)

    expect((await client.transaction({ read: ['half/1', 'half/2'] })).reads).toHaveLength(2)
    // One more byte exceeds the limit.
    await client.put('one-byte', 'x')
    const reads = client.transaction({ read: ['half/1', 'half/2', 'one-byte'] })
    expect(await errorOf(reads)).toMatch(/^TOO_LARGE: transaction: .*reads.*8388608.*fewer keys/)
    rawClient.end()
  })

  test('a command is refused if its keys are too large in total', async () => {
    const client = await sharedCluster().connect()
    const rawClient = await rawClientAtHead()
    // Each key counts as at least 128 bytes, so these count as about 5 MB.
    const keys = Array.from({ length: 40_000 }, (_, n) => asKey(`key/${n}`))
    expect(await errorOf(client.transaction({ read: keys }))).toMatch(/^TOO_LARGE: .*40000 keys.*4194304/)
    expect(await errorOf(client.getMany(keys))).toMatch(/^TOO_LARGE: .*40000 keys.*4194304/)
    const many = { type: 'transaction', compares: [], reads: keys, writes: [] } as const
    expect(await rawClient.refusalOf(write(many))).toMatch(/^TOO_LARGE: .*40000 keys.*4194304/)
    expect(await rawClient.refusalOf(read({ type: 'get', keys }))).toMatch(
      /^TOO_LARGE: .*40000 keys.*4194304/,
    )
    rawClient.end()
  })

  test('a multi-get whose values do not fit into one reply is refused', async () => {
    const client = await sharedCluster().connect()
    await client.put('large', bytes(VALUE_BYTES_MAX))
    // Four copies of the largest value are exactly the limit of 32 MiB.
    expect(await client.getMany(Array(4).fill('large'))).toHaveLength(4)
    for (const consistency of ['strong', 'eventual'] as const) {
      const attempt = client.getMany(Array(9).fill('large'), { consistency })
      expect(await errorOf(attempt)).toMatch(/^TOO_LARGE: get .*33554432.*fewer/)
    }
  })
})

describe('answers that hold values', () => {
  test('a burst of conditional puts that fail on a large value is answered in full', async () => {
    // Each failed put returns the present value of 1 MiB, and the chain must not block on so many results.
    // A busy machine needs half a minute for them.
    const client = await sharedCluster().connect({ timeoutMs: 120_000 })
    await client.put('guarded', bytes(MIB))
    const burst = Array.from({ length: 70 }, () => client.put('guarded', 'x', { ifAbsent: true }))
    for (const outcome of await Promise.all(burst)) expect(outcome.applied).toBe(false)
  })

  test('a client session that confirms no answers has its writes refused until it does', async () => {
    const rawClient = await rawClientAtHead()
    const opened = await rawClient.ask(write({ type: 'open-session' }))
    if (opened.type !== 'write-reply' || opened.result.type !== 'written') throw new Error(opened.type)
    const session = asSessionId(opened.result.number ?? opened.result.version)
    const swap = {
      type: 'get-and-set',
      key: asKey('swapped'),
      value: bytes(VALUE_BYTES_MAX),
      expiry: { type: 'set', atWallMs: asMillis(0) }, // never expires
    } as const

    // Each answer but the first holds an old value of 8 MiB, which the server keeps until it is confirmed.
    const outcomes: string[] = []
    for (let n = 1; n <= 7; n++) {
      const identity = {
        session,
        requestNumber: asSessionRequestNumber(n),
        answeredBelow: asSessionRequestNumber(1),
      }
      outcomes.push(await rawClient.refusalOf(write(swap, identity)))
    }
    // The test does not fix the exact limit: three such writes are below it, and seven are above it.
    expect(outcomes.slice(0, 3)).toEqual([ACCEPTED, ACCEPTED, ACCEPTED])
    expect(outcomes.at(-1)).toMatch(/^OVERLOADED: .*client session \d+, which has not acknowledged them/)

    // Once the client confirms the earlier answers with `answeredBelow`, the server accepts writes again.
    const identity = {
      session,
      requestNumber: asSessionRequestNumber(8),
      answeredBelow: asSessionRequestNumber(8),
    }
    expect(await rawClient.refusalOf(write(put('swapped', bytes(1)), identity))).toBe(ACCEPTED)
    rawClient.end()
  })
})

describe('invalid arguments', () => {
  test('the client library refuses invalid numbers, and writes nothing', async () => {
    const client = await sharedCluster().connect()
    const attempts: readonly [string, (client: Client) => Promise<unknown>, RegExp][] = [
      ['an increment by NaN', (c) => c.increment('n', Number.NaN), /NaN.*whole number/],
      ['an infinite increment', (c) => c.increment('n', Infinity), /Infinity.*whole number/],
      ['a fractional increment', (c) => c.increment('n', 0.5), /0\.5.*whole number/],
      ['an expiry of NaN', (c) => c.put('n', 'x', { expiresInMs: Number.NaN }), /expiresInMs NaN/],
      ['a negative expiry', (c) => c.put('n', 'x', { expiresInMs: -1 }), /expiresInMs -1/],
      ['a negative version', (c) => c.put('n', 'x', { ifVersion: -1 }), /version -1/],
      ['a timeout of NaN', (c) => c.get('n', { timeoutMs: Number.NaN }), /timeoutMs NaN/],
      ['a negative age', (c) => c.get('n', { consistency: { maxAgeMs: -5 } }), /maxAgeMs -5/],
      ['1.5 versions', (c) => c.get('n', { consistency: { maxVersions: 1.5 } }), /maxVersions/],
      ['a page size of 0', (c) => c.scan({ pageSize: 0 }).next(), /pageSize 0: .*1 to 10000/],
      ['a page size above the limit', (c) => c.scan({ pageSize: 1e9 }).next(), /pageSize 1000000000/],
    ]
    for (const [name, attempt, expectedError] of attempts) {
      const error = await errorOf(attempt(client))
      expect(error, name).toMatch(/^BAD_ARGUMENT: /)
      expect(error, name).toMatch(expectedError)
    }
    expect(await client.get('n')).toBeNull()
  })

  test('a server refuses an increment beyond the largest safe integer, and keeps the value', async () => {
    const client = await sharedCluster().connect()
    const rawClient = await rawClientAtHead()
    const incrementBy = (amount: number) => write({ type: 'increment', key: asKey('huge'), by: amount })
    expect(await rawClient.refusalOf(incrementBy(Number.MAX_SAFE_INTEGER))).toBe(ACCEPTED)
    expect(await rawClient.refusalOf(incrementBy(1))).toMatch(/^NOT_A_NUMBER: .*9007199254740991/)
    expect(Number((await client.get('huge'))?.text())).toBe(Number.MAX_SAFE_INTEGER)
    rawClient.end()
  })

  test('a server refuses a scan whose limit is out of range', async () => {
    const rawClient = await rawClientAtHead()
    for (const limit of [0, 1e9, Number.MAX_SAFE_INTEGER]) {
      const scan = read({ type: 'scan', prefix: asKey(''), after: null, limit })
      expect(await rawClient.refusalOf(scan)).toMatch(
        new RegExp(`^BAD_ARGUMENT: scan: limit ${limit} .*10000`),
      )
    }
    rawClient.end()
  })

  test('a server refuses a write of a session that was never opened', async () => {
    const rawClient = await rawClientAtHead()
    const identity = {
      session: asSessionId(2 ** 50),
      requestNumber: asSessionRequestNumber(1),
      answeredBelow: asSessionRequestNumber(1),
    }
    expect(await rawClient.refusalOf(write(put('sessionless', bytes(1)), identity))).toMatch(
      /^SESSION_EXPIRED: client session \d+/,
    )
    rawClient.end()
  })

  test('a server accepts an expiry time in the past, and the key expires', async () => {
    const rawClient = await rawClientAtHead()
    const client = await sharedCluster().connect()
    await client.put('expiring', 'x')
    const past = write({ type: 'expire', key: asKey('expiring'), atWallMs: asMillis(1) })
    expect(await rawClient.refusalOf(past)).toBe(ACCEPTED)
    await until('the key has expired', async () => (await client.get('expiring')) === null)
    rawClient.end()
  })

  test('a server repeats only 64 characters of a very long chain name in its refusal', async () => {
    const rawClient = await rawClientAtHead()
    const elsewhere = (call: number) => ({
      ...read({ type: 'get', keys: [asKey('a')] })(call),
      chain: 'x'.repeat(1e6),
    })
    expect(await rawClient.refusalOf(elsewhere as never)).toMatch(
      /^WRONG_CHAIN: no replica of x{64} is here$/,
    )
    rawClient.end()
  })

  test.each([
    ['without a last byte', ENDLESS_COUNT],
    ['above the largest safe integer', HUGE_COUNT],
  ])('a server closes a connection that sends a number %s, and logs one line', async (_, invalidLimit) => {
    const { cluster } = sharedCluster()
    const head = await memberAt(cluster, 'head')
    const protocolErrorLines = () =>
      cluster
        .process(head)
        .output.split('\n')
        .filter((line) => line.includes('wrong protocol'))
    const before = protocolErrorLines().length
    const rawClient = await rawClientAtHead()
    await until('the client is greeted', () => rawClient.isGreeted)
    // The fields of a scan request, in their order on the wire. Only the last one is invalid.
    const scanRequest = {
      family: 1, // a message of a client
      kind: 3, // scan
      call: 1,
      chain: 'c0',
      consistency: 0, // strong
      atLeast: 0, // none
      prefix: '',
      after: 0, // none
      limit: invalidLimit,
    }
    rawClient.payload(rawPayload(...Object.values(scanRequest)))
    await until('the connection is closed', () => rawClient.isClosed)
    await until('the error is logged', () => protocolErrorLines().length > before)
    expect(protocolErrorLines().length).toBe(before + 1)
    expect(protocolErrorLines().at(-1)).toMatch(/expected a count/)
  })
})

test('a client sends each value once, although its slow link needs four seconds to carry them', async () => {
  const writeCount = 40
  const value = new Uint8Array(25_000)
  const servers = sharedCluster().cluster.clientServers
  const totalBytes = writeCount * value.length
  const bytesPerSecond = totalBytes / 4
  // Each server gets a TCP proxy that limits the rate. The key is the server's port.
  const proxies = new Map<number, TcpProxy>()
  for (const port of servers.map((server) => Number(server.split(':').at(-1))))
    proxies.set(port, await startTcpProxy(port, bytesPerSecond))

  // The client's transport counts the bytes that it is asked to send, and dials the proxies.
  let sentBytes = 0
  const open = (events: TransportEvents) => {
    const transport = openTcpClientTransport({ self: 'client-1', cluster: 'catenary', events })
    const [send, setAddress] = [transport.send.bind(transport), transport.setAddress.bind(transport)]
    transport.send = (to, payload) => {
      sentBytes += payload.length
      return send(to, payload)
    }
    transport.setAddress = (peer, address) =>
      setAddress(peer, address && { host: address.host, port: proxies.get(address.port)?.port ?? 0 })
    return transport
  }

  const client = await connectOverTransport({ servers, timeoutMs: 60_000, connectTimeoutMs: 60_000 }, open)
  try {
    await client.put('narrow/first', 'opens the session')
    await Promise.all(Array.from({ length: writeCount }, (_, i) => client.put(`narrow/${i}`, value)))
    // A value that was sent again would count twice. Up to 5 % are allowed for the other fields of requests.
    expect(sentBytes / totalBytes).toBeCloseTo(1, 1)
  } finally {
    await client.close()
    await Promise.all([...proxies.values()].map((proxy) => proxy.close()))
  }
})
