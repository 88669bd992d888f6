import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest'
import { asChainId, asKey } from '../../../protocol/ids.ts'
import { RedisWire } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

let solo: SoloServer
let wire: RedisWire

beforeAll(async () => {
  solo = await startSoloServer()
  wire = await RedisWire.open(solo.listener.port)
})

/** Waits until the fields of deleted collections have been removed in the background. */
async function untilNoFieldIsStored(): Promise<void> {
  await vi.waitFor(() => expect(solo.server.hosted(asChainId('c0'))?.store.hasParts).toBe(false), 60_000)
}

beforeEach(async () => {
  await wire.ask('FLUSHALL')
  await untilNoFieldIsStored()
})

afterAll(async () => {
  wire?.close()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

const FIELDS = 12_000

async function createLargeHash(key: string): Promise<void> {
  for (let from = 0; from < FIELDS; from += 3000) {
    const fields = Array.from({ length: 3000 }, (_, i) => [`f${from + i}`, String(from + i)])
    expect(await wire.ask('HSET', key, ...fields.flat())).toBe(':3000\r\n')
  }
}

test.each([
  ['DEL', ['DEL', 'h'], ':1\r\n'],
  ['SET', ['SET', 'h', 'plain'], '+OK\r\n'],
  ['a time that has passed', ['PEXPIREAT', 'h', '1'], ':1\r\n'],
  ['RENAME of another key to it', ['RENAME', '{h}x', 'h'], '+OK\r\n'],
])('%s ends a hash at once, and its fields are deleted later', async (_, request, reply) => {
  await createLargeHash('h')
  await wire.ask('SET', '{h}x', '1')
  expect(await wire.ask('DBSIZE')).toBe(':2\r\n')
  expect(await wire.ask(...request)).toBe(reply)
  await wire.ask('DEL', 'h')
  expect(await wire.ask('HSET', 'h', 'new', '1')).toBe(':1\r\n')
  expect(await wire.ask('HLEN', 'h')).toBe(':1\r\n')
  expect(await wire.ask('HGET', 'h', 'f7')).toBe('$-1\r\n')
  await wire.ask('DEL', 'h')
  await wire.ask('DEL', '{h}x')
  await untilNoFieldIsStored()
})

test('HSCAN shows every field once, while others come and go', async () => {
  await createLargeHash('h')
  const seen = new Map<string, number>()
  let cursor = '0'
  do {
    const reply = await wire.ask('HSCAN', 'h', cursor, 'COUNT', '500')
    const bulks = Array.from(reply.matchAll(/\$\d+\r\n([^\r]*)/g), ([, text = '']) => text)
    const [next = '0', ...fields] = bulks
    cursor = next
    for (const field of fields.filter((each) => /^f\d+$/.test(each)))
      seen.set(field, (seen.get(field) ?? 0) + 1)
    await wire.ask('HSET', 'h', `new${cursor}`, 'x')
    await wire.ask('HDEL', 'h', `new${cursor}`)
  } while (cursor !== '0')
  expect(seen.size).toBe(FIELDS)
  expect(new Set(seen.values())).toEqual(new Set([1]))
})

test('a command that fails halfway changes nothing', async () => {
  const long = 'x'.repeat(5000)
  await wire.ask('HSET', 'h', 'old', '1')
  expect(await wire.ask('HSET', 'h', 'new', '1', long, '2')).toMatch(/^-ERR the name of a member/)
  expect(await wire.ask('HGET', 'h', 'new')).toBe('$-1\r\n')

  const failingWrite = "redis.call('HSET', KEYS[1], 'a', 1) redis.pcall('HSET', KEYS[1], 'b', 1, ARGV[1], 2)"
  const readFields = `return redis.call('HMGET', KEYS[1], 'old', 'a', 'b')`
  expect(await wire.ask('EVAL', `${failingWrite} ${readFields}`, '1', 'h', long)).toBe(
    '*3\r\n$1\r\n1\r\n$1\r\n1\r\n$-1\r\n',
  )
  expect(await wire.ask('HLEN', 'h')).toBe(':2\r\n')
})

test('one command can delete all members, however many', async () => {
  for (let from = 0; from < 20_000; from += 5000)
    await wire.ask('ZADD', 'z', ...Array.from({ length: 5000 }, (_, i) => [String(i), `m${from + i}`]).flat())
  expect(await wire.ask('ZREMRANGEBYSCORE', 'z', '4999', '+inf')).toBe(':4\r\n')
  expect(await wire.ask('ZREMRANGEBYSCORE', 'z', '-inf', '+inf')).toBe(':19996\r\n')
  expect(await wire.ask('EXISTS', 'z')).toBe(':0\r\n')
  expect(await wire.ask('ZADD', 'z', '1', 'm1')).toBe(':1\r\n')
  expect(await wire.ask('ZRANGE', 'z', '0', '-1')).toBe('*1\r\n$2\r\nm1\r\n')
})

test('commands that wait are refused, so that a library for queues fails when it starts', async () => {
  expect(await wire.ask('BLPOP', 'queue', '0')).toMatch(/^-ERR 'blpop' is not supported: .* blocking queue/)
  expect(await wire.ask('BZPOPMIN', 'queue', '0')).toMatch(/^-ERR 'bzpopmin' is not supported/)
})

test.each([
  ['FUNCTION', 'LOAD', "#!lua name=lib\nredis.register_function('f', function() return 1 end)"],
  ['FUNCTION', 'LIST'],
  ['FCALL', 'f', '1', 'k'],
  ['FCALL_RO', 'f', '0'],
])('%s %s is refused with an error that names EVAL', async (...words) => {
  expect(await wire.ask(...words)).toMatch(/^-ERR FUNCTION and FCALL are not supported: .* EVAL/)
})

test('nobody can make a value or a key that looks like a part of a hash', async () => {
  await wire.ask('HSET', 'h', 'f', 'secret')
  const root = solo.server.hosted(asChainId('c0'))?.store.get(asKey('h'))?.value
  const bytes = Buffer.from(root ?? []).toString('latin1')
  expect(bytes.length).toBeGreaterThan(8)

  expect(await wire.ask('SET', 'forged', bytes)).toMatch(/^-ERR .*reserved/)
  await wire.ask('SET', 'forged', bytes.slice(0, 5))
  expect(await wire.ask('APPEND', 'forged', bytes.slice(5))).toMatch(/^-/)
  expect(await wire.ask('SETRANGE', 'forged', '5', bytes.slice(5))).toMatch(/^-ERR .*reserved/)
  expect(await wire.ask('GET', 'forged')).toBe(`$5\r\n${bytes.slice(0, 5)}\r\n`)
  expect(await wire.ask('EVAL', "return redis.call('SET', KEYS[1], ARGV[1])", '1', 'forged', bytes)).toMatch(
    /^-ERR/,
  )

  expect(await wire.ask('GET', '\0catenary\0p')).toMatch(/^-ERR .*reserved/)
  expect(await wire.ask('SET', '\0catenary\0p', '1')).toMatch(/^-ERR .*reserved/)
  expect(await wire.ask('KEYS', '*')).toBe('*2\r\n$6\r\nforged\r\n$1\r\nh\r\n')
})

test('a script that has changed a collection of large members still sees all of them', async () => {
  const large = 'v'.repeat(4 * 1024 * 1024)
  for (const item of ['first', large, large, 'fourth']) await wire.ask('RPUSH', 'l', item)
  const pushed = "redis.call('RPUSH', KEYS[1], 'last') return redis.call('LPOS', KEYS[1], 'last')"
  expect(await wire.ask('EVAL', pushed, '1', 'l')).toBe(':4\r\n')

  for (const field of ['a', 'b']) await wire.ask('HSET', 'h', field, large)
  const [, , first = ''] = (await wire.ask('HKEYS', 'h')).split('\r\n')
  const deleted = "redis.call('HDEL', KEYS[1], ARGV[1]) return #redis.call('HSCAN', KEYS[1], 0)[2]"
  expect(await wire.ask('EVAL', deleted, '1', 'h', first)).toBe(':2\r\n')
})
