import fs from 'node:fs'
import { WalCorruptError } from './errors.ts'
import {
  decodeSegmentHeader,
  findNextValidRecordOffset,
  findValidRecordEnd,
  hasEarlierRecordsDurableFlag,
  RECORD_HEADER_BYTES,
} from './format.ts'
import { listSegments, type Segment } from './segments.ts'

/** A record that was read from the log. The payload is a copy, which the caller may keep. */
export interface WalRecord {
  /** A number from 0 to 255, chosen by the user of the log. */
  readonly type: number
  readonly payload: Uint8Array
  /** The record's position in the log. Positions are consecutive, starting at 1. */
  readonly position: number
}

/** A disk writes this many bytes as a whole or not at all. */
const SECTOR_BYTES = 512

/**
 * Describes the half-written records that a crash left at the end of the log, and that the replay cut off.
 * They were never reported durable.
 */
export interface TornTail {
  readonly file: string
  readonly offset: number
  /** Number of bytes that were cut off, up to the end of the file. */
  readonly bytes: number
}

/** Where the log ends, so that the writer can continue there. */
export interface WalEndPosition {
  readonly segments: readonly Segment[]
  readonly lastPosition: number
  /** Valid length of the last segment, or 0 if there is no segment. */
  readonly lastBytes: number
  readonly tornTail: TornTail | null
}

/**
 * Yields every record in order, and returns where the log ends.
 *
 * The last valid record is followed by one of these:
 * - Zeros: preallocated space for further records.
 * - A torn tail, which is truncated: invalid bytes with no valid record after them. A crash during a write
 *   leaves them.
 * - Corruption, which is fatal: invalid bytes that are followed by another segment, or by a record that
 *   vouches for everything before it. Those bytes were once durable, and may have been acknowledged.
 *
 * Invalid bytes may also be followed by valid records that do not vouch, because only the first record of a
 * write vouches. A power cut may leave some sectors of the last write unwritten (zero) and later ones
 * written. That is also a torn tail, and the whole write is truncated. But it is corruption if the invalid
 * record has no unwritten sector, or if the log was closed cleanly, which leaves no zeros at the end.
 *
 * @throws {WalCorruptError} naming file and offset. {@link WalForeignError} for another owner's segments.
 */
export function* replaySegments(directory: string, owner: string): Generator<WalRecord, WalEndPosition> {
  const files = listSegments(directory)
  const segments: Segment[] = []
  let position = 0
  let lastBytes = 0
  let tornTail: TornTail | null = null
  for (const [index, { number, file }] of files.entries()) {
    const bytes = fs.readFileSync(file)
    const { header, headerBytes } = decodeSegmentHeader(file, bytes, owner)
    if (index === 0) position = header.firstPosition - 1
    if (header.firstPosition !== position + 1) {
      throw new WalCorruptError(
        file,
        0,
        `it begins at record ${header.firstPosition}, but record ${position + 1} is next`,
      )
    }
    const { firstPosition, salt } = header
    segments.push({ number, file, firstPosition, salt })
    let offset = headerBytes
    for (;;) {
      const end = findValidRecordEnd(bytes, offset, salt)
      if (end === -1) break
      position++
      const payload = new Uint8Array(bytes.subarray(offset + RECORD_HEADER_BYTES, end))
      yield { type: bytes[offset + 12] ?? 0, payload, position }
      offset = end
    }
    if (offset < bytes.length) {
      if (index < files.length - 1)
        throw new WalCorruptError(file, offset, 'a record is invalid, and another segment follows')
      tornTail = checkEnd(bytes, { file, offset }, salt)
    }
    lastBytes = offset
  }
  return { segments, lastPosition: position, lastBytes, tornTail }
}

/**
 * Classifies the bytes after the last valid record. Returns null if they are all zeros, and a `TornTail` if a
 * crash left them half-written. Throws if they are corrupt.
 */
function checkEnd(
  bytes: Buffer,
  { file, offset }: { readonly file: string; readonly offset: number },
  salt: number,
): TornTail | null {
  const to = writtenEnd(bytes)
  if (to <= offset) return null
  const next = findNextValidRecordOffset(bytes, { from: offset + 1, to }, salt)
  if (next !== -1) {
    let isDamage = !hasUnwrittenSector(bytes, offset, next)
    let end = next
    for (
      let at = next;
      at !== -1 && !isDamage;
      at = findNextValidRecordOffset(bytes, { from: end, to }, salt)
    ) {
      isDamage = hasEarlierRecordsDurableFlag(bytes, at)
      end = findValidRecordEnd(bytes, at, salt)
    }
    if (isDamage || end === bytes.length)
      throw new WalCorruptError(file, offset, `a record is invalid, and a valid one follows at ${next}`)
  }
  return { file, offset, bytes: bytes.length - offset }
}

/** Returns where the zeros at the end begin. */
function writtenEnd(bytes: Buffer): number {
  let end = bytes.length
  while (end > 0 && bytes[end - 1] === 0) end--
  return end
}

/**
 * Whether a power cut can explain the invalid bytes between `from` and the valid record at `to`. It can if
 * they include a disk sector that was never written, and so is still all zeros.
 */
function hasUnwrittenSector(bytes: Buffer, from: number, to: number): boolean {
  for (let start = from; start < to; ) {
    const end = (Math.floor(start / SECTOR_BYTES) + 1) * SECTOR_BYTES
    if (end > to) return false // the valid record begins in this sector, so it was written
    if (bytes.subarray(start, end).every((byte) => byte === 0)) return true
    start = end
  }
  return false
}
