/** Tests the cost of keys that are too long for LMDB, and that a file of another format is refused. */
import fs from 'node:fs'
import os from 'node:os'
import { join } from 'node:path'
import * as lmdb from 'lmdb'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { emptyEntry } from '../../protocol/entry.ts'
import { asEpoch, asKey, asMillis, asSeq } from '../../protocol/ids.ts'
import { FormatError } from '../../storage/files/format-error.ts'
import { type LmdbStore, openLmdbStore } from '../../storage/lmdb/lmdb-store.ts'

/** All keys expire at this time, so their order of expiry is the order of the keys. */
const EXPIRES_AT = asMillis(7)

let path: string
let opened: LmdbStore | null = null

beforeEach(() => {
  path = fs.mkdtempSync(join(os.tmpdir(), 'catenary-lmdb-'))
})

afterEach(async () => {
  await opened?.close()
  fs.rmSync(path, { recursive: true, force: true })
})

function start(): LmdbStore {
  opened = openLmdbStore({ path })
  return opened
}

/** Gives all these keys the same value. Null deletes them. */
function write(store: LmdbStore, keys: readonly string[], value: Uint8Array | null): void {
  const writes = keys.map((key) => ({ key: asKey(key), value, expiresAtWallMs: EXPIRES_AT }))
  store.apply({ ...emptyEntry(asEpoch(1), asSeq(store.meta.applied.seq + 1)), writes })
}

/**
 * Returns the keys that `read` finds, and the number of rows that cursors read meanwhile. It uses the
 * library's list of open databases, which its types omit.
 */
function traceRead(read: () => readonly { key: string }[]) {
  let rows = 0
  const databases: Map<string, lmdb.Database> = Reflect.get(lmdb, 'allDbs')
  const spies = Array.from(databases.values(), (database) => {
    const getRange = database.getRange.bind(database)
    return vi.spyOn(database, 'getRange').mockImplementation((range) =>
      getRange(range).filter(() => {
        rows++
        return true
      }),
    )
  })
  const keys = read().map(({ key }) => key)
  for (const spy of spies) spy.mockRestore()
  return { keys, rows }
}

const scan = (
  store: LmdbStore,
  { prefix, after, limit }: { prefix: string; after?: string; limit: number },
) => store.scan({ prefix: asKey(prefix), after: after === undefined ? null : asKey(after), limit })

// The store splits a long key into segments of 1,940 bytes. These keys have one, two and three segments.
// A read may look at a few rows that it does not return, but never at all 1,000.
describe.each([10, 2000, 4090])('1,000 keys that begin with the same %i bytes', (length) => {
  const prefix = 'k'.repeat(length)
  const keys = Array.from({ length: 1000 }, (_, i) => prefix + String(i).padStart(3, '0'))
  const middle = keys[500] as string

  /** Returns a store whose file has these keys, and the short keys `a` and `z`. */
  async function startWithKeys(): Promise<LmdbStore> {
    const store = start()
    write(store, [...keys, 'a', 'z'], new Uint8Array(1))
    await store.flush()
    return store
  }

  test('a scan from their middle reads at most three more rows than it returns', async () => {
    const store = await startWithKeys()
    const found = traceRead(() => scan(store, { prefix, after: middle, limit: 2 }))
    expect(found.keys).toEqual([keys[501], keys[502]])
    expect(found.rows).toBeLessThanOrEqual(found.keys.length + 3)
  })

  test('a search for expired keys from their middle reads at most two more rows than it returns', async () => {
    const store = await startWithKeys()
    const found = traceRead(() => store.expired(EXPIRES_AT, 2, { at: EXPIRES_AT, key: asKey(middle) }))
    expect(found.keys).toEqual([middle, keys[501]])
    expect(found.rows).toBeLessThanOrEqual(found.keys.length + 2)
  })

  test('a scan of another prefix reads at most three rows, also while their deletions are not flushed', async () => {
    const store = await startWithKeys()
    const expectCheapScan = () => {
      const found = traceRead(() => scan(store, { prefix: 'b', limit: 10 }))
      expect(found.keys).toEqual([])
      expect(found.rows).toBeLessThanOrEqual(3)
    }
    expectCheapScan()
    write(store, keys, null)
    expectCheapScan()
  })

  test('their deletion leaves no row behind', async () => {
    const store = await startWithKeys()
    write(store, keys, null)
    await store.flush()
    expect(traceRead(() => scan(store, { prefix: '', limit: 10 }))).toEqual({ keys: ['a', 'z'], rows: 2 })
    expect(traceRead(() => store.expired(EXPIRES_AT, 10))).toEqual({ keys: ['a', 'z'], rows: 2 })
  })
})

test.each([
  { age: 'older', format: 2 },
  { age: 'newer', format: 99 },
])('a file of the $age format $format is refused, and left as it is', async ({ format }) => {
  const root = lmdb.open({ path, noSubdir: false, pageSize: 4096, maxDbs: 4 })
  const state = root.openDB<Buffer, Buffer>({ name: 'state', keyEncoding: 'binary', encoding: 'binary' })
  // The row `meta` holds the format. In the file, a key is stored after the byte 1.
  state.putSync(Buffer.from('\x01meta'), Buffer.from(JSON.stringify({ format })))
  await root.close()
  const before = fs.readFileSync(join(path, 'data.mdb'))
  expect(start).toThrow(FormatError)
  expect(fs.readFileSync(join(path, 'data.mdb')).equals(before)).toBe(true)
})
