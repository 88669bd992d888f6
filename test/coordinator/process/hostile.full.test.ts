import { connect } from 'node:net'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { TREE_AND_CONNECTION_LIMITS } from '../../../coordinator/znodes/limits.ts'
import type { Address } from '../../../protocol/transport.ts'
import { ZK_ERRORS } from '../../../protocol/zookeeper/errors.ts'
import { ADD_WATCH_MODES } from '../../../protocol/zookeeper/ops.ts'
import { encodeConnectRequest } from '../../../protocol/zookeeper/packets.ts'
import { useCountedTime } from '../../support/counted-time.ts'
import { Ensemble, eventually } from './ensemble.ts'
import { Disconnected, type RawClient } from './raw-client.ts'

useCountedTime()

/** A long session timeout, because these clients send no pings. */
const LONG_SESSION = { timeoutMs: 40_000 }
const WITH_WATCH = true
const CONNECTIONS_MAX = 40
const PACKET_BYTES_MAX = 2_000_000
const HELD_BYTES_MAX = 20_000_000
const BIG_ZNODE_BYTES = 500_000

let ensemble: Ensemble
let client: RawClient

beforeAll(async () => {
  ensemble = await Ensemble.start(3, {
    maxClientConnections: CONNECTIONS_MAX,
    packetBytesMax: PACKET_BYTES_MAX,
    heldBytesMax: HELD_BYTES_MAX,
  })
  client = await ensemble.connect(1, LONG_SESSION)
  await client.create('/big', 'x'.repeat(BIG_ZNODE_BYTES))
  await client.create('/small', 'fine')
})
afterAll(() => ensemble.stop())

/** Sends bytes and waits until the coordinator closes the connection. Returns its answer. */
function sendUntilClosed({ host, port }: Address, bytes: Uint8Array | string): Promise<string> {
  return new Promise((resolve) => {
    const chunks: Buffer[] = []
    const socket = connect(port, host, () => socket.write(bytes))
    socket.on('data', (chunk) => chunks.push(chunk))
    socket.on('error', () => {})
    socket.on('close', () => resolve(Buffer.concat(chunks).toString('latin1')))
  })
}

/** Returns repeatable garbage, made with Knuth's multiplicative hash. */
const pseudoRandomBytes = (bytes: number, seed: number) =>
  Uint8Array.from({ length: bytes }, (_, n) => (Math.imul(n + seed, 2654435761) >>> 13) & 0xff)

test('garbage at the client port closes only that connection', async () => {
  const before = ensemble.log.length
  // A packet begins with its length, in four bytes.
  const negative = Uint8Array.of(0x80, 0, 0, 0, 1, 2, 3)
  const tooLong = Uint8Array.of(0x7f, 0xff, 0xff, 0xff)
  const cutShort = Uint8Array.of(0, 0, 0, 6, 0, 0, 0, 0, 1, 2)
  const garbage = [
    negative,
    tooLong,
    cutShort,
    'GET / HTTP/1.1\r\n\r\n',
    Uint8Array.of(0xff, ...pseudoRandomBytes(5_000, 7)),
  ]
  for (const bytes of garbage) expect(await sendUntilClosed(ensemble.addressOf(1), bytes)).toBe('')
  expect(ensemble.log.slice(before).map(({ msg }) => msg)).toEqual(
    garbage.map(() => 'client connection closed'),
  )
  expect(await client.get('/small')).toBe('fine')
})

test('garbage at the peer port closes only that connection', async () => {
  const peer = ensemble.at(1).peerAddress ?? expect.fail('the member has no peer port')
  for (let seed = 0; seed < 3; seed += 1)
    await sendUntilClosed(peer, Uint8Array.of(0xff, ...pseudoRandomBytes(3_000, seed)))
  expect((await client.set('/small', 'fine')).err).toBe(0)
})

test('a client that never reads is closed; others do not wait for it', async () => {
  // Use a separate ensemble for the short timeout. On a busy machine, this timeout would also disconnect the
  // clients of other tests while they read long answers.
  const strictEnsemble = await Ensemble.start(1, { slowClientMs: 3_000 })
  const [client, nonReader] = [
    await strictEnsemble.connect(1, LONG_SESSION),
    await strictEnsemble.connect(1, LONG_SESSION),
  ]
  await client.create('/big', 'x'.repeat(BIG_ZNODE_BYTES))
  await client.create('/small', 'fine')

  nonReader.pause()
  for (let n = 0; n < 200; n += 1) nonReader.getReply('/big').catch(() => {})
  const isClosed = () => strictEnsemble.log.some(({ reason }) => reason === 'it does not read its replies')
  expect(await client.get('/small')).toBe('fine')
  expect(isClosed()).toBe(false)
  await eventually('the client that does not read is closed', isClosed)
  await strictEnsemble.stop()
})

