/**
 * Tests the wire protocols of the drivers for third-party stores. An answer such as `0: done` gives the index
 * of an operation and its outcome.
 */
import { createServer, type Socket } from 'node:net'
import { describe, expect, test } from 'vitest'
import { ByteQueue } from '../../../workbench/compare/load/drivers/byte-queue.ts'
import {
  type DriverConnection,
  INCOMPLETE,
  type StoreProtocolDriver,
} from '../../../workbench/compare/load/drivers/connection.ts'
import { EtcdDriver } from '../../../workbench/compare/load/drivers/etcd-driver.ts'
import {
  JetStreamDriver,
  keyToNatsSubjectToken,
} from '../../../workbench/compare/load/drivers/jetstream-driver.ts'
import { RedisDriver } from '../../../workbench/compare/load/drivers/redis-driver.ts'
import { openThirdPartyLoadTarget } from '../../../workbench/compare/load/drivers/third-party-target.ts'
import { keyToZnodePath, ZooKeeperDriver } from '../../../workbench/compare/load/drivers/zookeeper-driver.ts'
import type { SingleRequestLoadOperation } from '../../../workbench/compare/load/target.ts'
import { bytes, submitAll, submitOne } from './third-party-kit.ts'

/** Runs a driver without a socket, and records its answers and the bytes that it writes. */
function createHarness(driverOf: (connection: DriverConnection) => StoreProtocolDriver) {
  const out = new ByteQueue()
  const answers: string[] = []
  const operations: SingleRequestLoadOperation[] = []
  let isReady = false
  let oldest = 0
  const answer = (index: number, error: string | null) => answers.push(`${index}: ${error ?? 'done'}`)
  const driver = driverOf({
    out,
    ready: () => {
      isReady = true
    },
    answer,
    answerOldest: (error) => answer(oldest++, error),
    operationOf: (index) => operations[index],
    flushSoon: () => {},
  })
  let rest = Buffer.alloc(0)
  return {
    driver,
    answers,
    submit: (operation: SingleRequestLoadOperation) => {
      const index = operations.length
      operations.push(operation)
      driver.request(index, operation)
    },
    takeWritten: () => Buffer.from(out.take()),
    /** Feeds one byte at a time, because the driver must not depend on chunk boundaries. */
    feed(received: Buffer) {
      for (const byte of received) {
        rest = Buffer.concat([rest, Buffer.of(byte)])
        const next = driver.parse(rest, 0)
        if (next !== INCOMPLETE) rest = rest.subarray(next)
      }
    },
    isReady: () => isReady,
  }
}

const read = (key: string) => ({ type: 'read', key }) as const
const update = (key: string, value: string) => ({ type: 'update', key, value: bytes(value) }) as const

describe('redis', () => {
  const startDriver = ({ requiredReplicas }: { requiredReplicas: number }) =>
    createHarness((connection) => new RedisDriver(connection, requiredReplicas))

  test('replies that arrive in chunks are matched in order', () => {
    const harness = startDriver({ requiredReplicas: 0 })
    harness.feed(Buffer.from('+PONG\r\n'))
    expect(harness.isReady()).toBe(true)
    harness.submit(read('a'))
    harness.submit(update('b', 'x\r\ny'))
    harness.submit(read('c'))
    harness.submit(read('d'))
    const requests = [
      '*2\r\n$3\r\nGET\r\n$1\r\na\r\n',
      '*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$4\r\nx\r\ny\r\n',
      '*2\r\n$3\r\nGET\r\n$1\r\nc\r\n',
      '*2\r\n$3\r\nGET\r\n$1\r\nd\r\n',
    ]
    expect(harness.takeWritten().toString()).toBe(requests.join(''))
    const replies = [
      '$5\r\n1\r\n23\r\n', // a value that contains a line break
      '+OK\r\n',
      '$-1\r\n', // a missing key, which counts as a success
      '-LOADING the data\r\n', // an error
    ]
    harness.feed(Buffer.from(replies.join('')))
    expect(harness.answers).toEqual(['0: done', '1: done', '2: done', '3: LOADING the data'])
  })

  test('the writes of one iteration succeed only if their WAITAOF reports that all servers synced', () => {
    const harness = startDriver({ requiredReplicas: 2 })
    harness.feed(Buffer.from('+PONG\r\n'))
    // These are the values that four iterations write. The last one writes nothing, so it does not wait.
    for (const values of [['1', '2'], ['3'], ['4'], []]) {
      for (const value of values) harness.submit(update('a', value))
      harness.driver.onFlush?.()
    }
    const commands = harness
      .takeWritten()
      .toString()
      .match(/[A-Z]+/g)
    expect(commands?.join(' ')).toBe('SET SET WAIT WAITAOF SET WAIT WAITAOF SET WAIT WAITAOF')
    // WAIT answers with a number of replicas. WAITAOF answers with the synced primaries and synced replicas.
    const waitAofReply = ({ primaries, replicas }: { primaries: number; replicas: number }) =>
      Buffer.from(`*2\r\n:${primaries}\r\n:${replicas}\r\n`)
    // In the first iteration, both SETs and the WAIT are answered. The writes still wait for the WAITAOF.
    harness.feed(Buffer.from('+OK\r\n+OK\r\n:2\r\n'))
    expect(harness.answers).toEqual([])
    harness.feed(waitAofReply({ primaries: 1, replicas: 2 }))
    // In the second iteration a replica has not synced, and in the third the primary has not.
    for (const synced of [
      { primaries: 1, replicas: 1 },
      { primaries: 0, replicas: 2 },
    ])
      harness.feed(Buffer.concat([Buffer.from('+OK\r\n:2\r\n'), waitAofReply(synced)]))
    const failed = 'WAITAOF: 2 of 3 servers have synced'
    expect(harness.answers).toEqual(['0: done', '1: done', `2: ${failed}`, `3: ${failed}`])
  })
})

