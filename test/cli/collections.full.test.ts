/** Tests how the commands print, export and import hashes and other collections. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { useCountedTime } from '../support/counted-time.ts'
import { type SoloServer, startSoloServer } from '../support/solo-server.ts'
import { catenary } from './run-catenary.ts'

useCountedTime()

let solo: SoloServer
let client: Client
let servers = ''

beforeAll(async () => {
  solo = await startSoloServer({ chains: 2, native: { cluster: 'catenary', onProtocolError: () => {} } })
  servers = `127.0.0.1:${solo.server.address?.port}`
  client = await connect({ servers: [servers] })
})

afterAll(async () => {
  await client?.close()
  await solo?.close()
})

const run = (args: string[], input = '') => catenary(args, { env: { CATENARY_SERVERS: servers }, input })

const LIST_ITEMS = Array.from({ length: 600 }, (_, i) => `${i % 7}`)
/** An export splits a hash of this size into three lines. */
const LARGE_FIELD_COUNT = 2500

async function storeKeysOfEveryType(): Promise<void> {
  const expiresAt = new Date(Date.now() + 3_600_000)
  await client.hash('x:small').set([
    ['name', 'ä'],
    ['__proto__', 'no'],
  ])
  await client.hash('x:bytes').set([[Buffer.from([0xff]), 'x']])
  await client.script("redis.call('ZADD', KEYS[1], 1.5, 'a', '-inf', 'b')", { keys: ['x:sorted'] })
  await client.script("redis.call('SADD', KEYS[1], 'a', 'b')", { keys: ['x:set'] })
  await client.script("redis.call('RPUSH', KEYS[1], unpack(ARGV))", { keys: ['x:list'], args: LIST_ITEMS })
  const names = Array.from({ length: LARGE_FIELD_COUNT }, (_, i) => `f${i}`)
  await client.hash('x:large').set(names.map((name) => [name, name]))
  await client.expire('x:large', { at: expiresAt })
  await client.put('x:plain', 'p')
}

test('export writes collections, and import restores them', async () => {
  await storeKeysOfEveryType()

  // There are seven keys. The large hash takes three lines.
  const exported = await run(['export', '-', '--prefix', 'x:'])
  expect(exported).toMatchObject({ status: 0, stderr: expect.stringContaining('exported 7 records') })
  const lines = exported.stdout.trim().split('\n')
  const records = lines.map((line) => JSON.parse(line))
  const recordOf = (key: string) => records.find((record) => record.key === key)
  expect(records.map(({ key }) => key)).toEqual([
    'x:bytes',
    'x:large',
    'x:large',
    'x:large',
    'x:list',
    'x:plain',
    'x:set',
    'x:small',
    'x:sorted',
  ])
  expect(recordOf('x:list')).toEqual({ key: 'x:list', type: 'list', values: LIST_ITEMS })
  // A field name that is not UTF-8 makes the export encode both names and values in base64.
  expect(lines[0]).toBe('{"key":"x:bytes","type":"hash","fieldsBase64":{"/w==":"eA=="}}')
  expect(recordOf('x:small')).toEqual({
    key: 'x:small',
    type: 'hash',
    fields: Object.fromEntries([
      ['name', 'ä'],
      ['__proto__', 'no'],
    ]),
  })
  expect(recordOf('x:set').members.toSorted()).toEqual(['a', 'b'])
  expect(recordOf('x:sorted').scores).toEqual({ a: '1.5', b: '-inf' })

  // The import must restore a deleted key, and replace keys that now have other types.
  await client.delete('x:large')
  await client.put('x:small', 'something else')
  await client.hash('x:plain').replace({ something: 'else' })
  expect(await run(['import', '-'], exported.stdout)).toMatchObject({ status: 0 })
  expect(await client.hash('x:large').size()).toBe(LARGE_FIELD_COUNT)
  expect((await run(['export', '-', '--prefix', 'x:'])).stdout).toBe(exported.stdout)
})

