/** The page shows this much of a collection's member, or of a value in a key's history. */
const SHOWN_BYTES_MAX = 500
/** A character of UTF-8 has at most this many bytes after its first one. */
const CONTINUATION_BYTES_MAX = 3

/** Returns the beginning of long bytes. It splits no character, so text stays valid UTF-8. */
export function cutBytes(bytes: Uint8Array): Uint8Array {
  const isContinuation = (at: number) => (bytes[at] ?? 0) >> 6 === 0b10
  let end = SHOWN_BYTES_MAX
  while (isContinuation(end) && end > SHOWN_BYTES_MAX - CONTINUATION_BYTES_MAX) end--
  return bytes.subarray(0, end)
}
