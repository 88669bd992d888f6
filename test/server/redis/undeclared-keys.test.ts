/** Scripts use keys that are not among their KEYS. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import type { Principal } from '../../../protocol/access.ts'
import { asKey } from '../../../protocol/ids.ts'
import { UNRESTRICTED_AUTHENTICATOR } from '../../../server/redis/access/logins.ts'
import { RedisWire } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

const INCR = "return redis.call('INCR', ARGV[1])"
const GET = "return redis.call('GET', ARGV[1])"
const ANN: Principal = {
  name: 'ann',
  member: false,
  grants: [
    { role: 'write', prefix: asKey('own') },
    { role: 'read', prefix: asKey('public') },
  ],
}
const KINDS = {
  one: {},
  two: { chains: 2 },
  proxy: { chains: 2, proxies: true },
  ann: { proxies: true, access: { ...UNRESTRICTED_AUTHENTICATOR, initial: ANN } },
}
const servers: SoloServer[] = []
const at = {} as Record<keyof typeof KINDS, RedisWire>

beforeAll(async () => {
  for (const [name, options] of Object.entries(KINDS)) {
    const server = await startSoloServer(options)
    servers.push(server)
    at[name as keyof typeof KINDS] = await RedisWire.open(server.listener.port)
  }
})

afterAll(async () => {
  for (const server of servers) await server.close()
  expect(servers.flatMap(({ bugs }) => bugs)).toEqual([])
})

// There are two chains. The first owns the keys `b` and `c`, and the second owns the key `a`.

test('a script may use the slots of its KEYS: alone, read-only and in a transaction', async () => {
  expect(await at.two.ask('EVAL', INCR, '1', 'b', '{b}n')).toBe(':1\r\n')
  expect(await at.two.ask('EVAL_RO', GET, '1', 'b', '{b}n')).toBe('$1\r\n1\r\n')
  for (const request of [['MULTI'], ['EVAL', INCR, '1', 'b', '{b}n'], ['GET', '{b}n']])
    await at.two.ask(...request)
  expect(await at.two.ask('EXEC')).toBe('*2\r\n:2\r\n$1\r\n2\r\n')
  for (const wire of [at.one, at.two])
    expect(await wire.ask('EVAL', INCR, '1', 'b', 'c')).toContain('do not hash to the same slot')
})

test('at a proxy it may use its chain, and a run that reaches another chain changes nothing', async () => {
  expect(await at.proxy.ask('EVAL', INCR, '1', 'b', 'c')).toBe(':1\r\n')
  const both = `redis.call('SET', KEYS[1], 1) redis.pcall('INCR', ARGV[1])`
  expect(await at.proxy.ask('EVAL', both, '1', 'b', 'a')).toMatch(/^-CROSSSLOT/)
  expect(await at.proxy.ask('EVAL_RO', GET, '1', 'b', 'a')).toMatch(/^-CROSSSLOT/)
  for (const key of ['a', 'b']) expect(await at.proxy.ask('EXISTS', key)).toBe(':0\r\n')
})

test('without KEYS, or with empty ones, it may use keys only at a proxy, or with one chain', async () => {
  const two = "return redis.call('INCR', 'x') + redis.call('INCR', 'y')"
  expect(await at.one.ask('EVAL', two, '0')).toBe(':2\r\n')
  expect(await at.one.ask('EVAL', two, '2', '', '')).toBe(':4\r\n')
  expect(await at.one.ask('EVAL_RO', GET, '0', 'x')).toBe('$1\r\n2\r\n')
  for (const request of [['MULTI'], ['EVAL', two, '0']]) await at.one.ask(...request)
  expect(await at.one.ask('EXEC')).toBe('*1\r\n:6\r\n')
  expect(await at.two.ask('EVAL', two, '0')).toContain('only in a cluster of one chain')
  expect(await at.two.ask('EVAL', 'return 7', '0')).toBe(':7\r\n')
  expect(await at.proxy.ask('EVAL', two, '0')).toBe(':2\r\n')
  expect(await at.proxy.ask('EVAL', two.replace("'y'", "'b'"), '0')).toMatch(/^-CROSSSLOT/)
})

test.each([['1', 'own'], ['0']])('each key needs a grant, with KEYS %s', async (...keys) => {
  expect(await at.ann.ask('EVAL', INCR, ...keys, 'own/n')).toMatch(/^:\d/)
  expect(await at.ann.ask('EVAL', GET, ...keys, 'public/n')).toBe('$-1\r\n')
  expect(await at.ann.ask('EVAL', INCR, ...keys, 'public/n')).toContain("can't access")
  expect(await at.ann.ask('EVAL_RO', GET, ...keys, 'secret')).toContain("can't access")
})

test('the keys are those of the selected database, and bad keys are errors', async () => {
  await at.proxy.ask('SELECT', '1')
  expect(await at.proxy.ask('EVAL', INCR, '1', '{b}', '{b}db')).toBe(':1\r\n')
  await at.proxy.ask('SELECT', '0')
  expect(await at.proxy.ask('MGET', '{b}db', 'redis-db-1/{b}db')).toBe('*2\r\n$-1\r\n$1\r\n1\r\n')
  expect(await at.one.ask('EVAL', GET, '0', '\0catenary\0x')).toContain('reserved')
  expect(await at.one.ask('EVAL', GET, '0', '')).toContain('the key is empty')
  expect(await at.one.ask('EVAL', GET, '0', 'k'.repeat(4097))).toContain('the limit is 4096')
})
