/**
 * Tests pipelined requests: their order, errors and cost. A real Redis gives many of the expected replies.
 */
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import type { Failure } from '../../../protocol/commands.ts'
import { RedisListenerCore } from '../../../server/redis/listener/listener.ts'
import { ReplyError } from '../../../server/redis/resp/reply-error.ts'
import { LocalRedisStore } from '../../../server/redis/routing/local-store.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { encodeRequest, type RealRedis, RedisWire, startRealRedis } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

let real: RealRedis
let solo: SoloServer

beforeAll(async () => {
  real = await startRealRedis({ cluster: false })
  solo = await startSoloServer({ proxies: true })
})

afterAll(async () => {
  await real?.stop()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

const KEYS = ['a', 'b', 'c', '{t}d', '\xff\x00']
const VALUES = ['1', '-7', '9007199254740990', 'text', '', '0.5', 'x'.repeat(300)]

function randomRequest(rng: Rng): string[] {
  const pick = (from: readonly string[]) => from[rng.below(from.length)] ?? ''
  const key = pick(KEYS)
  const requests: string[][] = [
    ['GET', key],
    ['GET', key],
    ['GET', key],
    ['STRLEN', key],
    ['EXISTS', key, pick(KEYS)],
    ['MGET', key, pick(KEYS), pick(KEYS)],
    ['SET', key, pick(VALUES)],
    ['SET', key, pick(VALUES), 'NX'],
    ['SET', key, pick(VALUES), 'XX', 'GET'],
    ['DEL', key],
    ['DEL', key, pick(KEYS)],
    ['INCR', key],
    ['INCRBY', key, pick(VALUES)],
    ['DECR', key],
    ['APPEND', key, pick(VALUES)],
    ['GETSET', key, pick(VALUES)],
    ['GETDEL', key],
    ['SETRANGE', key, '3', 'zz'],
    ['RENAME', key, pick(KEYS)],
    ['INCRBYFLOAT', key, '0.25'],
    ['MULTI'],
    ['EXEC'],
    ['EXEC'],
    ['DISCARD'],
    ['WATCH', 'w'],
    ['SET', 'w', pick(VALUES)],
    ['PING'],
    ['ECHO', key],
    ['NOSUCH', key],
    ['MSET', key, '1', pick(KEYS), '2'],
    ['MSETNX', key, '1', pick(KEYS), '2'],
    ['GET'],
    ['TYPE', key],
    ['EXPIRE', key, '1000'],
    ['TTL', key],
    ['PERSIST', key],
    ['COPY', key, pick(KEYS)],
  ]
  return requests[rng.below(requests.length)] ?? ['PING']
}

/** Sends all requests without waiting, split into random chunks, and then reads all replies. */
async function sendInRandomChunks(port: number, requests: readonly string[][], rng: Rng): Promise<string[]> {
  const wire = await RedisWire.open(port)
  await wire.ask('FLUSHALL')
  const bytes = Buffer.concat(requests.map(encodeRequest))
  for (let at = 0; at < bytes.length; ) {
    const end = Math.min(bytes.length, at + 1 + rng.below(rng.chance(0.5) ? 40 : 20_000))
    wire.send(bytes.subarray(at, end))
    if (rng.chance(0.05)) await new Promise((resolve) => setImmediate(resolve))
    at = end
  }
  const replies: string[] = []
  for (const request of requests)
    replies.push(`${JSON.stringify(request)} -> ${JSON.stringify(await wire.reply())}`)
  wire.close()
  return replies
}

/** Sends all requests at once. @returns the last line of each reply. */
async function sendPipeline(wire: RedisWire, requests: readonly string[][]): Promise<string[]> {
  wire.send(Buffer.concat(requests.map(encodeRequest)))
  const lastLines: string[] = []
  for (const _ of requests) lastLines.push((await wire.reply()).trim().split('\n').at(-1) ?? '')
  return lastLines
}

describe('pipelines', () => {
  test('6 pipelines of 500 random requests are answered in order, and as Redis answers them', async () => {
    for (let seed = 1; seed <= 6; seed++) {
      const rng = new Rng(seed)
      const requests = Array.from({ length: 500 }, () => randomRequest(rng))
      const ours = await sendInRandomChunks(solo.listener.port, [...requests], rng)
      expect(ours, `seed ${seed}`).toEqual(await sendInRandomChunks(real.port, [...requests], rng))
    }
  })

  test('reads that share a snapshot are retried one by one if some of their keys have moved', async () => {
    const wire = await RedisWire.open(solo.listener.port)
    await wire.ask('MSET', 'a', '1', 'b', '2')
    const failure = { type: 'failure', code: 'CROSS_CHAIN', message: 'moved' } as const
    const fastPath = vi.spyOn(solo.server.local, 'readAtOnce').mockReturnValue(undefined)
    const storeSpy = vi.spyOn(LocalRedisStore.prototype, 'read')
    storeSpy.mockImplementationOnce((_chain, _command, done) => done(failure))
    wire.send(Buffer.concat([encodeRequest(['GET', 'a']), encodeRequest(['GET', 'b'])]))
    expect([await wire.reply(), await wire.reply()]).toEqual(['$1\r\n1\r\n', '$1\r\n2\r\n'])
    expect(storeSpy).toHaveBeenCalledTimes(3)
    storeSpy.mockRestore()
    fastPath.mockRestore()
    wire.close()
  })

  /**
   * Sends a pipeline on a new connection. `inFlightCount` is how many requests had reached the head when the
   * first one finished. A read that follows a write may go to the head too, and then counts.
   */
  async function tracePipeline(requests: readonly string[][], failure?: Failure) {
    const wire = await RedisWire.open(solo.listener.port)
    const { write } = LocalRedisStore.prototype
    const storeSpy = vi.spyOn(LocalRedisStore.prototype, 'write')
    // Freeze the clock, so that no time slice ends during the test.
    const clock = vi.spyOn(performance, 'now').mockReturnValue(performance.now())
    let inFlightCount = 0
    storeSpy.mockImplementation(function (this: LocalRedisStore, chain, command, done) {
      return write.call(this, chain, command, (result) => {
        inFlightCount ||= storeSpy.mock.calls.length
        done(failure ?? result)
      })
    })
    try {
      const replies = await sendPipeline(wire, requests)
      return { inFlightCount, replies }
    } finally {
      storeSpy.mockRestore()
      clock.mockRestore()
      wire.close()
    }
  }

  const GET = ['GET', 'a']
  const set = (value: string) => ['SET', 'a', value]

  test('a read between two writes sees the first one, and does not keep the second one waiting', async () => {
    expect(await tracePipeline([set('1'), GET, set('2'), GET])).toEqual({
      inFlightCount: 4,
      replies: ['+OK', '1', '+OK', '2'],
    })
  })

  test('MOVED keeps its position among the replies, and does not delay later writes', async () => {
    const { routeFor } = RedisListenerCore.prototype
    const routeSpy = vi.spyOn(RedisListenerCore.prototype, 'routeFor')
    routeSpy.mockImplementation(function (this: RedisListenerCore, connection, command, keys) {
      if (keys[0] === 'gone') throw new ReplyError('MOVED 1 h:1')
      return routeFor.call(this, connection, command, keys)
    })
    const requests = [set('1'), ['SET', 'gone', '1'], ['GET', 'gone'], set('2'), GET]
    expect(await tracePipeline(requests).finally(() => routeSpy.mockRestore())).toEqual({
      inFlightCount: 3,
      replies: ['+OK', '-MOVED 1 h:1', '-MOVED 1 h:1', '+OK', '2'],
    })
  })

  test('WriteOrder: after TRYAGAIN, the rest of the pipeline is refused, and a retry succeeds', async () => {
    const wire = await RedisWire.open(solo.listener.port)
    const storeSpy = vi.spyOn(LocalRedisStore.prototype, 'write')
    storeSpy.mockImplementationOnce((_chain, _command, done) => {
      done({ type: 'failure', code: 'OVERLOADED', message: 'busy' })
      return false
    })
    const requests = [set('1'), ['SET', 'b', '1'], GET, ['PING'], ['MULTI'], set('2'), ['EXEC']]
    const tryAgain = '-TRYAGAIN busy'
    try {
      expect(await sendPipeline(wire, requests)).toEqual([
        tryAgain,
        tryAgain,
        tryAgain,
        '+PONG',
        '+OK',
        '+QUEUED',
        tryAgain,
      ])
      expect(await sendPipeline(wire, requests)).toEqual([
        '+OK',
        '+OK',
        '1',
        '+PONG',
        '+OK',
        '+QUEUED',
        '+OK',
      ])
    } finally {
      storeSpy.mockRestore()
      wire.close()
    }
  })

  test('WriteOrder: after MOVED, later requests for that slot get MOVED too, even if it has arrived', async () => {
    const routeSpy = vi.spyOn(RedisListenerCore.prototype, 'routeFor')
    routeSpy.mockImplementationOnce(() => {
      throw new ReplyError('MOVED 1 h:1')
    })
    const { replies } = await tracePipeline([set('1'), ['SET', 'b', '1'], set('2'), GET]).finally(() =>
      routeSpy.mockRestore(),
    )
    expect(replies).toEqual(['-MOVED 1 h:1', '+OK', '-MOVED 1 h:1', '-MOVED 1 h:1'])
  })

  test('WriteOrder: no write reaches the head while an earlier one is parked', async () => {
    const wire = await RedisWire.open(solo.listener.port)
    const { write } = LocalRedisStore.prototype
    const storeSpy = vi.spyOn(LocalRedisStore.prototype, 'write')
    storeSpy.mockImplementationOnce(function (this: LocalRedisStore, chain, command, done) {
      setImmediate(() => write.call(this, chain, command, done))
      return false
    })
    wire.send(Buffer.concat([set('1'), set('2'), GET].map((request) => encodeRequest(request))))
    const replies = [await wire.reply(), await wire.reply(), await wire.reply()]
    storeSpy.mockRestore()
    wire.close()
    expect(replies).toEqual(['+OK\r\n', '+OK\r\n', '$1\r\n2\r\n'])
  })

  test('reads of large values, and long runs of reads, wait for the write before them', async () => {
    expect((await tracePipeline([set('x'.repeat(20_000)), GET])).inFlightCount).toBe(1)
    // Only the write and the first 64 reads are sent together.
    expect((await tracePipeline([set('1'), ...Array(100).fill(GET)])).inFlightCount).toBe(65)
  })

  test('if the head steps down, a write is uncertain, and the read after it may be repeated', async () => {
    const { replies } = await tracePipeline([set('1'), GET], {
      type: 'failure',
      code: 'CONNECTION_LOST',
      message: 'gone',
    })
    expect(replies.map((reply) => reply.split(' ')[0])).toEqual(['-UNCERTAIN', '-TRYAGAIN'])
  })

  const MALFORMED_REQUESTS = [
    '*1\r\n$4\r\nPING\r\n*1\r\nPING\r\n',
    '*abc\r\n',
    '*9999999999\r\n',
    '*-5\r\nPING\r\nQUIT\r\n',
    '*1\r\n$-1\r\n',
    '*1\r\n$abc\r\n',
    '*1\r\n$99999999999\r\n',
    '*2\r\n$3\r\nGET\r\n:5\r\n',
    'SET a "unbalanced\r\n',
    "SET a 'unbalanced\r\n",
    'SET a "b"c\r\n',
    '\r\n\r\nPING\r\nQUIT\r\n',
    'set q "a b\\x41\\n"\r\nget q\r\nQUIT\r\n',
    '*0\r\n*1\r\n$4\r\nQUIT\r\n',
    `*${'1'.repeat(70_000)}`,
    `*1\r\n$${'1'.repeat(70_000)}`,
    'x'.repeat(70_000),
  ]

  test('a malformed request gets the error of Redis, and its connection is closed', async () => {
    for (const text of MALFORMED_REQUESTS) {
      const replies = await Promise.all(
        [solo.listener.port, real.port].map((port) => firstReplyAfterClose(port, text)),
      )
      expect(replies[0], JSON.stringify(text.slice(0, 60))).toBe(replies[1])
    }
  })

  async function firstReplyAfterClose(port: number, text: string): Promise<string> {
    const wire = await RedisWire.open(port)
    wire.send(Buffer.from(text, 'latin1'))
    await wire.untilClosed()
    return wire.reply()
  }

  test('a client that asks for much and reads nothing costs little, and delays no other', async () => {
    const [greedy, other] = await Promise.all([
      RedisWire.open(solo.listener.port),
      RedisWire.open(solo.listener.port),
    ])
    await other.ask('SET', 'big', 'x'.repeat(1024 * 1024))
    greedy.pause()
    for (let i = 0; i < 500; i++) greedy.send(encodeRequest(['GET', 'big']))
    for (let i = 0; i < 50; i++) expect(await other.ask('STRLEN', 'big')).toBe(':1048576\r\n')
    const [first] = solo.listener.sessions
    expect(first?.heldBytes).toBeLessThan(20 * 1024 * 1024)
    greedy.close()
    other.close()
  })

  test('a value of 8 MiB may arrive in small chunks', async () => {
    const wire = await RedisWire.open(solo.listener.port)
    const request = encodeRequest(['SET', 'long', 'y'.repeat(8 * 1024 * 1024)])
    for (let at = 0; at < request.length; at += 10_007) wire.send(request.subarray(at, at + 10_007))
    expect(await wire.reply()).toBe('+OK\r\n')
    expect(await wire.ask('STRLEN', 'long')).toBe(':8388608\r\n')
    expect(await wire.ask('DEL', 'long')).toBe(':1\r\n')
    wire.close()
  })
})

test('CLIENT REPLY suppresses replies', async () => {
  const lines = [
    'SET a 1',
    'CLIENT REPLY SKIP',
    'SET a 2',
    'GET a',
    'CLIENT REPLY SKIP',
    'GET a',
    'INCR a',
    'CLIENT REPLY OFF',
    'INCR a',
    'GET a',
    'MGET a b',
    'NOSUCH',
    'CLIENT REPLY SKIP',
    'PING',
    'PING',
    'CLIENT REPLY ON',
    'GET a',
    'CLIENT REPLY SKIP',
    'APPEND a 0',
    'CLIENT REPLY FOO',
    'GET a',
    'CLIENT REPLY SKIP',
    'SUBSCRIBE one',
    'UNSUBSCRIBE one',
    'CLIENT REPLY OFF',
    'SUBSCRIBE two',
    'PING',
    'UNSUBSCRIBE two',
    'CLIENT REPLY ON',
    'CLIENT REPLY OFF',
    'INCR a',
    'PING',
    'RESET',
    'GET a',
    'CLIENT REPLY SKIP',
    'RESET',
    'PING end',
  ]
  const sendAtOnce = async (wire: RedisWire) =>
    wire.send(Buffer.from(lines.map((line) => `${line}\r\n`).join('')))
  const sendOneByOne = async (wire: RedisWire) => {
    for (const line of lines) {
      wire.send(Buffer.from(`${line}\r\n`))
      await new Promise((resolve) => setTimeout(resolve, 5))
    }
  }
  const collectReplies = async (port: number, send: (wire: RedisWire) => Promise<void>) => {
    const wire = await RedisWire.open(port)
    await send(wire)
    const replies: string[] = []
    while (!replies.at(-1)?.includes('end')) replies.push(await wire.reply())
    wire.close()
    return replies
  }
  const expected = await collectReplies(real.port, sendAtOnce)
  expect(await collectReplies(solo.listener.port, sendAtOnce)).toEqual(expected)
  expect(await collectReplies(solo.listener.port, sendOneByOne)).toEqual(expected)
})

test('a time to live is counted by the head, whatever the clock of the listener says', async () => {
  const slow = await startSoloServer({ proxies: true })
  slow.listener.wallMs = () => Date.now() - 120_000
  const wire = await RedisWire.open(slow.listener.port)
  const requests = [
    ['SET', 'a', '1', 'EX', '60'],
    ['SETEX', 'b', '60', '1'],
    ['SET', 'c', '1'],
    ['EXPIRE', 'c', '60'],
    ['SET', 'd', '1'],
    ['EXPIRE', 'd', '60', 'NX'],
    ['SET', 'e', '1'],
    ['GETEX', 'e', 'PX', '60000'],
    ['MULTI'],
    ['SET', 'f', '1', 'EX', '60'],
    ['APPEND', 'f', '1'],
    ['EXEC'],
  ]
  for (const request of requests) expect(await wire.ask(...request)).not.toMatch(/^-/)
  slow.listener.wallMs = Date.now
  for (const key of ['a', 'b', 'c', 'd', 'e', 'f'])
    expect(await wire.ask('TTL', key), key).toMatch(/^:(60|59|58)\r\n$/)
  wire.close()
  await slow.close()
})

test.each([
  ['replies', 'SET hc 1\r\nKEYS hc\r\nINCR hc\r\nMULTI\r\nINCR hc\r\nEXEC\r\nGET hc\r\nINCR h'],
  ['no replies', 'CLIENT REPLY OFF\r\nSET hc 1\r\nKEYS hc\r\nINCR hc\r\nKEYS hc\r\nINCR hc\r\n'],
  ['a subscription', 'SET hc 3\r\nKEYS hc\r\nSUBSCRIBE news\r\n'],
])('a client that closes its sending side has all its requests carried out: %s', async (_, requests) => {
  const collectReplies = async (port: number) => {
    const [wire, other] = await Promise.all([RedisWire.open(port), RedisWire.open(port)])
    wire.sendLast(Buffer.from(requests))
    const replies: string[] = []
    for (let reply = await wire.reply(); reply !== ''; reply = await wire.reply()) replies.push(reply)
    expect(await other.ask('GETDEL', 'hc')).toBe('$1\r\n3\r\n')
    other.close()
    return replies
  }
  expect(await collectReplies(solo.listener.port)).toEqual(await collectReplies(real.port))
})
