import { type FileSystem, hasErrorCode, type StorageEnvironment } from '../files/storage-environment.ts'
import { WalCorruptError } from './errors.ts'
import type { WalExtent } from './extent.ts'
import {
  decodeSegmentHeader,
  findValidRecordEnd,
  isSyncMark,
  NO_VALID_RECORD,
  RECORD_HEADER_BYTES,
  RECORD_TYPE_OFFSET,
  type RecordChecksum,
  syncedPositionOfMark,
} from './format.ts'
import { listSegmentNumbers, type Segment, segmentFile } from './segments.ts'

/** A record that was read from the log. The payload is a copy, which the caller may keep. */
export interface WalRecord {
  /** A number from 0 to 255, chosen by the user of the log. */
  readonly type: number
  readonly payload: Uint8Array
  /** The record's position in the log. Positions are consecutive, starting at 1. */
  readonly position: number
}

/** Describes the half-written records that a crash left at the end of the log, and that the replay cut off. */
export interface TornTail {
  readonly file: string
  readonly offset: number
  /** Number of bytes that were cut off, up to the end of the file. */
  readonly bytes: number
}

/** Where the readable part of the log ends, so that the writer can continue there. */
export interface ReplayEnd {
  readonly segments: Segment[]
  lastPosition: number
  /** Valid length of the last of `segments`, or 0 if there is none. */
  lastBytes: number
  tornTail: TornTail | null
  /** Set if records that were synced are lost. The other fields then describe the part before them. */
  damage: WalCorruptError | null
}

/**
 * Yields every record in order, up to the first one that is invalid or missing, and returns where that is.
 *
 * A power cut may leave anything in the place of unsynced records, and valid records after a hole. So no
 * pattern of bytes proves damage. The log is damaged only if there is proof that the first missing record was
 * synced: a later sync mark, a later segment, or the extent file. Otherwise the rest is a torn tail.
 *
 * @throws {WalForeignError} if a segment has another owner.
 * @throws {FormatError} if a segment has another format.
 */
export function* replaySegments(
  { files, crc32 }: StorageEnvironment,
  { directory, owner }: { readonly directory: string; readonly owner: string },
  extent: WalExtent | null,
): Generator<WalRecord, ReplayEnd> {
  const numbers = listSegmentNumbers(files, directory)
  if (extent !== null) numbers.push(extent.firstSegment, extent.lastSegment)
  const lastNumber = Math.max(...numbers)
  const end: ReplayEnd = { segments: [], lastPosition: 0, lastBytes: 0, tornTail: null, damage: null }
  try {
    for (let number = Math.min(...numbers); number <= lastNumber; number++) {
      const file = segmentFile(directory, number)
      const bytes = readSegment(files, file)
      const { header, headerBytes } = decodeSegmentHeader(file, bytes, owner)
      const { firstPosition, salt } = header
      const checksum = { salt, crc32 }
      const previous = end.segments.at(-1)
      if (previous === undefined) end.lastPosition = firstPosition - 1
      else if (firstPosition !== end.lastPosition + 1) {
        const what = `record ${end.lastPosition + 1} is next, but the next segment begins at ${firstPosition}`
        throw new WalCorruptError(previous.file, end.lastBytes, what)
      }
      end.segments.push({ number, file, firstPosition, salt })

      let offset = headerBytes
      for (;;) {
        const next = findValidRecordEnd(bytes, offset, checksum)
        if (next === NO_VALID_RECORD) break
        if (!isSyncMark(bytes, offset)) {
          const payload = new Uint8Array(bytes.subarray(offset + RECORD_HEADER_BYTES, next))
          end.lastPosition++
          yield { type: bytes[offset + RECORD_TYPE_OFFSET] ?? 0, payload, position: end.lastPosition }
        }
        offset = next
      }
      end.lastBytes = offset
      if (number < lastNumber) continue // the next segment's header shows whether records are missing here

      const rest = bytes.subarray(offset)
      const restBytes = lengthWithoutTrailingZeros(rest)
      const synced = Math.max(extent?.syncedPosition ?? 0, highestSyncMark(rest, restBytes, checksum))
      if (synced > end.lastPosition) {
        const what = `record ${end.lastPosition + 1} cannot be read, but the log was synced up to ${synced}`
        throw new WalCorruptError(file, offset, what)
      }
      if (restBytes > 0) end.tornTail = { file, offset, bytes: rest.length }
    }
  } catch (error) {
    if (!(error instanceof WalCorruptError)) throw error
    end.damage = error
  }
  return end
}

function readSegment(files: FileSystem, file: string): Uint8Array {
  try {
    return files.read(file)
  } catch (error) {
    if (hasErrorCode(error, 'ENOENT')) throw new WalCorruptError(file, 0, 'this segment is missing')
    if (hasErrorCode(error, 'EIO')) throw new WalCorruptError(file, 0, 'the disk cannot read this segment')
    throw error
  }
}

/** Returns the highest position that a valid sync mark names, among those that begin before `to`; or 0. */
function highestSyncMark(bytes: Uint8Array, to: number, checksum: RecordChecksum): number {
  let highest = 0
  for (let offset = 0; offset < to;) {
    const next = findValidRecordEnd(bytes, offset, checksum)
    if (next !== NO_VALID_RECORD && isSyncMark(bytes, offset))
      highest = Math.max(highest, syncedPositionOfMark(bytes, offset))
    offset = next === NO_VALID_RECORD ? offset + 1 : next
  }
  return highest
}

function lengthWithoutTrailingZeros(bytes: Uint8Array): number {
  let length = bytes.length
  while (length > 0 && bytes[length - 1] === 0) length--
  return length
}