test('a client that exceeds the limit of watches is closed, and others keep their watches', async () => {
  const flooder = await ensemble.connect(1, LONG_SESSION)
  // The client sets as many watches as one connection may have, and then asks for one more.
  const { watchesPerConnectionMax } = TREE_AND_CONNECTION_LIMITS
  const exist = Array.from({ length: watchesPerConnectionMax }, (_, n) => `/${n}`)
  const setWatches = { type: 'setWatches', relativeZxid: 0, data: [], exist, child: [] } as const
  expect((await flooder.request<'setWatches'>(setWatches)).err).toBe(0)
  expect(ensemble.at(1).status().watches).toBe(watchesPerConnectionMax)
  await client.stat('/watched-by-another', WITH_WATCH)
  const refused = await flooder.request<'addWatch'>({
    type: 'addWatch',
    path: '/',
    mode: ADD_WATCH_MODES.persistentRecursive,
  })
  expect(refused.err).toBe(ZK_ERRORS.ThrottledOp)
  await flooder.closed
  await eventually('only the watch of the other client is left', () => ensemble.at(1).status().watches === 1)
  expect(await client.get('/small')).toBe('fine')
})

test('a packet above jute.maxbuffer ends its connection', async () => {
  expect((await client.create('/large', 'x'.repeat(1_900_000))).err).toBe(0)
  const other = await ensemble.connect(1, LONG_SESSION)
  await expect(other.create('/larger', 'x'.repeat(PACKET_BYTES_MAX))).rejects.toThrow(Disconnected)
  expect(await client.get('/small')).toBe('fine')
})

test('a short request for a very long answer gets only a bounded part of it', async () => {
  const ops = Array.from({ length: 20_000 }, () => ({ type: 'getData', path: '/big', watch: false }) as const)
  const { err, response } = await client.request<'multiRead'>({ type: 'multiRead', ops })
  expect(err).toBe(0)
  const results = response?.results ?? []
  const data = results.filter(({ type }) => type === 'getData')
  expect(results.length).toBe(20_000)
  // Reads are answered until their total exceeds the limit.
  expect(data.length).toBe(Math.ceil(TREE_AND_CONNECTION_LIMITS.multiReadBytesMax / BIG_ZNODE_BYTES))
  expect(results.at(-1)).toEqual({ type: 'error', err: ZK_ERRORS.ThrottledOp })
})

test('a client that reads its replies gets them all, even if together they exceed the memory limit', async () => {
  const reader = await ensemble.connect(1, LONG_SESSION)
  const readCount = 100
  expect(readCount * BIG_ZNODE_BYTES).toBeGreaterThan(HELD_BYTES_MAX)
  const replies = await Promise.all(Array.from({ length: readCount }, () => reader.getReply('/big')))
  expect(replies.map(({ response }) => response?.data?.length)).toEqual(
    Array(readCount).fill(BIG_ZNODE_BYTES),
  )
  await reader.close()
})

test('connections of one address are limited', async () => {
  const others: RawClient[] = []
  for (let n = 0; n <= CONNECTIONS_MAX; n += 1) {
    const other = await ensemble.tryConnect(2)
    if (other === null) break
    others.push(other)
  }
  expect(others.length).toBe(CONNECTIONS_MAX)
  for (const other of others) await other.hangUp()
})

test('a packet may arrive byte by byte', async () => {
  const { host, port } = ensemble.addressOf(1)
  const socket = connect(port, host)
  const connectRequest = encodeConnectRequest({
    protocolVersion: 0,
    lastZxidSeen: 0,
    timeoutMs: 4_000,
    sessionId: 0n,
    password: new Uint8Array(16),
    readOnly: false,
  })
  const answer = new Promise<Buffer>((resolve) => socket.once('data', resolve))
  for (const byte of connectRequest) {
    socket.write(Uint8Array.of(byte))
    await new Promise((resolve) => setImmediate(resolve))
  }
  // A ConnectResponse has 37 bytes after its length prefix of 4.
  expect((await answer).length).toBe(41)
  socket.destroy()
})

test('unfinished packets share one memory limit, and a connection is closed when they exceed it', async () => {
  // Sixteen unfinished packets of 1.9 MB exceed `HELD_BYTES_MAX`.
  const { host, port } = ensemble.addressOf(1)
  const sockets = Array.from({ length: 16 }, () => connect(port, host))
  const closed = sockets.map(
    (socket) => new Promise<void>((resolve) => socket.once('close', () => resolve())),
  )
  for (const socket of sockets) {
    socket.on('error', () => {})
    // The prefix announces 1,966,080 bytes, which is more than is sent.
    socket.write(Buffer.concat([Uint8Array.of(0, 0x1e, 0, 0), new Uint8Array(1_900_000)]))
  }
  await Promise.race(closed)
  expect(
    ensemble.log.some(({ reason }) => /all connections together may buffer only/.test(`${reason}`)),
  ).toBe(true)
  expect(await client.get('/small')).toBe('fine')
  for (const socket of sockets) socket.destroy()
})
