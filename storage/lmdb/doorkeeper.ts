import { fnv1a } from '../../protocol/fnv1a.ts'
import type { Key } from '../../protocol/ids.ts'

/** The filter has 2^21 bits, which is small enough for the caches of a CPU. */
const HASH_BITS = 21
/** The filter starts over after this many keys. That is about as many as the item cache can hold. */
export const DOORKEEPER_KEYS_MAX = 2 ** 17

/**
 * Remembers which keys were read recently, in a Bloom filter with one hash function (the *doorkeeper* of
 * TinyLFU). It may err in both directions, so only speed may depend on its answers.
 */
export class Doorkeeper {
  readonly #bits = new Uint8Array(2 ** HASH_BITS / 8)
  #keyCount = 0

  /** Notes a read of a key, and returns whether the key seems to have been read recently. */
  noteRead(key: Key): boolean {
    const hash = hashKey(key)
    const index = hash >>> 3
    const bit = 1 << (hash & 7)
    if (((this.#bits[index] as number) & bit) !== 0) return true
    if (this.#keyCount === DOORKEEPER_KEYS_MAX) {
      this.#bits.fill(0)
      this.#keyCount = 0
    }
    this.#bits[index] = (this.#bits[index] as number) | bit
    this.#keyCount++
    return false
  }
}

/** Computes FNV-1a, folded to `HASH_BITS` bits. */
function hashKey(key: Key): number {
  const hash = fnv1a(key)
  return (hash ^ (hash >>> HASH_BITS)) & ((1 << HASH_BITS) - 1)
}
