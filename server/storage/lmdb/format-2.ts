/**
 * Converts a store of format 2, which release 0.2.0 wrote. The formats differ only in keys of more than 1,940
 * bytes. Format 2 kept such a key under its first 1,940 bytes and a hash of the rest, and had the whole key
 * in the value. So a scan had to read and sort all keys with the same beginning.
 */
import type { RootDatabase } from 'lmdb'
import { type BinaryDatabase, OrderedTable, openBinary, type Row } from './ordered-table.ts'
import { isLong, ORDERED_NUMBER_BYTES, type PhysicalKey } from './physical-keys.ts'
import { DATABASES, PreparedWrites } from './prepared-writes.ts'
import { STAMP_BYTES } from './stored-items.ts'
import { writeChunks } from './writer-thread.ts'

/** The conversion holds this many rows in memory at a time. */
const ROWS_AT_ONCE = 1024

/**
 * Converts the file in one transaction, so that after a crash it is entirely in one format.
 *
 * @param putFormat - prepares the write that records the new format number.
 */
export function convertFormat2(root: RootDatabase, putFormat: (writes: PreparedWrites) => void): void {
  const databases = DATABASES.map((name) => root.openDB<Uint8Array, Buffer>({ name, keyEncoding: 'binary' }))
  const write = (prepare: (writes: PreparedWrites) => void) => {
    const writes = new PreparedWrites()
    prepare(writes)
    writeChunks(databases, writes.end())
  }
  const [items, expiries] = [openBinary(root, 'items'), openBinary(root, 'expiries')]
  root.transactionSync(() => {
    for (const [row, value] of longRows(items)) write((writes) => convertItem(row, value, writes))
    for (const [row, value] of longRows(expiries)) write((writes) => convertExpiry(row, value, writes))
    write(putFormat)
  })
}

/**
 * Yields the rows whose keys are longer than `SEGMENT_BYTES`, which must be converted. Meanwhile, the
 * conversion inserts helper rows of the new format (markers), whose keys are long too. Those are never
 * yielded, because they sort before the point that the scan has reached.
 */
function* longRows(database: BinaryDatabase): Generator<readonly [PhysicalKey, Buffer], void> {
  for (let start = ''; ; ) {
    const rows = [...database.getKeys({ start, limit: ROWS_AT_ONCE })]
    for (const row of rows.filter(isLong)) yield [row, database.getBinary(row) as Buffer]
    if (rows.length < ROWS_AT_ONCE) return
    start = `${rows.at(-1)}\0`
  }
}

/** Yields the items as the rows of the current format have them, but not in order. */
export function* itemsOfFormat2(root: RootDatabase): Generator<Row, void> {
  for (const { key, value } of openBinary(root, 'items').getRange({ start: '' }))
    yield isLong(key) ? longItem(value as Buffer) : { key, value: value as Buffer }
}

/** Decodes a long item. The old value holds version and expiry, the key's length, the key, and the value. */
function longItem(old: Buffer): Row {
  const keyAt = STAMP_BYTES + 2
  const valueAt = keyAt + old.readUInt16LE(STAMP_BYTES)
  const value = Buffer.concat([old.subarray(0, STAMP_BYTES), old.subarray(valueAt)])
  return { key: old.toString('latin1', keyAt, valueAt), value }
}

function convertItem(row: PhysicalKey, old: Buffer, writes: PreparedWrites): void {
  const { key, value } = longItem(old)
  writes.remove('items', row)
  OrderedTable.reserve('items', key, value.length, writes).set(value)
}

/**
 * Converts one long row of the expiry index. The old value is the whole key if the key was shortened, and is
 * empty otherwise.
 */
function convertExpiry(row: PhysicalKey, old: Buffer, writes: PreparedWrites): void {
  const whole = old.length === 0 ? row : row.slice(0, ORDERED_NUMBER_BYTES) + old.toString('latin1')
  writes.remove('expiries', row)
  OrderedTable.reserve('expiries', whole, 0, writes)
}
