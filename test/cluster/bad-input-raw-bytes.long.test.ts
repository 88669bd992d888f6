/** Tests hostile connections to every port. They break our protocol, or exceed its limits. */

import { randomBytes } from 'node:crypto'
import { connect } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import { encodeClientBatch } from '../../protocol/codec/client-codec.ts'
import { EntryBatch } from '../../protocol/codec/entry-batch.ts'
import { encodePeerBatch, type PeerMessageWithChainId } from '../../protocol/codec/peer-codec.ts'
import { encodeFrame, FrameSplitter } from '../../protocol/frame.ts'
import { asChainId, asEpoch, asIncarnation, asKey, asMillis, asSeq } from '../../protocol/ids.ts'
import { memberAt, membersOf, until } from '../support/cluster.ts'
import { rawPayload } from '../support/raw-payload.ts'
import {
  besideLoad,
  bytes,
  helloOf,
  openAndDropConnections,
  put,
  RawNativeClient,
  read,
  sendGarbage,
  write,
} from './bad-input-raw-client.ts'

const MIB = 1024 * 1024
/** This limit is far above a server's normal memory use, and far below what an attack asks for. */
const RESIDENT_BYTES_MAX = 700 * MIB
/** Returns the shared cluster. Ordinary clients use it meanwhile, and must make progress without errors. */
const sharedCluster = besideLoad()

/** Returns the hello of a peer that claims to be a server: it says that it accepts connections. */
const serverHelloOf = (name: string) => helloOf(name, true)

const lengthPrefix = (value: number) => {
  const header = Buffer.alloc(4)
  header.writeUInt32BE(value)
  return header
}

const ports = () => {
  const { cluster } = sharedCluster()
  return {
    native: cluster.port('n2'),
    'http of a server': cluster.httpPort('n2'),
    'coordinator, clients': cluster.port('coordinator-1'),
    'coordinator, peers': cluster.peerPort('coordinator-1'),
    'http of a coordinator': cluster.httpPort('coordinator-1'),
  }
}
type Port = keyof ReturnType<typeof ports>
const PORTS: readonly Port[] = [
  'native',
  'http of a server',
  'coordinator, clients',
  'coordinator, peers',
  'http of a coordinator',
]

async function residentBytesOf(server: string): Promise<number> {
  return (await sharedCluster().cluster.serverStatus(server))?.residentBytes ?? Infinity
}

function withTwoRandomBytes(payload: Uint8Array): Uint8Array {
  const corrupted = Uint8Array.from(payload)
  for (let i = 0; i < 2; i++) {
    const [offset = 0, byte = 0] = randomBytes(2)
    corrupted[offset % corrupted.length] = byte
  }
  return corrupted
}

