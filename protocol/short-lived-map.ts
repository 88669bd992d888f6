/** An entry costs a copy now and then, so there are at least this many insertions between two copies. */
const INSERTIONS_MIN = 4096

/**
 * A map for entries that come and go quickly, such as requests on their way. It keeps the order of insertion.
 *
 * A `Map` that has no room left moves to a new table, and its old table refers to the new one. If a full
 * garbage collection finds one of these tables, all later ones stay until the next full collection, and with
 * them most of what was deleted (`findings/node-map-keeps-deleted.sh`). So this map moves to a new `Map` now
 * and then, to which nothing old refers.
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
    if (++this.#insertions > INSERTIONS_MIN && this.#insertions > 4 * this.#map.size) this.#renew()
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
