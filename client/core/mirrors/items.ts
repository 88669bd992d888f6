import { isCollectionRoot } from '../../../protocol/collections.ts'
import type { VersionedValue } from '../../../protocol/commands.ts'
import type { Key } from '../../../protocol/ids.ts'

/** A key of a mirror. It never changes, except that its owner may note its decoded value. */
export interface MirrorItem extends VersionedValue {
  readonly key: Key
  readonly isCollection: boolean
  decoded: unknown
}

/** Size of an item without its key and value. */
const ITEM_BYTES = 256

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
  /** The items that a mirror cannot always answer for: collections, and keys with a time to live. */
  readonly collectionsAndExpiring = new Set<MirrorItem>()
  bytes = 0
  readonly #prefixLength: number
  #sorted: readonly MirrorItem[] | null = null

  constructor(prefix: Key) {
    this.#prefixLength = prefix.length
  }

  nameOf(key: Key): string {
    return key.slice(this.#prefixLength)
  }

  /** Stores an item, or deletes the key. @returns false if it was absent, and still is. */
  set(key: Key, item: MirrorItem | null): boolean {
    const name = this.nameOf(key)
    const old = this.byName.get(name)
    if (old === undefined && item === null) return false
    this.#sorted = null
    if (old !== undefined) {
      this.bytes -= bytesOf(old)
      this.collectionsAndExpiring.delete(old)
    }
    if (item === null) return this.byName.delete(name)
    this.byName.set(name, item)
    this.bytes += bytesOf(item)
    if (item.isCollection || item.expiresAtWallMs !== 0) this.collectionsAndExpiring.add(item)
    return true
  }

  /** All items in the byte order of their keys. It is the same array until one changes. */
  get sorted(): readonly MirrorItem[] {
    this.#sorted ??= [...this.byName.values()].sort((a, b) => (a.key < b.key ? -1 : 1))
    return this.#sorted
  }
}

const bytesOf = ({ key, value }: MirrorItem): number => ITEM_BYTES + key.length + value.length