describe('bytes that break the protocol', () => {
  test.each(PORTS)('the cluster survives garbage: %s', async (name) => {
    const port = ports()[name]
    const garbage = [
      randomBytes(100_000),
      randomBytes(7),
      bytes(50_000),
      'GET / HTTP/1.1\r\nhost: localhost\r\n\r\n',
      'GET // HTTP/1.1\r\nhost: localhost\r\n\r\n',
      'GET http://[ HTTP/1.1\r\nhost: localhost\r\n\r\n',
      'GET /healthz?%zz# HTTP/9.9\r\n\r\n',
      // The next three are the start of a TLS handshake, a Redis command and a ZooKeeper command.
      '\x16\x03\x01\x02\x00\x01\x00\x01\xfc',
      '*1\r\n$4\r\nPING\r\n',
      'ruok',
      lengthPrefix(0),
      lengthPrefix(0x7fffffff),
      lengthPrefix(0xffffffff),
      Buffer.concat([lengthPrefix(1000), bytes(10)]),
      helloOf('x y'),
      helloOf(''),
      serverHelloOf('n2'),
      Buffer.concat([helloOf('unknown-1'), randomBytes(10_000)]),
      Buffer.concat([helloOf('unknown-2'), encodeFrame(randomBytes(500))]),
      Buffer.concat([helloOf('unknown-3'), lengthPrefix(60 * MIB), bytes(1000)]),
      Buffer.concat([serverHelloOf('coordinator-2'), encodeFrame(randomBytes(500))]),
    ]
    await Promise.all(garbage.map((one) => sendGarbage(port, one)))
    await expect.poll(() => sharedCluster().cluster.leader()).toBe('coordinator-1')
  })

  test.each(PORTS)('the cluster survives 1,500 connections that are opened and dropped: %s', async (name) => {
    await openAndDropConnections(ports()[name], 1500)
    const { cluster } = sharedCluster()
    await expect.poll(() => cluster.serverStatus('n2')).not.toBeNull()
    await expect.poll(() => cluster.coordinatorStatus('coordinator-1')).not.toBeNull()
  })

  test('the chain keeps all its members when a client sends randomly corrupted batches', async () => {
    const { cluster } = sharedCluster()
    const payload = encodeClientBatch([
      read({ type: 'get', keys: [asKey('mutated/1'), asKey('mutated/2')] })(1),
      write(put('mutated/3', 10))(2),
      read({ type: 'scan', prefix: asKey('mutated/'), after: asKey('a'), limit: 10 })(3),
      write({
        type: 'transaction',
        compares: [],
        reads: [asKey('mutated/4')],
        writes: [put('mutated/5', 3)],
      })(4),
    ])
    for (let round = 0; round < 300; round++) {
      const rawClient = new RawNativeClient(cluster.port('n1'))
      rawClient.payload(withTwoRandomBytes(payload))
      // Now and then, let the server catch up. It may ignore a batch, so a timeout is not a failure.
      if (round % 50 === 0)
        await until(
          'the server has replied or closed the connection',
          () => rawClient.isClosed || rawClient.replies.length > 0,
          5000,
        ).catch(() => {})
      else await sleep(2)
      rawClient.end()
    }
    expect(await membersOf(cluster)).toHaveLength(3)
  })

  test('a payload that is small on the wire but large in memory closes its connection', async () => {
    const { cluster } = sharedCluster()
    const head = await memberAt(cluster, 'head')
    // The four payloads are a get of ten million empty keys, 17,000 requests for the map, an append of ten
    // million empty entries, and garbage. The bytes ff ff ff 04 are the varint of the count 10,485,759.
    const keys = Buffer.alloc(10 * MIB)
    keys.set(rawPayload(1, 2, 1, 'c0', 0, 0, 0xff, 0xff, 0xff, 4))
    const manyMessages = rawPayload(1, Buffer.alloc(34_000, 5))
    const entries = Buffer.alloc(10 * MIB)
    entries.set(rawPayload(3, 'c0', 0, 1, 1, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 4))
    for (const payload of [keys, manyMessages, entries, Buffer.alloc(5 * MIB, 0x91)]) {
      const rawClient = new RawNativeClient(cluster.port(head))
      await until('the server has sent its hello', () => rawClient.isGreeted)
      rawClient.payload(payload)
      await until('the server has closed the connection', () => rawClient.isClosed)
    }
    expect(await residentBytesOf(head)).toBeLessThan(RESIDENT_BYTES_MAX)
  })
})

const HUGE = Number.MAX_SAFE_INTEGER
const LARGE = 2 ** 40

/** Builds replica messages with absurd numbers, for real and false chains and epochs. */
function forgedReplicaMessages(currentEpoch: number): PeerMessageWithChainId[] {
  const absurdPosition = { epoch: asEpoch(HUGE), seq: asSeq(HUGE) }
  const entry = { epoch: asEpoch(1), seq: asSeq(LARGE), origin: null, writes: [], sessions: null }
  const append = {
    previous: absurdPosition,
    upstreamDurable: asSeq(HUGE),
    commit: asSeq(HUGE),
    sentAt: asMillis(1),
    aboveMs: 0,
  }
  const id = { incarnation: asIncarnation(7), attempt: LARGE }
  const accept = { last: asSeq(HUGE), transfer: 3, serving: true, from: absurdPosition }

  return [0, currentEpoch, currentEpoch + 9, HUGE].flatMap((number): PeerMessageWithChainId[] => {
    const epoch = asEpoch(number)
    const messages: PeerMessageWithChainId['message'][] = [
      { type: 'link-request', epoch, ...id, last: absurdPosition, commit: absurdPosition, transfer: -1 },
      { type: 'link-accept', epoch, ...id, ...accept },
      { type: 'append', epoch, attempt: LARGE, ...append, entries: EntryBatch.of([entry, entry]) },
      {
        type: 'ack',
        epoch,
        attempt: LARGE,
        commit: asSeq(HUGE),
        received: asSeq(HUGE),
        echo: asMillis(0),
        belowMs: 0,
        readsPerSecond: 0,
      },
      {
        type: 'snapshot-page',
        epoch,
        attempt: LARGE,
        page: 0,
        items: [],
        sessions: [],
        done: true,
        upTo: asSeq(HUGE),
        rowCount: HUGE,
        sessionCount: HUGE,
      },
      { type: 'snapshot-ack', epoch, attempt: LARGE, page: HUGE },
      { type: 'version-query', epoch, query: HUGE },
      { type: 'version-reply', epoch, query: HUGE, commit: asSeq(HUGE) },
      { type: 'barrier', epoch, query: HUGE, origin: 'nobody' },
      { type: 'barrier-reply', epoch, query: HUGE, commit: asSeq(HUGE) },
      { type: 'config-request', epoch },
    ]
    const chains = ['c0', 'c9', '__proto__', '../../c0', ''].map(asChainId)
    return chains.flatMap((chain) => messages.map((message) => ({ chain, message })))
  })
}

