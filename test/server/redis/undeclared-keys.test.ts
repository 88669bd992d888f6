/** Scripts use keys that are not among their KEYS. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import type { Principal } from '../../../protocol/access.ts'
import { asKey } from '../../../protocol/ids.ts'
import { UNRESTRICTED_AUTHENTICATOR } from '../../../server/redis/access/authenticator.ts'
import { RedisWire } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

const INCR_SCRIPT = "return redis.call('INCR', ARGV[1])"
const GET_SCRIPT = "return redis.call('GET', ARGV[1])"
const ANN: Principal = {
  name: 'ann',
  member: false,
  grants: [
    { role: 'write', prefix: asKey('own') },
    { role: 'read', prefix: asKey('public') },
  ],
}
/** `one` and `two` are cluster ports with that many chains. `ann` is a proxy whose clients are that user. */
const SERVER_OPTIONS = {
  one: {},
  two: { chains: 2 },
  proxy: { chains: 2, proxies: true },
  ann: { proxies: true, access: { ...UNRESTRICTED_AUTHENTICATOR, initial: ANN } },
}
const servers: SoloServer[] = []
const clients = {} as Record<keyof typeof SERVER_OPTIONS, RedisWire>

beforeAll(async () => {
  for (const [name, options] of Object.entries(SERVER_OPTIONS)) {
    const server = await startSoloServer(options)
    servers.push(server)
    clients[name as keyof typeof SERVER_OPTIONS] = await RedisWire.open(server.listener.port)
  }
})

afterAll(async () => {
  for (const server of servers) await server.close()
  expect(servers.flatMap(({ bugs }) => bugs)).toEqual([])
})

// Where there are two chains, the first owns the keys `b` and `c`, and the second owns the key `a`.

test('a script may use the slots of its KEYS: alone, read-only and in a transaction', async () => {
  expect(await clients.two.ask('EVAL', INCR_SCRIPT, '1', 'b', '{b}n')).toBe(':1\r\n')
  expect(await clients.two.ask('EVAL_RO', GET_SCRIPT, '1', 'b', '{b}n')).toBe('$1\r\n1\r\n')
  for (const request of [['MULTI'], ['EVAL', INCR_SCRIPT, '1', 'b', '{b}n'], ['GET', '{b}n']])
    await clients.two.ask(...request)
  expect(await clients.two.ask('EXEC')).toBe('*2\r\n:2\r\n$1\r\n2\r\n')
  for (const wire of [clients.one, clients.two])
    expect(await wire.ask('EVAL', INCR_SCRIPT, '1', 'b', 'c')).toContain('do not hash to the same slot')
})

test('at a proxy a script may use its chain, and a run that reaches another chain changes nothing', async () => {
  expect(await clients.proxy.ask('EVAL', INCR_SCRIPT, '1', 'b', 'c')).toBe(':1\r\n')
  const both = `redis.call('SET', KEYS[1], 1) redis.pcall('INCR', ARGV[1])`
  expect(await clients.proxy.ask('EVAL', both, '1', 'b', 'a')).toMatch(/^-CROSSSLOT/)
  expect(await clients.proxy.ask('EVAL_RO', GET_SCRIPT, '1', 'b', 'a')).toMatch(/^-CROSSSLOT/)
  for (const key of ['a', 'b']) expect(await clients.proxy.ask('EXISTS', key)).toBe(':0\r\n')
})

test('without KEYS, or with empty ones, a script may use keys only at a proxy, or with one chain', async () => {
  const incrementTwoKeys = "return redis.call('INCR', 'x') + redis.call('INCR', 'y')"
  expect(await clients.one.ask('EVAL', incrementTwoKeys, '0')).toBe(':2\r\n')
  expect(await clients.one.ask('EVAL', incrementTwoKeys, '2', '', '')).toBe(':4\r\n')
  expect(await clients.one.ask('EVAL_RO', GET_SCRIPT, '0', 'x')).toBe('$1\r\n2\r\n')
  for (const request of [['MULTI'], ['EVAL', incrementTwoKeys, '0']]) await clients.one.ask(...request)
  expect(await clients.one.ask('EXEC')).toBe('*1\r\n:6\r\n')
  expect(await clients.two.ask('EVAL', incrementTwoKeys, '0')).toContain('only in a cluster of one chain')
  expect(await clients.two.ask('EVAL', 'return 7', '0')).toBe(':7\r\n')
  expect(await clients.proxy.ask('EVAL', incrementTwoKeys, '0')).toBe(':2\r\n')
  expect(await clients.proxy.ask('EVAL', incrementTwoKeys.replace("'y'", "'b'"), '0')).toMatch(/^-CROSSSLOT/)
})

test.each([['1', 'own'], ['0']])('each key needs a grant, with KEYS %s', async (...keys) => {
  expect(await clients.ann.ask('EVAL', INCR_SCRIPT, ...keys, 'own/n')).toMatch(/^:\d/)
  expect(await clients.ann.ask('EVAL', GET_SCRIPT, ...keys, 'public/n')).toBe('$-1\r\n')
  expect(await clients.ann.ask('EVAL', INCR_SCRIPT, ...keys, 'public/n')).toContain("can't access")
  expect(await clients.ann.ask('EVAL_RO', GET_SCRIPT, ...keys, 'secret')).toContain("can't access")
})

test('the keys are those of the selected database, and bad keys are errors', async () => {
  await clients.proxy.ask('SELECT', '1')
  expect(await clients.proxy.ask('EVAL', INCR_SCRIPT, '1', '{b}', '{b}db')).toBe(':1\r\n')
  await clients.proxy.ask('SELECT', '0')
  expect(await clients.proxy.ask('MGET', '{b}db', 'redis-db-1/{b}db')).toBe('*2\r\n$-1\r\n$1\r\n1\r\n')
  expect(await clients.one.ask('EVAL', GET_SCRIPT, '0', '\0catenary\0x')).toContain('reserved')
  expect(await clients.one.ask('EVAL', GET_SCRIPT, '0', '')).toContain('the key is empty')
  expect(await clients.one.ask('EVAL', GET_SCRIPT, '0', 'k'.repeat(4097))).toContain('the limit is 4096')
})
