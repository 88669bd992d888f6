/**
 * Tests pipelined requests: their order, errors and cost. A real Redis gives many of the expected replies.
 */
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest'
import type { Failure } from '../../../protocol/commands.ts'
import { LocalCalls } from '../../../server/data/clients/local-calls.ts'
import { RedisListenerCore } from '../../../server/redis/listener/listener.ts'
import { REDIS_LISTENER_LIMITS } from '../../../server/redis/listener/settings.ts'
import { ReplyError } from '../../../server/redis/resp/reply-error.ts'
import { ServerRedisStore } from '../../../server/redis/routing/server-store.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { encodeRequest, type RealRedis, RedisWire, startRealRedis } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

let real: RealRedis
let solo: SoloServer

beforeAll(async () => {
  real = await startRealRedis({ cluster: false })
  solo = await startSoloServer({ proxies: true })
})

afterEach(() => void vi.restoreAllMocks())

afterAll(async () => {
  await real?.stop()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

const MIB = 1024 * 1024
const KEYS = ['a', 'b', 'c', '{t}d', '\xff\x00']
const VALUES = ['1', '-7', '9007199254740990', 'text', '', '0.5', 'x'.repeat(300)]

function randomRequest(rng: Rng): string[] {
  const key = rng.pick(KEYS)
  const requests: string[][] = [
    ['GET', key],
    ['GET', key],
    ['GET', key],
    ['STRLEN', key],
    ['EXISTS', key, rng.pick(KEYS)],
    ['MGET', key, rng.pick(KEYS), rng.pick(KEYS)],
    ['SET', key, rng.pick(VALUES)],
    ['SET', key, rng.pick(VALUES), 'NX'],
    ['SET', key, rng.pick(VALUES), 'XX', 'GET'],
    ['DEL', key],
    ['DEL', key, rng.pick(KEYS)],
    ['INCR', key],
    ['INCRBY', key, rng.pick(VALUES)],
    ['DECR', key],
    ['APPEND', key, rng.pick(VALUES)],
    ['GETSET', key, rng.pick(VALUES)],
    ['GETDEL', key],
    ['SETRANGE', key, '3', 'zz'],
    ['RENAME', key, rng.pick(KEYS)],
    ['INCRBYFLOAT', key, '0.25'],
    ['MULTI'],
    ['EXEC'],
    ['EXEC'],
    ['DISCARD'],
    ['WATCH', 'w'],
    ['SET', 'w', rng.pick(VALUES)],
    ['PING'],
    ['ECHO', key],
    ['NOSUCH', key],
    ['MSET', key, '1', rng.pick(KEYS), '2'],
    ['MSETNX', key, '1', rng.pick(KEYS), '2'],
    ['GET'],
    ['TYPE', key],
    ['EXPIRE', key, '1000'],
    ['TTL', key],
    ['PERSIST', key],
    ['COPY', key, rng.pick(KEYS)],
  ]
  return rng.pick(requests)
}

/** Sends all requests without waiting, split into random chunks, and then reads all replies. */
async function sendInRandomChunks(port: number, requests: readonly string[][], rng: Rng): Promise<string[]> {
  const wire = await RedisWire.open(port)
  await wire.ask('FLUSHALL')
  const bytes = Buffer.concat(requests.map(encodeRequest))
  for (let at = 0; at < bytes.length;) {
    // A chunk is either about as small as one request, or has hundreds of them.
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
      const ours = await sendInRandomChunks(solo.listener.port, requests, rng)
      expect(ours, `seed ${seed}`).toEqual(await sendInRandomChunks(real.port, requests, rng))
    }
  })

  test('reads that share a snapshot are retried one by one if some of their keys have moved', async () => {
    const wire = await RedisWire.open(solo.listener.port)
    await wire.ask('MSET', 'a', '1', 'b', '2')
    const failure = { type: 'failure', code: 'CROSS_CHAIN', message: 'moved' } as const
    // Turn the fast path off, so that the reads reach the store.
    vi.spyOn(solo.server.local, 'findAtOnce').mockReturnValue(undefined)
    vi.spyOn(solo.server.local, 'readAtOnce').mockReturnValue(undefined)
    const storeSpy = vi.spyOn(ServerRedisStore.prototype, 'read')
    storeSpy.mockImplementationOnce((_chain, _command, done) => done(failure))
    wire.send(Buffer.concat([encodeRequest(['GET', 'a']), encodeRequest(['GET', 'b'])]))
    expect([await wire.reply(), await wire.reply()]).toEqual(['$1\r\n1\r\n', '$1\r\n2\r\n'])
    // The shared read has failed, and each of the two keys was then read alone.
    expect(storeSpy).toHaveBeenCalledTimes(3)
    wire.close()
  })

  /**
   * Sends a pipeline on a new connection. `inFlightCount` is how many requests had reached the head when the
   * first one finished. A read that follows a write may go to the head too, and then counts.
   * @param failure - replaces every result of the head.
   */
  async function tracePipeline(requests: readonly string[][], failure?: Failure) {
    const wire = await RedisWire.open(solo.listener.port)
    const { write } = LocalCalls.prototype
    const storeSpy = vi.spyOn(LocalCalls.prototype, 'write')
    // Freeze the clock, so that no time slice ends during the test.
    const clock = vi.spyOn(performance, 'now').mockReturnValue(performance.now())
    let inFlightCount = 0
    storeSpy.mockImplementation(function (this: LocalCalls, chain, command, done) {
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
  /** A redirection to another server. Its slot and address do not matter here. */
  const MOVED = 'MOVED 1 h:1'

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
      if (keys[0] === 'gone') throw new ReplyError(MOVED)
      return routeFor.call(this, connection, command, keys)
    })
    const pipeline = [
      { request: set('1'), reply: '+OK' },
      { request: ['SET', 'gone', '1'], reply: `-${MOVED}` },
      { request: ['GET', 'gone'], reply: `-${MOVED}` },
      { request: set('2'), reply: '+OK' },
      { request: GET, reply: '2' },
    ]
    expect(await tracePipeline(pipeline.map(({ request }) => request))).toEqual({
      inFlightCount: 3, // all requests for the key `a`
      replies: pipeline.map(({ reply }) => reply),
    })
  })

  test('WriteOrder: after TRYAGAIN, the rest of the pipeline is refused, and a retry succeeds', async () => {
    const wire = await RedisWire.open(solo.listener.port)
    const storeSpy = vi.spyOn(LocalCalls.prototype, 'write')
    storeSpy.mockImplementationOnce((_chain, _command, done) => {
      done({ type: 'failure', code: 'OVERLOADED', message: 'busy' })
      return false // not appended to the log
    })
    const tryAgain = '-TRYAGAIN busy'
    const pipeline = [
      { request: set('1'), firstReply: tryAgain, retryReply: '+OK' },
      { request: ['SET', 'b', '1'], firstReply: tryAgain, retryReply: '+OK' },
      { request: GET, firstReply: tryAgain, retryReply: '1' },
      { request: ['PING'], firstReply: '+PONG', retryReply: '+PONG' },
      { request: ['MULTI'], firstReply: '+OK', retryReply: '+OK' },
      { request: set('2'), firstReply: '+QUEUED', retryReply: '+QUEUED' },
      { request: ['EXEC'], firstReply: tryAgain, retryReply: '+OK' },
    ]
    const requests = pipeline.map(({ request }) => request)
    expect(await sendPipeline(wire, requests)).toEqual(pipeline.map(({ firstReply }) => firstReply))
    expect(await sendPipeline(wire, requests)).toEqual(pipeline.map(({ retryReply }) => retryReply))
    wire.close()
  })

  test('WriteOrder: after MOVED, later requests for the slot get MOVED too, even if it is back', async () => {
    const routeSpy = vi.spyOn(RedisListenerCore.prototype, 'routeFor')
    routeSpy.mockImplementationOnce(() => {
      throw new ReplyError(MOVED)
    })
    // Only the first request finds its slot gone. The key `b` has another slot than `a`.
    const pipeline = [
      { request: set('1'), reply: `-${MOVED}` },
      { request: ['SET', 'b', '1'], reply: '+OK' },
      { request: set('2'), reply: `-${MOVED}` },
      { request: GET, reply: `-${MOVED}` },
    ]
    const { replies } = await tracePipeline(pipeline.map(({ request }) => request))
    expect(replies).toEqual(pipeline.map(({ reply }) => reply))
  })

  test('WriteOrder: no write reaches the head while an earlier one waits for the log', async () => {
    const wire = await RedisWire.open(solo.listener.port)
    const { write } = LocalCalls.prototype
    const storeSpy = vi.spyOn(LocalCalls.prototype, 'write')
    storeSpy.mockImplementationOnce(function (this: LocalCalls, chain, command, done) {
      setImmediate(() => write.call(this, chain, command, done))
      return false // not appended to the log yet
    })
    // If the second write overtook the delayed first one, the read would return 1.
    expect(await sendPipeline(wire, [set('1'), set('2'), GET])).toEqual(['+OK', '+OK', '2'])
    expect(storeSpy).toHaveBeenCalled()
    wire.close()
  })

  test('a read of a large value waits for the write before it', async () => {
    const large = 'x'.repeat(REDIS_LISTENER_LIMITS.bytesBehindWriteMax + 1)
    expect(await tracePipeline([set(large), GET])).toEqual({ inFlightCount: 1, replies: ['+OK', large] })
  })

  test('of many reads behind a write, only the first ones are sent together with it', async () => {
    const { readsBehindWriteMax } = REDIS_LISTENER_LIMITS
    const { inFlightCount } = await tracePipeline([set('1'), ...Array(2 * readsBehindWriteMax).fill(GET)])
    expect(inFlightCount).toBe(1 + readsBehindWriteMax)
  })

  test('after CONNECTION_LOST, a write gets UNCERTAIN, and the read behind it gets TRYAGAIN', async () => {
    const { replies } = await tracePipeline([set('1'), GET], {
      type: 'failure',
      code: 'CONNECTION_LOST',
      message: 'gone',
    })
    expect(replies.map((reply) => reply.split(' ')[0])).toEqual(['-UNCERTAIN', '-TRYAGAIN'])
  })

  /** Each text ends its connection: by a protocol error, or by QUIT if Redis tolerates the rest. */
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
    // Redis allows 64 KiB for a line.
    `*${'1'.repeat(70_000)}`,
    `*1\r\n$${'1'.repeat(70_000)}`,
    'x'.repeat(70_000),
  ]

  test('a malformed or unusual request gets the reply of Redis, and its connection is closed', async () => {
    for (const text of MALFORMED_REQUESTS) {
      const [ours, ofRedis] = await Promise.all(
        [solo.listener.port, real.port].map((port) => firstReplyAfterClose(port, text)),
      )
      expect(ours, JSON.stringify(text.slice(0, 60))).toBe(ofRedis)
    }
  })

  async function firstReplyAfterClose(port: number, text: string): Promise<string> {
    const wire = await RedisWire.open(port)
    wire.send(Buffer.from(text, 'latin1'))
    await wire.untilClosed()
    return wire.reply()
  }

  test('a client that requests 500 MiB and reads nothing holds under 20 MiB, and blocks nobody', async () => {
    const greedy = await RedisWire.open(solo.listener.port)
    const other = await RedisWire.open(solo.listener.port)
    await other.ask('SET', 'big', 'x'.repeat(MIB))
    const unsentBytes = () => [...solo.listener.sessions].reduce((sum, { heldBytes }) => sum + heldBytes, 0)

    // The server's buffer begins to fill when the kernel's buffer is full.
    greedy.pause()
    for (let i = 0; i < 500; i++) greedy.send(encodeRequest(['GET', 'big']))
    await expect.poll(unsentBytes).toBeGreaterThan(0)

    for (let i = 0; i < 50; i++) expect(await other.ask('STRLEN', 'big')).toBe(`:${MIB}\r\n`)
    expect(unsentBytes()).toBeLessThan(20 * MIB)
    greedy.close()
    other.close()
  })

  test('a value of 8 MiB may arrive in small chunks', async () => {
    const wire = await RedisWire.open(solo.listener.port)
    const request = encodeRequest(['SET', 'long', 'y'.repeat(8 * MIB)])
    const chunkBytes = 10_007
    for (let at = 0; at < request.length; at += chunkBytes) wire.send(request.subarray(at, at + chunkBytes))
    expect(await wire.reply()).toBe('+OK\r\n')
    expect(await wire.ask('STRLEN', 'long')).toBe(`:${8 * MIB}\r\n`)
    expect(await wire.ask('DEL', 'long')).toBe(':1\r\n')
    wire.close()
  })
})

