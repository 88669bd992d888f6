import type { EncodedEntry } from '../../protocol/codec/encoded-entry.ts'
import { decodeEntries, encodeEntries } from '../../protocol/codec/entry-codec.ts'
import { entryBytes } from '../../protocol/entry.ts'
import { type LogPosition, NO_EPOCH, NO_SEQ, type Seq } from '../../protocol/ids.ts'

/** Number of entries that are packed together. */
export const ENTRIES_PER_PACKED_BLOCK = 128
/**
 * A group of old log entries is copied into one buffer only if it has at most this many bytes. A larger
 * group consists mostly of values, so that would copy much and save little.
 */
const PACKED_BYTES_MAX = ENTRIES_PER_PACKED_BLOCK * 4096

/**
 * Consecutive clean entries, packed as bytes. They are kept only for the rare case that a successor or joiner
 * lacks them. As objects they would cause most of a busy replica's garbage collection work, and take four
 * times the memory.
 */
export class RetainedCleanEntries {
  readonly last: LogPosition
  /** Size as `entryBytes` counts it. */
  readonly bytes: number
  readonly #first: number
  readonly #packed: { readonly bytes: Uint8Array; readonly ends: readonly number[] } | null
  readonly #entries: readonly EncodedEntry[]

  constructor(entries: readonly EncodedEntry[]) {
    const { epoch = NO_EPOCH, seq = NO_SEQ } = entries.at(-1) ?? {}
    this.last = { epoch, seq }
    this.bytes = entries.reduce((bytes, entry) => bytes + entryBytes(entry), 0)
    this.#first = entries[0]?.seq ?? 0
    const isPacked = this.bytes <= PACKED_BYTES_MAX
    this.#packed = isPacked ? pack(entries) : null
    this.#entries = isPacked ? [] : entries
  }

  at(seq: Seq): EncodedEntry | null {
    const index = seq - this.#first
    if (this.#packed === null) return this.#entries[index] ?? null
    const { bytes, ends } = this.#packed
    const end = ends[index]
    if (end === undefined) return null
    return decodeEntries(bytes.subarray(ends[index - 1] ?? 0, end))[0] ?? null
  }
}

/** Copies the bytes of entries into a buffer of their own, and returns the offset at which each ends. */
function pack(entries: readonly EncodedEntry[]): { bytes: Uint8Array; ends: number[] } {
  let end = 0
  const ends = entries.map(({ length }) => {
    end += length
    return end
  })
  return { bytes: encodeEntries(entries).slice(), ends }
}
