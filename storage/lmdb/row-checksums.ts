/**
 * The checksums of a row. Every row in every sub-database begins with two CRC-32 values:
 *
 *     key checksum (4)   the index of the sub-database, and LMDB's key
 *     row checksum (4)   continues the key checksum over the payload
 *     payload
 *
 * The key has a checksum of its own, so that a row with a damaged value can still be trusted to be in the
 * right place. In a large row, the key checksum also covers the beginning of the payload, where an item has
 * its version and expiry time. So these can be checked without a pass over a large value.
 */
import { crc32 } from 'node:zlib'
import { FIRST_KEY_BYTE, type PhysicalKey } from './physical-keys.ts'

/** A row is *large* from `largeRowBytes` on. Then its key checksum covers `itemHeaderBytes` too. */
export const ROW_LAYOUT = { checksumBytes: 8, largeRowBytes: 4096, itemHeaderBytes: 16 } as const
export const PAYLOAD_OFFSET = ROW_LAYOUT.checksumBytes
const KEY_CHECKSUM_OFFSET = 0
const ROW_CHECKSUM_OFFSET = 4

export const isLargeRow = (row: Buffer): boolean => row.length >= ROW_LAYOUT.largeRowBytes

/** Returns the offset of the bytes that only the row checksum covers. */
const restOffset = (row: Buffer): number =>
  PAYLOAD_OFFSET + (isLargeRow(row) ? ROW_LAYOUT.itemHeaderBytes : 0)

/** Computes both checksums of a row from LMDB's own key. `database` is an index in `SUB_DATABASE_NAMES`. */
function computeChecksums(database: number, key: Uint8Array, row: Buffer): { ofKey: number; ofRow: number } {
  const restAt = restOffset(row)
  let ofKey = crc32(key, database)
  if (isLargeRow(row)) ofKey = crc32(row.subarray(PAYLOAD_OFFSET, restAt), ofKey)
  return { ofKey, ofRow: restAt === row.length ? ofKey : crc32(row.subarray(restAt), ofKey) }
}

/** Writes the checksums into the first bytes of `row`. */
export function sealRow(database: number, key: Uint8Array, row: Buffer): void {
  const { ofKey, ofRow } = computeChecksums(database, key, row)
  row.writeUInt32LE(ofKey, KEY_CHECKSUM_OFFSET)
  row.writeUInt32LE(ofRow, ROW_CHECKSUM_OFFSET)
}

/** Returns the first part of a row that fails its checksum, or null if the row is sound. */
export function findDamagedPart(database: number, key: Uint8Array, row: Buffer): 'key' | 'value' | null {
  if (row.length < PAYLOAD_OFFSET) return 'key'
  const { ofKey, ofRow } = computeChecksums(database, key, row)
  if (ofKey !== row.readUInt32LE(KEY_CHECKSUM_OFFSET)) return 'key'
  return ofRow === row.readUInt32LE(ROW_CHECKSUM_OFFSET) ? null : 'value'
}

/** Returns the checksum of a key alone, with which both checksums of its row begin. */
export function checksumOfKey(database: number, key: PhysicalKey): number {
  let state = nextState(~database, FIRST_KEY_BYTE)
  for (let i = 0; i < key.length; i++) state = nextState(state, key.charCodeAt(i))
  return ~state
}

/** Whether a row matches its key checksum. */
export const hasSoundKey = (database: number, key: PhysicalKey, row: Buffer): boolean =>
  row.length >= PAYLOAD_OFFSET &&
  crcOfRange(row, PAYLOAD_OFFSET, restOffset(row), checksumOfKey(database, key)) ===
    wordAt(row, KEY_CHECKSUM_OFFSET)

export const storedRowChecksum = (row: Buffer): number => wordAt(row, ROW_CHECKSUM_OFFSET)

/** Whether a row that has passed `hasSoundKey` matches its row checksum. */
export const hasSoundPayload = (row: Buffer): boolean =>
  crcOfRange(row, restOffset(row), row.length, wordAt(row, KEY_CHECKSUM_OFFSET)) === storedRowChecksum(row)

/** From about this length on, a call of zlib is faster than JavaScript. Most rows are shorter. */
const NATIVE_FROM_BYTES = 256

/** The eight tables of the method "slicing by 8", one after another. */
const TABLES = new Int32Array(8 * 256)
const tableAt = (index: number): number => TABLES[index] as number
const nextState = (state: number, byte: number): number => tableAt((state ^ byte) & 0xff) ^ (state >>> 8)
for (let i = 0; i < 256; i++) TABLES[i] = ~crc32(Uint8Array.of(i), 0xffffffff)
for (let i = 256; i < TABLES.length; i++) TABLES[i] = nextState(tableAt(i - 256), 0)

const wordAt = (bytes: Buffer, at: number): number =>
  (bytes[at] as number) |
  ((bytes[at + 1] as number) << 8) |
  ((bytes[at + 2] as number) << 16) |
  ((bytes[at + 3] as number) << 24)

let lastViewed: { readonly row: Buffer; readonly view: DataView } | null = null

/** Returns a view of a row. The view is cached, because LMDB returns nearly all rows in the same buffer. */
export function viewOfRow(row: Buffer): DataView {
  // The library overrides `length` for each row, but `byteLength` stays that of the whole buffer.
  if (lastViewed?.row !== row)
    lastViewed = { row, view: new DataView(row.buffer, row.byteOffset, row.byteLength) }
  return lastViewed.view
}

/** Returns what four bytes add to the state of a CRC, if `bytesAfter` more bytes follow in the same step. */
const sliceWord = (word: number, bytesAfter: 0 | 4): number =>
  (TABLES[256 * (bytesAfter + 3) + (word & 0xff)] as number) ^
  (TABLES[256 * (bytesAfter + 2) + ((word >>> 8) & 0xff)] as number) ^
  (TABLES[256 * (bytesAfter + 1) + ((word >>> 16) & 0xff)] as number) ^
  (TABLES[256 * bytesAfter + (word >>> 24)] as number)

/** Computes the same checksum as zlib's `crc32`, but as a signed number. `seed` is the CRC so far. */
function crcOfRange(bytes: Buffer, from: number, to: number, seed: number): number {
  if (to - from >= NATIVE_FROM_BYTES)
    return crc32(new Uint8Array(bytes.buffer, bytes.byteOffset + from, to - from), seed >>> 0) | 0
  const view = viewOfRow(bytes)
  let state = ~seed
  let at = from
  for (; at + 8 <= to; at += 8)
    state = sliceWord(state ^ view.getInt32(at, true), 4) ^ sliceWord(view.getInt32(at + 4, true), 0)
  for (; at < to; at++) state = nextState(state, bytes[at] as number)
  return ~state
}
