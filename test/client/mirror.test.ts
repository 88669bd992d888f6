/** Tests mirrors, and a watch's `caughtUp`, against a real server with two chains. */
import { once } from 'node:events'
import { afterAll, beforeAll, expect, expectTypeOf, onTestFinished, test, vi } from 'vitest'
import { ClientEngine } from '../../client/engine.ts'
import {
  type Client,
  connect,
  type Mirror,
  type MirrorChange,
  type MirrorOptions,
} from '../../client/index.ts'
import { KEY_BYTES_MAX } from '../../protocol/limits.ts'
import { type SoloServer, startSoloServer } from '../support/solo-server.ts'

const HOUR_MS = 3_600_000
const LONG_WAIT = { timeout: 60_000 }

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

/** Opens a mirror of the prefix on the client `reader`, until the end of the test. */
async function mirrorOf<Value>(prefix: string, options?: MirrorOptions): Promise<Mirror<Value>> {
  const mirror = await reader.view<Value>(prefix).mirror(options)
  onTestFinished(() => mirror.close())
  return mirror
}

/** Writes the keys `<prefix>0`, `<prefix>1` and so on. The value of each key is its number. */
const fill = (prefix: string, count: number) =>
  Promise.all(Array.from({ length: count }, (_, n) => writer.put(`${prefix}${n}`, `${n}`)))

test('the eleventh open mirror of a prefix causes one warning, and closed ones do not count', async () => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  for (let count = 0; count < 5; count++) (await mirrorOf('leaked:')).close()
  for (let count = 0; count < 10; count++) await mirrorOf('leaked:')
  expect(warn).not.toHaveBeenCalled()
  for (let count = 0; count < 2; count++) await mirrorOf('leaked:')
  expect(warn.mock.calls).toEqual([[expect.stringContaining('11 mirrors of this prefix'), 'CatenaryWarning']])
})

test('a mirror is complete when it resolves, and answers from memory, also for an absent key', async () => {
  await fill('many:', 3000)
  const mirror = await mirrorOf<number>('many:')
  const numbers = Array.from({ length: 3000 }, (_, n) => n)
  expect(numbers.map((n) => mirror.peek(`${n}`))).toEqual(numbers)
  // A hit is a read that the mirror answers from memory.
  const hitsOfTwoReads = async () => {
    const { hits } = mirror.stats
    expect(await Promise.all([mirror.get('0'), mirror.get('absent')])).toEqual([0, null])
    return mirror.stats.hits - hits
  }
  await expect.poll(hitsOfTwoReads).toBe(2) // a slow machine may need some tries
})

test('each key that is not UTF-8 is listed under a text of its own, which peek and get accept', async () => {
  // The second name is the UTF-8 of U+FFFD, to which a lossy decoder turns the last two.
  const names = ['\xc3\xa9\xff', '\xef\xbf\xbd', '\xfe', '\xff']
  const put = (name: string, n: number) => writer.put(Buffer.from(`bytes:${name}`, 'latin1'), `${n}`)
  await Promise.all(names.map(put))
  const mirror = await mirrorOf<number>('bytes:')
  const keys = mirror.keys()
  expect(keys[1]).toBe('\ufffd')
  expect(keys.map((key) => mirror.peek(key))).toEqual([0, 1, 2, 3])
  expect(await Promise.all(keys.map((key) => mirror.get(key)))).toEqual([0, 1, 2, 3])
  expect([...new Map(await mirror.entries()).values()]).toEqual([0, 1, 2, 3])
  const changed = once(mirror, 'change')
  await put('\xff', 4)
  expect(await changed).toMatchObject([{ key: keys[3], value: 4 }])
})

