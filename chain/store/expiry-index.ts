import { asKey, type Key, type Millis, NEVER_EXPIRES } from '../../protocol/ids.ts'
import { SortedList } from '../../protocol/sorted-list.ts'
import type { ExpiryIndexEntry } from './clean-store.ts'

/** A position before all keys in the expiry index. `NEVER_EXPIRES` is 0, and so precedes every real time. */
export const EXPIRY_INDEX_START: ExpiryIndexEntry = { key: asKey(''), at: NEVER_EXPIRES }

export const expiresBefore = (a: ExpiryIndexEntry, b: ExpiryIndexEntry) =>
  a.at < b.at || (a.at === b.at && a.key < b.key)

/** An index in memory of the keys that have a time to live, ordered by their expiry times. */
export class ExpiryIndex {
  readonly #byKey = new Map<Key, ExpiryIndexEntry>()
  readonly #sorted = new SortedList(expiresBefore)

  /** Sets when `key` expires. `NEVER_EXPIRES` removes it from the index. */
  set(key: Key, at: Millis): void {
    const old = this.#byKey.get(key)
    if (at === (old?.at ?? NEVER_EXPIRES)) return
    if (old !== undefined) this.#sorted.delete(old)
    if (at === NEVER_EXPIRES) {
      this.#byKey.delete(key)
      return
    }
    const entry = { key, at }
    this.#byKey.set(key, entry)
    this.#sorted.add(entry)
  }

  clear(): void {
    this.#byKey.clear()
    this.#sorted.clear()
  }

  /** Yields the keys that have expired at `wallMs`, in the order of their expiry, starting at `from`. */
  *until(wallMs: Millis, from: ExpiryIndexEntry): Generator<ExpiryIndexEntry, void> {
    for (const entry of this.#sorted.from(from)) {
      if (entry.at > wallMs) return
      yield entry
    }
  }
}
