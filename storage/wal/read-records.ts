/** Reads records from the middle of a log, in the background, while the log is written. */

import type { StorageEnvironment } from '../files/storage-environment.ts'
import { WalCorruptError } from './errors.ts'
import {
  claimedRecordBytes,
  decodeSegmentHeader,
  findValidRecordEnd,
  isSyncMark,
  NO_VALID_RECORD,
  RECORD_HEADER_BYTES,
  RECORD_TYPE_OFFSET,
} from './format.ts'
import type { WalRecord } from './replay.ts'
import type { Segment } from './segments.ts'
import type { Wal, WalOptions } from './wal.ts'

const CHUNK_BYTES = 512 * 1024

export interface SegmentSource {
  readonly environment: StorageEnvironment
  readonly owner: string
  /**
   * Returns the newest segment that begins at this position or before it. The segment's path may change at
   * any time, so call this again before each read.
   */
  segmentAt(position: number): Pick<Segment, 'file' | 'firstPosition'> | undefined
}

/** The location of the record with this position: an offset in the segment that begins at `segmentStart`. */
export interface RecordCursor {
  readonly position: number
  readonly segmentStart: number
  readonly offset: number
  readonly salt: number
}

/** Offset 0 says that the segment's header must be read first. The header also gives the salt. */
const cursorAtSegmentStart = (position: number): RecordCursor => ({
  position,
  segmentStart: position,
  offset: 0,
  salt: 0,
})

/**
 * Yields the records from a cursor or a position on, as one array for each read. It ends at the first record
 * that is damaged, missing or not written yet. The payloads are views of a larger buffer.
 *
 * @throws if a file cannot be read, or has a wrong header.
 */
export async function* readRecords(
  { environment: { files, crc32 }, owner, segmentAt }: SegmentSource,
  from: RecordCursor | number,
): AsyncGenerator<(WalRecord & { readonly next: RecordCursor })[], void> {
  const firstWanted = typeof from === 'number' ? from : from.position
  let cursor = typeof from === 'number' ? cursorAtSegmentStart(segmentAt(from)?.firstPosition ?? from) : from
  let readBytes = CHUNK_BYTES
  for (;;) {
    let { position, segmentStart, offset, salt } = cursor
    const segment = segmentAt(segmentStart)
    if (segment?.firstPosition !== segmentStart) return
    const file = files.open(segment.file, 'to-read')
    const bytes = await file.readAsync(readBytes, offset).finally(() => file.close())

    let at = 0
    if (offset === 0) {
      const { header, headerBytes } = decodeSegmentHeader(segment.file, bytes, owner)
      if (header.firstPosition !== segmentStart) return
      salt = header.salt
      at = headerBytes
    }

    const records = []
    for (;;) {
      const end = findValidRecordEnd(bytes, at, { salt, crc32 })
      if (end === NO_VALID_RECORD) break
      const start = at
      at = end
      if (isSyncMark(bytes, start)) continue
      const recordPosition = position++
      if (recordPosition < firstWanted) continue
      const type = bytes[start + RECORD_TYPE_OFFSET] ?? 0
      const payload = bytes.subarray(start + RECORD_HEADER_BYTES, end)
      const next = { position, segmentStart, offset: offset + end, salt }
      records.push({ type, payload, position: recordPosition, next })
    }
    cursor = { position, segmentStart, offset: offset + at, salt }
    yield records

    const nextRecordBytes = claimedRecordBytes(bytes, at, salt)
    // If the read has ended inside a record, read again from that record. Otherwise try the next segment.
    const endsInsideRecord = bytes.length === readBytes && at + nextRecordBytes > readBytes
    if (endsInsideRecord) readBytes = Math.max(CHUNK_BYTES, nextRecordBytes)
    else if (position > segmentStart && segmentAt(position)?.firstPosition === position)
      cursor = cursorAtSegmentStart(position)
    else return
  }
}

/**
 * Reads all records that a running log has synced, as its next start would.
 * @throws {WalCorruptError} if one of them is damaged, or any error of the file system.
 */
export async function checkSyncedRecords(
  wal: Pick<Wal, 'segments' | 'syncedPosition'>,
  { environment, owner }: Pick<WalOptions, 'environment' | 'owner'>,
): Promise<void> {
  const { segments, syncedPosition } = wal
  for (const [i, segment] of segments.entries()) {
    const end = segments[i + 1]?.firstPosition ?? syncedPosition + 1
    let next = { position: segment.firstPosition, offset: 0 }
    try {
      for await (const records of readRecords(
        { environment, owner, segmentAt: () => segment },
        next.position,
      ))
        next = records.at(-1)?.next ?? next
      if (next.position < end)
        throw new WalCorruptError(segment.file, next.offset, `record ${next.position} cannot be read`)
    } catch (error) {
      // The log may have dropped this segment meanwhile.
      if (wal.segments.some(({ number }) => number === segment.number)) throw error
    }
  }
}
