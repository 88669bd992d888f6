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
/**
 * The first two servers have cluster ports. The others are proxies, and all clients of the last one are
 * `ANN`.
 */
const SERVER_OPTIONS = {
  oneChain: {},
  twoChains: { chains: 2 },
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
  expect(await clients.twoChains.ask('EVAL', INCR_SCRIPT, '1', 'b', '{b}n')).toBe(':1\r\n')
  expect(await clients.twoChains.ask('EVAL_RO', GET_SCRIPT, '1', 'b', '{b}n')).toBe('$1\r\n1\r\n')
  for (const request of [['MULTI'], ['EVAL', INCR_SCRIPT, '1', 'b', '{b}n'], ['GET', '{b}n']])
    await clients.twoChains.ask(...request)
  expect(await clients.twoChains.ask('EXEC')).toBe('*2\r\n:2\r\n$1\r\n2\r\n')
})

test('at a cluster port a script may not use another slot, even in the same chain', async () => {
  for (const wire of [clients.oneChain, clients.twoChains])
    expect(await wire.ask('EVAL', INCR_SCRIPT, '1', 'b', 'c')).toContain('do not hash to the same slot')
})

test('at a proxy a script may use its chain, and a run that reaches another chain changes nothing', async () => {
  expect(await clients.proxy.ask('EVAL', INCR_SCRIPT, '1', 'b', 'c')).toBe(':1\r\n')
  const both = `redis.call('SET', KEYS[1], 1) redis.pcall('INCR', ARGV[1])`
  expect(await clients.proxy.ask('EVAL', both, '1', 'b', 'a')).toMatch(/^-CROSSSLOT/)
  expect(await clients.proxy.ask('EVAL_RO', GET_SCRIPT, '1', 'b', 'a')).toMatch(/^-CROSSSLOT/)
  for (const key of ['a', 'b']) expect(await clients.proxy.ask('EXISTS', key)).toBe(':0\r\n')
})

/** The keys `x` and `y` have different slots, which belong to the second of two chains. */
const INCR_X_AND_Y = "return redis.call('INCR', 'x') + redis.call('INCR', 'y')"

test('with one chain, a script without KEYS, or with empty ones, may use any key', async () => {
  // Each run increments both keys, so their sum grows by 2.
  expect(await clients.oneChain.ask('EVAL', INCR_X_AND_Y, '0')).toBe(':2\r\n')
  expect(await clients.oneChain.ask('EVAL', INCR_X_AND_Y, '2', '', '')).toBe(':4\r\n')
  expect(await clients.oneChain.ask('EVAL_RO', GET_SCRIPT, '0', 'x')).toBe('$1\r\n2\r\n')
  for (const request of [['MULTI'], ['EVAL', INCR_X_AND_Y, '0']]) await clients.oneChain.ask(...request)
  expect(await clients.oneChain.ask('EXEC')).toBe('*1\r\n:6\r\n')
})

test('at a cluster port of two chains, a script without KEYS may use no key', async () => {
  expect(await clients.twoChains.ask('EVAL', INCR_X_AND_Y, '0')).toContain('only in a cluster of one chain')
  expect(await clients.twoChains.ask('EVAL', 'return 7', '0')).toBe(':7\r\n')
})

test('at a proxy, a script without KEYS may use the keys of one chain', async () => {
  expect(await clients.proxy.ask('EVAL', INCR_X_AND_Y, '0')).toBe(':2\r\n')
  const incrementInBothChains = "return redis.call('INCR', 'x') + redis.call('INCR', 'b')"
  expect(await clients.proxy.ask('EVAL', incrementInBothChains, '0')).toMatch(/^-CROSSSLOT/)
})

test.each([{ declared: ['own'] }, { declared: [] }])(
  'each key needs a grant, with the KEYS $declared',
  async ({ declared }) => {
    const keys = [`${declared.length}`, ...declared]
    expect(await clients.ann.ask('EVAL', INCR_SCRIPT, ...keys, 'own/n')).toMatch(/^:\d/)
    expect(await clients.ann.ask('EVAL', GET_SCRIPT, ...keys, 'public/n')).toBe('$-1\r\n')
    expect(await clients.ann.ask('EVAL', INCR_SCRIPT, ...keys, 'public/n')).toContain("can't access")
    expect(await clients.ann.ask('EVAL_RO', GET_SCRIPT, ...keys, 'secret')).toContain("can't access")
  },
)

test('an undeclared key belongs to the selected database', async () => {
  await clients.proxy.ask('SELECT', '1')
  expect(await clients.proxy.ask('EVAL', INCR_SCRIPT, '1', '{b}', '{b}db')).toBe(':1\r\n')
  await clients.proxy.ask('SELECT', '0')
  expect(await clients.proxy.ask('MGET', '{b}db', 'redis-db-1/{b}db')).toBe('*2\r\n$-1\r\n$1\r\n1\r\n')
})

test('an undeclared key that is reserved, empty or too long is an error', async () => {
  expect(await clients.oneChain.ask('EVAL', GET_SCRIPT, '0', '\0catenary\0x')).toContain('reserved')
  expect(await clients.oneChain.ask('EVAL', GET_SCRIPT, '0', '')).toContain('the key is empty')
  expect(await clients.oneChain.ask('EVAL', GET_SCRIPT, '0', 'k'.repeat(4097))).toContain('the limit is 4096')
})
