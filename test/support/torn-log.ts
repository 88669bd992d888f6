import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Durability } from '../../protocol/cluster.ts'
import { crc32 } from '../../storage/files/crc32.ts'
import { nodeFiles } from '../../storage/files/node-storage.ts'
import { findValidRecordEnd, isSyncMark } from '../../storage/wal/format.ts'
import { listSegmentNumbers, segmentFile } from '../../storage/wal/segments.ts'
import type { Rng } from '../../workbench/sim/kernel/rng.ts'

const SECTOR_BYTES = 512

/** Returns the path of the newest segment of the log in a data directory. */
export function lastLogSegment(dataPath: string): string {
  const directory = join(dataPath, 'wal')
  return segmentFile(directory, Math.max(...listSegmentNumbers(nodeFiles, directory)))
}

/**
 * Leaves the log of a killed process as a power cut may: some unsynced bytes are zeros, valid records follow
 * them, and the file ends with a record.
 *
 * The records after the last sync mark count as unsynced. With durability `sync` they may have been
 * acknowledged, so they stay. A write of records that was under way is added in any case.
 */
export function tearLogEnd(dataPath: string, rng: Rng, durability: Durability): void {
  const file = lastLogSegment(dataPath)
  const bytes = readFileSync(file)
  const checksum = { salt: bytes.readUInt32LE(12), crc32 }
  const first = 30 + bytes.readUInt16LE(24)
  let [afterMark, end] = [first, first]
  for (
    let next = findValidRecordEnd(bytes, end, checksum);
    next !== -1;
    next = findValidRecordEnd(bytes, end, checksum)
  ) {
    if (isSyncMark(bytes, end)) afterMark = next
    end = next
  }
  const torn = Buffer.concat([
    bytes.subarray(0, end),
    Buffer.alloc(SECTOR_BYTES),
    bytes.subarray(afterMark, end),
  ])
  if (durability !== 'sync') {
    const from = afterMark + rng.below(end - afterMark)
    torn.fill(0, from, from + SECTOR_BYTES)
  }
  writeFileSync(file, torn)
}
