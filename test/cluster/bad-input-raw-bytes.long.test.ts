/**
 * Tests hostile connections to the ports of a server and of a coordinator. They break our protocol, or exceed
 * its limits. A *hello* is the first frame that each side sends on a connection.
 */

import { randomBytes } from 'node:crypto'
import { connect } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import { encodeClientBatch } from '../../protocol/codec/client-codec.ts'
import { EntryBatch } from '../../protocol/codec/entry-batch.ts'
import { PAYLOAD_KIND } from '../../protocol/codec/payloads.ts'
import { encodePeerBatch, type PeerMessageWithChainId } from '../../protocol/codec/peer-codec.ts'
import { encodeFrame, FrameSplitter } from '../../protocol/frame.ts'
import { asChainId, asEpoch, asIncarnation, asKey, asMillis, asSeq } from '../../protocol/ids.ts'
import { NO_ROWS } from '../../protocol/rows/row-run.ts'
import type { LocalCluster } from '../../server/node/local/local-cluster.ts'
import { memberAt, membersOf, until } from '../support/cluster.ts'
import { rawPayload } from '../support/raw-payload.ts'
import {
  besideLoad,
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
/**
 * Returns the cluster that all tests share: three servers and one coordinator. Ordinary clients use it
 * meanwhile. They must make progress after each test, and must never get an error.
 */
const sharedCluster = besideLoad()

/** Returns the hello of a peer that claims to be a server: it says that it accepts connections. */
const serverHelloOf = (name: string) => helloOf(name, true)

const zeros = (count: number) => new Uint8Array(count)

/** Returns the four bytes with which a frame announces its length. */
const lengthPrefix = (value: number) => {
  const header = Buffer.alloc(4)
  header.writeUInt32BE(value)
  return header
}

const PORTS = Object.entries({
  'the native port of a server': (cluster: LocalCluster) => cluster.port('n2'),
  'the HTTP port of a server': (cluster: LocalCluster) => cluster.httpPort('n2'),
  'the client port of a coordinator': (cluster: LocalCluster) => cluster.port('coordinator-1'),
  'the peer port of a coordinator': (cluster: LocalCluster) => cluster.peerPort('coordinator-1'),
  'the HTTP port of a coordinator': (cluster: LocalCluster) => cluster.httpPort('coordinator-1'),
})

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

/** Builds payloads by hand (protocol/codec/), because our encoders would need the huge lists in memory. */
function refusedPayloads(): Record<string, Uint8Array> {
  const hugeCount = Uint8Array.of(0xff, 0xff, 0xff, 3) // 8,388,607 as a varint
  // The zeros after a count stand for the empty items of its list.
  const paddedWithZeros = (start: Uint8Array) => Buffer.concat([start], 10 * MIB)
  // These objects list the fields of a message in their order on the wire.
  const get = { kind: 2, call: 1, chain: 'c0', consistency: 0, atLeast: 0, keyCount: hugeCount }
  const append = {
    chain: 'c0',
    kind: 0,
    epoch: 1,
    attempt: 1,
    previousEpoch: 0,
    previousSeq: 0,
    upstreamDurable: 0,
    commit: 0,
    sentAt: 0,
    aboveMs: 0,
    entryCount: hugeCount,
  }
  const mapRequest = Uint8Array.from(Object.values({ kind: 5, call: 5 }))
  // The limit is 16,384 requests in one payload.
  const mapRequests = Buffer.alloc(17_000 * mapRequest.length, mapRequest)
  return {
    'a get of too many keys': paddedWithZeros(rawPayload(PAYLOAD_KIND.client, ...Object.values(get))),
    'too many map requests': rawPayload(PAYLOAD_KIND.client, mapRequests),
    'a huge append from a client': paddedWithZeros(rawPayload(PAYLOAD_KIND.chain, ...Object.values(append))),
    'a payload of an unknown kind': Buffer.alloc(5 * MIB, 0x91),
  }
}

describe('bytes that break the protocol', () => {
  test.each(PORTS)('the cluster survives garbage at %s', async (_, portOf) => {
    const { cluster } = sharedCluster()
    const garbage = {
      'many random bytes': randomBytes(100_000),
      'a few random bytes': randomBytes(7),
      'only zeros': zeros(50_000),
      'an HTTP request': 'GET / HTTP/1.1\r\nhost: localhost\r\n\r\n',
      'an HTTP request with an odd path': 'GET // HTTP/1.1\r\nhost: localhost\r\n\r\n',
      'an HTTP request with an invalid URL': 'GET http://[ HTTP/1.1\r\nhost: localhost\r\n\r\n',
      'an HTTP request of an unknown version': 'GET /healthz?%zz# HTTP/9.9\r\n\r\n',
      'the start of a TLS handshake': '\x16\x03\x01\x02\x00\x01\x00\x01\xfc',
      'a Redis command': '*1\r\n$4\r\nPING\r\n',
      'a ZooKeeper command': 'ruok',
      'an empty frame': lengthPrefix(0),
      'the length 2 GiB': lengthPrefix(0x7fffffff),
      'the length 4 GiB': lengthPrefix(0xffffffff),
      'an incomplete frame': Buffer.concat([lengthPrefix(1000), zeros(10)]),
      'a hello with a space in the name': helloOf('x y'),
      'a hello without a name': helloOf(''),
      'a hello with the name of a real server': serverHelloOf('n2'),
      'a hello and random bytes': Buffer.concat([helloOf('unknown-1'), randomBytes(10_000)]),
      'a hello and a random frame': Buffer.concat([helloOf('unknown-2'), encodeFrame(randomBytes(500))]),
      'a hello and an incomplete frame': Buffer.concat([
        helloOf('unknown-3'),
        lengthPrefix(60 * MIB),
        zeros(1000),
      ]),
      'the hello of a false coordinator and a random frame': Buffer.concat([
        serverHelloOf('coordinator-2'),
        encodeFrame(randomBytes(500)),
      ]),
    }
    await Promise.all(Object.values(garbage).map((one) => sendGarbage(portOf(cluster), one)))
    await expect.poll(() => cluster.leader()).toBe('coordinator-1')
  })

  test.each(PORTS)('the cluster survives 1,500 dropped connections at %s', async (_, portOf) => {
    const { cluster } = sharedCluster()
    await openAndDropConnections(portOf(cluster), 1500)
    await expect.poll(() => cluster.serverStatus('n2')).not.toBeNull()
    await expect.poll(() => cluster.coordinatorStatus('coordinator-1')).not.toBeNull()
  })

  test('the chain keeps all its members when a client sends randomly corrupted batches', async () => {
    const { cluster } = sharedCluster()
    const requests = [
      read({ type: 'get', keys: [asKey('mutated/1'), asKey('mutated/2')] }),
      write(put('mutated/3', zeros(10))),
      read({ type: 'scan', prefix: asKey('mutated/'), after: asKey('a'), limit: 10 }),
      write({
        type: 'transaction',
        compares: [],
        reads: [asKey('mutated/4')],
        writes: [put('mutated/5', zeros(3))],
      }),
    ]
    // `read` and `write` return a function that takes the id of the request, its call number.
    const payload = encodeClientBatch(requests.map((withCall, index) => withCall(index + 1)))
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

  test('an excessive or undecodable payload closes its connection, and takes bounded memory', async () => {
    const { cluster } = sharedCluster()
    const head = await memberAt(cluster, 'head')
    for (const [name, payload] of Object.entries(refusedPayloads())) {
      const rawClient = new RawNativeClient(cluster.port(head))
      await until('the server has sent its hello', () => rawClient.isGreeted)
      rawClient.payload(payload)
      await until(`the server has closed the connection after ${name}`, () => rawClient.isClosed)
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
        rows: NO_ROWS,
        endsKeys: true,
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
  test('a client that never reads its replies takes bounded memory, and others are served', async () => {
    const { cluster, connect: connectClient } = sharedCluster()
    const head = await memberAt(cluster, 'head')
    await (await connectClient()).put('heavy', zeros(8 * MIB))
    const rawClient = new RawNativeClient(cluster.port(head))
    await until('the server has sent its hello', () => rawClient.isGreeted)
    rawClient.socket.pause()
    // The replies to these reads would take more than 30 GiB.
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
    const call = 1
    const request = encodeFrame(encodeClientBatch([read({ type: 'get', keys: [asKey('a')] })(call)]))
    const socket = connect(sharedCluster().cluster.port('n1'), '127.0.0.1').on('error', () => {})
    const splitter = new FrameSplitter(MIB)
    let frameCount = 0
    socket.on('data', (chunk: Buffer) => {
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
    // Its last byte is left out, so that it is never complete.
    for (const byte of helloOf('slower').subarray(0, -1)) {
      if (socket.destroyed) break
      socket.write(Uint8Array.of(byte))
      await sleep(1000)
    }
    expect(socket.destroyed).toBe(true)
  })

  test('if a client id is used twice, the newer connection replaces the older', async () => {
    const { cluster } = sharedCluster()
    const mapRequest = (call: number) => ({ type: 'map-request', call }) as const
    const first = new RawNativeClient(cluster.port('n1'), { from: 'client-twin' })
    expect((await first.ask(mapRequest)).type).toBe('map-reply')
    const second = new RawNativeClient(cluster.port('n1'), { from: 'client-twin' })
    expect((await second.ask(mapRequest)).type).toBe('map-reply')
    await until('the older connection is closed', () => first.isClosed)
    expect((await second.ask(mapRequest)).type).toBe('map-reply')
    second.end()
  })

  test('replica messages with a false sender, chain or epoch leave the chain whole', async () => {
    const { cluster } = sharedCluster()
    const status = await cluster.chain()
    if (status === null) throw new Error('there is no chain')
    const forged = forgedReplicaMessages(status.epoch)
    const names = status.members.map(({ server }) => server)
    // Each member gets the messages in the name of every member, of an unknown server, and of a client.
    for (const target of names) {
      for (const from of [...names, 'n9', 'client-1']) {
        const claimsToBeServer = from !== 'client-1'
        const rawClient = new RawNativeClient(cluster.port(target), { from, listens: claimsToBeServer })
        await until('the server has sent its hello', () => rawClient.isGreeted)
        rawClient.payload(encodePeerBatch(forged))
        await sleep(20)
        rawClient.end()
      }
    }
    await cluster.untilWhole()
  })
})
