/** Scripts use keys that are not among their KEYS. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import type { Principal } from '../../../protocol/access.ts'
import { asKey } from '../../../protocol/ids.ts'
import { UNRESTRICTED_AUTHENTICATOR } from '../../../server/redis/access/authenticator.ts'
import { RedisWire } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

/** Returns a request whose script increments `key`. Only the keys `declared` are its KEYS. */
const increment = (key: string, { declared }: { declared: readonly string[] }) =>
  ['EVAL', "return redis.call('INCR', ARGV[1])", `${declared.length}`, ...declared, key] as const

/** Returns a request whose script reads `key`. Only the keys `declared` are its KEYS. */
const read = (
  key: string,
  { declared, command = 'EVAL' }: { declared: readonly string[]; command?: 'EVAL' | 'EVAL_RO' },
) => [command, "return redis.call('GET', ARGV[1])", `${declared.length}`, ...declared, key] as const

const ANN: Principal = {
  name: 'ann',
  member: false,
  grants: [
    { role: 'write', prefix: asKey('own') },
    { role: 'read', prefix: asKey('public') },
  ],
}
/** `oneChain` and `twoChains` have cluster ports. The others are proxies. Every client of `ann` is `ANN`. */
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
  expect(await clients.twoChains.ask(...increment('{b}n', { declared: ['b'] }))).toBe(':1\r\n')
  expect(await clients.twoChains.ask(...read('{b}n', { declared: ['b'], command: 'EVAL_RO' }))).toBe(
    '$1\r\n1\r\n',
  )
  for (const request of [['MULTI'], increment('{b}n', { declared: ['b'] }), ['GET', '{b}n']])
    await clients.twoChains.ask(...request)
  expect(await clients.twoChains.ask('EXEC')).toBe('*2\r\n:2\r\n$1\r\n2\r\n')
})

test('at a cluster port a script may not use another slot, even in the same chain', async () => {
  for (const wire of [clients.oneChain, clients.twoChains])
    expect(await wire.ask(...increment('c', { declared: ['b'] }))).toContain('do not hash to the same slot')
})

test('at a proxy a script may use its chain, and one that reaches another changes nothing', async () => {
  expect(await clients.proxy.ask(...increment('c', { declared: ['b'] }))).toBe(':1\r\n')
  const writeInBothChains = `redis.call('SET', KEYS[1], 1) redis.pcall('INCR', ARGV[1])`
  expect(await clients.proxy.ask('EVAL', writeInBothChains, '1', 'b', 'a')).toMatch(/^-CROSSSLOT/)
  expect(await clients.proxy.ask(...read('a', { declared: ['b'], command: 'EVAL_RO' }))).toMatch(
    /^-CROSSSLOT/,
  )
  for (const key of ['a', 'b']) expect(await clients.proxy.ask('EXISTS', key)).toBe(':0\r\n')
})

/** The keys `x` and `y` have different slots, which belong to the second of two chains. */
const INCR_X_AND_Y = "return redis.call('INCR', 'x') + redis.call('INCR', 'y')"

test('with one chain, a script without KEYS, or with empty ones, may use any key', async () => {
  // Each run increments both keys, so their sum grows by 2.
  expect(await clients.oneChain.ask('EVAL', INCR_X_AND_Y, '0')).toBe(':2\r\n')
  expect(await clients.oneChain.ask('EVAL', INCR_X_AND_Y, '2', '', '')).toBe(':4\r\n')
  expect(await clients.oneChain.ask(...read('x', { declared: [], command: 'EVAL_RO' }))).toBe('$1\r\n2\r\n')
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
    expect(await clients.ann.ask(...increment('own/n', { declared }))).toMatch(/^:\d/)
    expect(await clients.ann.ask(...read('public/n', { declared }))).toBe('$-1\r\n')
    expect(await clients.ann.ask(...increment('public/n', { declared }))).toContain("can't access")
    expect(await clients.ann.ask(...read('secret', { declared, command: 'EVAL_RO' }))).toContain(
      "can't access",
    )
  },
)

test('an undeclared key belongs to the selected database', async () => {
  await clients.proxy.ask('SELECT', '1')
  expect(await clients.proxy.ask(...increment('{b}db', { declared: ['{b}'] }))).toBe(':1\r\n')
  await clients.proxy.ask('SELECT', '0')
  // Database 0 sees the keys of database 1 under the prefix `redis-db-1/`.
  expect(await clients.proxy.ask('MGET', '{b}db', 'redis-db-1/{b}db')).toBe('*2\r\n$-1\r\n$1\r\n1\r\n')
})

test('an undeclared key that is reserved, empty or too long is an error', async () => {
  expect(await clients.oneChain.ask(...read('\0catenary\0x', { declared: [] }))).toContain('reserved')
  expect(await clients.oneChain.ask(...read('', { declared: [] }))).toContain('the key is empty')
  expect(await clients.oneChain.ask(...read('k'.repeat(4097), { declared: [] }))).toContain(
    'the limit is 4096',
  )
})
