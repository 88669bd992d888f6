/**
 * The size of the buffers that many small values share. A stored value keeps its whole buffer from being
 * garbage collected, so the size is that of Node.js's own pool, and no more.
 */
const SLAB_BYTES = 8192
/** A longer value gets a buffer of its own. */
const SHARED_BYTES_MAX = SLAB_BYTES / 8
let slab = new ArrayBuffer(SLAB_BYTES)
let slabUsed = 0

/**
 * Returns zeroed memory for a value. Small values share a buffer, because an ArrayBuffer for each would cost
 * more than all the other work of reading or writing the value.
 */
export function allocateValue(length: number): Uint8Array {
  if (length > SHARED_BYTES_MAX) return new Uint8Array(length)
  if (slabUsed + length > SLAB_BYTES) {
    slab = new ArrayBuffer(SLAB_BYTES)
    slabUsed = 0
  }
  slabUsed += length
  return new Uint8Array(slab, slabUsed - length, length)
}
