import { crc32 } from '../../../storage/files/crc32.ts'
import type { FileSystem } from '../../../storage/files/storage-environment.ts'
import { WalCorruptError } from '../../../storage/wal/errors.ts'
import {
  decodeSegmentHeader,
  findValidRecordEnd,
  isSyncMark,
  syncedPositionOfMark,
} from '../../../storage/wal/format.ts'
import { listSegmentNumbers, segmentFile } from '../../../storage/wal/segments.ts'
import type { WalOptions } from '../../../storage/wal/wal.ts'

export interface LogFilePart {
  readonly type: 'header' | 'record' | 'sync-mark'
  readonly file: string
  readonly offset: number
  readonly bytes: Uint8Array
  /**
   * A position in the log. A record has its own position. A header has the position of the last record before
   * its segment. A sync mark has the position of the last record that was synced.
   */
  readonly position: number
}

/**
 * Reads the bytes of a log, for observers and for faults. It reads only the files, and never the
 * state of the running log.
 */
export class LogFileReader {
  readonly #files: Pick<FileSystem, 'read' | 'size' | 'list'>
  readonly #log: Pick<WalOptions, 'directory' | 'owner'>
  /** The number of the oldest segment when the reader was created, or null if there was none. */
  readonly #firstSegmentNumber: number | null
  #segment: { readonly number: number; readonly file: string; readonly salt: number } | null = null
  #offset = 0
  #position = 0

  constructor(
    files: Pick<FileSystem, 'read' | 'size' | 'list'>,
    log: Pick<WalOptions, 'directory' | 'owner'>,
  ) {
    this.#files = files
    this.#log = log
    const numbers = files.size(log.directory) === null ? [] : listSegmentNumbers(files, log.directory)
    this.#firstSegmentNumber = numbers.length === 0 ? null : Math.min(...numbers)
  }

  /** Whether the log still begins with the segment at which this reader began. */
  get hasSameStart(): boolean {
    const first = this.#firstSegmentNumber
    return first !== null && this.#files.size(segmentFile(this.#log.directory, first)) !== null
  }

  /** Yields the parts that were not read yet, up to the first one that is invalid or missing. */
  *readNew(): Generator<LogFilePart, void> {
    for (;;) {
      yield* this.#readRecords()
      const header = this.#beginNextSegment()
      if (header === null) return
      yield header
    }
  }

  *#readRecords(): Generator<LogFilePart, void> {
    if (this.#segment === null) return
    const { file, salt } = this.#segment
    const content = this.#files.read(file)
    for (;;) {
      const offset = this.#offset
      const end = findValidRecordEnd(content, offset, { salt, crc32 })
      if (end === -1) return
      this.#offset = end
      const bytes = content.subarray(offset, end)
      if (isSyncMark(bytes, 0))
        yield { type: 'sync-mark', file, offset, bytes, position: syncedPositionOfMark(bytes, 0) }
      else yield { type: 'record', file, offset, bytes, position: ++this.#position }
    }
  }

  #beginNextSegment(): LogFilePart | null {
    const number = this.#segment === null ? this.#firstSegmentNumber : this.#segment.number + 1
    if (number === null) return null
    const file = segmentFile(this.#log.directory, number)
    if (this.#files.size(file) === null) return null
    const content = this.#files.read(file)
    try {
      const { header, headerBytes } = decodeSegmentHeader(file, content, this.#log.owner)
      const position = header.firstPosition - 1
      if (this.#segment !== null && position !== this.#position) return null
      this.#segment = { number, file, salt: header.salt }
      this.#offset = headerBytes
      this.#position = position
      return { type: 'header', file, offset: 0, bytes: content.subarray(0, headerBytes), position }
    } catch (error) {
      if (error instanceof WalCorruptError) return null
      throw error
    }
  }
}
