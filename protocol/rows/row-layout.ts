/**
 * The layout of a row, in a store's file and in a run. Every row begins with two CRC-32 values:
 *
 *     key checksum (4)   the index of the file's sub-database, a constant byte, and the key
 *     row checksum (4)   continues the key checksum over the payload
 *     payload            of an item: version (8), expiry time (8), value
 *
 * The key has a checksum of its own, so that a row with a damaged value can still be trusted to be in the
 * right place. In a large row, the key checksum also covers the beginning of the payload, where an item has
 * its version and expiry time. So these can be checked without a pass over a large value.
 */
import { crcOfRange } from './crc32.ts'

/** The offsets of the fields in a row. All numbers are little-endian. */
export const ROW_CHECKSUM_OFFSET = 4
export const PAYLOAD_OFFSET = 8
export const VERSION_OFFSET = PAYLOAD_OFFSET
export const EXPIRY_OFFSET = 16
export const VALUE_OFFSET = 24
/** A row is *large* from this size on. */
export const LARGE_ROW_BYTES = 4096
/** The byte before every key. It makes the empty key legal in LMDB. */
export const FIRST_KEY_BYTE = 1
/** The index of the sub-database that has the items. */
export const ITEMS_DATABASE = 0

/** Returns the offset of the bytes that only the row checksum covers. */
export const restOffset = (rowBytes: number): number =>
  rowBytes >= LARGE_ROW_BYTES ? VALUE_OFFSET : PAYLOAD_OFFSET

// In the following functions, the row is the range from `at` to `end`. `keyCrc` is the CRC up to the key's end.

/** Returns the key checksum that a row should have. */
export const keyChecksum = (view: DataView, at: number, end: number, keyCrc: number): number =>
  crcOfRange(view, at + PAYLOAD_OFFSET, at + restOffset(end - at), keyCrc)

/** Returns the row checksum that a row should have, if its key checksum is right. */
const rowChecksum = (view: DataView, at: number, end: number): number =>
  crcOfRange(view, at + restOffset(end - at), end, view.getInt32(at, true))

/** Writes both checksums of a row. */
export function sealRowAt(view: DataView, at: number, end: number, keyCrc: number): void {
  view.setInt32(at, keyChecksum(view, at, end, keyCrc), true)
  view.setInt32(at + ROW_CHECKSUM_OFFSET, rowChecksum(view, at, end), true)
}

export const hasSoundKeyAt = (view: DataView, at: number, end: number, keyCrc: number): boolean =>
  end - at >= PAYLOAD_OFFSET && keyChecksum(view, at, end, keyCrc) === view.getInt32(at, true)

/** Whether a row that has passed `hasSoundKeyAt` matches its row checksum. */
export const hasSoundPayloadAt = (view: DataView, at: number, end: number): boolean =>
  rowChecksum(view, at, end) === view.getInt32(at + ROW_CHECKSUM_OFFSET, true)