describe('jetstream', () => {
  const startDriver = () =>
    createHarness((connection) => new JetStreamDriver(connection, { bucket: 'b', inbox: '_B.x' }))

  /** Builds the reply to the operation with this index. Its subject is the inbox plus the index. */
  function reply(index: number, { headers, body }: { headers?: string; body: string }): Buffer {
    const subjectAndSubscription = `_B.x.${index} 1`
    if (headers === undefined)
      return Buffer.from(`MSG ${subjectAndSubscription} ${body.length}\r\n${body}\r\n`)
    const head = `${headers}\r\n\r\n`
    const lengths = `${head.length} ${head.length + body.length}`
    return Buffer.from(`HMSG ${subjectAndSubscription} ${lengths}\r\n${head}${body}\r\n`)
  }

  test('replies are matched by their subject, whatever their order', () => {
    const harness = startDriver()
    harness.feed(Buffer.from('INFO {}\r\nPONG\r\n'))
    expect(harness.isReady()).toBe(true)
    harness.submit(read('a'))
    harness.submit(update('a', 'v'))
    harness.submit(read('none'))
    harness.submit(update('a', 'w'))
    expect(harness.takeWritten().toString()).toContain(
      'PUB $JS.API.DIRECT.GET.KV_b.$KV.b.a _B.x.0 0\r\n\r\nPUB $KV.b.a _B.x.1 1\r\nv\r\n',
    )
    // The first write is acknowledged before the first read gets its value, which contains a line break.
    harness.feed(reply(1, { body: '{"stream":"KV_b","seq":1}' }))
    harness.feed(reply(0, { headers: 'NATS/1.0\r\nNats-Stream: KV_b', body: 'h\r\nlo' }))
    // The read of a missing key counts as a success. The last write is refused.
    harness.feed(reply(2, { headers: 'NATS/1.0 404 Message Not Found', body: '' }))
    harness.feed(reply(3, { body: '{"error":"full"}' }))
    expect(harness.answers).toEqual(['1: done', '0: done', '2: done', '3: {"error":"full"}'])
  })

  test('a ping of the broker is answered', () => {
    const harness = startDriver()
    harness.feed(Buffer.from('INFO {}\r\nPONG\r\n'))
    harness.takeWritten()
    harness.feed(Buffer.from('PING\r\n'))
    expect(harness.takeWritten().toString()).toBe('PONG\r\n')
  })
})

describe('names', () => {
  test('a key becomes one path component or subject token, with special characters escaped', () => {
    expect(keyToZnodePath('user42')).toBe('/bench/user42')
    expect(keyToZnodePath('a/b%')).toBe('/bench/a%2fb%25')
    expect(keyToZnodePath('..')).toBe('/bench/%2e%2e')
    expect(keyToNatsSubjectToken('user-42')).toBe('user-42')
    expect(keyToNatsSubjectToken('a.b=*')).toBe('a=2eb=3d=2a')
  })
})