test('a mirror sees every write that was acknowledged before, whichever client has made it', async () => {
  const mirror = await mirrorOf<number>('fresh:')
  for (let n = 0; n < 100; n++) {
    await (n % 2 === 0 ? writer : reader).put(`fresh:${n % 3}`, `${n}`)
    expect(await mirror.get(`${n % 3}`)).toBe(n)
    expect(new Map(await mirror.entries()).get(`${n % 3}`)).toBe(n)
  }
  await writer.script("return redis.call('DEL', KEYS[1])", { keys: ['fresh:1'] })
  // The last writes were 99 to key 0, and 98 to key 2.
  expect(await mirror.entries()).toEqual([
    ['0', 99],
    ['2', 98],
  ])
})

test('the values of a mirror are decoded once and frozen', async () => {
  await writer.view('frozen:').put('a', { list: [{ n: 1 }] })
  const mirror = await mirrorOf<{ list: { n: number }[] }>('frozen:')
  expectTypeOf(mirror.peek('a')).toEqualTypeOf<{ readonly list: readonly { readonly n: number }[] } | null>()
  expect(mirror.peek('a')).toEqual({ list: [{ n: 1 }] })
  expect(mirror.peek('a')).toBe(mirror.peek('a'))
  expect(Object.isFrozen((await mirror.get('a'))?.list[0])).toBe(true)
})

