import { copyRange } from './byte-ranges.ts'

/**
 * The size of the buffers that many small values share. A stored value keeps its whole buffer from being
 * garbage collected, so the size is that of Node.js's own pool, and no more.
 */
export const SLAB_BYTES = 8192
/** A longer value gets a buffer of its own. */
const SHARED_BYTES_MAX = SLAB_BYTES / 8

/**
 * Puts small values into shared buffers, because an ArrayBuffer for each would cost more than all the other
 * work of reading or writing the value. Values that are kept for long need an allocator of their own. If they
 * were mixed with short-lived values, each of them would keep a whole buffer in memory.
 */
export class SlabAllocator {
  #slab = new ArrayBuffer(SLAB_BYTES)
  #view = new DataView(this.#slab)
  #used = 0

  /** Returns zeroed memory for a value. */
  allocate(length: number): Uint8Array {
    if (length > SHARED_BYTES_MAX) return new Uint8Array(length)
    if (this.#used + length > SLAB_BYTES) {
      this.#slab = new ArrayBuffer(SLAB_BYTES)
      this.#view = new DataView(this.#slab)
      this.#used = 0
    }
    this.#used += length
    return new Uint8Array(this.#slab, this.#used - length, length)
  }

  copy(source: DataView, at: number, length: number): Uint8Array {
    // The constructor does not first fill the new memory with zeros.
    if (length > SHARED_BYTES_MAX)
      return new Uint8Array(new Uint8Array(source.buffer, source.byteOffset + at, length))
    const value = this.allocate(length)
    copyRange(source, at, at + length, this.#view, this.#used - length)
    return value
  }
}
