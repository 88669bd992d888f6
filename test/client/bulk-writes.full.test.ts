/** Tests `putMany`, `deletePrefix` and `view.replace` against a real server with two chains. */
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest'
import { type Client, connect, StoreError } from '../../client/index.ts'
import { type SoloServer, startSoloServer } from '../support/solo-server.ts'

let solo: SoloServer
let client: Client

beforeAll(async () => {
  solo = await startSoloServer({ chains: 2, native: { cluster: 'catenary', onProtocolError: () => {} } })
  client = await connect(`catenary://127.0.0.1:${solo.server.address?.port}`, { timeoutMs: 60_000 })
})

afterEach(() => void vi.restoreAllMocks())

afterAll(async () => {
  await client?.close()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

const rowsOf = (count: number, value: unknown = 1) =>
  Array.from({ length: count }, (_, i) => [String(i).padStart(5, '0'), value] as const)

const contentOf = (prefix: string) =>
  Array.fromAsync(client.view(prefix).scan({ pageSize: 4096 }), ({ key, value }) => [key, value])

/** Runs `interfere` just before the transaction with this number, counted from 1. */
function beforeTransaction(number: number, interfere: () => Promise<unknown>) {
  const transaction = client.transaction.bind(client)
  let count = 0
  return vi.spyOn(client, 'transaction').mockImplementation(async (...args) => {
    if (++count === number) await interfere()
    return transaction(...args)
  })
}

describe('putMany', () => {
  test('stores more rows than a client may have outstanding, and the last row of a key wins', async () => {
    const rows = [...rowsOf(20_000), ['00000', 2], ['19999', 2]] as const
    expect(await client.view('many:').putMany(rows)).toBe(20_002)
    expect(await contentOf('many:')).toEqual([...new Map(rows)])
    expect(await client.deletePrefix('many:')).toBe(20_000)
    expect(await contentOf('many:')).toEqual([])
  })

  test('reads no further than one batch ahead of the store', async () => {
    const value = Buffer.alloc(300_000)
    let readCount = 0
    let readWhileWaiting = 0
    async function* rows() {
      while (readCount < 20) yield { key: `paced:${readCount}`, value: value.fill(readCount++) }
    }
    beforeTransaction(1, async () => {
      await client.get('paced:0')
      readWhileWaiting = readCount
    })
    await client.putMany(rows(), { expiresInMs: 60_000 })
    expect(readWhileWaiting).toBe(3)
    const stored = await client.get('paced:1')
    expect([stored?.value[0], stored?.expiresAt]).toEqual([1, expect.any(Date)])
  })

  test('groups a batch again if its keys have moved', async () => {
    const chainOf = vi.spyOn(client, 'chainOf').mockReturnValue('c0')
    beforeTransaction(1, async () => chainOf.mockRestore())
    expect(await client.view('moved:').putMany(rowsOf(50))).toBe(50)
    expect(await contentOf('moved:')).toEqual(rowsOf(50))
  })

  test('does not call a failure definite if it has stored some rows', async () => {
    beforeTransaction(2, () => Promise.reject(new StoreError('DISK_FULL', 'full')))
    await expect(client.view('{part}:').putMany(rowsOf(5000))).rejects.toMatchObject({
      code: 'DISK_FULL',
      outcome: 'indefinite',
    })
  })

  test.each([[{ a: '1' }], [['ab']], [[['a']]], [[['a', 1]]], [[['', 'v']]]])('refuses %j', async (rows) => {
    await expect(client.putMany(rows as never)).rejects.toMatchObject({ code: 'BAD_ARGUMENT' })
  })
})

test('deletePrefix deletes keys of any bytes and types, and no others', async () => {
  const keys = ['tmp:a\tb', 'tmp:ä', Buffer.from('tmp:\xff', 'latin1'), 'tmp', 'tmp;']
  await client.putMany(keys.map((key) => [key, '1'] as const))
  await client.hash('tmp:hash').set({ a: '1' })
  await expect(client.deletePrefix('')).rejects.toThrow('empty')
  expect(await client.deletePrefix('tmp:')).toBe(4)
  expect(await Array.fromAsync(client.scan({ prefix: 'tmp' }), ({ key }) => key)).toEqual(['tmp', 'tmp;'])
})

describe('replace', () => {
  test('writes only the difference, in one step', async () => {
    const view = client.view('{diff}:')
    await view.putMany(Object.entries({ same: 1, changed: 1, gone: 1 }))
    await view.put('expiring', 1, { expiresInMs: 60_000 })
    await client.hash('{diff}:hash').set({ a: '1' })
    await client.put(Buffer.from('{diff}:\xff', 'latin1'), 'x')
    const same = await view.getEntry('same')
    const rows = Object.entries({ changed: 2, expiring: 1, hash: 1, new: 1, same: 1, ü: 1 })
    expect(await view.replace(rows)).toEqual({ written: 5, deleted: 2, unchanged: 1, atomic: true })
    expect(await contentOf('{diff}:')).toEqual(rows)
    expect(await view.getEntry('same')).toEqual(same)
    expect(new Set(await Array.fromAsync(view.scan(), ({ version }) => version)).size).toBe(2)
    expect(await view.replace(rows)).toEqual({ written: 0, deleted: 0, unchanged: 6, atomic: true })
  })

  test('is atomic up to 16,384 keys, and a mirror shows no mixture', async () => {
    const view = client.view<unknown>('{limit}:')
    await expect(view.replace(rowsOf(16_385), { atomic: true })).rejects.toMatchObject({ code: 'TOO_LARGE' })
    expect(await contentOf('{limit}:')).toEqual([])
    expect(await view.replace(rowsOf(16_385))).toMatchObject({ written: 16_385, atomic: false })
    await using mirror = await view.mirror()
    let isDone = false
    const replacing = view.replace([...rowsOf(16_384, 2), ['16384', 1]]).finally(() => {
      isDone = true
    })
    while (!isDone) {
      await mirror.sync()
      expect(mirror.peek('00000')).toBe(mirror.peek('16383'))
      await new Promise(setImmediate)
    }
    expect(await replacing).toMatchObject({ written: 16_384, atomic: true })
    expect(await mirror.get('16383')).toBe(2)
  })

  test('is not atomic beyond 8 MiB, or over several chains', async () => {
    const large = rowsOf(3, 'x'.repeat(3 * 1024 * 1024))
    await expect(client.view('{big}:').replace(large, { atomic: true })).rejects.toThrow('bytes differ')
    expect(await client.view('{big}:').replace(large)).toMatchObject({ written: 3, atomic: false })
    await expect(client.view('wide:').replace(rowsOf(50), { atomic: true })).rejects.toThrow('{tag}')
  })

  test('deletes nothing before all is written, and can be repeated', async () => {
    const view = client.view('again:')
    await view.put('old', 1)
    beforeTransaction(2, () => Promise.reject(new StoreError('OVERLOADED', 'busy')))
    await expect(view.replace(rowsOf(50))).rejects.toMatchObject({ outcome: 'indefinite' })
    expect(await view.get('old')).toBe(1)
    expect(await view.replace(rowsOf(50))).toMatchObject({ deleted: 1 })
    expect(await contentOf('again:')).toEqual(rowsOf(50))
  })

  test.each([
    [200, 180, undefined, true],
    [200, 179, undefined, false],
    [20, 10, undefined, true],
    [20, 9, undefined, false],
    [20, 0, 20, true],
    [20, 19, 0, false],
  ])('from %d to %d keys with deleteMax %s is allowed: %s', async (before, after, deleteMax, isAllowed) => {
    const view = client.view(`{cut}:${before}-${after}:`)
    await view.putMany(rowsOf(before))
    const replacing = view.replace(rowsOf(after, 2), deleteMax === undefined ? {} : { deleteMax })
    if (isAllowed) await replacing
    else await expect(replacing).rejects.toThrow('deleteMax')
    expect(await contentOf(view.prefix)).toEqual(isAllowed ? rowsOf(after, 2) : rowsOf(before))
  })

  test.each(['changed', 'gone', 'new'])(
    'stops if the key "%s" is written after it was compared',
    async (key) => {
      const view = client.view(`{race}:${key}:`)
      await view.putMany(Object.entries({ changed: 1, gone: 1 }))
      beforeTransaction(1, () => view.put(key, 'theirs'))
      await expect(view.replace(Object.entries({ changed: 2, new: 2 }))).rejects.toMatchObject({
        code: 'CONFLICT',
        outcome: 'definite',
        message: expect.stringContaining(`"${view.prefix}${key}"`),
      })
      expect(await contentOf(view.prefix)).toEqual(Object.entries({ changed: 1, gone: 1, [key]: 'theirs' }))
    },
  )

  test('stops if a field of a hash is written after it was compared', async () => {
    const hash = client.hash('{field}:h')
    await hash.set({ a: '1' })
    beforeTransaction(1, () => hash.set({ a: '2' }))
    await expect(client.view('{field}:').replace([])).rejects.toThrow('"{field}:h" has changed')
  })

  test('leaves a key that was created meanwhile', async () => {
    const view = client.view('{late}:')
    beforeTransaction(1, () => view.put('theirs', 1))
    await view.replace([['ours', 1]])
    expect(await contentOf('{late}:')).toEqual(Object.entries({ ours: 1, theirs: 1 }))
  })

  test('writes only under its lock, and does not delete it', async () => {
    const view = client.view('{locked}:')
    const lock = await client.lock('{locked}:lock')
    const options = { compare: [lock.condition] }
    expect(await view.replace([['a', 1]], options)).toMatchObject({ written: 1, deleted: 0 })
    await expect(client.view('untagged:').replace(rowsOf(50), options)).rejects.toThrow('one {tag}')
    expect(await contentOf('untagged:')).toEqual([])
    await lock.release()
    await expect(view.replace([['a', 2]], options)).rejects.toThrow('the condition on "{locked}:lock"')
    expect(await view.get('a')).toBe(1)
  })

  test('refuses bad arguments before it writes', async () => {
    const view = client.view('bad:')
    await expect(client.view('').replace([])).rejects.toThrow('the prefix is empty')
    await expect(view.replace([...rowsOf(2), ...rowsOf(1)])).rejects.toThrow(
      'two rows have the key "bad:00000"',
    )
    await expect(view.replace([...rowsOf(2), ['set', new Set()]])).rejects.toThrow('cannot be encoded')
    await expect(view.replace(rowsOf(2), { compare: undefined } as never)).rejects.toThrow(
      'compare is undefined',
    )
    expect(await contentOf('bad:')).toEqual([])
  })
})
