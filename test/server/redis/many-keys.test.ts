/** Commands and transactions may have many keys. Only their bytes and their arguments are limited. */
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest'
import { COMMAND_KEY_BYTES_MAX, KEY_BYTES_MAX } from '../../../protocol/limits.ts'
import { REDIS_LISTENER_LIMITS } from '../../../server/redis/listener/settings.ts'
import { encodeRequest, RedisWire } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

let solo: SoloServer
let wire: RedisWire

beforeAll(async () => {
  solo = await startSoloServer({ proxies: true })
  wire = await RedisWire.open(solo.listener.port)
})

beforeEach(() => wire.ask('FLUSHALL'))

afterAll(async () => {
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

/** Returns the keys k0, k1 and so on, each padded to at least `bytes`. */
const keysOf = (count: number, bytes = 0) =>
  Array.from({ length: count }, (_, i) => `k${i}`.padEnd(bytes, '.'))
const KEYS = keysOf(1500)
const PAIRS = KEYS.flatMap((key) => [key, 'v'])

test('MSETNX, MSET, MGET, EXISTS, EVAL, DEL and UNLINK accept 1,500 keys', async () => {
  for (const remove of ['DEL', 'UNLINK']) {
    expect(await wire.ask('MSETNX', ...PAIRS)).toBe(':1\r\n')
    expect(await wire.ask('MSET', ...PAIRS)).toBe('+OK\r\n')
    expect(await wire.ask('MGET', ...KEYS)).toBe(`*1500\r\n${'$1\r\nv\r\n'.repeat(1500)}`)
    expect(await wire.ask('EXISTS', ...KEYS)).toBe(':1500\r\n')
    expect(await wire.ask('EVAL', 'return #KEYS', '1500', ...KEYS)).toBe(':1500\r\n')
    expect(await wire.ask(remove, ...KEYS)).toBe(':1500\r\n')
  }
})

test('a transaction can use and watch 1,500 keys', async () => {
  const requests = [['WATCH', ...KEYS], ['MULTI'], ...KEYS.map((key) => ['INCR', key])]
  wire.send(Buffer.concat(requests.map((request) => encodeRequest(request))))
  for (const _ of requests) expect(await wire.reply()).toMatch(/^\+/)
  expect(await wire.ask('EXEC')).toBe(`*1500\r\n${':1\r\n'.repeat(1500)}`)
})

test('a command whose keys have more than 4 MiB together is refused, and changes nothing', async () => {
  const tooMany = keysOf(COMMAND_KEY_BYTES_MAX / KEY_BYTES_MAX + 1, KEY_BYTES_MAX)
  await wire.ask('SET', 'stays', '1')
  expect(await wire.ask('DEL', 'stays', ...tooMany)).toContain(`the limit is ${COMMAND_KEY_BYTES_MAX}`)
  expect(await wire.ask('WATCH', ...tooMany)).toContain(`at most ${COMMAND_KEY_BYTES_MAX} bytes`)
  // Without two of the long keys, the command is below the limit.
  expect(await wire.ask('EXISTS', 'stays', ...tooMany.slice(2))).toBe(':1\r\n')
})

test('a command with too many bytes is refused', async () => {
  // Three such members exceed the limit together.
  const member = 'v'.repeat(Math.ceil(REDIS_LISTENER_LIMITS.commandBytesMax / 3) + 1)
  expect(await wire.ask('SMISMEMBER', 'set', member, member, member)).toContain('a command has at most')
})

test('a transaction is aborted if its commands have too many arguments together', async () => {
  const { argumentsMax } = REDIS_LISTENER_LIMITS
  // One such request is below the limit, and two exceed it.
  const request = encodeRequest(['SADD', 'set', ...Array<string>(argumentsMax / 2).fill('m')])
  wire.send(Buffer.concat([encodeRequest(['MULTI']), request, request]))
  expect([await wire.reply(), await wire.reply()]).toEqual(['+OK\r\n', '+QUEUED\r\n'])
  expect(await wire.reply()).toContain(`${argumentsMax} arguments together`)
  expect(await wire.ask('EXEC')).toContain('EXECABORT')
})
