const INITIAL_BUCKETS = 1 << 10
const INITIAL_ARENA_WORDS = 1 << 13
/** The words before each key in the arena: its hash and its length. */
const HEADER_WORDS = 2
/** The hash table is doubled when more than this share of its buckets is in use. */
const FILL_MAX = 0.6

/**
 * A hash set of keys, each a few 32-bit words long. It is stored in two typed arrays, so that millions of
 * keys need no objects.
 */
export class VisitedStateCache {
  #count = 0
  /** The hash table. Each bucket holds the position of a key in `#arena` plus one, or 0 if it is free. */
  #table = new Uint32Array(INITIAL_BUCKETS)
  /** All keys, one after the other. Each is stored as its hash, its length, and its 32-bit words. */
  #arena = new Uint32Array(INITIAL_ARENA_WORDS)
  #arenaWordsUsed = 0

  get bytes(): number {
    return this.#table.byteLength + this.#arena.byteLength
  }

  /** Adds the first `length` words of `key`. Returns false if that key was already in the set. */
  add(hash: number, key: Uint32Array, length: number): boolean {
    const mask = this.#table.length - 1
    let bucket = hash & mask
    for (;;) {
      const stored = this.#table[bucket] ?? 0
      if (stored === 0) break
      if (this.#equals(stored - 1, hash, key, length)) return false
      bucket = (bucket + 1) & mask
    }
    this.#table[bucket] = this.#append(hash, key, length) + 1
    if (++this.#count > this.#table.length * FILL_MAX) this.#growTable()
    return true
  }

  #equals(at: number, hash: number, key: Uint32Array, length: number): boolean {
    const arena = this.#arena
    if (arena[at] !== hash || arena[at + 1] !== length) return false
    for (let i = 0; i < length; i++) if (arena[at + HEADER_WORDS + i] !== key[i]) return false
    return true
  }

  /** Stores a key at the end of the arena, and returns its position. */
  #append(hash: number, key: Uint32Array, length: number): number {
    const at = this.#arenaWordsUsed
    if (at + HEADER_WORDS + length > this.#arena.length) {
      const larger = new Uint32Array(this.#arena.length * 2 + length)
      larger.set(this.#arena)
      this.#arena = larger
    }
    this.#arena[at] = hash
    this.#arena[at + 1] = length
    for (let i = 0; i < length; i++) this.#arena[at + HEADER_WORDS + i] = key[i] ?? 0
    this.#arenaWordsUsed = at + HEADER_WORDS + length
    return at
  }

  #growTable(): void {
    const larger = new Uint32Array(this.#table.length * 2)
    const mask = larger.length - 1
    for (const stored of this.#table) {
      if (stored === 0) continue
      let bucket = (this.#arena[stored - 1] ?? 0) & mask
      while (larger[bucket] !== 0) bucket = (bucket + 1) & mask
      larger[bucket] = stored
    }
    this.#table = larger
  }
}
