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
const ALMOST_PACKET_BYTES_MAX = 1_900_000
/** The memory limit for the buffers of all connections together. */
const HELD_BYTES_MAX = 20_000_000
const BIG_ZNODE_BYTES = 500_000

let ensemble: Ensemble
/** A well-behaved client of member 1. The tests check that it is still served after each attack. */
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
    socket.on('data', (chunk: Buffer) => chunks.push(chunk))
    socket.on('error', () => {})
    socket.on('close', () => resolve(Buffer.concat(chunks).toString('latin1')))
  })
}

/** Returns repeatable bytes from Knuth's multiplicative hash, after a byte that makes a length invalid. */
function noise({ bytes, seed }: { bytes: number; seed: number }): Uint8Array {
  const hashes = Array.from({ length: bytes }, (_, n) => (Math.imul(n + seed, 2654435761) >>> 13) & 0xff)
  return Uint8Array.of(0xff, ...hashes)
}

test('garbage at the client port closes only that connection', async () => {
  const before = ensemble.log.length
  // A packet begins with its length, in four bytes.
  const negativeLength = Uint8Array.of(0x80, 0, 0, 0, 1, 2, 3)
  const hugeLength = Uint8Array.of(0x7f, 0xff, 0xff, 0xff)
  const shorterThanConnectRequest = Uint8Array.of(0, 0, 0, 6, 0, 0, 0, 0, 1, 2)
  const garbage = [
    negativeLength,
    hugeLength,
    shorterThanConnectRequest,
    'GET / HTTP/1.1\r\n\r\n',
    noise({ bytes: 5_000, seed: 7 }),
  ]
  for (const bytes of garbage) expect(await sendUntilClosed(ensemble.addressOf(1), bytes)).toBe('')
  expect(ensemble.log.slice(before).map(({ msg }) => msg)).toEqual(
    garbage.map(() => 'client connection closed'),
  )
  expect(await client.get('/small')).toBe('fine')
})

test('garbage at the peer port closes only that connection', async () => {
  const peer = ensemble.at(1).peerAddress ?? expect.fail('the member has no peer port')
  for (let seed = 0; seed < 3; seed += 1) await sendUntilClosed(peer, noise({ bytes: 3_000, seed }))
  expect((await client.set('/small', 'fine')).err).toBe(ZK_ERRORS.Ok)
})

test('a client that never reads is closed; others do not wait for it', async () => {
  // Use a separate ensemble for the short timeout. On a busy machine, this timeout would also disconnect the
  // clients of other tests while they read long answers.
  const strictEnsemble = await Ensemble.start(1, { slowClientMs: 3_000 })
  const [reader, nonReader] = [
    await strictEnsemble.connect(1, LONG_SESSION),
    await strictEnsemble.connect(1, LONG_SESSION),
  ]
  await reader.create('/big', 'x'.repeat(BIG_ZNODE_BYTES))
  await reader.create('/small', 'fine')

  // The client asks for 100 MB, which is more than the buffers of the socket hold.
  nonReader.pause()
  for (let n = 0; n < 200; n += 1) nonReader.getReply('/big').catch(() => {})
  const isClosed = () => strictEnsemble.log.some(({ reason }) => reason === 'it does not read its replies')
  expect(await reader.get('/small')).toBe('fine')
  expect(isClosed()).toBe(false)
  await eventually('the client that does not read is closed', isClosed)
  await strictEnsemble.stop()
})

test('a client that exceeds the limit of watches is closed, and others keep their watches', async () => {
  const flooder = await ensemble.connect(1, LONG_SESSION)
  // The flooder sets as many watches as one connection may have, and then asks for one more.
  const { watchesPerConnectionMax } = TREE_AND_CONNECTION_LIMITS
  const exist = Array.from({ length: watchesPerConnectionMax }, (_, n) => `/${n}`)
  const setWatches = { type: 'setWatches', relativeZxid: 0, data: [], exist, child: [] } as const
  expect((await flooder.request<'setWatches'>(setWatches)).err).toBe(ZK_ERRORS.Ok)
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

test('a packet below the size limit is accepted, and one above it ends its connection', async () => {
  expect((await client.create('/large', 'x'.repeat(ALMOST_PACKET_BYTES_MAX))).err).toBe(ZK_ERRORS.Ok)
  const other = await ensemble.connect(1, LONG_SESSION)
  await expect(other.create('/larger', 'x'.repeat(PACKET_BYTES_MAX))).rejects.toThrow(Disconnected)
  expect(await client.get('/small')).toBe('fine')
})

test('a short request for a very long answer gets only a bounded part of it', async () => {
  const read = { type: 'getData', path: '/big', watch: false } as const
  const ops = Array.from({ length: 20_000 }, () => read)
  const { err, response } = await client.request<'multiRead'>({ type: 'multiRead', ops })
  expect(err).toBe(ZK_ERRORS.Ok)
  const results = response?.results ?? []
  const data = results.filter(({ type }) => type === 'getData')
  expect(results.length).toBe(ops.length)
  // Reads are answered until their total exceeds the limit.
  expect(data.length).toBe(Math.ceil(TREE_AND_CONNECTION_LIMITS.multiReadBytesMax / BIG_ZNODE_BYTES))
  expect(results.at(-1)).toEqual({ type: 'error', err: ZK_ERRORS.ThrottledOp })
})

test('a client that reads its replies gets them all, even beyond the memory limit', async () => {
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
  // Member 2 has no other clients. Try one connection more than the limit allows.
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
  expect((await answer).length).toBe(4 + 37)
  socket.destroy()
})

test('unfinished packets share one memory limit, and exceeding it closes a connection', async () => {
  // Sixteen unfinished packets of 1.9 MB exceed `HELD_BYTES_MAX`.
  const { host, port } = ensemble.addressOf(1)
  const sockets = Array.from({ length: 16 }, () => connect(port, host))
  const closed = sockets.map(
    (socket) => new Promise<void>((resolve) => socket.once('close', () => resolve())),
  )
  for (const socket of sockets) {
    socket.on('error', () => {})
    // The prefix announces 1,966,080 bytes, which is more than is sent.
    socket.write(Buffer.concat([Uint8Array.of(0, 0x1e, 0, 0), new Uint8Array(ALMOST_PACKET_BYTES_MAX)]))
  }
  await Promise.race(closed)
  expect(
    ensemble.log.some(({ reason }) => /all connections together may buffer only/.test(`${reason}`)),
  ).toBe(true)
  expect(await client.get('/small')).toBe('fine')
  for (const socket of sockets) socket.destroy()
})