describe('abuse of the protocol', () => {
  test('a client that never reads its replies takes bounded memory, and others are still served', async () => {
    const { cluster, connect: connectClient } = sharedCluster()
    const head = await memberAt(cluster, 'head')
    await (await connectClient()).put('heavy', bytes(8 * MIB))
    const rawClient = new RawNativeClient(cluster.port(head))
    await until('the server has sent its hello', () => rawClient.isGreeted)
    rawClient.socket.pause()
    const reads = Array.from({ length: 4000 }, (_, call) =>
      read({ type: 'get', keys: [asKey('heavy')] })(call),
    )
    let peakBytes = 0
    for (let round = 0; round < 3; round++) {
      rawClient.send(reads)
      await sleep(300)
      peakBytes = Math.max(peakBytes, await residentBytesOf(head))
    }
    expect(peakBytes).toBeLessThan(RESIDENT_BYTES_MAX)
    // The server has stopped sending to the hostile client, and still serves other clients.
    expect((await (await connectClient()).get('heavy'))?.value.length).toBe(8 * MIB)
    rawClient.socket.destroy()
  })

  test('a client that sends one byte at a time is answered', async () => {
    const request = encodeFrame(encodeClientBatch([read({ type: 'get', keys: [asKey('a')] })(1)]))
    const socket = connect(sharedCluster().cluster.port('n1'), '127.0.0.1').on('error', () => {})
    const splitter = new FrameSplitter(MIB)
    let frameCount = 0
    socket.on('data', (chunk) => {
      splitter.push(chunk)
      while (splitter.next() !== null) frameCount++
    })

    for (const byte of Buffer.concat([helloOf('slow'), request])) {
      socket.write(Uint8Array.of(byte))
      await sleep(5)
    }

    // The first frame is the server's hello, and the second is its reply.
    await until('the server has replied or closed the connection', () => frameCount >= 2 || socket.destroyed)
    expect(socket.destroyed).toBe(false)
    socket.destroy()
  })

  test('a client is disconnected if its hello takes too long, although it keeps sending', async () => {
    const socket = connect(sharedCluster().cluster.port('n1'), '127.0.0.1').on('error', () => {})
    socket.resume()
    // At one byte per second, this hello would take more than twice the ten seconds that a server allows.
    for (const byte of helloOf('slower').subarray(0, -1)) {
      if (socket.destroyed) break
      socket.write(Uint8Array.of(byte))
      await sleep(1000)
    }
    expect(socket.destroyed).toBe(true)
  })

  test('if a client id is used twice, the newer connection replaces the older', async () => {
    const { cluster } = sharedCluster()
    const first = new RawNativeClient(cluster.port('n1'), { from: 'client-twin' })
    // A write fails if n1 is not the head. Either reply shows that the connection works.
    expect((await first.ask(write(put('twin', 1)))).type).toMatch(/write-reply|failed/)
    const second = new RawNativeClient(cluster.port('n1'), { from: 'client-twin' })
    expect((await second.ask(write(put('twin', 2)))).type).toMatch(/write-reply|failed/)
    await until('the older connection is closed', () => first.isClosed)
    expect((await second.ask(write(put('twin', 3)))).type).toMatch(/write-reply|failed/)
    second.end()
  })

  test('replica messages with a false sender, chain or epoch leave the chain whole', async () => {
    const { cluster } = sharedCluster()
    const status = await cluster.chain()
    if (status === null) throw new Error('there is no chain')
    const forged = forgedReplicaMessages(status.epoch)
    const names = status.members.map(({ server }) => server)
    for (const target of names) {
      for (const from of [...names, 'n9', 'client-1']) {
        const rawClient = new RawNativeClient(cluster.port(target), { from, listens: from !== 'client-1' })
        await until('the server has sent its hello', () => rawClient.isGreeted)
        rawClient.payload(encodePeerBatch(forged))
        await sleep(20)
        rawClient.end()
      }
    }
    await cluster.untilWhole()
  })
})
