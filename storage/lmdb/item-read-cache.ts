import type { VersionedValue } from '../../protocol/commands.ts'
import type { Key } from '../../protocol/ids.ts'

/** The memory limit for the caches of all stores of this process together. */
const BYTES_MAX = 32 * 1024 * 1024
const ITEM_OVERHEAD_BYTES = 200
/** Longer values are not cached: copying them takes more time than the lookup. */
const VALUE_BYTES_MAX = 16 * 1024
const caches = new Set<ItemReadCache>()
/** The size of the young generations of all caches. */
let youngBytes = 0

/**
 * Caches items that were recently read from LMDB, where a lookup and copy take five times as long. There are
 * two generations. When the young one is full, the old one is dropped. So items that are read often stay, and
 * nothing has to be sorted by age. The caches of all stores change generations together, so a store that is
 * read much gets the memory that the others do not use.
 */
export class ItemReadCache {
  #young = new Map<Key, VersionedValue>()
  #old = new Map<Key, VersionedValue>()

  constructor() {
    caches.add(this)
  }

  get(key: Key): VersionedValue | null {
    const found = this.#young.get(key)
    if (found !== undefined) return found
    const older = this.#old.get(key)
    if (older === undefined) return null
    this.#old.delete(key)
    this.add(key, older)
    return older
  }

  add(key: Key, item: VersionedValue): void {
    if (item.value.length > VALUE_BYTES_MAX) return
    youngBytes += ITEM_OVERHEAD_BYTES + key.length + item.value.length
    this.#young.set(key, item)
    if (youngBytes <= BYTES_MAX / 2) return
    for (const cache of caches) {
      cache.#old = cache.#young
      cache.#young = new Map()
    }
    youngBytes = 0
  }

  forget(key: Key): void {
    if (!this.#young.delete(key)) this.#old.delete(key) // its size stays counted until its map is dropped
  }

  clear(): void {
    this.#young.clear()
    this.#old.clear()
  }

  close(): void {
    this.clear()
    caches.delete(this)
  }
}
