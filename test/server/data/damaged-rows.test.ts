/** Tests a server whose store has a damaged row, through its Redis listener. No other server has a copy. */
import { expect, onTestFinished, test } from 'vitest'
import { asChainId, asKey } from '../../../protocol/ids.ts'
import type { ReplicationProtocolName } from '../../../protocol/replication.ts'
import { DamageableVolatileStore } from '../../support/damageable-volatile-store.ts'
import { protocolOf } from '../../support/protocols.ts'
import { RedisWire } from '../../support/redis-wire.ts'
import { startSoloServer } from '../../support/solo-server.ts'

const CHAIN = asChainId('c0')
/** A hash of this size is stored as a root row, and one row for each field. */
const FIELD_COUNT = 300
/** The arguments of HSET that fill such a hash. */
const NAMES_AND_VALUES = Array.from({ length: FIELD_COUNT }, (_, i) => [`field ${i}`, `value ${i}`]).flat()
const DAMAGED = /^-ERR a row that this request needs is damaged on n1/

/** Starts a server whose key `balance` is 1000. `damage` damages the row of a stored key. */
async function start(protocol: ReplicationProtocolName = 'craq') {
  const store = new DamageableVolatileStore()
  const solo = await startSoloServer({
    proxies: true,
    protocol: protocolOf(protocol),
    environment: { openStore: (_, { onDamage }) => Object.assign(store, { onDamage }) },
  })
  const redis = await RedisWire.open(solo.listener.port)
  onTestFinished(async () => {
    redis.close()
    await solo.close()
    expect(solo.bugs).toEqual([])
  })
  await expect.poll(() => redis.ask('SET', 'balance', '1000')).toBe('+OK\r\n')
  const damage = (key: string) => {
    solo.server.hosted(CHAIN)?.store.catchUp() // applies the deferred writes, so that the row exists
    store.damageRow('item', asKey(key))
  }
  return { ...solo, store, redis, damage }
}

test('commands, transactions and scripts that need a damaged row fail as a whole', async () => {
  const { redis, damage, server } = await start()
  damage('balance')
  // Not even `pcall` may catch the error, and the earlier SET of the script must be undone.
  const catchingScript = `pcall(redis.pcall, 'GET', 'balance'); return 'went on'`
  for (const words of [
    ['GET', 'balance'],
    ['MGET', 'other', 'balance'],
    ['INCR', 'balance'],
    ['APPEND', 'balance', '0'],
    ['SETRANGE', 'balance', '1', '0'],
    ['EXPIRE', 'balance', '100'],
    ['RENAME', 'balance', 'other'],
    ['DUMP', 'balance'],
    ['EVAL', `redis.call('SET', 'other', 'x'); ${catchingScript}`, '2', 'other', 'balance'],
    ['EVAL_RO', catchingScript, '1', 'balance'],
  ])
    expect(await redis.ask(...words), words[0]).toMatch(DAMAGED)

  for (const words of [['MULTI'], ['SET', 'other', 'x'], ['INCR', 'balance']]) await redis.ask(...words)
  expect(await redis.ask('EXEC')).toContain('is damaged on n1')
  expect(await redis.ask('SCAN', '0')).toContain('is damaged on n1')

  // The failed requests have written nothing, and other keys still work.
  expect(await redis.ask('EXISTS', 'other')).toBe(':0\r\n')
  expect(await redis.ask('EVAL', `return redis.call('INCR', 'count')`, '1', 'count')).toBe(':1\r\n')
  // The row is lost, because no other server has a copy. The replica as a whole is not marked as damaged.
  expect(server.status()).toMatchObject({
    damage: { marks: [] },
    replicas: [{ damagedRows: 1, lostRows: 1 }],
  })
})

test('a plain SET heals a damaged key, also in a store that has collections', async () => {
  const { redis, damage, server } = await start()
  await redis.ask('HSET', 'hash', ...NAMES_AND_VALUES)
  damage('balance')
  expect(await redis.ask('SET', 'balance', '7')).toBe('+OK\r\n')
  expect(await redis.ask('GET', 'balance')).toBe('$1\r\n7\r\n')
  await expect.poll(() => server.status().damage).toMatchObject({ marks: [], found: 1, repairs: 1 })
})

test('a SET of a hash whose root row is damaged leaves none of its fields behind', async () => {
  const { redis, damage, store, server } = await start()
  /** Lets the background work go on, and returns the stored keys of all hash fields. */
  const storedFields = () => {
    server.replicas.stepAll({ type: 'tick' })
    server.hosted(CHAIN)?.store.catchUp()
    return store.keysToDamage('item').filter((key) => key.includes('field'))
  }
  for (const key of ['hash', 'hash2']) await redis.ask('HSET', key, ...NAMES_AND_VALUES)
  expect(storedFields()).toHaveLength(2 * FIELD_COUNT)
  // Damage the root row of `hash`, and also one of its fields.
  damage('hash')
  damage(storedFields().find((key) => !key.includes('hash2')) ?? expect.fail('no such field is stored'))
  expect(await redis.ask('SET', 'hash', 'plain')).toBe('+OK\r\n')
  // Only the fields of hash2 remain.
  await expect.poll(() => storedFields().length).toBe(FIELD_COUNT)
  expect(await redis.ask('HGET', 'hash2', 'field 2')).toBe('$7\r\nvalue 2\r\n')
})

test('a damaged field fails the reads that need it, and the cleanup of its hash does not block other writes', async () => {
  const { redis, damage, store, server } = await start()
  await redis.ask('HSET', 'hash', ...NAMES_AND_VALUES)
  server.hosted(CHAIN)?.store.catchUp()
  damage(
    store.keysToDamage('item').find((key) => key.endsWith('field 0')) ??
      expect.fail('no such field is stored'),
  )
  expect(await redis.ask('HGETALL', 'hash')).toMatch(DAMAGED)
  expect(await redis.ask('HGET', 'hash', 'field 2')).toBe('$7\r\nvalue 2\r\n')
  expect(await redis.ask('DEL', 'hash')).toBe(':1\r\n')
  server.replicas.stepAll({ type: 'tick' }) // the background work removes the fields
  expect(await redis.ask('INCR', 'balance')).toBe(':1001\r\n')
})

// These protocols cannot repair a single row, so the whole replica is marked as damaged.
test.each([
  ['raft', 'GET'],
  ['raft', 'INCR'],
  ['abd', 'GET'],
  ['hermes', 'GET'],
] as const)(
  'a %s replica stops serving when %s finds a damaged row, and keeps its store',
  async (protocol, command) => {
    const { redis, damage, store, server } = await start(protocol)
    damage('balance')
    expect(await redis.ask(command, 'balance')).toMatch(/^-/)
    await expect.poll(() => server.status().replicas[0]?.serving).toBe(false)
    expect(await redis.ask('SET', 'other', '1')).toMatch(/^-/)
    expect(server.status().damage?.marks).toHaveLength(1)
    expect(store.keyCount).toBeGreaterThan(0)
  },
)
