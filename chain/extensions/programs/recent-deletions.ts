/**
 * Remembers which keys were deleted recently, for Redis's WATCH. An absent key has no version, so nothing
 * else shows that it was created and deleted again. Without this record, a WATCH would miss this race:
 *
 * 1. A client watches the key `lock`, which is absent, and reads the key `k`.
 * 2. Another client creates `lock`, changes `k`, and deletes `lock`.
 * 3. The first client's transaction finds `lock` still absent, and runs with the stale value of `k`.
 *
 * Every member remembers the deletions in its log, so a new head knows them, too.
 */
import type { EntryBatch } from '../../../protocol/codec/entry-batch.ts'
import { isReservedKey } from '../../../protocol/collections.ts'
import { type Entry, entryVersion } from '../../../protocol/entry.ts'
import { fnv1a } from '../../../protocol/fnv1a.ts'
import type { Key } from '../../../protocol/ids.ts'

/** A *generation* of deletions is full at this many keys. Only the last two generations are kept. */
const GENERATION_KEYS = 16_384

export class RecentDeletions {
  /** The current generation: for each hash of a key, the version of its last deletion. */
  #newer = new Map<number, number>()
  /** The previous generation. */
  #older = new Map<number, number>()
  /** The version of the newest deletion in `#older`. */
  #olderUpTo = 0
  /** All deletions after this version are known. Null until an entry is added. */
  #knownAfter: number | null = null

  /**
   * Records that deletions are known from the first of these new entries on. Only the first call since
   * `clear` has an effect.
   */
  beginAt(entries: EntryBatch): void {
    this.#knownAfter ??= entryVersion(entries.headerAt(entries.firstSeq)) - 1
  }

  /** Notes the deletions of a new entry of the log. */
  add(entry: Entry): void {
    const version = entryVersion(entry)
    for (const { key, value } of entry.writes) {
      if (value !== null || isReservedKey(key)) continue
      this.#newer.set(hashOf(key), version)
      if (this.#newer.size < GENERATION_KEYS) continue
      this.#knownAfter = Math.max(this.#knownAfter ?? version, this.#olderUpTo)
      this.#older = this.#newer
      this.#olderUpTo = version
      this.#newer = new Map()
    }
  }

  /**
   * Whether a key may have been deleted after the version `since`. Returns true if that is not known, or if a
   * deleted key has the same hash.
   *
   * @param last - the version of the log's last entry.
   */
  mayInclude(key: Key, { since, last }: { readonly since: number; readonly last: number }): boolean {
    if (since > last || since < (this.#knownAfter ?? last)) return true
    const hash = hashOf(key)
    return (this.#newer.get(hash) ?? this.#older.get(hash) ?? 0) > since
  }

  /** Forgets all deletions, because the log was replaced. */
  clear(): void {
    this.#newer.clear()
    this.#older.clear()
    this.#olderUpTo = 0
    this.#knownAfter = null
  }
}

/** Returns the FNV-1a hash, cut to 30 bits. Node.js stores such a number without an allocation. */
function hashOf(key: Key): number {
  return fnv1a(key) >>> 2
}
