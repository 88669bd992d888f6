/** Tests DUMP and RESTORE between Catenary and Redis, in both directions. */
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { promisify } from 'node:util'
import { Redis } from 'ioredis'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Crc64 } from '../../../server/redis/rdb/crc64.ts'
import { parseDumpPayload } from '../../../server/redis/rdb/dump.ts'
import { RdbError } from '../../../server/redis/rdb/rdb-error.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { type RealRedis, startRealRedis } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

let real: RealRedis
let solo: SoloServer
let redis: Redis
let catenary: Redis

beforeAll(async () => {
  real = await startRealRedis({ cluster: false })
  solo = await startSoloServer()
  redis = new Redis(real.port)
  catenary = new Redis(solo.listener.port)
})

afterAll(async () => {
  redis?.disconnect()
  catenary?.disconnect()
  await real?.stop()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

/** For each type, the command that reads a whole key, and its arguments after the key. */
const READS: Readonly<Record<string, readonly string[]>> = {
  string: ['GET'],
  list: ['LRANGE', '0', '-1'],
  set: ['SMEMBERS'],
  hash: ['HGETALL'],
  zset: ['ZRANGE', '0', '-1', 'WITHSCORES'],
}

/** Returns the type of a key, and then its contents in an order that does not depend on the server. */
async function contentsOf(client: Redis, key: string): Promise<readonly string[]> {
  const type = (await client.type(key)) as string
  const [command = '', ...options] = READS[type] ?? []
  const reply = (await client.callBuffer(command, key, ...options)) as Buffer | Buffer[]
  const texts = [reply].flat().map((bytes) => bytes.toString('latin1'))
  if (type === 'set') return [type, ...texts.sort()]
  if (type !== 'hash') return [type, ...texts]
  return [type, ...texts.flatMap((name, i) => (i % 2 === 0 ? [`${name}=${texts[i + 1]}`] : [])).sort()]
}

const dumpOf = async (client: Redis, key: string) => (await client.dumpBuffer(key)) ?? Buffer.alloc(0)

const rng = new Rng(2007)
const randomBytes = (lengthMax: number): Buffer =>
  Buffer.from(Array.from({ length: rng.below(lengthMax + 1) }, () => rng.below(256)))

/** Texts that Redis stores in different forms: integers, repetitions, random bytes, long ones. */
const TEXTS: readonly (() => string | Buffer)[] = [
  () => String(rng.below(200) - 100),
  () => String(rng.below(2 ** 17) - 2 ** 16),
  () => String(rng.below(2 ** 33) - 2 ** 32),
  () => String(rng.below(2 ** 52)),
  () => '-9223372036854775808',
  () => `0${rng.below(100)}`,
  () => 'ab'.repeat(rng.below(200)),
  () => randomBytes(30),
  () => randomBytes(300),
]
const randomText = () => rng.pick(TEXTS)()
const randomTexts = (count: number) => Array.from({ length: count }, randomText)
const SCORES = ['0', '1.5', '-3', '1e300', '0.1', '-inf', '+inf', '9007199254740993']

/** Returns commands that create each type of collection, from `count` random members. Some may be equal. */
function creationCommands(count: number): (readonly (string | Buffer)[])[] {
  const scored = randomTexts(count).flatMap((name, i) => [SCORES[i % SCORES.length] ?? '0', name])
  return [
    ['RPUSH', 'list', ...randomTexts(count)],
    ['SADD', 'set', ...randomTexts(count)],
    ['SADD', 'integers', ...Array.from({ length: count }, () => String(rng.below(2 ** 40) - 2 ** 39))],
    ['SADD', 'small-integers', ...Array.from({ length: count }, () => String(rng.below(500)))],
    ['HSET', 'hash', ...randomTexts(2 * count)],
    ['ZADD', 'zset', ...scored],
  ]
}

async function expectSameAfterCopy(from: Redis, to: Redis, key: string): Promise<void> {
  expect(await to.restore(key, 0, await dumpOf(from, key), 'REPLACE')).toBe('OK')
  expect(await contentsOf(to, key), key).toEqual(await contentsOf(from, key))
}

describe('DUMP and RESTORE copy keys', () => {
  for (const [direction, clients] of [
    ['from Redis to Catenary', () => [redis, catenary]],
    ['from Catenary to Redis', () => [catenary, redis]],
  ] as const) {
    test(`${direction}: all types, small and large, with random contents`, async () => {
      const [from, to] = clients() as [Redis, Redis]
      for (const count of [1, 3, 20, 100, 700, 5000]) {
        for (const [command = '', key = '', ...args] of creationCommands(count)) {
          await from.del(String(key))
          await from.call(String(command), key, ...args)
          await expectSameAfterCopy(from, to, String(key))
        }
      }
    })

    test(`${direction}: strings, also empty and large ones`, async () => {
      const [from, to] = clients() as [Redis, Redis]
      const large = [randomBytes(100_000), 'x'.repeat(8 * 1024 * 1024), 'abc'.repeat(10_000)]
      for (const value of ['', ...randomTexts(200), ...large]) {
        await from.set('string', value)
        await expectSameAfterCopy(from, to, 'string')
      }
    })
  }

  test('with large items in lists', async () => {
    await redis.rpush('large', 'a', 'x'.repeat(100_000), randomBytes(90_000), 'b')
    await expectSameAfterCopy(redis, catenary, 'large')
    await expectSameAfterCopy(catenary, redis, 'large')
  })
})

describe('tools of Redis', () => {
  test('MIGRATE moves keys with their time to live, and does not replace a key', async () => {
    await redis.flushall()
    await redis.set('moved', 'x', 'EX', 100_000)
    await redis.hset('moved-hash', { a: '1' })
    const [noSingleKey, database, timeoutMs] = ['', 0, 60_000] as const
    const to = ['127.0.0.1', solo.listener.port, noSingleKey, database, timeoutMs] as const
    await redis.migrate(...to, 'KEYS', 'moved', 'moved-hash')
    expect(await redis.dbsize()).toBe(0)
    expect(await catenary.pttl('moved')).toBeGreaterThan(0)
    expect(await catenary.hgetall('moved-hash')).toEqual({ a: '1' })

    // A key that exists at the target is not replaced, and stays at the source.
    await redis.set('moved', 'y')
    await expect(redis.migrate(...to, 'KEYS', 'moved')).rejects.toThrow('BUSYKEY')
    expect(await redis.get('moved')).toBe('y')
  })

  test('redis-cli --cluster import copies everything', async () => {
    for (const client of [redis, catenary]) await client.flushall()
    for (const command of creationCommands(10))
      await redis.call(...(command.map(String) as [string, ...string[]]))
    const [target, source] = [`127.0.0.1:${solo.listener.port}`, `127.0.0.1:${real.port}`]
    const options = ['--cluster', 'import', target, '--cluster-from', source, '--cluster-copy']
    await promisify(execFile)('redis-cli', options)
    const keys = await redis.keys('*')
    expect(keys).toContain('zset')
    for (const key of keys) expect(await contentsOf(catenary, key)).toEqual(await contentsOf(redis, key))
    expect(await catenary.dbsize()).toBe(await redis.dbsize())
  })
})

/** The first byte of a payload. */
const RDB_TYPE = {
  string: 0,
  list: 1,
  set: 2,
  zsetWithTextScores: 3,
  hash: 4,
  zset: 5,
  zipmap: 9,
  listZiplist: 10,
  zsetZiplist: 12,
  hashZiplist: 13,
  quicklist: 14,
  setListpack: 20,
  valkeyHashWithExpiries: 22,
  unknown: 99,
}
/** The versions of the RDB format. A payload has its version in the footer. */
const RDB_VERSION = { redis2_6: 6, redis7_0: 10, redis7_2: 11, redis8_8: 14, valkey: 80, unknown: 81 }
/** The footer has two bytes for the version, and eight for the checksum. */
const FOOTER_BYTES = 10
/** The first byte of a compressed string. Its compressed and its original length follow. */
const LZF_STRING = 0xc3
const ZIPLIST_HEADER_BYTES = 10
const letter = (character: string) => character.charCodeAt(0)

/** Completes a payload with its RDB version and checksum. */
function withFooter(body: Buffer | readonly number[], version = RDB_VERSION.redis7_0): Buffer {
  const payload = Buffer.concat([Buffer.from(body), Buffer.from([version, 0])])
  return Buffer.concat([payload, new Crc64().add(payload).bytes])
}

/** Encodes a string as in a DUMP payload. The mark 0x40 says that its length has 14 bits. */
const rdbString = (content: string | readonly number[]): number[] => {
  const inner = typeof content === 'string' ? [...Buffer.from(content, 'latin1')] : content
  return [0x40 | (inner.length >> 8), inner.length & 0xff, ...inner]
}

/** Builds a ziplist. It adds to each given entry the length of the previous entry. */
function ziplist(entries: readonly (readonly number[])[]): number[] {
  let previousLength = 0
  let lastOffset = ZIPLIST_HEADER_BYTES
  const body: number[] = []
  for (const entry of entries) {
    lastOffset = ZIPLIST_HEADER_BYTES + body.length
    body.push(previousLength, ...entry)
    previousLength = entry.length + 1
  }
  const header = Buffer.alloc(ZIPLIST_HEADER_BYTES)
  header.writeUInt32LE(ZIPLIST_HEADER_BYTES + body.length + 1, 0)
  header.writeUInt32LE(lastOffset, 4)
  header.writeUInt16LE(entries.length, 8)
  return [...header, ...body, 0xff]
}

const ENTRY_A = [1, letter('a')] // the string "a"
/**
 * Ziplist entries in each encoding. 0x40 and 0x80 begin strings. 0xc0, 0xf0, 0xd0 and 0xe0 begin integers of
 * 16, 24, 32 and 64 bits.
 */
const ENTRIES = [
  ENTRY_A,
  [0xf1], // the integer 0
  [0x40, 70, ...Array(70).fill(letter('b'))],
  [0xfd], // the integer 12
  [0xfe, 0x80], // the integer -128
  [0xc0, 0x00, 0x80],
  [0xf0, 0x00, 0x00, 0x80],
  [0xd0, 0x00, 0x00, 0x00, 0x80],
  [0xe0, 0, 0, 0, 0, 0, 0, 0, 0x80],
  [0x80, 0, 0, 0, 3, ...Buffer.from('cde')],
]

/** Payloads in forms that Redis 7 still reads, but no longer writes. */
const OLD_FORMS: Readonly<Record<string, readonly number[]>> = {
  'a list of strings': [RDB_TYPE.list, 2, ...rdbString('a'), ...rdbString('b')],
  'a ziplist as a list': [RDB_TYPE.listZiplist, ...rdbString(ziplist(ENTRIES))],
  'ziplists as a list': [
    RDB_TYPE.quicklist,
    2,
    ...rdbString(ziplist(ENTRIES)),
    ...rdbString(ziplist([ENTRY_A])),
  ],
  'a ziplist as a hash': [RDB_TYPE.hashZiplist, ...rdbString(ziplist(ENTRIES))],
  'a ziplist as a sorted set': [
    RDB_TYPE.zsetZiplist,
    // The member a has the integer score 2, and b has the score "3.5".
    ...rdbString(ziplist([ENTRY_A, [0xf3], [1, letter('b')], [3, ...Buffer.from('3.5')]])),
  ],
  'a zipmap': [
    RDB_TYPE.zipmap,
    // Two fields, a=bc and b="". After the length of each value comes the number of unused bytes behind it.
    ...rdbString([2, 1, letter('a'), 2, 1, ...Buffer.from('bc'), 0, 1, letter('b'), 0, 0, 255]),
  ],
  'a sorted set with scores as text': [
    RDB_TYPE.zsetWithTextScores,
    3, // members
    ...rdbString('a'),
    3, // the length of the score
    ...Buffer.from('1.5'),
    ...rdbString('b'),
    254, // +inf
    ...rdbString('c'),
    255, // -inf
  ],
}

describe('payloads', () => {
  for (const [name, body] of Object.entries(OLD_FORMS)) {
    test(`${name} is restored with the same contents as in Redis`, async () => {
      const payload = withFooter(body, RDB_VERSION.redis2_6)
      for (const client of [redis, catenary]) await client.restore('old', 0, payload, 'REPLACE')
      expect(await contentsOf(catenary, 'old')).toEqual(await contentsOf(redis, 'old'))
    })
  }

  test('a set in a listpack, as Redis 7.2 writes it, is restored', async () => {
    // The header has the size (12 bytes) and the count (2). Then follow "a", the integer 5, and the end mark.
    const listpack = [12, 0, 0, 0, 2, 0, 0x81, letter('a'), 2, 5, 1, 255]
    const payload = withFooter([RDB_TYPE.setListpack, ...rdbString(listpack)], RDB_VERSION.redis7_2)
    await catenary.restore('new', 0, payload)
    expect(await contentsOf(catenary, 'new')).toEqual(['set', '5', 'a'])
  })

  test('a truncated, changed or empty payload, or one with duplicates, gets the error of Redis', async () => {
    await redis.hset('damaged', { a: '1', b: 'x'.repeat(100) })
    const good = await dumpOf(redis, 'damaged')
    const changed = Buffer.from(good)
    changed[3] = (changed[3] ?? 0) ^ 1
    const [a, b] = [letter('a'), letter('b')]
    const payloads = {
      'no bytes': Buffer.alloc(0),
      'shorter than a footer': good.subarray(0, FOOTER_BYTES - 1),
      'without the last byte': good.subarray(0, -1),
      'without the first byte': good.subarray(1),
      'one bit changed': changed,
      'truncated, with a right checksum': withFooter(good.subarray(0, 8)),
      'a string without a length': withFooter([RDB_TYPE.string]),
      'a string with 1 of its 40 bytes': withFooter([RDB_TYPE.string, 40, a]),
      'an empty set': withFooter([RDB_TYPE.set, 0]),
      'an empty hash': withFooter([RDB_TYPE.hash, 0]),
      'an unknown type': withFooter([RDB_TYPE.unknown, 1]),
      'a sorted set that ends in the first of its 9 members': withFooter([RDB_TYPE.zset, 9, 1, a, 0]),
      'a string that does not expand to 20 bytes': withFooter([RDB_TYPE.string, LZF_STRING, 3, 20, 0, a, b]),
      'a set with the same member twice': withFooter([RDB_TYPE.set, 2, 1, a, 1, a]),
    }
    const refusal = async (client: Redis, payload: Buffer) =>
      client.restore('refused', 0, payload).catch((error: Error) => error.message)
    for (const [name, payload] of Object.entries(payloads))
      expect(await refusal(catenary, payload), name).toBe(await refusal(redis, payload))
    expect(await catenary.exists('refused')).toBe(0)
  })

  describe('that are small, but costly to decode', () => {
    const megabyte = 2 ** 20
    // LZF data: one literal byte, then three-byte back references that each expand to 264 bytes.
    const literal = [0, letter('a')]
    const references = Array.from({ length: Math.ceil(megabyte / 264) }, () => [0xe0, 0xff, 0]).flat()
    const expandedBytes = 1 + 264 * (references.length / 3)
    /** Encodes a length. The mark 0x80 says that it has 32 bits. */
    const rdbLength = (n: number) => [0x80, n >>> 24, (n >>> 16) & 255, (n >>> 8) & 255, n & 255]
    const compressed = [
      LZF_STRING,
      ...rdbLength(literal.length + references.length),
      ...rdbLength(expandedBytes),
      ...literal,
      ...references,
    ]
    const listOfMegabytes = (count: number) =>
      Buffer.concat([
        Buffer.from([RDB_TYPE.list, ...rdbLength(count)]),
        ...Array(count).fill(Buffer.from(compressed)),
      ])

    test('a list that expands too far is refused', async () => {
      // A short list of this kind is valid, so the long one is refused for its size alone.
      const sizePerItem = 1 + expandedBytes // `decodedSize` counts the item and its bytes
      expect(decodedSize(withFooter(listOfMegabytes(3)))).toBe(3 * sizePerItem)
      // A payload may expand to about 16 MiB.
      await expect(catenary.restore('bomb', 0, withFooter(listOfMegabytes(17)))).rejects.toThrow(
        'too large to be restored',
      )
    })

    test('a transaction is refused if its payloads together expand too far', async () => {
      const transaction = catenary.multi()
      for (let i = 0; i < 200; i++) transaction.restore('bomb', 0, withFooter(listOfMegabytes(1)), 'REPLACE')
      await expect(transaction.exec()).rejects.toThrow('too much at once')
    })

    test('a list with thousands of empty nodes is refused', async () => {
      const nodes = Array.from({ length: 5000 }, () => rdbString(ziplist([]))).flat()
      const empty = [RDB_TYPE.quicklist, ...rdbLength(5001), ...nodes, ...rdbString(ziplist([ENTRY_A]))]
      await expect(catenary.restore('bomb', 0, withFooter(empty))).rejects.toThrow('ERR Bad data format')
    })
  })

  test('a payload that cannot be stored here is refused with the reason', async () => {
    await redis.xadd('stream', '*', 'a', 'b')
    const restored = catenary.restore('stream', 0, await dumpOf(redis, 'stream'))
    await expect(restored).rejects.toThrow('ERR this store has no streams')
  })

  test.each(['redis-8.8', 'valkey-9.1'])('a hash of %s is restored unless a field expires', async (name) => {
    // Both files were dumped by that server. In `persisted`, no field has an expiry time.
    const payload = (kind: 'persisted' | 'expiring') =>
      readFileSync(new URL(`../../cli/rdb/${name}-${kind}.dump`, import.meta.url))
    await catenary.restore(name, 0, payload('persisted'))
    await expect(catenary.restore(name, 0, payload('expiring'), 'REPLACE')).rejects.toThrow(
      'ERR fields of a hash cannot expire in this store',
    )
    expect(await contentsOf(catenary, name)).toEqual(['hash', 'a=1', 'b=2', 'c=3', 'd=4', 'e=5'])
  })

  test('the version of a payload decides what its type means', async () => {
    // Only in Valkey is this type a hash with expiry times. The hash has one field, a=1.
    const neverExpires = Array(8).fill(0xff)
    const body = [RDB_TYPE.valkeyHashWithExpiries, 1, ...rdbString('a'), ...rdbString('1'), ...neverExpires]
    const restoreAs = (version: number) => catenary.restore('dialect', 0, withFooter(body, version))
    await expect(restoreAs(RDB_VERSION.redis8_8)).rejects.toThrow('ERR Bad data format')
    await expect(restoreAs(RDB_VERSION.unknown)).rejects.toThrow('version or checksum are wrong')
    await restoreAs(RDB_VERSION.valkey)
    expect(await contentsOf(catenary, 'dialect')).toEqual(['hash', 'a=1'])
  })

  test('none of 2,000 randomly changed payloads decodes to 100 times its size', async () => {
    for (const command of creationCommands(40))
      await redis.call(...(command.map(String) as [string, ...string[]]))
    await redis.xgroup('CREATE', 'stream', 'group', '0', 'MKSTREAM')
    await redis.set('string', 'abc'.repeat(1000))
    const keys = ['list', 'set', 'integers', 'hash', 'zset', 'stream', 'string']
    // The footer is cut off, and is added again after the changes, so that the checksum is right.
    const bodies = await Promise.all(
      keys.map(async (key) => (await dumpOf(redis, key)).subarray(0, -FOOTER_BYTES)),
    )
    bodies.push(...Object.values(OLD_FORMS).map((body) => Buffer.from(body)))
    let growthMax = 0
    for (let round = 0; round < 2000; round++) {
      const body = Buffer.from(bodies[round % bodies.length] ?? [])
      for (let changes = 1 + rng.below(3); changes > 0; changes--)
        body[rng.below(body.length)] = rng.below(256)
      growthMax = Math.max(growthMax, decodedSize(withFooter(body)) / body.length)
    }
    // Some changed payloads are still decoded. LZF alone can expand 3 bytes to 264, which is a factor of 88.
    expect(growthMax).toBeGreaterThan(0)
    expect(growthMax).toBeLessThan(100)
  })
})

/** Decodes a payload to its end, or to its first damage. @returns the number of bytes and members decoded. */
function decodedSize(payload: Buffer): number {
  let size = 0
  try {
    const value = parseDumpPayload(payload, () => {})
    if (value?.type === 'string') return value.value.length
    if (value === null || value.type === 'unsupported') return 0
    for (const [name, bytes] of value.members) size += 1 + name.length + bytes.length
  } catch (error) {
    if (!(error instanceof RdbError)) throw error
  }
  return size
}
