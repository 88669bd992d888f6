/** Tests mirrors, and a watch's `caughtUp`, against a real server with two chains. */
import { once } from 'node:events'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import {
  type Client,
  connect,
  type Mirror,
  type MirrorChange,
  type MirrorOptions,
} from '../../client/index.ts'
import { type SoloServer, startSoloServer } from '../support/solo-server.ts'

let solo: SoloServer
let servers: string[]
let reader: Client
let writer: Client

beforeAll(async () => {
  solo = await startSoloServer({ chains: 2, native: { cluster: 'catenary', onProtocolError: () => {} } })
  servers = [`127.0.0.1:${solo.server.address?.port}`]
  reader = await connect({ servers })
  writer = await connect({ servers })
})

afterAll(async () => {
  await reader?.close()
  await writer?.close()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

async function mirrorOf<Value>(prefix: string, options?: MirrorOptions): Promise<Mirror<Value>> {
  const mirror = await reader.view<Value>(prefix).mirror(options)
  onTestFinished(() => mirror.close())
  return mirror
}

const fill = (prefix: string, count: number) =>
  Promise.all(Array.from({ length: count }, (_, n) => writer.put(`${prefix}${n}`, `${n}`)))

test('a mirror is complete when it resolves, and answers from memory, also for an absent key', async () => {
  await fill('many:', 3000)
  const mirror = await mirrorOf<number>('many:')
  expect(Array.from({ length: 3000 }, (_, n) => mirror.peek(`${n}`) === n)).not.toContain(false)
  const newHits = async () => {
    const { hits } = mirror.stats
    expect(await Promise.all([mirror.get('0'), mirror.get('absent')])).toEqual([0, null])
    return mirror.stats.hits - hits
  }
  await expect.poll(newHits).toBe(2) // a slow machine may need some tries
})

test('a mirror sees every write that was acknowledged before, whichever client has made it', async () => {
  const mirror = await mirrorOf<number>('fresh:')
  for (let n = 0; n < 100; n++) {
    await (n % 2 === 0 ? writer : reader).put(`fresh:${n % 3}`, `${n}`)
    expect(await mirror.get(`${n % 3}`)).toBe(n)
    expect(new Map(await mirror.entries()).get(`${n % 3}`)).toBe(n)
  }
  await writer.script("return redis.call('DEL', KEYS[1])", { keys: ['fresh:1'] })
  expect(await mirror.entries()).toEqual([
    ['0', 99],
    ['2', 98],
  ])
})

test('the values of a mirror are decoded once and frozen', async () => {
  await writer.view('frozen:').put('a', { list: [{ n: 1 }] })
  const mirror = await mirrorOf<{ list: object[] }>('frozen:')
  expect(mirror.peek('a')).toBe(mirror.peek('a'))
  expect(Object.isFrozen((await mirror.get('a'))?.list[0])).toBe(true)
})

test('the listeners of a mirror hear of each change, and of its end', async () => {
  const mirror = await mirrorOf('told:')
  const changes: MirrorChange<unknown>[] = []
  mirror.on('change', (change) => changes.push(change))
  await writer.put('told:é', '1')
  await writer.put('told:é', 'not JSON')
  await writer.delete('told:é')
  await expect
    .poll(() => changes)
    .toMatchObject([
      { key: 'é', value: 1, deleted: false, error: null },
      { key: 'é', value: null, deleted: false, error: { code: 'UNDECODABLE' } },
      { key: 'é', value: null, deleted: true, error: null },
    ])
  mirror.close()
  expect(await once(mirror, 'close')).toMatchObject([{ code: 'CLOSED' }])
  await expect(mirror.get('é')).rejects.toMatchObject({ code: 'CLOSED' })
  expect(() => mirror.peek('é')).toThrow('closed')
})

test('a collection answers WRONG_TYPE until a plain value replaces it', async () => {
  const mirror = await mirrorOf('mixed:')
  await writer.hash('mixed:h').set({ f: '1' })
  await expect(mirror.get('h')).rejects.toMatchObject({ code: 'WRONG_TYPE' })
  await expect(mirror.entries()).rejects.toMatchObject({ code: 'WRONG_TYPE' })
  await writer.put('mixed:h', '2')
  expect(await mirror.get('h')).toBe(2)
  expect(await mirror.entries()).toEqual([['h', 2]])
})

test('a key expires in the mirror as in the store', async () => {
  const mirror = await mirrorOf('brief:')
  await writer.put('brief:a', '1', { expiresInMs: 50 })
  await expect.poll(() => writer.get('brief:a')).toBeNull()
  expect(await mirror.get('a')).toBeNull()
  expect(await mirror.entries()).toEqual([])
  expect(mirror.peek('a')).toBeNull()
})

test('a mirror that does not fit into its limit ends with a clear error', async () => {
  const mirror = await mirrorOf('large:', { bytesMax: 10_000 })
  const closed = once(mirror, 'close')
  await fill('large:', 100)
  const error = { code: 'TOO_LARGE', message: expect.stringContaining('raise bytesMax') }
  expect(await closed).toMatchObject([error])
  await expect(mirror.get('0')).rejects.toMatchObject(error)
  await expect(mirrorOf('large:', { bytesMax: 10_000 })).rejects.toMatchObject(error)
})

test('bad arguments are refused', async () => {
  const mirror = await mirrorOf('')
  const calls = [
    mirrorOf('a', { bytesMax: 0 }),
    mirrorOf('a', { size: 1 } as MirrorOptions),
    mirror.get(''),
    mirror.get(7 as never),
    mirror.get('k', { consistency: 'eventual' } as never),
    mirror.get('k'.repeat(4097)),
    mirror.entries({ signal: AbortSignal.abort() }),
  ]
  const codes = await Promise.all(calls.map((call) => call.catch(({ code }) => code)))
  expect(codes).toEqual([...new Array(5).fill('BAD_ARGUMENT'), 'TOO_LARGE', 'ABORTED'])
})

test('closing the client closes its mirrors', async () => {
  const client = await connect({ servers })
  const mirror = await client.view('a').mirror()
  await client.close()
  await expect(mirror.entries()).rejects.toMatchObject({ code: 'CLOSED' })
  await expect(client.view('a').mirror()).rejects.toMatchObject({ code: 'CLOSED' })
})

test('a watch has caught up when its loop has handled the snapshot and all earlier writes', async () => {
  await fill('watched:', 3000)
  const watch = reader.watch('watched:', { snapshot: true })
  const copy = new Set<string>()
  const loop = (async () => {
    for await (const { key } of watch) copy.add(await Promise.resolve(key))
  })()
  await watch.caughtUp()
  expect(copy.size).toBe(3000)
  await Promise.all([writer.put('watched:later', ''), fill('elsewhere:', 10)])
  await watch.caughtUp()
  expect(copy.size).toBe(3001)
  watch.close()
  await loop
  await expect(watch.caughtUp()).rejects.toMatchObject({ code: 'CLOSED' })
})
