import { asKey, type Key, NEVER_EXPIRES } from '../../../protocol/ids.ts'
import type { KeyRange } from '../key-range.ts'
import { stringBytes } from './heap-size.ts'
import type { MirrorItem } from './item.ts'
import { type NamedItem, NameIndex } from './name-index.ts'

/** Compares a chain's wall-clock expiry time with the client's monotonic time. `ChainCopy` implements it. */
interface ExpiryClock {
  mayHaveExpired(item: { readonly expiresAtWallMs: number }, nowMs: number): boolean
}

/** The memory of a name's entries in the table and in the index. The table is between half full and full. */
const INDEX_BYTES = 56

/** The items of a prefix, by their *names*: their keys without the prefix. */
export class MirrorItems {
  readonly byName = new Map<string, MirrorItem>()
  /** The items that have a time to live. */
  readonly expiring = new Map<string, MirrorItem>()
  collectionCount = 0
  /** An estimate of the memory that the names and items need. */
  bytes = 0
  /** Identifies the present set of names. It is replaced when a name is added or deleted. */
  nameSetId = Symbol()
  readonly #prefix: Key
  /** No item expires before this time. It is exact unless the item with that time has been replaced. */
  readonly #earliest = { expiresAtWallMs: Infinity, isExact: true }
  readonly #sorted = new NameIndex()

  constructor(prefix: Key) {
    this.#prefix = prefix
  }

  nameOf(key: Key): string {
    return key.slice(this.#prefix.length)
  }

  keyOf(name: string): Key {
    return asKey(this.#prefix + name)
  }

  /** Stores an item, or deletes the name. @returns false if it deletes a name that was absent. */
  set(givenName: string, item: MirrorItem | null): boolean {
    const old = this.byName.get(givenName)
    if (old === undefined && item === null) return false
    const name = copyOfString(givenName)
    if (old !== undefined) this.#subtract(name, old)
    if (old === undefined || item === null) this.nameSetId = Symbol()
    if (item === null) {
      this.#sorted.delete(name)
      return this.byName.delete(name)
    }
    this.#sorted.set(name, item)
    this.byName.set(name, item)
    this.#add(name, item)
    return true
  }

  #add(name: string, item: MirrorItem): void {
    this.bytes += estimateBytes(name, item)
    if (item.isCollection) this.collectionCount++
    if (item.expiresAtWallMs === NEVER_EXPIRES) return
    this.expiring.set(name, item)
    this.#earliest.expiresAtWallMs = Math.min(this.#earliest.expiresAtWallMs, item.expiresAtWallMs)
  }

  #subtract(name: string, item: MirrorItem): void {
    this.bytes -= estimateBytes(name, item)
    if (item.isCollection) this.collectionCount--
    this.expiring.delete(name)
    if (item.expiresAtWallMs === this.#earliest.expiresAtWallMs) this.#earliest.isExact = false
  }

  /** Whether any item may have expired. It scans the items only if `#earliest` is due and not exact. */
  mayAnyHaveExpired(clock: ExpiryClock, nowMs: number): boolean {
    const earliest = this.#earliest
    if (this.expiring.size === 0 || !clock.mayHaveExpired(earliest, nowMs)) return false
    if (earliest.isExact) return true
    earliest.isExact = true
    earliest.expiresAtWallMs = Infinity
    for (const { expiresAtWallMs } of this.expiring.values())
      earliest.expiresAtWallMs = Math.min(earliest.expiresAtWallMs, expiresAtWallMs)
    return clock.mayHaveExpired(earliest, nowMs)
  }

  /** Yields the names of a range in byte order, or in reverse. No name may be added or deleted meanwhile. */
  namesIn(range: KeyRange, isReversed = false): Generator<string, void> {
    return this.#sorted.namesIn(range, isReversed)
  }

  /** Returns the item with the greatest name that is not greater than this one. */
  atOrBefore(name: string): NamedItem | undefined {
    return this.#sorted.atOrBefore(name)
  }
}

const estimateBytes = (name: string, item: MirrorItem): number =>
  INDEX_BYTES + stringBytes(name.length) + item.bytes

/** V8 makes a slice of 13 or more characters a view of its whole string, which is larger and slower to compare. */
const copyOfString = (text: string): string => (text.length < 13 ? text : [text[0], text.slice(1)].join(''))
