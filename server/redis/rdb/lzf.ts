import { RdbError } from './rdb-error.ts'

/** The maximum expansion factor: three compressed bytes become at most 264. */
const EXPANSION_MAX = 88
/** The longest literal run. A control byte below this number holds the run's length minus 1. */
const LITERALS_MAX = 32
/** A back-reference of at least this length has a further byte for its length. */
const EXTENDED_LENGTH_MIN = 9

/**
 * Decompresses a LibLZF string, which consists of literal runs and back-references.
 *
 * @param length - the expected length of the result.
 * @throws {RdbError} the data does not decompress to that length.
 */
export function decompressLzf(compressed: Uint8Array, length: number): Buffer {
  if (length > compressed.length * EXPANSION_MAX) throw damageError()
  const output = Buffer.allocUnsafeSlow(length)
  let from = 0
  let to = 0
  while (from < compressed.length) {
    const control = compressed[from++] ?? 0
    if (control < LITERALS_MAX) {
      const end = from + control + 1
      if (end > compressed.length || to + control + 1 > length) throw damageError()
      while (from < end) output[to++] = compressed[from++] ?? 0
      continue
    }
    // A back-reference has its length minus 2 in the three high bits. If all are set, the next byte adds to
    // the length. The five low bits and one more byte hold the distance minus 1.
    let count = (control >>> 5) + 2
    if (count === EXTENDED_LENGTH_MIN) count += compressed[from++] ?? 0
    let source = to - (control & 0x1f) * 0x100 - (compressed[from++] ?? 0) - 1
    if (from > compressed.length || source < 0 || to + count > length) throw damageError()
    // Copy byte by byte, because the source and the destination may overlap.
    for (const end = to + count; to < end;) output[to++] = output[source++] ?? 0
  }
  if (to !== length) throw damageError()
  return output
}

const damageError = () => new RdbError('a compressed string is damaged')