test('watch shows the changes of a hash, as text and as JSON', async () => {
  const asText = run(['watch', 'y:', '--from-seq', '1', '--limit', '5'])
  const asJson = run(['watch', 'y:', '--from-seq', '1', '--limit', '5', '--json'])
  await client.hash('y:h').set({ a: '1' })
  await client.expire('y:h', { inMs: 1_000_000 })
  await client.hash('y:h').delete('a') // this was the last field, so the key is deleted, too
  await client.hash('y:h').set({ b: '2' })

  // The first two columns, the chain and the seq, are left out.
  const changes = (await asText).stdout.split('\n').map((line) => line.split('\t').slice(2).join(' '))
  expect(changes).toEqual([
    'put-field y:h a 1',
    'expire y:h',
    'delete-field y:h a',
    'delete y:h',
    'put-field y:h b 2',
    '', // after the last line break
  ])

  const objects = (await asJson).stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line))
  expect(objects).toMatchObject([
    { key: 'y:h', type: 'hash', field: 'a', value: '1' },
    { key: 'y:h', type: 'hash', expiresAt: expect.any(String) },
    { key: 'y:h', type: 'hash', field: 'a', deleted: true },
    { key: 'y:h', deleted: true },
    { key: 'y:h', type: 'hash', field: 'b', value: '2' },
  ])
  expect(objects[1]).not.toHaveProperty('value')
})

test('scan and get say that a key holds a hash', async () => {
  await client.hash('shown:h').set({ a: '1' })
  expect((await run(['scan', '--prefix', 'shown:'])).stdout).toBe('shown:h\t(hash)\n')
  expect((await run(['get', 'shown:h'])).stderr).toContain('the key holds a hash')
})

test('import refuses the JSON of a scan, because it names a hash without its fields', async () => {
  await client.hash('scanned:h').set({ a: '1' })
  const scanned = await run(['scan', '--prefix', 'scanned:', '--json'])
  expect(JSON.parse(scanned.stdout)).toMatchObject({ key: 'scanned:h', type: 'hash' })
  expect(await run(['import', '-'], scanned.stdout)).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('a hash needs "fields", such as'),
  })
})

test('watch shows a member of a sorted set with its score', async () => {
  const watched = run(['watch', 'z:', '--from-seq', '1', '--limit', '1', '--json'])
  await client.script("redis.call('ZADD', KEYS[1], 2, 'a')", { keys: ['z:s'] })
  expect(JSON.parse((await watched).stdout)).toMatchObject({ type: 'zset', field: 'a', value: '2' })
})

test('import restores a sorted set with a long key, which the store repeats for each member', async () => {
  const key = 'long:'.repeat(800)
  // Each call adds 300 members. All 600 would be too large for one write.
  const add = "for i = ARGV[1], ARGV[1] + 299 do redis.call('ZADD', KEYS[1], i, i) end"
  for (const first of ['0', '300']) await client.script(add, { keys: [key], args: [first] })
  const { stdout } = await run(['export', '-', '--prefix', 'long:'])
  await client.delete(key)
  expect(await run(['import', '-'], stdout)).toMatchObject({ status: 0 })
  expect(await client.script("return redis.call('ZCARD', KEYS[1])", { keys: [key] })).toBe(600)
})

// `incr --expires-in` sends Redis commands, which the fake servers of the other commands' tests cannot run.
test('cas sets or keeps an expiry, and incr gives one only to a new key', async () => {
  const expiryOf = async (key: string) => (await client.get(key))?.expiresAt
  await client.put('lease', 'me')
  await run(['cas', 'lease', 'me', 'me', '--expires-in', '1h'])
  const expiry = await expiryOf('lease')
  expect(expiry).toBeInstanceOf(Date)
  expect((await run(['cas', 'lease', 'me', '1', '--keep-expiry'])).status).toBe(0)
  expect((await run(['incr', 'lease', '--expires-in', '2h'])).stdout).toBe('2\n')
  expect(await expiryOf('lease')).toEqual(expiry)
  await run(['incr', 'hits', '--expires-in', '1h'])
  expect(await expiryOf('hits')).toBeInstanceOf(Date)
})
