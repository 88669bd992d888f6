import type { Key } from '../../../protocol/ids.ts'

const NONE: readonly never[] = []

/**
 * Maps prefixes to values, and finds the prefixes of a key. That costs one lookup for each distinct length
 * of the prefixes, however many prefixes there are.
 */
export class PrefixIndex<Value> {
  readonly #byPrefix = new Map<string, Value>()
  /** The number of prefixes of each length. */
  readonly #countByLength = new Map<number, number>()

  get size(): number {
    return this.#byPrefix.size
  }

  get(prefix: Key): Value | undefined {
    return this.#byPrefix.get(prefix)
  }

  values(): IterableIterator<Value> {
    return this.#byPrefix.values()
  }

  /** Adds a prefix that the index does not have yet, and returns `value`. */
  add(prefix: Key, value: Value): Value {
    this.#byPrefix.set(prefix, value)
    this.#countByLength.set(prefix.length, (this.#countByLength.get(prefix.length) ?? 0) + 1)
    return value
  }

  delete(prefix: Key): void {
    if (!this.#byPrefix.delete(prefix)) return
    const countLeft = (this.#countByLength.get(prefix.length) ?? 0) - 1
    if (countLeft > 0) this.#countByLength.set(prefix.length, countLeft)
    else this.#countByLength.delete(prefix.length)
  }

  /** Returns the values of the indexed prefixes with which `key` begins. */
  matching(key: Key): readonly Value[] {
    let found: Value[] | null = null
    for (const length of this.#countByLength.keys()) {
      const value = length > key.length ? undefined : this.#byPrefix.get(key.slice(0, length))
      if (value === undefined) continue
      found ??= []
      found.push(value)
    }
    return found ?? NONE
  }
}