describe('etcd', () => {
  // These constants are those of HTTP/2 (RFC 9113).
  const FRAME = { data: 0, headers: 1, resetStream: 3, settings: 4, windowUpdate: 8 }
  const FLAG = { endStream: 1, endHeaders: 4 }
  const HEADER_OFFSET = { length: 0, type: 3, flags: 4, stream: 5 }
  const HEADER_BYTES = 9
  const LENGTH_BYTES = 3
  const FRAME_BYTES_MAX = 16_384
  const INITIAL_WINDOW_SETTING = [0, 4]
  const STATUS_200 = [0x88]
  /** A gRPC message with one key-value: key `a` and value `v`. */
  const RANGE_RESPONSE = [0, 0, 0, 0, 8, 0x12, 6, 0x0a, 1, 97, 0x2a, 1, 118]

  function uint32(value: number): number[] {
    const buffer = Buffer.alloc(4)
    buffer.writeUInt32BE(value)
    return [...buffer]
  }

  function frame(type: number, payload: readonly number[], { stream = 0, flags = 0 } = {}) {
    const header = Buffer.alloc(HEADER_BYTES)
    header.writeUIntBE(payload.length, HEADER_OFFSET.length, LENGTH_BYTES)
    header.writeUInt8(type, HEADER_OFFSET.type)
    header.writeUInt8(flags, HEADER_OFFSET.flags)
    header.writeUInt32BE(stream, HEADER_OFFSET.stream)
    return Buffer.from([...header, ...payload])
  }

  function parseFrameHeaders(written: Buffer) {
    const headers: { type: number; stream: number; length: number }[] = []
    let rest = written
    while (rest.length > 0) {
      const length = rest.readUIntBE(HEADER_OFFSET.length, LENGTH_BYTES)
      headers.push({
        type: rest.readUInt8(HEADER_OFFSET.type),
        stream: rest.readUInt32BE(HEADER_OFFSET.stream),
        length,
      })
      rest = rest.subarray(HEADER_BYTES + length)
    }
    return headers
  }

  const trailers = (stream: number) =>
    frame(FRAME.headers, STATUS_200, { stream, flags: FLAG.endHeaders | FLAG.endStream })
  const response = (stream: number) => [
    frame(FRAME.headers, STATUS_200, { stream, flags: FLAG.endHeaders }),
    frame(FRAME.data, RANGE_RESPONSE, { stream }),
    trailers(stream),
  ]
  const startDriver = () =>
    createHarness((connection) => new EtcdDriver(connection, { authority: 'h:1', serializable: false }))

  test('a stream that ends after data is an answer, and one that ends without data is an error', () => {
    const harness = startDriver()
    harness.feed(frame(FRAME.settings, []))
    expect(harness.isReady()).toBe(true)
    harness.submit(read('a'))
    harness.submit(read('a'))
    harness.submit(read('a'))
    // The operations 0, 1 and 2 use the streams 1, 3 and 5.
    const refusedStreamCode = 7
    harness.feed(Buffer.concat(response(3)))
    harness.feed(trailers(1))
    harness.feed(frame(FRAME.resetStream, uint32(refusedStreamCode), { stream: 5 }))
    expect(harness.answers).toEqual([
      '1: done',
      '0: h:1 refused: see its log',
      `2: h:1 reset the stream with code ${refusedStreamCode}`,
    ])
  })

  test('a large value is cut into frames, and waits for a window update when the window is full', () => {
    const harness = startDriver()
    const windowBytes = 20_000
    const valueBytes = 30_000
    harness.feed(frame(FRAME.settings, [...INITIAL_WINDOW_SETTING, ...uint32(windowBytes)]))
    harness.takeWritten()

    harness.submit(update('a', 'x'.repeat(valueBytes)))
    expect(parseFrameHeaders(harness.takeWritten())).toMatchObject([
      { type: FRAME.headers },
      { type: FRAME.data, length: FRAME_BYTES_MAX },
      { type: FRAME.data, length: windowBytes - FRAME_BYTES_MAX },
    ])

    harness.feed(frame(FRAME.windowUpdate, uint32(65_536), { stream: 1 }))
    // The message has a gRPC prefix of 5 bytes, 3 bytes for the key, and 4 for the value's tag and length.
    const messageBytes = 5 + 3 + 4 + valueBytes
    expect(parseFrameHeaders(harness.takeWritten())).toEqual([
      { type: FRAME.data, stream: 1, length: messageBytes - windowBytes },
    ])
  })
})

