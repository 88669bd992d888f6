import { PAYLOAD_OFFSET } from '../../protocol/rows/row-layout.ts'
import type { RowRun } from '../../protocol/rows/row-run.ts'
import { PHYSICAL_KEY_ENCODER, type PhysicalKey } from './physical-keys.ts'

/** The sub-databases of a store's file. An encoded write names one by its index in this list. */
export const SUB_DATABASE_NAMES = ['items', 'expiries', 'sessions', 'state', 'branches', 'tails'] as const
export type SubDatabaseName = (typeof SUB_DATABASE_NAMES)[number]

/**
 * A row that stands in for all keys that are too long for LMDB and share the same beginning. It keeps their
 * place in the key order (see `physical-keys.ts`).
 */
export interface LongKeyMarkerRow {
  readonly database: SubDatabaseName
  readonly rowKey: PhysicalKey
  /**
   * The hash under which the rest of those long keys is stored, as a key prefix in the sub-database `tails`.
   */
  readonly branch: string
}

const CHUNK_BYTES = 256 * 1024
/** The offsets of the fields in the header of an encoded write, after its first byte. */
export const WRITE_HEADER_OFFSETS = { keyBytes: 1, valueBytes: 3 } as const
export const WRITE_HEADER_BYTES = 7
/** The value length that stands for a removal. */
const REMOVAL = -1
/**
 * A flag in the first byte of an encoded write. The other bits hold the index of the sub-database. The flag
 * says that the write updates a *marker* (see `LongKeyMarkerRow`).
 */
export const MARKER_FLAG = 0x80

/** `PHYSICAL_KEY_ENCODER` puts one constant byte before every key. */
const encodedKeyBytes = (key: PhysicalKey): number => 1 + key.length

/** The bytes of a batch. No two arrays share memory, so all can be handed to another thread. */
export interface EncodedWrites {
  /** Runs of items that follow all items of the file. They are appended first, with their checksums. */
  readonly runs: readonly Uint8Array<ArrayBuffer>[]
  /** The puts and removals in their order. No write spans two chunks. */
  readonly chunks: readonly Uint8Array<ArrayBuffer>[]
}

/**
 * The puts and removals of one transaction, as bytes that can be handed to another thread without a copy.
 * Each write has the index of its sub-database (1 byte), the lengths of its key (2) and its value (4; -1 for
 * a removal), the key and the value. A value begins with room for its checksums, which the writer computes.
 * The update of a marker has its branch as the value. The writer puts the marker if any row of `tails` begins
 * with the branch, and removes it otherwise.
 */
export class EncodedWriteBatch {
  readonly #runs: Uint8Array<ArrayBuffer>[] = []
  readonly #fullChunks: Uint8Array<ArrayBuffer>[] = []
  #chunk = Buffer.allocUnsafeSlow(0)
  #usedBytes = 0
  /**
   * The markers to update at the end of the transaction, by their `branch`. The markers of one key are in the
   * order of its segments.
   */
  readonly #markers = new Map<string, LongKeyMarkerRow>()

  /** Adds a run to `EncodedWrites.runs`. It is copied, because reads need it until the batch is written. */
  append({ bytes }: RowRun): void {
    this.#runs.push(new Uint8Array(bytes))
  }

  put(database: SubDatabaseName, key: PhysicalKey, value: Uint8Array): void {
    this.reserve(database, key, value.length).set(value)
  }

  /** Adds a put, and returns the bytes that the caller must fill with the value. */
  reserve(database: SubDatabaseName, key: PhysicalKey, valueBytes: number): Buffer {
    this.#add(SUB_DATABASE_NAMES.indexOf(database), key, PAYLOAD_OFFSET + valueBytes)
    return this.#chunk.subarray(this.#usedBytes - valueBytes, this.#usedBytes)
  }

  remove(database: SubDatabaseName, key: PhysicalKey): void {
    this.#add(SUB_DATABASE_NAMES.indexOf(database), key, REMOVAL)
  }

  /**
   * Notes that a long key which this marker row stands for is put or removed. The marker is then created or
   * deleted as needed, at the end of the transaction.
   */
  updateMarker(marker: LongKeyMarkerRow): void {
    this.#markers.set(marker.branch, marker)
  }

  end(): EncodedWrites {
    // Update the markers of later segments first. A marker is kept only if rows exist under it, and the next
    // segment's marker is such a row.
    for (const { database, rowKey, branch } of [...this.#markers.values()].reverse()) {
      this.#addMarker({ database, rowKey, branch })
      this.#addMarker({ database: 'branches', rowKey: branch, branch })
    }
    if (this.#usedBytes > 0) this.#fullChunks.push(this.#chunk.subarray(0, this.#usedBytes))
    return { runs: this.#runs, chunks: this.#fullChunks }
  }

  #addMarker({ database, rowKey, branch }: LongKeyMarkerRow): void {
    const valueBytes = encodedKeyBytes(branch)
    this.#add(SUB_DATABASE_NAMES.indexOf(database) + MARKER_FLAG, rowKey, valueBytes)
    PHYSICAL_KEY_ENCODER.writeKey(branch, this.#chunk, this.#usedBytes - valueBytes)
  }

  #add(databaseAndFlag: number, key: PhysicalKey, valueBytes: number): void {
    const keyBytes = encodedKeyBytes(key)
    const bytes = WRITE_HEADER_BYTES + keyBytes + Math.max(valueBytes, 0)
    if (this.#usedBytes + bytes > this.#chunk.length) {
      if (this.#usedBytes > 0) this.#fullChunks.push(this.#chunk.subarray(0, this.#usedBytes))
      this.#chunk = Buffer.allocUnsafeSlow(Math.max(bytes, CHUNK_BYTES))
      this.#usedBytes = 0
    }
    const chunk = this.#chunk
    const at = this.#usedBytes
    chunk.writeUInt8(databaseAndFlag, at)
    chunk.writeUInt16LE(keyBytes, at + WRITE_HEADER_OFFSETS.keyBytes)
    chunk.writeInt32LE(valueBytes, at + WRITE_HEADER_OFFSETS.valueBytes)
    PHYSICAL_KEY_ENCODER.writeKey(key, chunk, at + WRITE_HEADER_BYTES)
    this.#usedBytes += bytes
  }
}
