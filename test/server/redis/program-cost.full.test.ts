/** Tests the limits on how much one request of any shape can delay other requests. */

import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import type { ProgramStoreView } from '../../../chain/extensions/programs/programs.ts'
import { encodeCollectionRoot } from '../../../protocol/collections.ts'
import { asKey, asMillis, asSeq, asVersion } from '../../../protocol/ids.ts'
import type { SessionCommand } from '../../../server/redis/connection/session.ts'
import { REDIS_LISTENER_LIMITS } from '../../../server/redis/listener/settings.ts'
import { ProgramKeyspace } from '../../../server/redis/programs/program-keyspace.ts'
import { SharedProgramServices } from '../../../server/redis/programs/program-services.ts'
import { REDIS_COMMANDS_BY_NAME } from '../../../server/redis/registry.ts'
import { ReplyWriter } from '../../../server/redis/resp/reply-writer.ts'
import { RespRequestArguments } from '../../../server/redis/resp/request-reader.ts'
import { programServices } from '../../support/program-host.ts'
import { encodeRequest, RedisWire } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

const MEMBER_COUNT = 3000
/** A part of the error for a request that exceeds its limit of work. */
const TOO_MUCH = 'too much at once'

let solo: SoloServer
let wire: RedisWire
const repeatWords = (count: number, ...words: string[]) => Array<string[]>(count).fill(words).flat()

/**
 * Sends all requests at once.
 * @returns the last reply.
 */
async function sendPipeline(requests: readonly (readonly string[])[]): Promise<string> {
  wire.send(Buffer.concat(requests.map(encodeRequest)))
  for (let i = 1; i < requests.length; i++) await wire.reply()
  return wire.reply()
}

beforeAll(async () => {
  solo = await startSoloServer()
  wire = await RedisWire.open(solo.listener.port)
  const members = Array.from({ length: MEMBER_COUNT }, (_, i) => `${i}`)
  // Each key is expensive to read in another way. The tag {k} puts all keys into one slot.
  await wire.ask('SADD', '{k}set', ...members)
  await wire.ask('ZADD', '{k}zset', ...members.flatMap((each) => [each, each]))
  await wire.ask('HSET', '{k}hash', 'field', 'v'.repeat(1024 * 1024))
  await wire.ask('SADD', '{k}long-member', 'n'.repeat(4000))
  await wire.ask('SET', '{k}value', 'v'.repeat(4 * 1024 * 1024))
})

