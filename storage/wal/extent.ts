// The extent file names the segments and records that a log must have. The segments alone cannot show that
// the first or the last one is missing, or that a closed log has lost its end. The file is written when the
// log is opened or closed, after a segment was added, and before segments are deleted.
//
// It names only what is synced already, so an older version of it is still true. A file that is missing or
// torn is ignored.
//
// Its bytes: firstSegment(f64) lastSegment(f64) syncedPosition(f64) crc(u32), little-endian.
import { overwriteFileStartAsync } from '../files/atomic-file.ts'
import { crc32 } from '../files/crc32.ts'
import { parentPath, syncPath } from '../files/directories.ts'
import { type FileSystem, hasErrorCode } from '../files/storage-environment.ts'
import { viewOf } from './format.ts'

export interface WalExtent {
  /** The segments with these numbers, and all between them, exist. */
  readonly firstSegment: number
  readonly lastSegment: number
  /** All records up to this position were synced. After a clean close, that is the last record. */
  readonly syncedPosition: number
}

const OFFSETS = { firstSegment: 0, lastSegment: 8, syncedPosition: 16, crc: 24 } as const
const FILE_BYTES = 28

export class WalExtentFile {
  readonly #files: FileSystem
  readonly #path: string
  /** The start value of the checksum. It depends on the owner, so that the file of another log is ignored. */
  readonly #seed: number

  constructor(files: FileSystem, { path, owner }: { readonly path: string; readonly owner: string }) {
    this.#files = files
    this.#path = path
    this.#seed = crc32(new TextEncoder().encode(owner))
  }

  read(): WalExtent | null {
    let bytes: Uint8Array
    try {
      bytes = this.#files.read(this.#path)
    } catch (error) {
      if (hasErrorCode(error, 'ENOENT', 'EIO')) return null
      throw error
    }
    const view = viewOf(bytes)
    if (bytes.length < FILE_BYTES || this.#checksum(bytes) !== view.getUint32(OFFSETS.crc, true)) return null
    return {
      firstSegment: view.getFloat64(OFFSETS.firstSegment, true),
      lastSegment: view.getFloat64(OFFSETS.lastSegment, true),
      syncedPosition: view.getFloat64(OFFSETS.syncedPosition, true),
    }
  }

  /** Writes the file durably. It is overwritten in place, which also works on a full disk. */
  write(extent: WalExtent): void {
    const file = this.#files.open(this.#path, 'any')
    try {
      file.write([this.#encode(extent)], 0)
      file.sync()
    } finally {
      file.close()
    }
    syncPath(this.#files, parentPath(this.#path))
  }

  /**
   * Overwrites the file durably, without blocking the event loop. It does not sync the directory, so `write`
   * must have created the file. Calls must not overlap.
   */
  writeAsync(extent: WalExtent): Promise<void> {
    return overwriteFileStartAsync(this.#files, this.#path, this.#encode(extent))
  }

  #encode({ firstSegment, lastSegment, syncedPosition }: WalExtent): Uint8Array {
    const bytes = new Uint8Array(FILE_BYTES)
    const view = viewOf(bytes)
    view.setFloat64(OFFSETS.firstSegment, firstSegment, true)
    view.setFloat64(OFFSETS.lastSegment, lastSegment, true)
    view.setFloat64(OFFSETS.syncedPosition, syncedPosition, true)
    view.setUint32(OFFSETS.crc, this.#checksum(bytes), true)
    return bytes
  }

  #checksum(bytes: Uint8Array): number {
    return crc32(bytes.subarray(0, OFFSETS.crc), this.#seed)
  }
}
