// The bytes of a log segment: one header, then records, then zeros that were written in advance.
//
// - header: magic(8) version(u32) salt(u32) firstPosition(f64) ownerBytes(u16) owner crc(u32)
// - record: isSyncMark(1 bit) length(31 bits), the same four bytes ^ salt(u32), crc(u32) type(u8)
//   payload(length)
//
// A *sync mark* is a record of the log itself, and has no position. Its payload is a position (f64) up to
// which the log had been synced before the mark was written. The first write after each sync begins with one.
// So a replay can tell damage (the loss of synced records) from a torn write (see replay.ts).
//
// Numbers are little-endian. The salt is random for each log and is part of every checksum, so a payload that
// contains log bytes (a client may store anything) is never mistaken for a record. The length has a check of
// its own, so that a scan for the next valid record costs a comparison for each byte, not a checksum.
import { type Crc32, crc32 } from '../files/crc32.ts'
import { FormatError } from '../files/format-error.ts'
import { WalCorruptError, WalForeignError } from './errors.ts'

const MAGIC = new TextEncoder().encode('CATENWAL')
/**
 * The format of a segment. Raise it whenever an older release would misread a new record, even if only the
 * payload has changed.
 */
const FORMAT_VERSION = 5
/** The offsets of the fields in a segment's header. */
const HEADER_OFFSETS = { version: 8, salt: 12, firstPosition: 16, ownerBytes: 24 } as const
const FIXED_HEADER_BYTES = 26
const CRC_BYTES = 4
const OWNER_BYTES_MAX = 512

const LENGTH_CHECK_OFFSET = 4
const RECORD_CRC_OFFSET = 8
export const RECORD_TYPE_OFFSET = 12
export const RECORD_HEADER_BYTES = 13
/** A record that claims a longer payload is corrupt. */
export const RECORD_PAYLOAD_BYTES_MAX = 512 * 1024 * 1024

/** The payload of a sync mark is one f64. */
export const SYNC_MARK_BYTES = RECORD_HEADER_BYTES + 8

const SYNC_MARK_BIT = 0x8000_0000
const LENGTH_MASK = 0x7fff_ffff

interface SegmentHeader {
  readonly owner: string
  readonly salt: number
  /** Position of the segment's first record. */
  readonly firstPosition: number
}

/** How the records of one log are checked. */
export interface RecordChecksum {
  readonly salt: number
  readonly crc32: Crc32
}

export const viewOf = (bytes: Uint8Array) => new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)

export function encodeSegmentHeader(header: SegmentHeader): Uint8Array {
  const owner = new TextEncoder().encode(header.owner)
  if (owner.length > OWNER_BYTES_MAX)
    throw new RangeError(`the owner of a log has at most ${OWNER_BYTES_MAX} bytes`)
  const end = FIXED_HEADER_BYTES + owner.length
  const bytes = new Uint8Array(end + CRC_BYTES)
  const view = viewOf(bytes)
  bytes.set(MAGIC)
  view.setUint32(HEADER_OFFSETS.version, FORMAT_VERSION, true)
  view.setUint32(HEADER_OFFSETS.salt, header.salt, true)
  view.setFloat64(HEADER_OFFSETS.firstPosition, header.firstPosition, true)
  view.setUint16(HEADER_OFFSETS.ownerBytes, owner.length, true)
  bytes.set(owner, FIXED_HEADER_BYTES)
  view.setUint32(end, crc32(bytes.subarray(0, end)), true)
  return bytes
}

/**
 * Reads and checks the header of a segment (one file of the log). A crash cannot leave a half-written header,
 * because the file gets its final name only when the header is durable.
 *
 * @param oldestVersion - the oldest format whose records the caller can read.
 */
export function decodeSegmentHeader(
  file: string,
  bytes: Uint8Array,
  owner: string,
  oldestVersion = FORMAT_VERSION,
): { header: SegmentHeader; headerBytes: number; version: number } {
  if (bytes.length < FIXED_HEADER_BYTES + CRC_BYTES)
    throw new WalCorruptError(file, 0, 'the header is incomplete')
  const view = viewOf(bytes)
  const end = FIXED_HEADER_BYTES + view.getUint16(HEADER_OFFSETS.ownerBytes, true)
  if (bytes.length < end + CRC_BYTES) throw new WalCorruptError(file, 0, 'the header is incomplete')
  if (MAGIC.some((byte, i) => bytes[i] !== byte) || crc32(bytes.subarray(0, end)) !== readUint32(bytes, end))
    throw new WalCorruptError(file, 0, 'the checksum of the header does not match')
  const version = readUint32(bytes, HEADER_OFFSETS.version)
  if (version < oldestVersion || version > FORMAT_VERSION)
    throw new FormatError(`log segment ${file}`, version, FORMAT_VERSION)
  const header = {
    owner: new TextDecoder().decode(bytes.subarray(FIXED_HEADER_BYTES, end)),
    salt: readUint32(bytes, HEADER_OFFSETS.salt),
    firstPosition: view.getFloat64(HEADER_OFFSETS.firstPosition, true),
  }
  if (header.owner !== owner)
    throw new WalForeignError(file, `it belongs to "${header.owner}", not to "${owner}"`)
  return { header, headerBytes: end + CRC_BYTES, version }
}

