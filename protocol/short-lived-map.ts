/**
 * The map is copied to a new `Map` only after at least this many insertions, so that copying costs little per
 * entry.
 */
const INSERTIONS_MIN = 4096
/** A large map is copied less often: only after this many insertions for each of its entries. */
const INSERTIONS_PER_ENTRY_MIN = 4

/**
 * A map for short-lived entries, such as requests in flight. It keeps the order of insertion.
 *
 * It avoids a memory problem of `Map`. A full `Map` moves to a new table, and the old table refers to the new
 * one. If one table survives a full garbage collection, all later tables stay in memory until the next full
 * collection, with most of the deleted entries (`test/third-party/node-map-keeps-deleted.sh`). So this class
 * regularly copies its entries to a new `Map`, to which no old table refers.
 */
export class ShortLivedMap<Key, Value> {
  #map = new Map<Key, Value>()
  #insertions = 0

  get size(): number {
    return this.#map.size
  }

  get(key: Key): Value | undefined {
    return this.#map.get(key)
  }

  has(key: Key): boolean {
    return this.#map.has(key)
  }

  set(key: Key, value: Value): void {
    this.#insertions++
    if (this.#insertions > INSERTIONS_MIN && this.#insertions > INSERTIONS_PER_ENTRY_MIN * this.#map.size)
      this.#renew()
    this.#map.set(key, value)
  }

  delete(key: Key): boolean {
    return this.#map.delete(key)
  }

  clear(): void {
    if (this.#map.size === 0) return
    this.#map = new Map()
    this.#insertions = 0
  }

  keys(): IterableIterator<Key> {
    return this.#map.keys()
  }

  values(): IterableIterator<Value> {
    return this.#map.values()
  }

  /** An iteration may miss entries that are added meanwhile. */
  [Symbol.iterator](): IterableIterator<[Key, Value]> {
    return this.#map[Symbol.iterator]()
  }

  #renew(): void {
    this.#map = new Map(this.#map)
    this.#insertions = 0
  }
}
