import { RdbError } from './rdb-error.ts'

/** The maximum expansion factor: three compressed bytes become at most 264. */
const GROWTH_MAX = 88
const LITERALS_MAX = 32

/**
 * Decompresses a LibLZF string, which consists of literal runs and back-references.
 *
 * @param length - the expected length of the result.
 * @throws {RdbError} the data does not decompress to that length.
 */
export function decompressLzf(packed: Uint8Array, length: number): Buffer {
  if (length > packed.length * GROWTH_MAX) throw damaged()
  const unpacked = Buffer.allocUnsafeSlow(length)
  let from = 0
  let to = 0
  while (from < packed.length) {
    const control = packed[from++] ?? 0
    if (control < LITERALS_MAX) {
      const end = from + control + 1
      if (end > packed.length || to + control + 1 > length) throw damaged()
      while (from < end) unpacked[to++] = packed[from++] ?? 0
      continue
    }
    // A back-reference has its length minus 2 in the three high bits. If all are set, the next byte adds to
    // the length. The five low bits and one more byte hold the distance minus 1.
    let count = (control >>> 5) + 2
    if (count === 9) count += packed[from++] ?? 0
    let source = to - (control & 0x1f) * 0x100 - (packed[from++] ?? 0) - 1
    if (from > packed.length || source < 0 || to + count > length) throw damaged()
    // Copy byte by byte, because the source and the destination may overlap.
    for (const end = to + count; to < end; ) unpacked[to++] = unpacked[source++] ?? 0
  }
  if (to !== length) throw damaged()
  return unpacked
}

const damaged = () => new RdbError('a compressed string is damaged')
