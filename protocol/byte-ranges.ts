/** Up to this length, a loop copies faster than `set`, which needs a view of each range. */
const LOOP_COPY_BYTES_MAX = 256
/** One round of that loop copies four integers. Larger ones would be BigInts, which cold code allocates. */
const ROUND_BYTES = 16

export const viewOf = (bytes: Uint8Array): DataView =>
  new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)

/** Copies the range from `from` to `end` to the offset `at` of the target. The two must not overlap. */
export function copyRange(source: DataView, from: number, end: number, target: DataView, at: number): void {
  const length = end - from
  if (length > LOOP_COPY_BYTES_MAX) {
    const bytes = new Uint8Array(source.buffer, source.byteOffset + from, length)
    new Uint8Array(target.buffer, target.byteOffset + at, length).set(bytes)
  } else if (length < ROUND_BYTES) {
    let i = 0
    for (; i + 4 <= length; i += 4) target.setInt32(at + i, source.getInt32(from + i, true), true)
    for (; i < length; i++) target.setUint8(at + i, source.getUint8(from + i))
  } else
    for (let done = 0; done < length; done += ROUND_BYTES) {
      // The last round may copy some bytes again.
      const i = Math.min(done, length - ROUND_BYTES)
      target.setInt32(at + i, source.getInt32(from + i, true), true)
      target.setInt32(at + i + 4, source.getInt32(from + i + 4, true), true)
      target.setInt32(at + i + 8, source.getInt32(from + i + 8, true), true)
      target.setInt32(at + i + 12, source.getInt32(from + i + 12, true), true)
    }
}
