/** Tests `json()`, typed views and `update` against a real server. */
import { inspect } from 'node:util'
import * as msgpackr from 'msgpackr'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { eventually } from '../coordinator/process/ensemble.ts'
import { type SoloServer, startSoloServer } from '../support/solo-server.ts'

let solo: SoloServer
let client: Client
let cachingClient: Client

beforeAll(async () => {
  solo = await startSoloServer({ chains: 2, native: { cluster: 'catenary', onProtocolError: () => {} } })
  const url = `catenary://127.0.0.1:${solo.server.address?.port}`
  client = await connect(url, { timeoutMs: 60_000 })
  cachingClient = await connect(url, { timeoutMs: 60_000, cache: true })
})

afterAll(async () => {
  await client?.close()
  await cachingClient?.close()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

async function collect<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = []
  for await (const item of items) found.push(item)
  return found
}

const errorNamingKey = (code: string, key: string) => ({ code, message: expect.stringContaining(`"${key}"`) })

describe('values', () => {
  test('have json and toString wherever they appear', async () => {
    const text = '{"a":"é"}'
    await client.put('v:1', text)
    await client.hash('h').set('f', text)
    await using watch = client.watch('v:', { snapshot: true })
    const refusedPut = await client.put('v:1', '', { ifAbsent: true })
    const values = [
      await client.get('v:1'),
      ...(await client.getMany(['v:1'])),
      ...(await collect(client.scan({ prefix: 'v:' }))),
      ...(await watch.nextPage()),
      refusedPut.applied ? null : refusedPut.current,
      await client.getAndSet('v:1', null),
      await client.hash('h').get('f'),
      ...(await client.hash('h').getAll()).values(),
      ...(await collect(client.hash('h').scan())).map(({ value }) => value),
    ]
    expect(values).toHaveLength(9) // each line above gives one value
    for (const value of values) {
      expect(value?.json()).toEqual({ a: 'é' })
      expect(`${value}`).toEqual(text)
      expect(inspect(value)).toContain(text)
      expect(JSON.stringify(value)).toContain(JSON.stringify(text))
    }
    // `getAndSet` has deleted the key, and the change of a delete has no value.
    expect((await watch.next()).value?.json()).toBeNull()
  })

  test('that are not UTF-8 cannot be parsed as JSON, and print as base64', async () => {
    const bytes = Buffer.of(0x22, 0xff, 0x22) // an invalid byte between two quotation marks
    await client.put('binary', bytes)
    const value = await client.get('binary')
    expect(() => value?.json()).toThrow(expect.objectContaining({ code: 'UNDECODABLE' }))
    const base64 = bytes.toString('base64')
    expect(JSON.parse(JSON.stringify(value))).toEqual({ base64, version: value?.version })
  })
})

describe('a view', () => {
  test.each([
    ['json', 'json'],
    ['msgpackr', msgpackr],
  ] as const)('with %s stores and returns objects, under keys without the prefix', async (name, codec) => {
    // With `é`, the prefix has more bytes than characters.
    const view = client.view<{ n: number }>(`é${name}:`, { codec })
    await using watch = view.watch()
    await watch.ready()
    await view.put('a', { n: 1 })
    expect((await watch.next()).value).toMatchObject({ key: 'a', value: { n: 1 }, deleted: false })
    expect(await client.get(`é${name}:a`)).not.toBeNull()
    expect(await view.getMany(['b', 'a'])).toEqual([null, { n: 1 }])
    const entry = await view.getEntry('a')
    expect(await collect(view.scan())).toEqual([entry])
    expect(await view.put('a', { n: 2 }, { ifAbsent: true })).toEqual({ applied: false, current: entry })
    expect(await view.delete('a', { ifVersion: entry?.version ?? 0 })).toMatchObject({ applied: true })
    expect((await watch.next()).value).toMatchObject({ key: 'a', value: null, deleted: true })
  })

  test('resumes a scan after a key that is given without the prefix', async () => {
    const view = client.view<number>('paged:')
    await view.put('a', 1)
    await view.put('b', 2)
    expect(await collect(view.scan({ after: 'a' }))).toMatchObject([{ key: 'b', value: 2 }])
  })

  test('keeps values that are falsy', async () => {
    const view = client.view('falsy:')
    for (const value of [0, '', false]) {
      expect(await view.update('k', () => value)).toBe(value)
      expect([await view.get('k'), ...(await view.getMany(['k']))]).toEqual([value, value])
    }
  })

  test('names the key whose value it cannot decode or encode', async () => {
    const view = client.view('bad:')
    await client.put('bad:k', '{')
    const reads = [
      view.get('k'),
      collect(view.scan()),
      view.update('k', () => 1),
      collect(view.watch('', { snapshot: true })),
    ]
    await Promise.all(
      reads.map((read) => expect(read).rejects.toMatchObject(errorNamingKey('UNDECODABLE', 'bad:k'))),
    )
    const unstorableValues = [undefined, null, 1n, () => {}]
    for (const value of unstorableValues)
      await expect(view.put('k', value)).rejects.toMatchObject(errorNamingKey('BAD_ARGUMENT', 'bad:k'))
  })

  test.each([
    [{ denied: new Set(['bob']) }, '"denied" is an instance of Set'],
    [{ limits: [{ of: new Map([['a', 1]]) }] }, '"limits.0.of" is an instance of Map'],
    [{ most: Number.POSITIVE_INFINITY }, '"most" is Infinity'],
    [Number.NaN, 'it is NaN'],
    [{ list: [1, undefined] }, '"list.1" is undefined'],
    [{ at: new Date(Number.NaN) }, '"at" is an invalid Date'],
    [{ id: 1n }, '"id" is a bigint'],
    [{ pattern: /a/ }, '"pattern" is an instance of RegExp'],
    [{ bytes: Uint8Array.of(1) }, '"bytes" is an instance of Uint8Array'],
    [{ cause: Object.assign(new Error('x'), { code: 1 }) }, '"cause" is an instance of Error'],
  ])('refuses %o, which JSON would change', async (value, message) => {
    const view = client.view('lossy:')
    const refusal = { code: 'BAD_ARGUMENT', message: expect.stringContaining(message) }
    await expect(view.put('a', value)).rejects.toMatchObject(refusal)
    await expect(view.update('a', () => value)).rejects.toMatchObject(refusal)
    expect(await view.get('a')).toBeNull()
  })

  test('stores dates, instances with fields, and objects with an undefined field', async () => {
    class Point {
      x = 1
    }
    await client.view().put('usual', { at: new Date(0), point: new Point(), none: undefined, empty: {} })
    expect(String(await client.get('usual'))).toBe(
      '{"at":"1970-01-01T00:00:00.000Z","point":{"x":1},"empty":{}}',
    )
  })

  type Row = { id: number }
  test.each<[string, (row: Row) => unknown]>([
    ['9007199254740993', (row) => ({ ...row, visits: 1 })],
    ['-1152921504606846976', (row) => ({ moved: [row.id] })],
    ['9007199254740993', (row) => ({ id: row.id + 2 })],
    ['9007199254740993', (row) => ({ id: String(row.id) })],
    ['1234567890.123456789012', (row) => row],
    ['1e-400', (row) => row],
  ])('refuses an update that would round %s', async (id, updater) => {
    await client.put('wide', `{"id":${id}}`)
    await expect(client.view().update('wide', (row) => updater(row as Row))).rejects.toMatchObject({
      code: 'BAD_ARGUMENT',
      message: expect.stringContaining(`the field "id" is ${id}`),
    })
    expect(String(await client.get('wide'))).toBe(`{"id":${id}}`)
  })

  test('updates numbers that are only written differently, and may drop one that it cannot hold', async () => {
    await client.put('wide', '{"id":9007199254740993,"rest":[1.50,1E3,0.0,9007199254740992e0]}')
    await client.view().update('wide', (row) => ({ rest: (row as { rest: number[] }).rest.slice(0, 3) }))
    expect(String(await client.get('wide'))).toBe('{"rest":[1.5,1000,0]}')
    await client.put('wide', '[1.50,9007199254740992e0,"9007199254740993"]')
    await client.view().update('wide', (list) => list)
    expect(String(await client.get('wide'))).toBe('[1.5,9007199254740992,"9007199254740993"]')
  })

  test('names the key of a hash that its scan meets', async () => {
    await client.hash('mixed:hash').set('f', '1')
    await expect(collect(client.view('mixed:').scan())).rejects.toMatchObject(
      errorNamingKey('WRONG_TYPE', 'mixed:hash'),
    )
  })

  test('refuses "msgpack" as a codec name, and says how to import the codec', () => {
    expect(() => client.view('', Object({ codec: 'msgpack' }))).toThrow('import * as msgpackr')
  })

  test('gives each cached read an object of its own', async () => {
    const view = cachingClient.view<{ bytes: Uint8Array }>('own:', { codec: msgpackr })
    await view.put('k', { bytes: Uint8Array.of(1) })
    const { hits } = cachingClient.cacheStats
    await eventually('three reads have come from the cache', async () => {
      const value = await view.get('k')
      expect(value?.bytes[0]).toBe(1)
      value?.bytes.fill(2) // the next read must not see this change
      return cachingClient.cacheStats.hits >= hits + 3
    })
  })
})

describe('update', () => {
  test('creates, changes, keeps and deletes a key', async () => {
    const created = await client.update('u', (current) => `${current}`)
    expect(created?.text()).toBe('null') // the function gets null for an absent key
    expect(created?.toJSON()).toEqual((await client.get('u'))?.toJSON())
    const changed = await client.update('u', async (current) => `${current}!`)
    expect(changed?.text()).toBe('null!')
    expect((await client.update('u', () => undefined))?.version).toBe(changed?.version) // not written
    expect(await client.update('u', () => null)).toBeNull()
    expect(await client.get('u')).toBeNull()
  })

  test('loses no change when clients compete, also with a cache', async () => {
    const add = (adder: Client) => adder.view<number>().update('sum', (sum) => (sum ?? 0) + 1)
    const sums = await Promise.all(Array.from({ length: 30 }, () => [add(client), add(cachingClient)]).flat())
    expect(new Set(sums).size).toBe(sums.length)
    expect(await client.view().get('sum')).toBe(sums.length)
  })

  test('calls of one client do not conflict, and one that throws does not stop the others', async () => {
    let calls = 0
    const failure = new Error('mine')
    const failOnSecondCall = () => {
      calls++
      return calls === 2 ? Promise.reject(failure) : `${calls}`
    }
    const outcomes = await Promise.allSettled(
      Array.from({ length: 20 }, () => client.update('queue', failOnSecondCall)),
    )
    expect(calls).toBe(20) // a conflict would call the function again
    expect(outcomes.filter(({ status }) => status === 'rejected')).toEqual([
      { status: 'rejected', reason: failure },
    ])
  })

  test('notices that the key was deleted and written again with the same value', async () => {
    await client.put('again', 'same')
    let calls = 0
    await client.update('again', async () => {
      if (++calls === 1)
        await Promise.all([cachingClient.delete('again'), cachingClient.put('again', 'same')])
      return `call ${calls}`
    })
    expect(`${await client.get('again')}`).toBe('call 2')
  })

  test('keeps the expiry unless told otherwise', async () => {
    const expiresAt = new Date(Date.now() + 3_600_000)
    await client.put('expiring', '1', { expiresAt })
    expect((await client.update('expiring', () => '2'))?.expiresAt).toEqual(expiresAt)
    expect((await client.get('expiring'))?.expiresAt).toEqual(expiresAt)
    await client.update('expiring', () => '3', { keepExpiry: false })
    expect((await client.get('expiring'))?.expiresAt).toBeNull()
    await client.update('expiring', () => '4', { expiresInMs: 3_600_000 })
    expect((await client.get('expiring'))?.expiresAt).not.toBeNull()
  })

  test('ends at its deadline or its abort while the function hangs', async () => {
    const hang = () => new Promise<never>(() => {})
    const timedOut = client.update('hangs', hang, { timeoutMs: 200 })
    await expect(timedOut).rejects.toMatchObject({ code: 'TIMEOUT' })
    const controller = new AbortController()
    const abortAndHang = () => new Promise<never>(() => controller.abort())
    const aborted = client.update('hangs', abortAndHang, { signal: controller.signal })
    await expect(aborted).rejects.toMatchObject({ code: 'ABORTED', outcome: 'definite' })
  })

  test('of a view refuses a function that modifies the value and returns nothing', async () => {
    const view = client.view<number[]>('forgot:')
    await view.put('k', [])
    await expect(view.update('k', (list) => void list?.push(1))).rejects.toThrow('not returned it')
    expect(await view.update('k', () => undefined)).toEqual([])
  })
})