afterAll(async () => {
  wire?.close()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

test('an intersection counts its lookups in all sets', async () => {
  const sets = (count: number) => repeatWords(count, '{k}set')
  expect(await wire.ask('SINTERCARD', '3', ...sets(3))).toBe(`:${MEMBER_COUNT}\r\n`)
  expect(await wire.ask('SINTERCARD', '1000', ...sets(1000))).toContain(TOO_MUCH)
})

test.each([
  ['ZRANGE', '{k}zset', '0', '-1'],
  ['BITCOUNT', '{k}value'],
  ['HKEYS', '{k}hash'],
  ['SSCAN', '{k}long-member', '0', 'MATCH', 'x'.repeat(100)],
])('a transaction that repeats an expensive %s 2,000 times is refused', async (...request) => {
  expect(await sendPipeline([['MULTI'], ...Array<string[]>(2000).fill(request), ['EXEC']])).toContain(
    TOO_MUCH,
  )
})

test('a script that has read too much is stopped in spite of pcall, and its write is undone', async () => {
  const source = `redis.call('SET', KEYS[1], 'trace')
    for i = 1, 2000 do redis.pcall('ZINTERCARD', 1, KEYS[2]) end`
  expect(await wire.ask('EVAL', source, '2', '{k}trace', '{k}zset')).toContain(TOO_MUCH)
  expect(await wire.ask('EXISTS', '{k}trace')).toBe(':0\r\n')
})

test('the size of a reply within a script is limited', async () => {
  // The reply would have nine values of 4 MiB.
  const keys = repeatWords(9, 'KEYS[1]').join()
  expect(await wire.ask('EVAL', `return #redis.pcall('MGET', ${keys})`, '1', '{k}value')).toContain(
    'the replies have more than',
  )
})

test('a command with more arguments or matches than fit on the stack is refused for its cost', () => {
  // So many values would overflow the stack if the code spread them into the arguments of a call.
  const MANY = 130_000
  const CHUNK_ITEMS = 64
  const born = asSeq(1)
  const stored = (value: Uint8Array) => ({ value, version: born, expiresAtWallMs: asMillis(0) })
  // The counts of a list are its size, the number of its first item, and the items per chunk.
  const root = stored(
    encodeCollectionRoot({ type: 'list', born, counts: [4 * MANY, 0, CHUNK_ITEMS], body: new Uint8Array(0) }),
  )
  const chunk = stored(Buffer.from(`\0${'$1\r\nx\r\n'.repeat(CHUNK_ITEMS)}`))
  // A fake store in which the key `none` is absent, and every part of `list` is a full chunk of the item `x`.
  // Storing so many items for real would be much slower.
  const store: ProgramStoreView = {
    newest: (key) => {
      if (key === 'none') return null
      return key === 'list' ? root : chunk
    },
    newestFrom: () => [],
    version: asVersion(2),
    wallMs: asMillis(1),
    isRepeated: true, // turns the time limit off, so that only the limit of work applies
  }
  const run = (words: readonly string[]) => () => {
    const args = RespRequestArguments.of(words)
    REDIS_COMMANDS_BY_NAME.get(args.text(0))?.run?.(
      new ProgramKeyspace(store, 0, null, programServices),
      args,
      new ReplyWriter(),
    )
  }
  expect(run(['bitop', 'OR', 'none', ...repeatWords(MANY, 'none')])).toThrow(TOO_MUCH)
  expect(run(['bitfield', 'none', ...repeatWords(MANY, 'GET', 'u1', '0')])).toThrow(TOO_MUCH)
  expect(run(['lrem', 'list', '0', 'x'])).toThrow(TOO_MUCH)
})

test('BITOP counts the longest value for each of its keys', async () => {
  // Only one source key exists, but each of the 50 absent ones counts as its 4 MiB.
  expect(await wire.ask('BITOP', 'OR', '{k}or', '{k}value', ...repeatWords(50, '{k}none'))).toContain(
    TOO_MUCH,
  )
})

test.each([
  {
    what: 'an invalid score',
    request: ['ZADD', '{k}zset', `${'1'.repeat(100_000)}x`, 'member'],
    reply: /^-ERR value is not a valid float/,
  },
  {
    what: 'an error message of line ends',
    request: ['EVAL', "return #redis.error_reply('a' .. string.rep('\\n', 100000) .. 'b').err", '0'],
    reply: /^:\d+/,
  },
])('$what with 100,000 characters does not take quadratic time', async ({ request, reply }) => {
  // The steps of a regular expression cannot be counted, so this test measures CPU time, which other
  // processes do not add to. A linear scan takes milliseconds, and a quadratic one takes billions of steps.
  const cpuMicrosecondsMax = 2_000_000
  const before = process.cpuUsage()
  expect(await wire.ask(...request)).toMatch(reply)
  expect(process.cpuUsage(before).user).toBeLessThan(cpuMicrosecondsMax)
})

test('a transaction that loads 40 long scripts gets a refusal for the last one', async () => {
  const loads = Array.from({ length: 40 }, (_, i) => [
    'SCRIPT',
    'LOAD',
    `local a = ${i} ${'a = a + 1 '.repeat(20_000)}`,
  ])
  const reply = await sendPipeline([['MULTI'], ...loads, ['EXEC']])
  // Of the 40 replies, the first is a SHA-1 hash of 40 digits, and the last is a refusal.
  expect(reply).toMatch(/^\*40\r\n\$40\r\n.*-ERR .* Send it outside MULTI\r\n$/s)
  expect(await wire.ask('SCRIPT', 'LOAD', 'return 2')).toMatch(/^\$40/)
})

test('many calls of a long script are refused in a transaction, but run in a pipeline', async () => {
  const [, hash = ''] = (await wire.ask('SCRIPT', 'LOAD', `return 1 --${'x'.repeat(1024 * 1024)}`)).split(
    '\r\n',
  )
  // Each call counts as the 1 MiB of its script, and the scripts of a transaction may have 16 MiB.
  const calls = Array<string[]>(20).fill(['EVALSHA_RO', hash, '1', '{k}set'])
  expect(await sendPipeline([['MULTI'], ...calls, ['EXEC']])).toContain(
    'the scripts of a transaction have at most',
  )
  expect(await sendPipeline(calls)).toBe(':1\r\n')
})

test('a scan on a very slow disk gets TRYAGAIN, unless other replicas run the same program', () => {
  // Each read of the scan takes a second, and the time limit is 30 s.
  let nowMs = 0
  const timers = { ...programServices.environment.timers, nowMs: () => nowMs }
  const services = new SharedProgramServices({ ...programServices.environment, timers })
  const scanSlowly = (overrides: Partial<ProgramStoreView>) => () => {
    const keyspace = new ProgramKeyspace(
      { newestFrom: () => [], ...overrides } as ProgramStoreView,
      0,
      null,
      services,
    )
    for (let i = 0; i < 1000; i++) {
      keyspace.itemsFrom(asKey('k'), null, 1)
      nowMs += 1000
    }
  }
  expect(scanSlowly({})).toThrow(/^TRYAGAIN /)
  // `isRepeated` says that every replica runs the program, and all must get the same result.
  expect(scanSlowly({ isRepeated: true })).not.toThrow()
})

test('a transaction stops when the replies that the listener itself makes are too large', async () => {
  const hugeReply = 'v'.repeat(REDIS_LISTENER_LIMITS.outputBytesMax)
  // Fake a huge reply to PING. With the real COMMAND reply of about 20 KB, the test would need thousands of
  // requests.
  vi.spyOn(REDIS_COMMANDS_BY_NAME.get('ping') as Required<SessionCommand>, 'serve').mockImplementation(
    (_, __, reply) => reply.text(hugeReply),
  )
  try {
    const requests = ['CLIENT REPLY OFF', 'MULTI', 'PING', 'CLIENT SETNAME late', 'EXEC', 'CLIENT REPLY ON']
    wire.send(Buffer.concat(requests.map((request) => encodeRequest(request.split(' ')))))
    expect(await wire.reply(), 'the reply to CLIENT REPLY ON').toBe('+OK\r\n')
    // The name is not set, because the transaction did not run SETNAME after the huge reply.
    expect(await wire.ask('CLIENT', 'GETNAME')).toBe('$-1\r\n')
  } finally {
    vi.restoreAllMocks()
  }
})

test('CLIENT TRACKING refuses very long prefixes', async () => {
  // These prefixes have 5 MB together, and the limit is 4 MiB. It would be slow to compare them all.
  const prefixes = Array.from({ length: 100 }, (_, i) => ['PREFIX', `${'p'.repeat(50_000)}${i}.`])
  expect(await wire.ask('CLIENT', 'TRACKING', 'ON', 'BCAST', ...prefixes.flat())).toContain('have at most')
})

test('a program with many keys that are too long is refused for the length of a key', async () => {
  // Each key exceeds the limit for one key, and together they exceed the limit for the keys of a command.
  const longKeys = Array.from({ length: 1100 }, (_, i) => `{k}${i}`.padEnd(5000, '.'))
  expect(await wire.ask('SUNION', ...longKeys)).toContain('5000 bytes')
})
