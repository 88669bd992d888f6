import type { IndexedHistory } from './event-list.ts'

/** The number of words in a key that are not bits of operations (see `writeKey`). */
const KEY_FIXED_WORDS = 4

/**
 * The operations that the search has already linearized, as a bit set. The set becomes part of a
 * cache key. Among the bits of completed operations, the key omits the leading run of ones and the trailing
 * run of zeros. So keys do not grow with the length of the history.
 *
 * Words have 32 bits: bit `i` is in word `i >>> 5`, at position `i & 31`.
 */
export class LinearizedOperationSet {
  /** The key that `writeKey` wrote last. */
  readonly key: Uint32Array
  readonly #completed: Uint32Array
  readonly #open: Uint32Array
  readonly #completedCount: number
  /** A pseudo-random number for each operation. The set's hash is the XOR of those of its members. */
  readonly #salts: Int32Array
  /** Index of the highest 32-bit word that may have the bit of a completed operation set. */
  #topWord = 0
  #hash = 0

  constructor(indexedHistory: IndexedHistory) {
    this.#completedCount = indexedHistory.completedCount
    this.#completed = new Uint32Array((indexedHistory.completedCount >>> 5) + 1)
    this.#open = new Uint32Array(
      ((indexedHistory.operations.length - indexedHistory.completedCount) >>> 5) + 1,
    )
    this.key = new Uint32Array(KEY_FIXED_WORDS + this.#completed.length + this.#open.length)
    this.#salts = Int32Array.from(indexedHistory.operations, (_, i) => scramble(i + 1))
  }

  has(operation: number): boolean {
    const isOpen = operation >= this.#completedCount
    const bit = isOpen ? operation - this.#completedCount : operation
    return (((isOpen ? this.#open : this.#completed)[bit >>> 5] ?? 0) & (1 << (bit & 31))) !== 0
  }

  add(operation: number): void {
    this.#flip(operation)
    if (operation < this.#completedCount && operation >>> 5 > this.#topWord) this.#topWord = operation >>> 5
  }

  delete(operation: number): void {
    this.#flip(operation)
    while (this.#topWord > 0 && this.#completed[this.#topWord] === 0) this.#topWord--
  }

  /**
   * Writes the cache key for this set and a model state into `key`. Its words are: the three arguments, the
   * bits of the completed operations, the position where those end, and the bits of the open operations.
   *
   * @param firstMissing - the first completed operation that is not in the set.
   * @param lastOpenPlusOne - the index plus one of the operation linearized last if it is open, otherwise 0.
   * @returns the key's length in 32-bit words.
   */
  writeKey({
    firstMissing,
    state,
    lastOpenPlusOne,
  }: {
    firstMissing: number
    state: number
    lastOpenPlusOne: number
  }): number {
    const key = this.key
    key[0] = state
    key[1] = firstMissing
    key[2] = lastOpenPlusOne
    let length = 3
    for (let word = firstMissing >>> 5; word <= this.#topWord; word++)
      key[length++] = this.#completed[word] ?? 0
    key[length] = length
    length++
    for (let word = 0; word < this.#open.length; word++) key[length++] = this.#open[word] ?? 0
    return length
  }

  /** Hashes this set together with a model state. The odd factor spreads small states over all bits. */
  hash(state: number): number {
    return scramble(this.#hash ^ Math.imul(state, 0x9e3779b1)) >>> 0
  }

  #flip(operation: number): void {
    const isOpen = operation >= this.#completedCount
    const bit = isOpen ? operation - this.#completedCount : operation
    const words = isOpen ? this.#open : this.#completed
    words[bit >>> 5] = (words[bit >>> 5] ?? 0) ^ (1 << (bit & 31))
    this.#hash ^= this.#salts[operation] ?? 0
  }
}

/** Mixes the bits of a 32-bit number (the finalizer of MurmurHash3). */
function scramble(number: number): number {
  let bits = number ^ (number >>> 16)
  bits = Math.imul(bits, 0x85ebca6b)
  bits ^= bits >>> 13
  bits = Math.imul(bits, 0xc2b2ae35)
  return bits ^ (bits >>> 16)
}