describe('zookeeper', () => {
  const OK = 0
  const NODE_EXISTS = -110
  const CONNECTION_LOSS = -4
  const PING_XID = -2
  /** The driver uses this xid for each sync, and for the creation of the parent znode. */
  const HELPER_XID = 0
  const SET_DATA = 5
  const XID_OFFSET = 4
  const OP_CODE_OFFSET = 8

  /** Builds a packet of 32-bit words, with its length in front. */
  const packet = (...words: readonly number[]) => {
    const buffer = Buffer.alloc(4 + 4 * words.length)
    buffer.writeInt32BE(4 * words.length)
    for (const [i, word] of words.entries()) buffer.writeInt32BE(word, 4 + 4 * i)
    return buffer
  }
  /** Builds a reply: the request's id (xid), an arbitrary zxid in two words, an error code, and a body. */
  const reply = (xid: number, err = OK, body: readonly number[] = []) => packet(xid, 0, 9, err, ...body)

  /** Returns a driver that has a session, and sends a sync before each read. */
  function startDriver() {
    const syncsBeforeRead = true
    const harness = createHarness((connection) => new ZooKeeperDriver(connection, syncsBeforeRead))
    // Answer the handshake: protocol version, session timeout, session id in two words, empty password.
    harness.feed(packet(0, 30_000, 0, 1, 0))
    harness.feed(reply(HELPER_XID, NODE_EXISTS))
    expect(harness.isReady()).toBe(true)
    harness.takeWritten()
    return harness
  }

  test('a sync and its read count as one operation', () => {
    const harness = startDriver()
    harness.submit(read('a'))
    harness.feed(reply(HELPER_XID))
    expect(harness.answers).toEqual([])
    const readXid = 1 // the first one after `HELPER_XID`
    const valueA = [1, 0x61000000] // the length, and the letter padded to a word
    harness.feed(reply(readXid, OK, valueA))
    expect(harness.answers).toEqual(['0: done'])
  })

  test('an insert overwrites an existing znode, and the reply to a ping does not answer it', () => {
    const harness = startDriver()
    harness.submit({ type: 'insert', key: 'b', value: bytes('v') })
    const xid = harness.takeWritten().readInt32BE(XID_OFFSET)
    harness.feed(reply(xid, NODE_EXISTS))
    expect(harness.takeWritten().readInt32BE(OP_CODE_OFFSET)).toBe(SET_DATA)

    harness.feed(reply(PING_XID))
    expect(harness.answers).toEqual([])
    harness.feed(reply(xid))
    expect(harness.answers).toEqual(['0: done'])
  })

  test('a failed sync throws', () => {
    const harness = startDriver()
    harness.submit(read('a'))
    expect(() => harness.feed(reply(HELPER_XID, CONNECTION_LOSS))).toThrow('sync: error -4')
  })
})

// `submitOne` and `submitAll` give the error of an operation, or null if it has succeeded.
describe('a connection', () => {
  test('that the server closes fails its waiting operation, and is opened again', async () => {
    const sockets: Socket[] = []
    const chunks: string[] = []
    let isAnswering = false
    const server = createServer((socket) => {
      sockets.push(socket)
      socket.on('error', () => {})
      socket.on('data', (chunk) => {
        chunks.push(String(chunk))
        // Always answer the handshake. While `isAnswering` is true, also answer each SET in the chunk.
        if (chunk.includes('PING')) socket.write('+PONG\r\n')
        else if (isAnswering) socket.write('+OK\r\n'.repeat(String(chunk).split('SET').length - 1))
      })
    })
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const endpoint = `127.0.0.1:${(server.address() as { port: number }).port}`
    const target = await openThirdPartyLoadTarget({ kind: 'redis', endpoint, wait: 0 }, { retries: true })
    try {
      // The server drops the connection while an operation waits.
      const waiting = submitOne(target, update('a', '1'))
      await expect.poll(() => sockets.length).toBe(1)
      sockets[0]?.destroy()
      expect(await waiting).toMatch(new RegExp(`^${endpoint}: `))
      expect(await submitOne(target, update('a', '1'))).toMatch(/^no server is connected/)

      // The driver reconnects by itself.
      isAnswering = true
      await expect.poll(() => submitOne(target, update('a', '2'))).toBe(null)

      // The new connection sends the operations of one iteration in one write.
      chunks.length = 0
      await submitAll(target, [update('a', '3'), update('b', '3'), update('c', '3')])
      expect(chunks).toHaveLength(1)
    } finally {
      await target.close()
      server.close()
    }
  })

  test('to JetStream times out an unanswered operation, but not a later one that is answered', async () => {
    const server = createServer((socket) => {
      socket.on('error', () => {})
      socket.on('data', (chunk) => {
        // Acknowledge only the second write, whose reply subject ends in its index 1. The driver takes any
        // reply that begins with `{"stream"` as an acknowledgement.
        const [, inbox] = /PUB \S+ (\S+)\.1 /.exec(String(chunk)) ?? []
        if (chunk.includes('PING')) socket.write('PONG\r\n')
        if (inbox !== undefined) socket.write(`MSG ${inbox}.1 1 9\r\n{"stream"\r\n`)
      })
    })
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const endpoint = `127.0.0.1:${(server.address() as { port: number }).port}`
    const spec = { kind: 'jetstream', endpoints: [endpoint], bucket: 'b' } as const
    const target = await openThirdPartyLoadTarget(spec, { retries: true })
    try {
      const [firstError, secondError] = await submitAll(target, [update('a', '1'), update('b', '1')])
      expect(firstError).toBe(`${endpoint}: no answer in time`)
      expect(secondError).toBeNull()
    } finally {
      await target.close()
      server.close()
    }
  })
})
