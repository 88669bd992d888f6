import { type HashSeed, KeyBytes } from '../../../protocol/key-bytes.ts'

/** Records begin at multiples of this. So an address of 31 bits reaches 16 GiB. */
export const RECORD_ALIGNMENT = 8
/** The budget that addresses can reach, less one chunk, because the address 0 means "none". */
export const TABLE_BYTES_MAX = 2 ** 34 - 2 ** 25

/** Both sizes are powers of two. */
export interface TableGeometry {
  /** A table takes memory in *segments* of this size, and evicts a segment as a whole. */
  readonly segmentBytes: number
  /** Segments are cut from *chunks* of this size, which the system backs only as they are used. */
  readonly chunkBytes: number
}

/** glibc maps a block of 32 MiB by itself, and returns it to the system when it is freed. It may keep less. */
export const TABLE_GEOMETRY: TableGeometry = { segmentBytes: 256 * 1024, chunkBytes: 32 * 1024 * 1024 }

export interface SegmentOwner {
  /** Drops the records of a segment, and releases it. */
  evict(segment: Segment): void
}

export interface Segment {
  readonly owner: SegmentOwner
  /** The address of its first record. */
  readonly address: number
  /** The size of all its records, and of those that are still needed. */
  usedBytes: number
  liveBytes: number
}

/** The memory that the tables of all stores of a process share. */
export class TableMemory {
  readonly seed: HashSeed
  readonly geometry: TableGeometry
  readonly budgetBytes: number
  /** The most memory that segments and indexes may take now, up to the budget. `trim` enforces it. */
  bytesMax: number
  /** The size of the indexes of all tables. */
  indexBytes = 0
  /** Whether a read could not add its item since the last `trim`. */
  isRoomWanted = false
  /** Each chunk can also name the key of one of its records. */
  readonly #chunks: KeyBytes[] = []
  /** In the order of their addresses. Null stands for a free segment. */
  readonly #segments: (Segment | null)[] = []
  #freeCount = 0
  #nextEvicted = 0
  readonly #chunkShift: number
  readonly #segmentShift: number

  constructor(options: { budgetBytes: number; seed: HashSeed; geometry?: TableGeometry }) {
    this.budgetBytes = options.budgetBytes
    this.bytesMax = options.budgetBytes
    this.seed = options.seed
    this.geometry = options.geometry ?? TABLE_GEOMETRY
    this.#chunkShift = Math.log2(this.geometry.chunkBytes / RECORD_ALIGNMENT)
    this.#segmentShift = Math.log2(this.geometry.segmentBytes / RECORD_ALIGNMENT)
  }

  /** The memory that is taken from the system, including free segments. */
  get bytes(): number {
    return this.#segments.length * this.geometry.segmentBytes + this.indexBytes
  }

  /** The memory that tables can still take. */
  get roomBytes(): number {
    return this.bytesMax - this.bytes + this.#freeCount * this.geometry.segmentBytes
  }

  chunkAt(address: number): KeyBytes {
    return this.#chunks[(address - 1) >>> this.#chunkShift] as KeyBytes
  }

  /** Returns the position of an address in its chunk. */
  offsetAt(address: number): number {
    return ((address - 1) & ((1 << this.#chunkShift) - 1)) * RECORD_ALIGNMENT
  }

  segmentAt(address: number): Segment {
    return this.#segments[(address - 1) >>> this.#segmentShift] as Segment
  }

  /** Returns the free segment with the lowest address, or null if the budget has no room. */
  take(owner: SegmentOwner): Segment | null {
    const { segmentBytes, chunkBytes } = this.geometry
    if (this.roomBytes < segmentBytes) return null
    const number = this.#freeCount > 0 ? this.#segments.indexOf(null) : this.#segments.length
    if (this.#freeCount > 0) this.#freeCount--
    if (number * segmentBytes >= this.#chunks.length * chunkBytes)
      this.#chunks.push(new KeyBytes(new Uint8Array(chunkBytes)))
    const segment = { owner, address: (number << this.#segmentShift) + 1, usedBytes: 0, liveBytes: 0 }
    this.#segments[number] = segment
    return segment
  }

  release({ address }: Segment): void {
    this.#segments[(address - 1) >>> this.#segmentShift] = null
    this.#freeCount++
  }

  /**
   * Evicts what exceeds the budget, but at most `evictionsMax` segments, and returns unused chunks to the
   * system. If reads have asked for room, it evicts one more segment for them. So the rate of these calls
   * limits how fast a store that is too large can turn the tables over, and often-read keys get in first.
   */
  trim(evictionsMax: number): void {
    const segments = this.#segments
    for (let left = evictionsMax; segments.length > 0; segments.pop(), this.#freeCount--) {
      const last = segments.at(-1) ?? null
      if (last !== null && (this.bytes <= this.bytesMax || left-- === 0)) break
      last?.owner.evict(last)
    }
    if (this.isRoomWanted && segments.length > 0 && this.roomBytes < this.geometry.segmentBytes) {
      this.#nextEvicted %= segments.length
      const oldest = segments[this.#nextEvicted++] ?? null
      oldest?.owner.evict(oldest)
    }
    this.isRoomWanted = false
    const { segmentBytes, chunkBytes } = this.geometry
    const unused = this.#chunks.splice(Math.ceil((segments.length * segmentBytes) / chunkBytes))
    // This frees the memory now. The garbage collector may not run for long, because the heap does not grow.
    for (const { bytes } of unused) (bytes.buffer as ArrayBuffer).transfer(0)
  }
}
