import { ALL_KEYS } from './core/key-range.ts'
import type { MirrorItems } from './core/mirrors/items.ts'
import { nameToText } from './mirror-names.ts'

/** A list, and the set of names from which it was made. */
interface KeptList<Element> {
  readonly list: WeakRef<readonly Element[]>
  readonly nameSetId: symbol
}

/** If more keys than this have changed, `entries` builds a new result instead of patching its last one. */
const PATCHED_ENTRIES_MAX = 1_024

/**
 * The lists of all keys and of all entries of a mirror, which are used again until the copy changes. They are
 * held weakly, because `bytesMax` does not count them.
 * @internal
 */
export class MirrorLists<Entry> {
  readonly #entryOf: (name: string) => Entry
  #keys: KeptList<string> | null = null
  #entries: KeptList<Entry> | null = null
  /** The names whose items have changed since `#entries` was made. */
  readonly #changed = new Set<string>()

  constructor(entryOf: (name: string) => Entry) {
    this.#entryOf = entryOf
  }

  onChange(name: string): void {
    if (this.#entries !== null && this.#changed.add(name).size > PATCHED_ENTRIES_MAX) this.#entries = null
  }

  keys(items: MirrorItems): readonly string[] {
    const old = listIfSameNames(this.#keys, items)
    if (old !== undefined) return old
    const keys = Object.freeze(Array.from(items.namesIn(ALL_KEYS), nameToText))
    this.#keys = { list: new WeakRef(keys), nameSetId: items.nameSetId }
    return keys
  }

  entries(items: MirrorItems): readonly Entry[] {
    const old = listIfSameNames(this.#entries, items)
    if (old !== undefined && this.#changed.size === 0) return old
    const entries = Object.freeze(
      Array.from(items.namesIn(ALL_KEYS), (name, index) => {
        const unchanged = this.#changed.has(name) ? undefined : old?.[index]
        return unchanged ?? this.#entryOf(name)
      }),
    )
    this.#entries = { list: new WeakRef(entries), nameSetId: items.nameSetId }
    this.#changed.clear()
    return entries
  }
}

const listIfSameNames = <Element>(kept: KeptList<Element> | null, { nameSetId }: MirrorItems) =>
  kept?.nameSetId === nameSetId ? kept.list.deref() : undefined
