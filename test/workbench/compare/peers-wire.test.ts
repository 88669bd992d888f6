/**
 * Tests the wire protocols of the drivers for third-party stores. An answer such as `0: done` gives the index
 * of an operation and its outcome.
 */
import { createServer, type Socket } from 'node:net'
import { describe, expect, test } from 'vitest'
import { ByteQueue } from '../../../workbench/compare/load/drivers/byte-queue.ts'
import type {
  DriverConnection,
  StoreProtocolDriver,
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
import { bytes, submitAll, submitOne } from './peer-kit.ts'

/** Runs a driver without a socket, and records its answers and the bytes that it writes. */
function createHarness(driverOf: (connection: DriverConnection) => StoreProtocolDriver) {
  const out = new ByteQueue()
  const answers: string[] = []
  const operations: SingleRequestLoadOperation[] = []
  let isReady = false
  let oldest = 0
  const answer = (call: number, error: string | null) => answers.push(`${call}: ${error ?? 'done'}`)
  const driver = driverOf({
    out,
    ready: () => {
      isReady = true
    },
    answer,
    answerOldest: (error) => answer(oldest++, error),
    operationOf: (call) => operations[call],
    flushSoon: () => {},
  })
  let rest = Buffer.alloc(0)
  return {
    driver,
    answers,
    submit: (operation: SingleRequestLoadOperation) =>
      driver.request(operations.push(operation) - 1, operation),
    written: () => Buffer.from(out.take()),
    /** Feeds one byte at a time, because the driver must not depend on chunk boundaries. */
    feed(bytes: Buffer) {
      for (const byte of bytes) {
        rest = Buffer.concat([rest, Buffer.of(byte)])
        const next = driver.take(rest, 0)
        if (next !== -1) rest = rest.subarray(next)
      }
    },
    isReady: () => isReady,
  }
}

const read = (key: string) => ({ type: 'read', key }) as const
const update = (key: string, value: string) => ({ type: 'update', key, value: bytes(value) }) as const

describe('redis', () => {
  test('replies that arrive in chunks are matched in order', () => {
    const harness = createHarness((connection) => new RedisDriver(connection, 0))
    harness.feed(Buffer.from('+PONG\r\n'))
    expect(harness.isReady()).toBe(true)
    harness.submit(read('a'))
    harness.submit(update('b', 'x\r\ny'))
    harness.submit(read('c'))
    harness.submit(read('d'))
    expect(harness.written().toString()).toBe(
      '*2\r\n$3\r\nGET\r\n$1\r\na\r\n*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$4\r\nx\r\ny\r\n*2\r\n$3\r\nGET\r\n$1\r\nc\r\n*2\r\n$3\r\nGET\r\n$1\r\nd\r\n',
    )
    harness.feed(Buffer.from('$5\r\n1\r\n23\r\n+OK\r\n$-1\r\n-LOADING the data\r\n'))
    expect(harness.answers).toEqual(['0: done', '1: done', '2: done', '3: LOADING the data'])
  })

  test('the writes of one iteration count once their WAITAOF has told of every server', () => {
    const harness = createHarness((connection) => new RedisDriver(connection, 2))
    harness.feed(Buffer.from('+PONG\r\n'))
    for (const values of [['1', '2'], ['3'], ['4'], []]) {
      for (const value of values) harness.submit(update('a', value))
      harness.driver.onFlush?.()
    }
    const commands = harness
      .written()
      .toString()
      .match(/[A-Z]+/g)
    expect(commands?.join(' ')).toBe('SET SET WAIT WAITAOF SET WAIT WAITAOF SET WAIT WAITAOF')
    // WAIT answers with a number of replicas. WAITAOF answers with two numbers: synced primaries and
    // replicas.
    harness.feed(Buffer.from('+OK\r\n+OK\r\n:2\r\n'))
    expect(harness.answers).toEqual([])
    harness.feed(
      Buffer.from('*2\r\n:1\r\n:2\r\n+OK\r\n:2\r\n*2\r\n:1\r\n:1\r\n+OK\r\n:2\r\n*2\r\n:0\r\n:2\r\n'),
    )
    const failed = 'WAITAOF: 2 of 3 servers have synced'
    expect(harness.answers).toEqual(['0: done', '1: done', `2: ${failed}`, `3: ${failed}`])
  })
})

describe('jetstream', () => {
  const startDriver = () =>
    createHarness((connection) => new JetStreamDriver(connection, { bucket: 'b', inbox: '_B.x' }))

  test('answers are matched by their subject, whatever their order', () => {
    const harness = startDriver()
    harness.feed(Buffer.from('INFO {}\r\nPONG\r\n'))
    expect(harness.isReady()).toBe(true)
    harness.submit(read('a'))
    harness.submit(update('a', 'v'))
    harness.submit(read('none'))
    harness.submit(update('a', 'w'))
    expect(harness.written().toString()).toContain(
      'PUB $JS.API.DIRECT.GET.KV_b.$KV.b.a _B.x.0 0\r\n\r\nPUB $KV.b.a _B.x.1 1\r\nv\r\n',
    )
    harness.feed(Buffer.from('MSG _B.x.1 1 24\r\n{"stream":"KV_b","seq":1\r\n'))
    harness.feed(Buffer.from('HMSG _B.x.0 1 20 25\r\nNATS/1.0\r\nNats-A\r\n\r\nh\r\nlo\r\n'))
    harness.feed(Buffer.from('HMSG _B.x.2 1 32 32\r\nNATS/1.0 404 Message Not Found\r\n\r\n\r\n'))
    harness.feed(Buffer.from('MSG _B.x.3 1 15\r\n{"error":"full"\r\n'))
    expect(harness.answers).toEqual(['1: done', '0: done', '2: done', '3: {"error":"full"'])
    harness.feed(Buffer.from('PING\r\n'))
    expect(harness.written().toString()).toBe('PONG\r\n')
  })
})

describe('names', () => {
  test('a key becomes one path component, and one subject token, and no two become the same', () => {
    expect(keyToZnodePath('user42')).toBe('/bench/user42')
    expect(keyToZnodePath('a/b%')).toBe('/bench/a%2fb%25')
    expect(keyToZnodePath('..')).toBe('/bench/%2e%2e')
    expect(keyToNatsSubjectToken('user-42')).toBe('user-42')
    expect(keyToNatsSubjectToken('a.b=*')).toBe('a=2eb=3d=2a')
  })
})

describe('etcd', () => {
  /**
   * Builds an HTTP/2 frame, whose header has 9 bytes. The types are 0 DATA, 1 HEADERS, 3 RST_STREAM, 4
   * SETTINGS and 8 WINDOW_UPDATE. The flags are 1 END_STREAM and 4 END_HEADERS. The header byte 0x88 means
   * status 200.
   */
  const frame = (type: number, flags: number, stream: number, payload: readonly number[] = []) =>
    Buffer.from([
      0,
      payload.length >> 8,
      payload.length & 255,
      type,
      flags,
      0,
      0,
      stream >> 8,
      stream & 255,
      ...payload,
    ])
  const settings = (...entries: readonly (readonly [number, number])[]) =>
    frame(
      4,
      0,
      0,
      entries.flatMap(([name, value]) => [
        0,
        name,
        value >>> 24,
        (value >> 16) & 255,
        (value >> 8) & 255,
        value & 255,
      ]),
    )
  const answer = (stream: number) => [
    frame(1, 4, stream, [0x88]),
    // A range response: one key-value with key `a` and value `v`.
    frame(0, 0, stream, [0, 0, 0, 0, 8, 0x12, 6, 0x0a, 1, 97, 0x2a, 1, 118]),
    frame(1, 5, stream, [0x88]),
  ]
  const startDriver = () =>
    createHarness((connection) => new EtcdDriver(connection, { authority: 'h:1', serializable: false }))
  /** Type, stream and length of each frame. */
  const frames = (written: Buffer) => {
    const found: [type: number | undefined, stream: number, length: number][] = []
    for (let at = 0; at < written.length; at += 9 + written.readUIntBE(at, 3))
      found.push([written[at + 3], written.readUInt32BE(at + 5), written.readUIntBE(at, 3)])
    return found
  }

  test('a stream that ends after data is an answer, and one that ends without data is an error', () => {
    const harness = startDriver()
    harness.feed(settings())
    expect(harness.isReady()).toBe(true)
    harness.submit(read('a'))
    harness.submit(read('a'))
    harness.submit(read('a'))
    // The operations 0, 1 and 2 use the streams 1, 3 and 5.
    harness.feed(Buffer.concat([...answer(3), frame(1, 5, 1, [0x88]), frame(3, 0, 5, [0, 0, 0, 7])]))
    expect(harness.answers).toEqual([
      '1: done',
      '0: h:1 refused: see its log',
      '2: h:1 reset the stream with code 7',
    ])
  })

  test('a value beyond the window waits for it, in frames of the allowed size', () => {
    const harness = startDriver()
    // Setting 4 is the initial window size. A frame has at most 16,384 bytes by default.
    harness.feed(settings([4, 20_000]))
    harness.written()
    harness.submit(update('a', 'x'.repeat(30_000)))
    const first = frames(harness.written())
    expect(first.map(([type]) => type)).toEqual([1, 0, 0])
    expect(first.slice(1).map(([, , length]) => length)).toEqual([16_384, 20_000 - 16_384])
    harness.feed(frame(8, 0, 1, [0, 1, 0, 0]))
    const rest = frames(harness.written())
    expect(rest.map(([type, stream]) => [type, stream])).toEqual([[0, 1]])
    // The message has a gRPC prefix of 5 bytes, 3 bytes for the key, and 4 for the value's tag and length.
    expect(rest[0]?.[2]).toBe(5 + 3 + 4 + 30_000 - 20_000)
  })
})

describe('zookeeper', () => {
  const packet = (...words: readonly number[]) => {
    const bytes = Buffer.alloc(4 + 4 * words.length)
    bytes.writeInt32BE(4 * words.length)
    for (const [i, word] of words.entries()) bytes.writeInt32BE(word, 4 + 4 * i)
    return bytes
  }
  /**
   * Builds a reply header: the request's id, a zxid in two words, and an error code. The code -110 is
   * NodeExists, and -4 is ConnectionLoss. The id -2 belongs to pings.
   */
  const reply = (xid: number, err = 0) => packet(xid, 0, 9, err)

  test('a sync and its read count as one operation, and an insert overwrites an existing znode', () => {
    const harness = createHarness((connection) => new ZooKeeperDriver(connection, true))
    // Answer the handshake, and then the creation of the parent znode.
    harness.feed(packet(0, 30_000, 0, 1, 0))
    harness.feed(reply(0, -110))
    expect(harness.isReady()).toBe(true)
    harness.submit(read('a'))
    harness.submit({ type: 'insert', key: 'b', value: bytes('v') })
    harness.feed(reply(0)) // this answers the sync
    expect(harness.answers).toEqual([])
    harness.feed(packet(1, 0, 9, 0, 1, 0x61000000)) // the reply to the read, with the one-byte value "a"
    expect(harness.answers).toEqual(['0: done'])
    harness.written()
    harness.feed(reply(2, -110))
    expect(harness.answers).toEqual(['0: done'])
    expect(harness.written().readInt32BE(8)).toBe(5) // the op code of setData
    harness.feed(reply(-2))
    harness.feed(reply(2))
    expect(harness.answers).toEqual(['0: done', '1: done'])
    expect(() => harness.feed(reply(0, -4))).toThrow('sync: error -4')
  })
})

describe('a connection', () => {
  test('fails waiting operations at once when the server dies, and reconnects for the next one', async () => {
    const sockets: Socket[] = []
    const heard: string[] = []
    let answers = false
    const server = createServer((socket) => {
      sockets.push(socket)
      socket.on('error', () => {})
      socket.on('data', (chunk) => {
        heard.push(String(chunk))
        if (chunk.includes('PING')) socket.write('+PONG\r\n')
        else if (answers) socket.write('+OK\r\n'.repeat(String(chunk).split('SET').length - 1))
      })
    })
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const endpoint = `127.0.0.1:${(server.address() as { port: number }).port}`
    const target = await openThirdPartyLoadTarget({ kind: 'redis', endpoint, wait: 0 }, { retries: true })
    try {
      const waiting = submitOne(target, update('a', '1'))
      await expect.poll(() => sockets.length).toBe(1)
      sockets[0]?.destroy()
      expect(await waiting).toMatch(new RegExp(`^${endpoint}: `))
      expect(await submitOne(target, update('a', '1'))).toMatch(/^no member is connected/)
      answers = true
      await expect.poll(() => submitOne(target, update('a', '2'))).toBe(null)
      heard.length = 0
      await submitAll(target, [update('a', '3'), update('b', '3'), update('c', '3')])
      expect(heard).toHaveLength(1) // operations submitted in one iteration are sent in one write
    } finally {
      await target.close()
      server.close()
    }
  })

  test('gives up only the unanswered operation if answers carry ids', async () => {
    const server = createServer((socket) => {
      socket.on('error', () => {})
      socket.on('data', (chunk) => {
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
      const answers = await submitAll(target, [update('a', '1'), update('b', '1')])
      expect(answers).toEqual([`${endpoint}: no answer in time`, null])
    } finally {
      await target.close()
      server.close()
    }
  })
})
