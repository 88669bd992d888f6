/** Reads a write-ahead log of any release, and changes nothing. storage/wal/format.ts has the layout. */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { nodeFiles } from '../../../storage/files/node-storage.ts'
import { WalExtentFile } from '../../../storage/wal/extent.ts'
import {
  decodeSegmentHeader,
  findValidRecordEnd,
  isSyncMark as hasTopBit,
  NO_VALID_RECORD,
  RECORD_HEADER_BYTES,
  RECORD_TYPE_OFFSET,
  syncedPositionOfMark,
} from '../../../storage/wal/format.ts'
import type { WalRecord } from '../../../storage/wal/replay.ts'
import { listSegmentNumbers, segmentFile } from '../../../storage/wal/segments.ts'
import type { StoppedProcess } from './find-processes.ts'

const OLDEST_FORMAT = 3
/**
 * From this format on, the top bit of a record's length makes it a sync mark. Before, that bit was set in an
 * ordinary record, and said that all earlier records had been synced.
 */
const FORMAT_WITH_SYNC_MARKS = 5

/** @throws if a record that was synced cannot be read. A torn end is no damage. */
export function* readLog({ path, kind, id, dataId }: StoppedProcess): Generator<WalRecord, void> {
  const directory = join(path, 'wal')
  const owner = `${kind} ${id} ${dataId}`
  const numbers = listSegmentNumbers(nodeFiles, directory).sort((a, b) => a - b)
  let next: number | null = null
  for (const number of numbers) {
    const file = segmentFile(directory, number)
    const bytes = readFileSync(file)
    const { header, headerBytes, version } = decodeSegmentHeader(file, bytes, owner, OLDEST_FORMAT)
    const hasMarks = version >= FORMAT_WITH_SYNC_MARKS
    const checksum = { salt: header.salt, crc32 }
    next ??= header.firstPosition
    if (next !== header.firstPosition) throw new Error(`records are missing before ${file}`)

    let at = headerBytes
    for (;;) {
      const end = findValidRecordEnd(bytes, at, checksum)
      if (end === NO_VALID_RECORD) break
      if (!(hasMarks && hasTopBit(bytes, at))) {
        const payload = new Uint8Array(bytes.subarray(at + RECORD_HEADER_BYTES, end))
        yield { type: bytes.readUInt8(at + RECORD_TYPE_OFFSET), payload, position: next++ }
      }
      at = end
    }

    // A later record may prove that the first unreadable one had been synced.
    for (const last = bytes.findLastIndex((byte) => byte !== 0); at < last; at++) {
      if (findValidRecordEnd(bytes, at, checksum) === NO_VALID_RECORD || !hasTopBit(bytes, at)) continue
      if (!hasMarks || syncedPositionOfMark(bytes, at) >= next)
        throw new Error(`record ${next} of ${file} is damaged`)
    }
  }

  const extent = new WalExtentFile(nodeFiles, { path: `${directory}-extent`, owner }).read()
  if (next === null) throw new Error(`${directory} has no log`)
  if (extent !== null && (next <= extent.syncedPosition || (numbers[0] ?? 0) > extent.firstSegment))
    throw new Error(`the log in ${directory} has lost records`)
}