test('CLIENT REPLY suppresses the same replies as in Redis, in a pipeline and one by one', async () => {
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
    'PING end', // its reply is the last one
  ]
  const sendAtOnce = async (wire: RedisWire) =>
    wire.send(Buffer.from(lines.map((line) => `${line}\r\n`).join('')))
  const sendOneByOne = async (wire: RedisWire) => {
    for (const line of lines) {
      wire.send(Buffer.from(`${line}\r\n`))
      // There may be no reply to wait for. The pause only makes it likely that each request arrives alone.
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
  const lagging = await startSoloServer({ proxies: true })
  const startMs = Date.now()
  // By this clock, a time to live of 60 s would have ended a minute ago.
  lagging.listener.wallMs = () => Date.now() - 120_000
  const wire = await RedisWire.open(lagging.listener.port)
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
  lagging.listener.wallMs = Date.now
  for (const key of ['a', 'b', 'c', 'd', 'e', 'f']) {
    const leftMs = Number((await wire.ask('PTTL', key)).slice(1))
    // The time that the head has used may be up to a second old.
    expect(leftMs, key).toBeGreaterThan(59_000 - (Date.now() - startMs))
    expect(leftMs, key).toBeLessThanOrEqual(60_000)
  }
  wire.close()
  await lagging.close()
})

// Each text leaves the key `total` with the value 3. The first text ends in an incomplete request.
test.each([
  [
    'replies',
    'SET total 1\r\nKEYS total\r\nINCR total\r\nMULTI\r\nINCR total\r\nEXEC\r\nGET total\r\nINCR to',
  ],
  [
    'no replies',
    'CLIENT REPLY OFF\r\nSET total 1\r\nKEYS total\r\nINCR total\r\nKEYS total\r\nINCR total\r\n',
  ],
  ['a subscription', 'SET total 3\r\nKEYS total\r\nSUBSCRIBE news\r\n'],
])('a client that closes its sending side has all its requests carried out: %s', async (_, requests) => {
  const collectReplies = async (port: number) => {
    const [wire, other] = await Promise.all([RedisWire.open(port), RedisWire.open(port)])
    wire.sendLast(Buffer.from(requests))
    const replies: string[] = []
    for (let reply = await wire.reply(); reply !== ''; reply = await wire.reply()) replies.push(reply)
    expect(await other.ask('GETDEL', 'total')).toBe('$1\r\n3\r\n')
    other.close()
    return replies
  }
  expect(await collectReplies(solo.listener.port)).toEqual(await collectReplies(real.port))
})