/**
 * Writes one record at `offset` and returns the offset after it. The caller has made room.
 * @param record.prefix - is written before `record.payload`. A reader gets both as one payload.
 */
export function encodeRecord(
  target: Uint8Array,
  offset: number,
  record: { type: number; prefix: Uint8Array; payload: Uint8Array },
  { salt, crc32 }: RecordChecksum,
): number {
  const { type, prefix, payload } = record
  const length = prefix.length + payload.length
  const end = offset + RECORD_HEADER_BYTES + length
  encodeLength(target, offset, length, salt)
  target[offset + RECORD_TYPE_OFFSET] = type
  target.set(prefix, offset + RECORD_HEADER_BYTES)
  target.set(payload, offset + RECORD_HEADER_BYTES + prefix.length)
  writeUint32(
    target,
    offset + RECORD_CRC_OFFSET,
    crc32(target.subarray(offset + RECORD_TYPE_OFFSET, end), salt),
  )
  return end
}

function encodeLength(target: Uint8Array, offset: number, lengthField: number, salt: number): void {
  writeUint32(target, offset, lengthField)
  writeUint32(target, offset + LENGTH_CHECK_OFFSET, lengthField ^ salt)
}

/** Fills `target`, which has `SYNC_MARK_BYTES`, with a mark that says how far the log is synced. */
export function encodeSyncMark(
  target: Uint8Array,
  syncedPosition: number,
  { salt, crc32 }: RecordChecksum,
): void {
  encodeLength(target, 0, SYNC_MARK_BIT + SYNC_MARK_BYTES - RECORD_HEADER_BYTES, salt)
  target[RECORD_TYPE_OFFSET] = 0
  viewOf(target).setFloat64(RECORD_HEADER_BYTES, syncedPosition, true)
  writeUint32(target, RECORD_CRC_OFFSET, crc32(target.subarray(RECORD_TYPE_OFFSET), salt))
}

/** Whether the valid record at `offset` is a sync mark. */
export const isSyncMark = (bytes: Uint8Array, offset: number): boolean =>
  readUint32(bytes, offset) >= SYNC_MARK_BIT

export const syncedPositionOfMark = (bytes: Uint8Array, offset: number): number =>
  viewOf(bytes).getFloat64(offset + RECORD_HEADER_BYTES, true)

export const NO_VALID_RECORD = -1

/** Returns the offset after the record at `offset`, or `NO_VALID_RECORD` if none begins there. */
export function findValidRecordEnd(
  bytes: Uint8Array,
  offset: number,
  { salt, crc32 }: RecordChecksum,
): number {
  if (offset + RECORD_HEADER_BYTES > bytes.length) return NO_VALID_RECORD
  const lengthField = readUint32(bytes, offset)
  if ((lengthField ^ salt) >>> 0 !== readUint32(bytes, offset + LENGTH_CHECK_OFFSET)) return NO_VALID_RECORD
  const length = lengthField & LENGTH_MASK
  const end = offset + RECORD_HEADER_BYTES + length
  if (length > RECORD_PAYLOAD_BYTES_MAX || end > bytes.length) return NO_VALID_RECORD
  const checksum = crc32(bytes.subarray(offset + RECORD_TYPE_OFFSET, end), salt)
  return checksum === readUint32(bytes, offset + RECORD_CRC_OFFSET) ? end : NO_VALID_RECORD
}

/** Returns the size that the record at `offset` claims, or the size of a header if its length is invalid. */
export function claimedRecordBytes(bytes: Uint8Array, offset: number, salt: number): number {
  const lengthField = readUint32(bytes, offset)
  const isValid = (lengthField ^ salt) >>> 0 === readUint32(bytes, offset + LENGTH_CHECK_OFFSET)
  return RECORD_HEADER_BYTES + (isValid ? Math.min(lengthField & LENGTH_MASK, RECORD_PAYLOAD_BYTES_MAX) : 0)
}

// These helpers avoid allocating a `DataView` for each record.

function readUint32(bytes: Uint8Array, offset: number): number {
  let value = 0
  for (let i = 0; i < 4; i++) value |= (bytes[offset + i] ?? 0) << (8 * i)
  return value >>> 0
}

function writeUint32(target: Uint8Array, offset: number, value: number): void {
  for (let i = 0; i < 4; i++) target[offset + i] = value >>> (8 * i)
}
