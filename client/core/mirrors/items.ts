import { isCollectionRoot } from '../../../protocol/collections.ts'
import type { VersionedValue } from '../../../protocol/commands.ts'
import { type Key, NEVER_EXPIRES } from '../../../protocol/ids.ts'

/** A key of a mirror with its value. It never changes, except that `decoded` may cache the decoded value. */
export interface MirrorItem extends VersionedValue {
  readonly key: Key
  readonly isCollection: boolean
  decoded: unknown
}

/** Compares a chain's wall-clock expiry time with the client's monotonic time. `ChainCopy` implements it. */
interface ExpiryClock {
  mayHaveExpired(item: { readonly expiresAtWallMs: number }, nowMs: number): boolean
}

/** The memory of an item without its key and value: its objects, and its entries in the tables and lists. */
const ITEM_BYTES = 448
/** The memory that decoded JSON needs beyond its text, for each object or array, and for each element. */
const DECODED_BYTES = { container: 32, element: 16 } as const
const [OPEN_BRACE, OPEN_BRACKET, COMMA] = [0x7b, 0x5b, 0x2c]

/** Copies the value, because a reply's bytes are a view of a large buffer. */
export const newMirrorItem = (key: Key, { value, version, expiresAtWallMs }: VersionedValue): MirrorItem => ({
  key,
  value: new Uint8Array(value),
  version,
  expiresAtWallMs,
  isCollection: isCollectionRoot(value),
  decoded: undefined,
})

/** Whether two items show the same write. After a restore, equal versions do not prove that. */
export const isSameItem = (a: MirrorItem, b: MirrorItem): boolean =>
  a.version === b.version &&
  a.expiresAtWallMs === b.expiresAtWallMs &&
  a.value.length === b.value.length &&
  a.value.every((byte, i) => byte === b.value[i])

/** The items of a prefix, by their *names*: their keys without the prefix. */
export class MirrorItems {
  readonly byName = new Map<string, MirrorItem>()
  /** The items that have a time to live. */
  readonly expiring = new Set<MirrorItem>()
  collectionCount = 0
  /** An estimate of the memory that the items need once all values are decoded. */
  bytes = 0
  readonly #prefixLength: number
  /** No item expires before this time. It is exact unless the item with that time has been replaced. */
  readonly #earliest = { expiresAtWallMs: Infinity, isExact: true }
  /** The names as they were last sorted, and those that were added since. */
  #sorted: { readonly names: readonly string[]; readonly added: Set<string> } | null = null

  constructor(prefix: Key) {
    this.#prefixLength = prefix.length
  }

  nameOf(key: Key): string {
    return key.slice(this.#prefixLength)
  }

  /** Stores an item, or deletes the key. @returns false if it deletes a key that was absent. */
  set(key: Key, item: MirrorItem | null): boolean {
    const name = this.nameOf(key)
    const old = this.byName.get(name)
    if (old === undefined && item === null) return false
    if (old === undefined) this.#sorted?.added.add(name)
    else this.#subtract(old)
    if (item === null) {
      this.#sorted?.added.delete(name)
      return this.byName.delete(name)
    }
    this.byName.set(name, item)
    this.#add(item)
    return true
  }

  #add(item: MirrorItem): void {
    this.bytes += estimateBytes(item)
    if (item.isCollection) this.collectionCount++
    if (item.expiresAtWallMs === NEVER_EXPIRES) return
    this.expiring.add(item)
    this.#earliest.expiresAtWallMs = Math.min(this.#earliest.expiresAtWallMs, item.expiresAtWallMs)
  }

  #subtract(item: MirrorItem): void {
    this.bytes -= estimateBytes(item)
    if (item.isCollection) this.collectionCount--
    this.expiring.delete(item)
    if (item.expiresAtWallMs === this.#earliest.expiresAtWallMs) this.#earliest.isExact = false
  }

  /** Whether any item may have expired. It scans the items only if `#earliest` is due and not exact. */
  mayAnyHaveExpired(clock: ExpiryClock, nowMs: number): boolean {
    const earliest = this.#earliest
    if (this.expiring.size === 0 || !clock.mayHaveExpired(earliest, nowMs)) return false
    if (earliest.isExact) return true
    earliest.isExact = true
    earliest.expiresAtWallMs = Infinity
    for (const { expiresAtWallMs } of this.expiring)
      earliest.expiresAtWallMs = Math.min(earliest.expiresAtWallMs, expiresAtWallMs)
    return clock.mayHaveExpired(earliest, nowMs)
  }

  /** All names in byte order. It is the same array until a key is added or deleted. */
  get names(): readonly string[] {
    const { byName } = this
    this.#sorted ??= { names: [...byName.keys()].sort(), added: new Set() }
    const { names: old, added } = this.#sorted
    const hasDeletions = old.length + added.size > byName.size
    if (!hasDeletions && added.size === 0) return old
    const kept = hasDeletions ? old.filter((name) => byName.has(name) && !added.has(name)) : old
    // Sorting takes linear time if nearly all names are in order already.
    const names = kept.concat([...added]).sort()
    this.#sorted = { names, added: new Set() }
    return names
  }
}

/**
 * Counts a value twice, as bytes and decoded, whether or not it has been read. So all mirrors of a prefix
 * count the same, and no read can push a mirror over its limit.
 */
function estimateBytes({ key, value }: MirrorItem): number {
  let bytes = ITEM_BYTES + key.length + 2 * value.length
  if (value[0] !== OPEN_BRACE && value[0] !== OPEN_BRACKET) return bytes
  for (let index = 0; index < value.length; index++) {
    const byte = value[index]
    if (byte === COMMA) bytes += DECODED_BYTES.element
    else if (byte === OPEN_BRACE || byte === OPEN_BRACKET) bytes += DECODED_BYTES.container
  }
  return bytes
}
