// The bytes of a log segment: one header, then records, then zeros that were written in advance.
//
// - header: magic(8) version(u32) salt(u32) firstPosition(f64) ownerBytes(u16) owner crc(u32)
// - record: isSyncMark(1 bit) length(31 bits), the same four bytes ^ salt(u32), crc(u32) type(u8)
//   payload(length)
//
// A *sync mark* is a record of the log itself, and has no position. Its payload is a position (f64) up to
// which the log had been synced before the mark was written. The first write after each sync begins with one.
// So a replay can tell lost records that were synced, which is damage, from a torn write (see replay.ts).
//
// Numbers are little-endian. The salt is random for each log and is part of every checksum, so a payload that
// contains log bytes (a client may store anything) is never mistaken for a record. The length has a check of
// its own, so that a scan for the next valid record costs a comparison for each byte, not a checksum.
import { crc32 } from 'node:zlib'
import { FormatError } from '../format-error.ts'
import { WalCorruptError, WalForeignError } from './errors.ts'

const MAGIC = Buffer.from('CATENWAL', 'latin1')
/**
 * The format of a segment. Raise it whenever an older release would misread a new record, even if only the
 * payload has changed.
 */
const FORMAT_VERSION = 5
const FIXED_HEADER_BYTES = 26
const OWNER_BYTES_MAX = 512

export const RECORD_HEADER_BYTES = 13
/** A record that claims a longer payload is corrupt. */
export const RECORD_PAYLOAD_BYTES_MAX = 512 * 1024 * 1024

export const SYNC_MARK_BYTES = RECORD_HEADER_BYTES + 8

const SYNC_MARK_BIT = 0x8000_0000
const LENGTH = 0x7fff_ffff

interface SegmentHeader {
  readonly owner: string
  readonly salt: number
  /** Position of the segment's first record. */
  readonly firstPosition: number
}

export function encodeSegmentHeader(header: SegmentHeader): Buffer {
  const owner = Buffer.from(header.owner, 'utf8')
  if (owner.length > OWNER_BYTES_MAX)
    throw new RangeError(`the owner of a log has at most ${OWNER_BYTES_MAX} bytes`)
  const bytes = Buffer.alloc(FIXED_HEADER_BYTES + owner.length + 4)
  MAGIC.copy(bytes, 0)
  bytes.writeUInt32LE(FORMAT_VERSION, 8)
  bytes.writeUInt32LE(header.salt, 12)
  bytes.writeDoubleLE(header.firstPosition, 16)
  bytes.writeUInt16LE(owner.length, 24)
  owner.copy(bytes, FIXED_HEADER_BYTES)
  const end = FIXED_HEADER_BYTES + owner.length
  bytes.writeUInt32LE(crc32(bytes.subarray(0, end)), end)
  return bytes
}

/**
 * Reads and checks the header of a segment (one file of the log). A crash cannot leave a half-written header,
 * because the file gets its final name only when the header is durable.
 */
export function decodeSegmentHeader(
  file: string,
  bytes: Buffer,
  owner: string,
): { header: SegmentHeader; headerBytes: number } {
  if (bytes.length < FIXED_HEADER_BYTES + 4) throw new WalCorruptError(file, 0, 'the header is incomplete')
  const end = FIXED_HEADER_BYTES + bytes.readUInt16LE(24)
  if (bytes.length < end + 4) throw new WalCorruptError(file, 0, 'the header is incomplete')
  if (!bytes.subarray(0, 8).equals(MAGIC) || crc32(bytes.subarray(0, end)) !== bytes.readUInt32LE(end))
    throw new WalCorruptError(file, 0, 'the checksum of the header does not match')
  const version = bytes.readUInt32LE(8)
  if (version !== FORMAT_VERSION) throw new FormatError(`log segment ${file}`, version, FORMAT_VERSION)
  const header = {
    owner: bytes.toString('utf8', FIXED_HEADER_BYTES, end),
    salt: bytes.readUInt32LE(12),
    firstPosition: bytes.readDoubleLE(16),
  }
  if (header.owner !== owner)
    throw new WalForeignError(file, `it belongs to "${header.owner}", not to "${owner}"`)
  return { header, headerBytes: end + 4 }
}

/** Writes one record at `offset` and returns the offset after it. The caller has made room. */
export function encodeRecord(
  target: Buffer,
  offset: number,
  record: { type: number; prefix: Uint8Array; payload: Uint8Array },
  salt: number,
): number {
  const { type, prefix, payload } = record
  const length = prefix.length + payload.length
  const end = offset + RECORD_HEADER_BYTES + length
  encodeLength(target, offset, length, salt)
  target[offset + 12] = type
  target.set(prefix, offset + RECORD_HEADER_BYTES)
  target.set(payload, offset + RECORD_HEADER_BYTES + prefix.length)
  target.writeUInt32LE(crc32(target.subarray(offset + 12, end), salt), offset + 8)
  return end
}

function encodeLength(target: Buffer, offset: number, length: number, salt: number): void {
  target.writeUInt32LE(length, offset)
  target.writeUInt32LE((length ^ salt) >>> 0, offset + 4)
}

/** Fills `target`, which has `SYNC_MARK_BYTES`, with a mark that says how far the log is synced. */
export function encodeSyncMark(target: Buffer, syncedPosition: number, salt: number): void {
  encodeLength(target, 0, SYNC_MARK_BIT + SYNC_MARK_BYTES - RECORD_HEADER_BYTES, salt)
  target[12] = 0
  target.writeDoubleLE(syncedPosition, RECORD_HEADER_BYTES)
  target.writeUInt32LE(crc32(target.subarray(12), salt), 8)
}

/** Whether the valid record at `offset` is a sync mark. */
export const isSyncMark = (bytes: Buffer, offset: number): boolean =>
  bytes.readUInt32LE(offset) >= SYNC_MARK_BIT

export const syncedPositionOfMark = (bytes: Buffer, offset: number): number =>
  bytes.readDoubleLE(offset + RECORD_HEADER_BYTES)

/** Returns the offset after the record at `offset`, or -1 if no valid record begins there. */
export function findValidRecordEnd(bytes: Buffer, offset: number, salt: number): number {
  if (offset + RECORD_HEADER_BYTES > bytes.length) return -1
  const guarded = bytes.readUInt32LE(offset)
  if ((guarded ^ salt) >>> 0 !== bytes.readUInt32LE(offset + 4)) return -1
  const length = guarded & LENGTH
  const end = offset + RECORD_HEADER_BYTES + length
  if (length > RECORD_PAYLOAD_BYTES_MAX || end > bytes.length) return -1
  return crc32(bytes.subarray(offset + 12, end), salt) === bytes.readUInt32LE(offset + 8) ? end : -1
}
