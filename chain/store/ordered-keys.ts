import type { Key } from '../../protocol/ids.ts'
import { SortedList } from '../../protocol/sorted-list.ts'

/** Keys in byte order. New keys are sorted only at the next scan or deletion, so that a write is cheap. */
export class OrderedKeys {
  readonly #sorted = new SortedList<Key>((a, b) => a < b)
  #added: Key[] = []

  /** Adds a key, which must not be in the set yet. */
  add(key: Key): void {
    this.#added.push(key)
  }

  delete(key: Key): void {
    this.#sortAddedKeys().delete(key)
  }

  clear(): void {
    this.#sorted.clear()
    this.#added = []
  }

  /** Yields the keys that are `start` or greater, ascending. No key may be added or deleted meanwhile. */
  from(start: Key): Generator<Key, void> {
    return this.#sortAddedKeys().from(start)
  }

  #sortAddedKeys(): SortedList<Key> {
    for (const key of this.#added.splice(0)) this.#sorted.add(key)
    return this.#sorted
  }
}
