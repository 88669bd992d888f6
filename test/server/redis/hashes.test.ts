/**
 * Tests large hashes at one server, and also a few large sorted sets and lists, and unsupported commands.
 * The key of a large hash holds only a *root*. Each field is stored under a reserved key of its own.
 */
import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest'
import { RESERVED_KEYS_START } from '../../../protocol/collections.ts'
import { asChainId, asKey } from '../../../protocol/ids.ts'
import { wordsOf } from '../../support/moving-cluster.ts'
import { elementsOf, RedisWire } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

let solo: SoloServer
let wire: RedisWire

beforeAll(async () => {
  solo = await startSoloServer()
  wire = await RedisWire.open(solo.listener.port)
})

const hasStoredFields = () => solo.server.hosted(asChainId('c0'))?.store.hasParts

/** Waits until the fields of deleted collections have been removed in the background. */
async function untilNoFieldIsStored(): Promise<void> {
  await vi.waitFor(() => expect(hasStoredFields()).toBe(false), 60_000)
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
const RESERVED_ERROR = /^-ERR .*reserved/

/** Creates a hash with the fields f0, f1 and so on. */
async function createLargeHash(key: string): Promise<void> {
  for (let from = 0; from < FIELDS; from += 3000) {
    const fields = Array.from({ length: 3000 }, (_, i) => [`f${from + i}`, String(from + i)])
    expect(await wire.ask('HSET', key, ...fields.flat())).toBe(':3000\r\n')
  }
}

test.each([
  { cause: 'DEL', request: ['DEL', 'h'], reply: ':1', typeAfter: 'none' },
  { cause: 'SET', request: ['SET', 'h', 'plain'], reply: '+OK', typeAfter: 'string' },
  { cause: 'an expiry in the past', request: ['PEXPIREAT', 'h', '1'], reply: ':1', typeAfter: 'none' },
  { cause: 'RENAME onto it', request: ['RENAME', '{h}x', 'h'], reply: '+OK', typeAfter: 'string' },
])('$cause removes a hash at once, and its fields later', async ({ request, reply, typeAfter }) => {
  await createLargeHash('h')
  await wire.ask('SET', '{h}x', '1') // the source for RENAME, in the slot of `h`
  expect(await wire.ask('DBSIZE')).toBe(':2\r\n')
  expect(hasStoredFields()).toBe(true)

  expect(await wire.ask(...request)).toBe(`${reply}\r\n`)
  expect(await wire.ask('TYPE', 'h')).toBe(`+${typeAfter}\r\n`)

  // A new hash of the same name has none of the old fields.
  await wire.ask('DEL', 'h')
  expect(await wire.ask('HSET', 'h', 'new', '1')).toBe(':1\r\n')
  expect(await wire.ask('HLEN', 'h')).toBe(':1\r\n')
  expect(await wire.ask('HGET', 'h', 'f7')).toBe('$-1\r\n')

  await wire.ask('DEL', 'h', '{h}x')
  await untilNoFieldIsStored()
})

test('HSCAN shows every field once, while others come and go', async () => {
  await createLargeHash('h')
  const unseen = new Set(Array.from({ length: FIELDS }, (_, i) => `f${i}`))
  const seen: string[] = []
  const deletedUnseen: string[] = []
  let cursor = '0'
  for (;;) {
    const [next = '0', ...fieldsAndValues] = wordsOf(await wire.ask('HSCAN', 'h', cursor, 'COUNT', '500'))
    cursor = next
    const page = fieldsAndValues.filter((_, i) => i % 2 === 0)
    seen.push(...page)
    for (const field of page) unseen.delete(field)
    if (cursor === '0') break

    // Delete ten fields that the scan has shown and three that it has not, and add three new ones. So fewer
    // fields stand before the cursor, and a cursor that is an offset would skip some.
    const seenToDelete = page.slice(0, 10)
    const unseenToDelete = [...unseen].slice(0, 3)
    const added = ['a', 'b', 'c'].flatMap((name) => [`new-${name}-${cursor}`, 'x'])
    await wire.ask('HDEL', 'h', ...seenToDelete, ...unseenToDelete)
    await wire.ask('HSET', 'h', ...added)
    for (const field of unseenToDelete) unseen.delete(field)
    deletedUnseen.push(...unseenToDelete)
  }

  expect(deletedUnseen).not.toEqual([])
  expect([...unseen], 'skipped fields').toEqual([])
  expect(seen.length - new Set(seen).size, 'repeated fields').toBe(0)
  const shownAfterDeletion = deletedUnseen.filter((field) => seen.includes(field))
  expect(shownAfterDeletion).toEqual([])
})

const TOO_LONG_FIELD = 'x'.repeat(5000)

test('a command that fails halfway changes nothing', async () => {
  await wire.ask('HSET', 'h', 'old', '1')
  expect(await wire.ask('HSET', 'h', 'new', '1', TOO_LONG_FIELD, '2')).toMatch(/^-ERR the name of a member/)
  expect(await wire.ask('HGET', 'h', 'new')).toBe('$-1\r\n')
})

test('a command that fails halfway in a script changes nothing, and earlier writes are kept', async () => {
  await wire.ask('HSET', 'h', 'old', '1')
  const source = `redis.call('HSET', KEYS[1], 'earlier', 1)
    redis.pcall('HSET', KEYS[1], 'failed', 1, ARGV[1], 2)
    return redis.call('HMGET', KEYS[1], 'old', 'earlier', 'failed')`
  const [old, earlier, failed] = elementsOf(await wire.ask('EVAL', source, '1', 'h', TOO_LONG_FIELD))
  expect({ old, earlier, failed }).toEqual({ old: '$1\r\n1\r\n', earlier: '$1\r\n1\r\n', failed: '$-1\r\n' })
  expect(await wire.ask('HLEN', 'h')).toBe(':2\r\n')
})

test('one command can delete all members of a large sorted set', async () => {
  // The set gets 20,000 members: four with each of the scores 0 to 4999.
  for (let from = 0; from < 20_000; from += 5000)
    await wire.ask('ZADD', 'z', ...Array.from({ length: 5000 }, (_, i) => [String(i), `m${from + i}`]).flat())
  expect(await wire.ask('ZREMRANGEBYSCORE', 'z', '4999', '+inf')).toBe(':4\r\n')
  expect(await wire.ask('ZREMRANGEBYSCORE', 'z', '-inf', '+inf')).toBe(':19996\r\n')
  expect(await wire.ask('EXISTS', 'z')).toBe(':0\r\n')

  // A new set of the same name has none of the old members.
  expect(await wire.ask('ZADD', 'z', '1', 'm1')).toBe(':1\r\n')
  expect(await wire.ask('ZRANGE', 'z', '0', '-1')).toBe('*1\r\n$2\r\nm1\r\n')
})

test('blocking commands are refused, so that a queue library fails when it starts', async () => {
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

test('no command can store a string that looks like the root of a hash', async () => {
  await wire.ask('HSET', 'h', 'f', 'secret')
  const stored = solo.server.hosted(asChainId('c0'))?.store.get(asKey('h'))?.value
  const root = Buffer.from(stored ?? expect.unreachable('the hash is not stored')).toString('latin1')

  expect(await wire.ask('SET', 'forged', root)).toMatch(RESERVED_ERROR)
  expect(await wire.ask('EVAL', "return redis.call('SET', KEYS[1], ARGV[1])", '1', 'forged', root)).toMatch(
    RESERVED_ERROR,
  )

  // The first bytes alone are an ordinary string, but they cannot be completed.
  const [start, rest] = [root.slice(0, 5), root.slice(5)]
  expect(await wire.ask('SET', 'forged', start)).toBe('+OK\r\n')
  expect(await wire.ask('APPEND', 'forged', rest)).toMatch(RESERVED_ERROR)
  expect(await wire.ask('SETRANGE', 'forged', `${start.length}`, rest)).toMatch(RESERVED_ERROR)
  expect(await wire.ask('GET', 'forged')).toBe(`$${start.length}\r\n${start}\r\n`)
})

test('the keys under which fields are stored cannot be read, written or listed', async () => {
  await createLargeHash('h')
  expect(hasStoredFields()).toBe(true)
  const fieldKeyPrefix = `${RESERVED_KEYS_START}p`
  expect(await wire.ask('GET', fieldKeyPrefix)).toMatch(RESERVED_ERROR)
  expect(await wire.ask('SET', fieldKeyPrefix, '1')).toMatch(RESERVED_ERROR)
  expect(await wire.ask('KEYS', '*')).toBe('*1\r\n$1\r\nh\r\n')
})

/** A script sees stored values together with its own changes. Values of this size must not hide either. */
const LARGE_VALUE = 'v'.repeat(4 * 1024 * 1024)

test('a script finds the item that it has pushed behind large items', async () => {
  const items = ['first', LARGE_VALUE, LARGE_VALUE, 'fourth']
  for (const item of items) await wire.ask('RPUSH', 'l', item)
  const pushAndFind = "redis.call('RPUSH', KEYS[1], 'last') return redis.call('LPOS', KEYS[1], 'last')"
  expect(await wire.ask('EVAL', pushAndFind, '1', 'l')).toBe(`:${items.length}\r\n`)
})

test('a script that has deleted the first of two large fields still finds the second', async () => {
  for (const field of ['a', 'b']) await wire.ask('HSET', 'h', field, LARGE_VALUE)
  const [firstField = ''] = wordsOf(await wire.ask('HKEYS', 'h'))
  const deleteAndScan = "redis.call('HDEL', KEYS[1], ARGV[1]) return #redis.call('HSCAN', KEYS[1], 0)[2]"
  // The page has two elements: the name and the value of the remaining field.
  expect(await wire.ask('EVAL', deleteAndScan, '1', 'h', firstField)).toBe(':2\r\n')
})
