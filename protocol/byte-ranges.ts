/** Up to this length, a loop copies faster than `set`, which needs a view of each range. */
const LOOP_COPY_BYTES_MAX = 256
const WORD_BYTES = 8

export const viewOf = (bytes: Uint8Array): DataView =>
  new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)

/** Copies the range from `from` to `end` to the offset `at` of the target. The two must not overlap. */
export function copyRange(source: DataView, from: number, end: number, target: DataView, at: number): void {
  const length = end - from
  if (length > LOOP_COPY_BYTES_MAX) {
    const bytes = new Uint8Array(source.buffer, source.byteOffset + from, length)
    new Uint8Array(target.buffer, target.byteOffset + at, length).set(bytes)
  } else if (length < WORD_BYTES) {
    for (let i = 0; i < length; i++) target.setUint8(at + i, source.getUint8(from + i))
  } else {
    // Optimized code creates no BigInt here. The last word may cover bytes that were copied already.
    const last = length - WORD_BYTES
    for (let i = 0; i < last; i += WORD_BYTES)
      target.setBigInt64(at + i, source.getBigInt64(from + i, true), true)
    target.setBigInt64(at + last, source.getBigInt64(from + last, true), true)
  }
}
