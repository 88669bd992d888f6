/** Tests keys that are too long for LMDB: their cost, and files in the old format 2. */
import { createHash } from 'node:crypto'
import fs from 'node:fs'
import os from 'node:os'
import { join } from 'node:path'
import * as lmdb from 'lmdb'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { emptyEntry } from '../../../protocol/entry.ts'
import { asEpoch, asKey, asMillis, asSeq } from '../../../protocol/ids.ts'
import { FormatError } from '../../../runtime/storage/format-error.ts'
import { type LmdbStore, openLmdbStore } from '../../../server/storage/lmdb-store.ts'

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

function write(store: LmdbStore, keys: readonly string[], value: Uint8Array | null): void {
  const writes = keys.map((key) => ({ key: asKey(key), value, expiresAtWallMs: asMillis(7) }))
  store.apply({ ...emptyEntry(asEpoch(1), asSeq(store.meta.applied.seq + 1)), writes })
}

/** Counts the rows that cursors read. It uses the library's list of open databases, which its types omit. */
function rowsReadBy(read: () => readonly { key: string }[], expected: readonly string[]): number {
  let rows = 0
  const databases: Map<string, lmdb.Database> = Reflect.get(lmdb, 'allDbs')
  const spies = Array.from(databases.values(), (database) => {
    const getRange = database.getRange.bind(database)
    return vi
      .spyOn(database, 'getRange')
      .mockImplementation((range) => getRange(range).filter(() => ++rows > 0))
  })
  const keys = read().map(({ key }) => key)
  for (const spy of spies) spy.mockRestore()
  expect(keys).toEqual(expected)
  return rows
}

const scan = (store: LmdbStore, prefix: string, after: string | null, limit: number) =>
  store.scan({ prefix: asKey(prefix), after: after === null ? null : asKey(after), limit })

describe.each([10, 2000, 4090])('1,000 keys that begin with the same %i bytes', (length) => {
  const prefix = 'k'.repeat(length)
  const keys = Array.from({ length: 1000 }, (_, i) => prefix + String(i).padStart(3, '0'))
  const middle = keys[500] as string

  test('cost a scan no more than the rows that it returns, and leave no row behind', async () => {
    const store = start()
    write(store, [...keys, 'a', 'z'], new Uint8Array(1))
    await store.flush()
    expect(rowsReadBy(() => scan(store, prefix, middle, 2), keys.slice(501, 503))).toBeLessThanOrEqual(5)
    expect(rowsReadBy(() => scan(store, 'b', null, 10), [])).toBeLessThanOrEqual(3)
    const from = { at: asMillis(7), key: asKey(middle) }
    expect(rowsReadBy(() => store.expired(asMillis(7), 2, from), keys.slice(500, 502))).toBeLessThanOrEqual(4)

    // Delete all long keys. A scan with another prefix must still read only a few rows, and not walk through
    // these deletions.
    write(store, keys, null)
    expect(rowsReadBy(() => scan(store, 'b', null, 10), [])).toBeLessThanOrEqual(3)
    await store.flush()
    expect(rowsReadBy(() => scan(store, '', null, 10), ['a', 'z'])).toBe(2)
    expect(rowsReadBy(() => store.expired(asMillis(7), 10), ['a', 'z'])).toBe(2)
  })
})

describe('a file of another format', () => {
  const keys = [1, 1932, 1933, 1939, 1940, 1941, 2000, 4095]
    .flatMap((length) => ['', '\0', 'x', 'y'].map((last) => 'k'.repeat(length) + last))
    .filter((key, i, all) => all.indexOf(key) === i)
    .concat(Array.from({ length: 1100 }, (_, i) => `${'m'.repeat(2000)}${i}`))
    .sort()

  /**
   * Writes the keys as release 0.2.0 did. Each has version 5, expires at 7, and has its last three bytes as
   * its value.
   */
  async function writeOldFile(format: number): Promise<void> {
    const root = lmdb.open({ path, noSubdir: false, pageSize: 4096, maxDbs: 4 })
    const [items, expiries, , state] = ['items', 'expiries', 'sessions', 'state'].map((name) =>
      root.openDB<Buffer, Buffer>({ name, keyEncoding: 'binary', encoding: 'binary' }),
    )
    const bytes = (text: string) => Buffer.from(text, 'latin1')
    const [stamp, time] = [Buffer.alloc(16), Buffer.alloc(8)]
    stamp.writeDoubleLE(5, 0)
    stamp.writeDoubleLE(7, 8)
    time.writeDoubleBE(7)
    root.transactionSync(() => {
      for (const key of keys) {
        const isLong = key.length > 1940
        const hash = createHash('sha256').update(key.slice(1940), 'latin1').digest().toString('latin1', 0, 16)
        const row = isLong ? key.slice(0, 1940) + hash : key
        const whole = isLong ? String.fromCharCode(key.length & 0xff, key.length >> 8) + key : ''
        items?.putSync(bytes(`\x01${row}`), Buffer.concat([stamp, bytes(whole + key.slice(-3))]))
        expiries?.putSync(bytes(`\x01${time.toString('latin1')}${row}`), bytes(isLong ? key : ''))
      }
      const applied = { epoch: 1, seq: 5 }
      const meta = { format, applied, memberEpoch: 1, receivingSnapshot: false, keyCount: keys.length }
      state?.putSync(bytes('\x01meta'), bytes(JSON.stringify(meta)))
    })
    await root.close()
  }

  test('2 is converted, with all values and expiries', async () => {
    await writeOldFile(2)
    await start().close()
    const store = start()
    expect([store.keyCount, store.meta.applied.seq]).toEqual([keys.length, 5])
    const items = keys.map((key) => ({
      key,
      value: Uint8Array.from(Buffer.from(key.slice(-3), 'latin1')),
      version: 5,
      expiresAtWallMs: 7,
    }))
    expect(scan(store, '', null, 1e6)).toEqual(items)
    expect(store.expired(asMillis(7), 1e6)).toEqual(keys.map((key) => ({ key, at: 7 })))
    write(store, keys, null)
    await store.flush()
    expect(rowsReadBy(() => [...scan(store, '', null, 10), ...store.expired(asMillis(7), 10)], [])).toBe(0)
  })

  test('that is unknown is refused, and left as it is', async () => {
    await writeOldFile(99)
    const before = fs.readFileSync(join(path, 'data.mdb'))
    expect(start).toThrow(FormatError)
    expect(fs.readFileSync(join(path, 'data.mdb')).equals(before)).toBe(true)
  })
})
