import type { Versioned } from '../../../protocol/commands.ts'
import type { Key } from '../../../protocol/ids.ts'

/** The memory limit for the caches of all stores of this process together. */
const BYTES_MAX = 32 * 1024 * 1024
const ITEM_OVERHEAD_BYTES = 200
/** Longer values are not cached: copying them takes more time than the lookup. */
const VALUE_BYTES_MAX = 16 * 1024
let stores = 0

/**
 * Caches items that were recently read from LMDB, where a lookup and copy take five times as long. There are
 * two generations. When the young one is full, the old one is dropped. So items that are read often stay, and
 * nothing has to be sorted by age.
 */
export class RecentItems {
  #young = new Map<Key, Versioned>()
  #old = new Map<Key, Versioned>()
  #youngBytes = 0

  constructor() {
    stores++
  }

  get(key: Key): Versioned | null {
    const found = this.#young.get(key)
    if (found !== undefined) return found
    const older = this.#old.get(key)
    if (older === undefined) return null
    this.#old.delete(key)
    this.add(key, older)
    return older
  }

  add(key: Key, item: Versioned): void {
    if (item.value.length > VALUE_BYTES_MAX) return
    this.#youngBytes += ITEM_OVERHEAD_BYTES + key.length + item.value.length
    this.#young.set(key, item)
    if (this.#youngBytes <= BYTES_MAX / 2 / stores) return
    this.#old = this.#young
    this.#young = new Map()
    this.#youngBytes = 0
  }

  forget(key: Key): void {
    if (!this.#young.delete(key)) this.#old.delete(key) // its size stays counted until its map is dropped
  }

  clear(): void {
    this.#young.clear()
    this.#old.clear()
    this.#youngBytes = 0
  }

  /** Empties the cache, and releases its share of the memory limit to the other stores. */
  close(): void {
    this.clear()
    stores--
  }
}
