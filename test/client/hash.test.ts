/** Tests the hashes, scripts and watches of the client library, mostly against a real server. */
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { type CollectionKeyCommand, scanCollectionMembers } from '../../client/collection-commands.ts'
import { type Change, type Client, connect, StoreError, type Watch } from '../../client/index.ts'
import { TOMBSTONE_KEY_PREFIX } from '../../protocol/collections.ts'
import { type SoloServer, startSoloServer } from '../support/solo-server.ts'

let solo: SoloServer
let client: Client

beforeAll(async () => {
  solo = await startSoloServer({ chains: 2, native: { cluster: 'catenary', onProtocolError: () => {} } })
  client = await connect({ servers: [`127.0.0.1:${solo.server.address?.port}`] })
})

afterAll(async () => {
  await client?.close()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

const errorOf = (promise: Promise<unknown>): Promise<StoreError> =>
  promise.then(
    () => Promise.reject(new Error('it did not fail')),
    (error: StoreError) => error,
  )

describe('a hash', () => {
  test('sets and reads fields, and counts those that are new', async () => {
    const user = client.hash('user:1')
    const binaryField = Buffer.from([0xff, 0])
    expect(await user.get('name')).toBe(null)
    expect(await user.set('name', 'Ada')).toBe(1)
    expect(await user.set({ name: 'Ada L.', born: '1815' })).toBe(1)
    expect(await user.set(new Map([[binaryField, Buffer.from([0, 1])]]))).toBe(1)
    expect(String(await user.get('name'))).toBe('Ada L.')
    expect(await user.get(binaryField)).toEqual(Buffer.from([0, 1]))
    expect(await user.has('born')).toBe(true)
    expect(await user.has('died')).toBe(false)
    expect(await user.size()).toBe(3)
  })

  test('increments a field, beginning at 0', async () => {
    const user = client.hash('user:2')
    expect(await user.increment('visits', 5)).toBe(5)
    expect(await user.increment('visits', -7)).toBe(-2)
  })

  test('deletes fields, and counts those that existed', async () => {
    const user = client.hash('user:3')
    await user.set({ name: 'Ada L.', born: '1815', visits: '1' })
    await user.set(Buffer.from([0xff, 0]), 'binary name')
    expect(await user.delete(['visits', 'died', Buffer.from([0xff, 0])])).toBe(2)
    expect(Array.from(await user.getAll(), ([field, value]) => `${field}=${value}`).sort()).toEqual([
      'born=1815',
      'name=Ada L.',
    ])
    expect(await user.delete('name')).toBe(1)
  })

  test('is empty after its key is deleted', async () => {
    const user = client.hash('user:4')
    await user.set('name', 'Ada')
    await client.delete('user:4')
    expect(await user.size()).toBe(0)
    expect((await user.getAll()).size).toBe(0)
  })

  test('can replace a plain value or another hash', async () => {
    await client.put('other', 'plain', { expiresInMs: 100_000 })
    await client.hash('other').replace({ a: '1' })
    await client.hash('other').replace([['b', '2']])
    expect([...(await client.hash('other').getAll()).keys()]).toEqual(['b'])
  })

  test('returns all fields page by page, also large ones', async () => {
    const hash = client.hash('many')
    const names = Array.from({ length: 1000 }, (_, i) => `f${i}`)
    await hash.set(names.map((name) => [name, name]))
    const largeNames = Array.from({ length: 6 }, (_, i) => `large${i}`)
    for (const [i, name] of largeNames.entries()) await hash.set(name, Buffer.alloc(1024 * 1024, i))
    const seen: string[] = []
    for await (const { field } of hash.scan({ pageSize: 100 })) seen.push(field)
    expect(seen.sort()).toEqual([...names, ...largeNames].sort())
    await client.delete('many')
  })

  test('is refused as a whole if it is too large for one reply', async () => {
    const hash = client.hash('large')
    // Five values of 7 MiB exceed the 32 MiB of one reply.
    for (let i = 0; i < 5; i++) await hash.set(`f${i}`, Buffer.alloc(7 * 1024 * 1024))
    expect(await errorOf(hash.getAll())).toMatchObject({ code: 'TOO_LARGE', outcome: 'definite' })
    await client.delete('large')
  })

  test('cannot be read as a plain value, and the error names the right method', async () => {
    await client.hash('h').set('a', 'x')
    await client.put('p', 'plain')
    const error = await errorOf(client.get('h'))
    expect(error).toMatchObject({ code: 'WRONG_TYPE', message: expect.stringContaining('client.hash("h")') })
    expect(await errorOf(client.getMany(['p', 'h']))).toMatchObject({ code: 'WRONG_TYPE' })
    await client.script("redis.call('ZADD', KEYS[1], 1, 'a')", { keys: ['z'] })
    expect((await errorOf(client.get('z'))).message).toContain(`client.members("z", 'zset')`)
    expect(await errorOf(client.hash('p').get('a'))).toMatchObject({
      code: 'WRONG_TYPE',
      outcome: 'definite',
    })
  })

  test('refuses an increment of a field that is not a number, and a set without fields', async () => {
    await client.hash('h').set('a', 'x')
    expect(await errorOf(client.hash('h').increment('a'))).toMatchObject({ code: 'NOT_A_NUMBER' })
    expect(await errorOf(client.hash('h').set({}))).toMatchObject({ code: 'BAD_ARGUMENT' })
  })

  test('shows its type in a scan, and in the result of a refused put', async () => {
    await client.hash('h').set('a', 'x')
    await client.put('p', 'plain')
    const items: object[] = []
    for await (const { key, type, value } of client.scan()) items.push({ key, type, bytes: value.length })
    expect(items).toContainEqual({ key: 'h', type: 'hash', bytes: 0 })
    expect(items).toContainEqual({ key: 'p', type: 'string', bytes: 'plain'.length })
    expect(await client.put('h', 'x', { ifAbsent: true })).toMatchObject({ current: { type: 'hash' } })
  })
})

test('items of a list that are too large for one reply are read fewer at a time', async () => {
  const items = Array.from({ length: 20 }, (_, i) => Buffer.from(`item ${i}`))
  // This fake server answers `LRANGE from to`, but only three items fit into one reply.
  const read = async ([, from, to]: CollectionKeyCommand) => {
    const page = items.slice(Number(from), Number(to) + 1)
    if (page.length > 3) throw new StoreError('TOO_LARGE', 'too much')
    return page
  }
  const seen: string[] = []
  for await (const { value } of scanCollectionMembers({ read }, 'list', { pageSize: 10 }))
    seen.push(String(value))
  expect(seen).toEqual(items.map(String))
})

describe('a script', () => {
  test('returns plain values', async () => {
    const run = (source: string, ...args: string[]) => client.script(source, { keys: ['{s}1', '{s}2'], args })
    expect(await run('return redis.call("INCRBY", KEYS[2], ARGV[1])', '7')).toBe(7)
    expect(await run('return {1, "zwei", {KEYS[1]}, false}')).toEqual([1, 'zwei', ['{s}1'], null])
    expect(await run('return ARGV[1]', 'ä')).toBe('ä')
    expect(await run('return {map = {a = 1}}')).toEqual(new Map([['a', 1]]))
    expect(await run('return {double = 1.5}')).toBe(1.5)
    expect(await run('return redis.call("SET", KEYS[1], "x")')).toBe('OK')
  })

  test('that fails gives an indefinite SCRIPT_FAILED, and its earlier writes remain', async () => {
    const source = 'redis.call("SET", KEYS[1], "written"); error("no more")'
    const error = await errorOf(client.script(source, { keys: ['failed'] }))
    expect(error).toMatchObject({ code: 'SCRIPT_FAILED', outcome: 'indefinite' })
    expect(error.message).toContain('no more')
    expect((await client.get('failed'))?.text()).toBe('written')
  })

  test('that never ends is stopped, with a definite error because it has written nothing', async () => {
    const endless = await errorOf(client.script('while true do end', { keys: ['endless'] }))
    expect(endless).toMatchObject({ code: 'SCRIPT_FAILED', outcome: 'definite' })
  })

  test('may use undeclared keys only in the slot of its declared keys', async () => {
    const error = await errorOf(client.script('return redis.call("GET", "other")', { keys: ['own'] }))
    expect(error.message).toContain('do not hash to the same slot')
    expect(await client.script('return redis.call("INCR", "{own}n")', { keys: ['own'] })).toBe(1)
  })

  test('without keys runs, but cannot access data in a cluster of several chains', async () => {
    expect(await client.script('return 1')).toBe(1)
    const keyless = await errorOf(client.script('return redis.call("GET", "other")'))
    expect(keyless.message).toContain('only in a cluster of one chain')
  })

  test('with keys of several chains is refused', async () => {
    const keys = Array.from({ length: 50 }, (_, i) => `k${i}`)
    expect(await errorOf(client.script('return 1', { keys }))).toMatchObject({ code: 'CROSS_CHAIN' })
  })
})

describe('a watch', () => {
  /** Describes a change, and leaves out the parts that are null. */
  const describeChange = ({ key, field, deleted, type, value, expiresAt }: Change) =>
    [
      deleted ? 'delete' : 'put',
      key,
      ...(field === null ? [] : [`field=${field}`]),
      ...(value === null ? [] : [`type=${type}`, `value="${Buffer.from(value)}"`]),
      ...(expiresAt === null ? [] : ['expires']),
    ].join(' ')

  /** Reads whole pages until it has at least `count` changes, and describes them. */
  async function take(watch: Watch, count: number): Promise<string[]> {
    const changes: string[] = []
    while (changes.length < count) changes.push(...(await watch.nextPage()).map(describeChange))
    return changes
  }

  test('reports each changed field, and reports the deletion of a hash once', async () => {
    const hash = client.hash('{w}h')
    await hash.set('before', '1')
    const watch = client.watch('{w}')
    await watch.ready()
    await client.hash('other').set('a', '1') // this key is outside the watched prefix
    await hash.set({ a: '1', b: '2' })
    await client.expire('{w}h', { inMs: 100_000 })
    await hash.delete('a')
    await hash.replace({ c: '3' })
    await client.delete('{w}h')
    await hash.set('d', '4')
    await hash.delete('d')
    await hash.set('e', '5')
    await client.put('{w}h', 'plain')
    expect(await errorOf(hash.set('f', '6'))).toMatchObject({ code: 'WRONG_TYPE' })
    // The head removes the fields of deleted hashes in the background. The watch must not report that.
    await vi.waitFor(() => {
      for (const { chain } of solo.server.status().replicas) {
        const store = solo.server.hosted(chain)?.store
        expect(store?.scan({ prefix: TOMBSTONE_KEY_PREFIX, after: null, limit: 1 })).toEqual([])
      }
    }, 60_000)
    await client.put('{w}last', '') // an unwanted change would come before this one
    const expected = [
      'put {w}h field=a type=hash value="1"',
      'put {w}h field=b type=hash value="2"',
      'put {w}h type=hash value="" expires', // the key itself has changed, so there is no field
      'delete {w}h field=a',
      'delete {w}h', // `replace` first deletes the hash
      'put {w}h field=c type=hash value="3"',
      'delete {w}h',
      'put {w}h field=d type=hash value="4"',
      'delete {w}h field=d',
      'delete {w}h', // a hash is deleted with its last field
      'put {w}h field=e type=hash value="5"',
      'put {w}h type=string value="plain"',
      'put {w}last type=string value=""',
    ]
    expect(await take(watch, expected.length)).toEqual(expected)
    watch.close()
  })

  test('reports which members of a sorted set have changed, with their scores', async () => {
    const watch = client.watch('{z}')
    await watch.ready()
    const run = (...command: string[]) =>
      client.script('return redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2))', { keys: ['{z}'], args: command })
    await run('ZADD', '1', 'a', '-2.5', 'b')
    await run('ZINCRBY', '1', 'a')
    await run('ZREM', 'a')
    await run('DEL')
    expect(await take(watch, 5)).toEqual([
      'put {z} field=a type=zset value="1"',
      'put {z} field=b type=zset value="-2.5"',
      'put {z} field=a type=zset value="2"',
      'delete {z} field=a',
      'delete {z}',
    ])
    watch.close()
  })

  test('with a snapshot begins with all existing fields, and then reports their changes', async () => {
    const names = Array.from({ length: 700 }, (_, i) => `f${i}`) // several pages of fields
    await client.hash('{v}h').set(names.map((name) => [name, 'old']))
    await client.hash('{v}i').set('only', 'old')
    await client.put('{v}p', 'plain')
    const watch = client.watch('{v}', { snapshot: true })
    const expected = [
      ...names.map((name) => `put {v}h field=${name} type=hash value="old"`),
      'put {v}i field=only type=hash value="old"',
      'put {v}p type=string value="plain"',
    ]
    const snapshot = await take(watch, expected.length)
    expect(snapshot.toSorted()).toEqual(expected.toSorted())
    await client.hash('{v}h').set('f7', 'new')
    expect(await take(watch, 1)).toEqual(['put {v}h field=f7 type=hash value="new"'])
    watch.close()
  })
})

test('getMany, a transaction and a script take 1,500 keys', async () => {
  const keys = Array.from({ length: 1500 }, (_, i) => `{many}${i}`)
  await client.transaction({ write: keys.map((key) => ({ key, value: key })) })
  expect((await client.getMany(keys)).map((found) => found?.text())).toEqual(keys)
  expect(await client.script("return redis.call('DEL', unpack(KEYS))", { keys })).toBe(1500)
})