test('a mirror emits an event for each change, and when it is closed', async () => {
  const mirror = await mirrorOf('events:')
  const changes: MirrorChange<unknown>[] = []
  mirror.on('change', (change) => changes.push(change))
  await writer.put('events:é', '1')
  await writer.put('events:é', 'not JSON')
  await writer.delete('events:é')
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

test('reading a collection fails with WRONG_TYPE until a plain value replaces it', async () => {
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

test('after sync, the mirror and a handler’s index have the whole last transaction', async () => {
  const mirror = await mirrorOf<number>('{pair}')
  const index = new Map<string, number | null>()
  // The first handler checks that the copy has both writes of the transaction, and that `sync` resolves
  // only after the second handler has updated the index.
  const checks: Promise<{ isCopyWhole: boolean; isIndexCurrent: boolean }>[] = []
  mirror.on('change', () => {
    const isCopyWhole = mirror.peek('a') === mirror.peek('b')
    checks.push(
      mirror.sync().then(() => ({ isCopyWhole, isIndexCurrent: index.get('b') === mirror.peek('b') })),
    )
  })
  mirror.on('change', ({ key, value }) => index.set(key, value))
  const transactionCount = 30
  for (let n = 0; n < transactionCount; n++) {
    await writer.transaction({ write: ['a', 'b'].map((key) => ({ key: `{pair}${key}`, value: `${n}` })) })
    await mirror.sync()
    expect({ a: mirror.peek('a'), b: mirror.peek('b') }).toEqual({ a: n, b: n })
    expect(Object.fromEntries(index)).toEqual({ a: n, b: n })
  }
  // Each transaction has caused two events, one for each key.
  expect(await Promise.all(checks)).toEqual(
    new Array(2 * transactionCount).fill({ isCopyWhole: true, isIndexCurrent: true }),
  )
})

test('a handler’s error is an uncaught exception, and disturbs neither sync nor other handlers', async () => {
  const uncaught: unknown[] = []
  process.setUncaughtExceptionCaptureCallback((error) => uncaught.push(error))
  onTestFinished(() => process.setUncaughtExceptionCaptureCallback(null))
  const mirror = await mirrorOf('throwing:')
  const heard: string[] = []
  mirror.once('change', () => {
    throw new Error('a bug')
  })
  mirror.on('change', ({ key }) => heard.push(key))
  await fill('throwing:', 2)
  await mirror.sync()
  expect(heard.sort()).toEqual(['0', '1'])
  await expect.poll(() => uncaught).toMatchObject([{ message: 'a bug' }])
})

test('sync and keys work although the prefix has an undecodable value and a collection', async () => {
  const mirror = await mirrorOf('bad:')
  await Promise.all([
    writer.put('bad:é', '1'),
    writer.put('bad:text', 'on'),
    writer.hash('bad:h').set({ f: '1' }),
  ])
  await mirror.sync()
  expect(mirror.keys()).toEqual(['h', 'text', 'é'])
  expect(mirror.peek('é')).toBe(1)
  expect(() => mirror.peek('text')).toThrow(expect.objectContaining({ code: 'UNDECODABLE' }))
})

test(
  'a mirror warns near its limit, reads from the servers beyond it, and reloads when the keys fit',
  LONG_WAIT,
  async () => {
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warn.mockRestore())
    await fill('large:', 2)
    const mirror = await mirrorOf('large:', { bytesMax: 10_000 })
    let keysAtLastReset = mirror.keys()
    mirror.on('reset', () => {
      keysAtLastReset = mirror.keys()
    })

    // This value brings the copy above 80 % of its limit.
    await writer.view('large:').put('big', 'x'.repeat(8000))
    await mirror.sync()
    expect(mirror.status).toMatchObject({ state: 'current', keys: 3, isNearLimit: true })
    expect(warn.mock.calls).toEqual([[expect.stringContaining('near the limit'), 'CatenaryWarning']])

    // Beyond the limit there is no copy, neither in this mirror nor in one that is opened now.
    await writer.view('large:').put('big', 'x'.repeat(10_000))
    const error = { code: 'TOO_LARGE', message: expect.stringContaining('raise bytesMax') }
    const lateMirror = await mirrorOf('large:', { bytesMax: 10_000 })
    for (const overLimit of [mirror, lateMirror]) {
      await expect(overLimit.sync({ ageMsMax: Infinity })).rejects.toMatchObject(error)
      expect(overLimit.status).toMatchObject({ state: 'no-copy', error, keys: 0 })
      expect(() => overLimit.peek('absent')).toThrow('raise bytesMax')
      expect(() => overLimit.keys()).toThrow('raise bytesMax')
      expect(await overLimit.get('1')).toBe(1)
    }

    // The keys fit again. The first `sync` that succeeds comes after the event `reset`.
    await writer.delete('large:0')
    await writer.delete('large:big')
    const keysAfterSync = await vi.waitFor(() => mirror.sync().then(() => keysAtLastReset), LONG_WAIT)
    expect(keysAfterSync).toEqual(['1'])
    await expect
      .poll(() => lateMirror.status, LONG_WAIT)
      .toMatchObject({ state: 'current', keys: 1, reason: null })
  },
)

test('in an outage, only a call with ageMsMax is answered from the old copy', LONG_WAIT, async () => {
  const client = await connect({ servers, timeoutMs: 10 * LONG_WAIT.timeout })
  onTestFinished(() => client.close())
  await writer.put('old:k', '1', { expiresInMs: HOUR_MS })
  const mirror = await client.view('old:').mirror()
  // The outage begins: the client sends nothing from now on.
  const outage = vi.spyOn(ClientEngine.prototype, 'send').mockImplementation(() => {})
  onTestFinished(() => void vi.restoreAllMocks())
  const states: string[] = []
  mirror.on('status', ({ state }) => states.push(state))

  // The first call after the mirror's delegation has expired counts as a miss, and detects the outage.
  const allowOld = { ageMsMax: HOUR_MS }
  const { misses } = mirror.stats
  await expect
    .poll(() => mirror.get('k', allowOld).then(() => mirror.stats.misses), LONG_WAIT)
    .toBeGreaterThan(misses)
  expect(states).toEqual(['cut-off'])
  expect(await mirror.get('k', allowOld)).toBe(1)
  expect(await mirror.entries(allowOld)).toEqual([['k', 1]])
  // The copy is older than 10 ms, and a call without `ageMsMax` never accepts an old copy.
  await expect(mirror.sync({ ageMsMax: 10 })).rejects.toBe(mirror.status.error)
  await expect(mirror.sync({ timeoutMs: 20 })).rejects.toMatchObject({ code: 'TIMEOUT' })

  // The machine is suspended for two hours, which only its wall clock shows. The copy is now too old.
  const { now } = Date
  const suspension = vi.spyOn(Date, 'now').mockImplementation(() => now() + 2 * HOUR_MS)
  await expect(mirror.sync(allowOld)).rejects.toMatchObject({ code: 'TIMEOUT' })
  expect(mirror.peek('k')).toBeNull() // by that clock, the key has expired
  expect(mirror.keys()).toEqual([])
  expect(await mirror.get('k', { ageMsMax: 3 * HOUR_MS })).toBeNull()
  expect(await mirror.entries({ ageMsMax: 3 * HOUR_MS })).toEqual([])
  expect(await mirror.entries({ start: 'a', limit: 1, ageMsMax: 3 * HOUR_MS })).toEqual([])
  expect(await mirror.atOrBefore('z', { ageMsMax: 3 * HOUR_MS })).toBeNull()
  expect([mirror.peekAtOrBefore('z'), mirror.peekEntries()]).toEqual([null, []])

  // In an outage, a mirror expires keys by its own clock only if no `sync` has ever succeeded. This one is
  // the first to succeed, so the key is visible again.
  await mirror.sync({ ageMsMax: 3 * HOUR_MS })
  expect(mirror.peek('k')).toBe(1)
  expect(mirror.keys()).toEqual(['k'])
  expect(await mirror.get('k', { ageMsMax: 3 * HOUR_MS })).toBeNull()

  suspension.mockRestore()
  expect(await mirror.entries(allowOld)).toEqual([['k', 1]])
  outage.mockRestore()
  await mirror.sync()
  expect(states).toEqual(['cut-off', 'current'])
})

test.each<[what: string, code: string, call: (mirror: Mirror<unknown>) => Promise<unknown>]>([
  ['a bytesMax of 0', 'BAD_ARGUMENT', () => mirrorOf('a', { bytesMax: 0 })],
  ['an unknown option of a mirror', 'BAD_ARGUMENT', () => mirrorOf('a', { size: 1 } as MirrorOptions)],
  ['a negative ageMsMax', 'BAD_ARGUMENT', (mirror) => mirror.sync({ ageMsMax: -1 })],
  ['an ageMsMax of NaN', 'BAD_ARGUMENT', (mirror) => mirror.get('k', { ageMsMax: Number.NaN })],
  ['a negative limit', 'BAD_ARGUMENT', (mirror) => mirror.entries({ limit: -1 })],
  ['a number as a bound', 'BAD_ARGUMENT', (mirror) => mirror.entries({ start: 5 as never })],
  ['a number to look up', 'BAD_ARGUMENT', (mirror) => mirror.atOrBefore(5 as never)],
  ['an empty key', 'BAD_ARGUMENT', (mirror) => mirror.get('')],
  ['a key that is a number', 'BAD_ARGUMENT', (mirror) => mirror.get(7 as never)],
  [
    'an unknown option of get',
    'BAD_ARGUMENT',
    (mirror) => mirror.get('k', { consistency: 'eventual' } as never),
  ],
  ['too long a key', 'TOO_LARGE', (mirror) => mirror.get('k'.repeat(KEY_BYTES_MAX + 1))],
  ['an aborted signal', 'ABORTED', (mirror) => mirror.entries({ signal: AbortSignal.abort() })],
])('%s is refused with %s', async (_, code, call) => {
  await expect(call(await mirrorOf(''))).rejects.toMatchObject({ code })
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
    // The loop's body is asynchronous, and `caughtUp` must wait for it.
    for await (const { key } of watch) copy.add(await Promise.resolve(key))
  })()
  await watch.caughtUp()
  expect(copy.size).toBe(3000)
  await Promise.all([writer.put('watched:later', ''), fill('elsewhere:', 10)])
  await watch.caughtUp()
  expect(copy.size).toBe(3000 + 1) // only `watched:later` is new
  watch.close()
  await loop
  await expect(watch.caughtUp()).rejects.toMatchObject({ code: 'CLOSED' })
})
