// The extent file says what a log holds at least. It lies outside the segments, so it shows what they cannot:
// that the first or the last segment is missing, or that a closed log has lost its end. It is written when
// the log is opened or closed, after a segment was added, and before segments are deleted.
//
// It names only what is synced already, so an older version of it is still true. A file that is missing or
// torn says nothing.
//
// Its bytes: firstSegment(f64) lastSegment(f64) syncedPosition(f64) crc(u32), little-endian.
import fs from 'node:fs'
import { dirname } from 'node:path'
import { crc32 } from 'node:zlib'
import { overwriteFileStartAsync } from '../atomic-file.ts'
import { syncDirectory, writeFully } from './segments.ts'

export interface WalExtent {
  /** The segments with these numbers, and all between them, exist. */
  readonly firstSegment: number
  readonly lastSegment: number
  /** All records up to this position were synced. After a clean close, that is the last record. */
  readonly syncedPosition: number
}

const FIELD_BYTES = 24

export class WalExtentFile {
  readonly #path: string
  /** Begins the checksum, so that the file of another log is ignored. */
  readonly #seed: number

  constructor({ path, owner }: { readonly path: string; readonly owner: string }) {
    this.#path = path
    this.#seed = crc32(owner)
  }

  read(): WalExtent | null {
    let bytes: Buffer
    try {
      bytes = fs.readFileSync(this.#path)
    } catch (error) {
      if (['ENOENT', 'EIO'].includes((error as NodeJS.ErrnoException).code ?? '')) return null
      throw error
    }
    if (bytes.length < FIELD_BYTES + 4 || this.#checksum(bytes) !== bytes.readUInt32LE(FIELD_BYTES))
      return null
    return {
      firstSegment: bytes.readDoubleLE(0),
      lastSegment: bytes.readDoubleLE(8),
      syncedPosition: bytes.readDoubleLE(16),
    }
  }

  /** Writes the file durably. It is overwritten in place, which also works on a full disk. */
  write(extent: WalExtent): void {
    const fd = fs.openSync(this.#path, fs.constants.O_WRONLY | fs.constants.O_CREAT)
    try {
      writeFully(fd, [this.#encode(extent)], 0)
      fs.fsyncSync(fd)
    } finally {
      fs.closeSync(fd)
    }
    syncDirectory(dirname(this.#path))
  }

  /** Does what `write` does, but does not block the event loop. Calls must not overlap. */
  writeAsync(extent: WalExtent): Promise<void> {
    return overwriteFileStartAsync(this.#path, this.#encode(extent))
  }

  #encode({ firstSegment, lastSegment, syncedPosition }: WalExtent): Buffer {
    const bytes = Buffer.alloc(FIELD_BYTES + 4)
    bytes.writeDoubleLE(firstSegment, 0)
    bytes.writeDoubleLE(lastSegment, 8)
    bytes.writeDoubleLE(syncedPosition, 16)
    bytes.writeUInt32LE(this.#checksum(bytes), FIELD_BYTES)
    return bytes
  }

  #checksum(bytes: Buffer): number {
    return crc32(bytes.subarray(0, FIELD_BYTES), this.#seed)
  }
}
