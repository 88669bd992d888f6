import type { CleanStore, ItemReadMode } from '../../chain/store/clean-store.ts'
import { KEYS_ONLY_EMPTY_VALUE } from '../../chain/store/memory-store.ts'
import type { VersionedValue } from '../../protocol/commands.ts'
import type { Key } from '../../protocol/ids.ts'
import { SlabAllocator } from '../../protocol/slab.ts'
import { Doorkeeper } from './doorkeeper.ts'

/** The memory limit for the caches of all stores of this process together. */
const BYTES_MAX = 32 * 1024 * 1024
const ITEM_OVERHEAD_BYTES = 200
/** Longer values are not cached: copying them takes more time than the lookup. */
const VALUE_BYTES_MAX = 16 * 1024
const caches = new Set<ItemReadCache>()
/** The size of the young generations of all caches. */
let youngBytes = 0
const doorkeeper = new Doorkeeper()
const slab = new SlabAllocator()

/**
 * Caches items that were recently read from LMDB, where a lookup and copy take five times as long. There are
 * two generations. When the young one is full, the old one is dropped. So items that are read often stay, and
 * nothing has to be sorted by age. The caches of all stores change generations together, so a store that is
 * read often gets the memory that the others do not use.
 *
 * An item that was read without its value is cached at once, and serves only such reads. The library copies the
 * whole row in each lookup (test/third-party/lmdb-lookup-copies-value.sh), and a deletion looks its key up four times.
 */
export class ItemReadCache {
  #young = new Map<Key, VersionedValue>()
  #old = new Map<Key, VersionedValue>()
  /** After a hit, `read` searches the cache first, so that hot keys do not pay for the doorkeeper. */
  #wasLastReadHit = false
  readonly #readFromFile: CleanStore['get']

  constructor(readFromFile: CleanStore['get']) {
    this.#readFromFile = readFromFile
    caches.add(this)
  }

  /**
   * Returns an item from the cache or the file. A key that was not read recently bypasses the cache. In a large
   * store most keys are like that, and searching and filling the cache would only slow their reads.
   */
  read(key: Key, mode?: ItemReadMode): VersionedValue | null {
    if (this.#wasLastReadHit) {
      const hit = this.get(key, mode)
      if (hit !== null) return hit
      this.#wasLastReadHit = false
    }
    const wasRead = doorkeeper.noteRead(key)
    const cached = wasRead ? this.get(key, mode) : null
    this.#wasLastReadHit = cached !== null
    if (cached !== null) return cached
    const item = this.#readFromFile(key, mode)
    if (item?.value === KEYS_ONLY_EMPTY_VALUE) this.#add(key, item)
    else if (wasRead && item !== null && item.value.length <= VALUE_BYTES_MAX)
      this.#add(key, copyToKeep(item))
    return item
  }

  /** Looks only in the cache, and returns null on a miss. A hit moves the item to the young generation. */
  get(key: Key, mode?: ItemReadMode): VersionedValue | null {
    const found = this.#young.get(key) ?? this.#takeOld(key)
    return mode === undefined && found?.value === KEYS_ONLY_EMPTY_VALUE ? null : found
  }

  #takeOld(key: Key): VersionedValue | null {
    const older = this.#old.get(key)
    if (older === undefined) return null
    this.#old.delete(key)
    this.#add(key, older)
    return older
  }

  #add(key: Key, item: VersionedValue): void {
    youngBytes += ITEM_OVERHEAD_BYTES + key.length + item.value.length
    this.#young.set(key, item)
    if (youngBytes <= BYTES_MAX / 2) return
    for (const cache of caches) {
      cache.#old = cache.#young
      cache.#young = new Map()
    }
    youngBytes = 0
  }

  forget(key: Key): void {
    // Both generations may have the key. Its size stays counted until its map is dropped.
    this.#young.delete(key)
    this.#old.delete(key)
  }

  clear(): void {
    this.#young.clear()
    this.#old.clear()
  }

  close(): void {
    this.clear()
    caches.delete(this)
  }
}

/** Copies a value that shares its buffer. Otherwise the cache would keep the whole buffer in memory. */
function copyToKeep(item: VersionedValue): VersionedValue {
  if (item.value.length === item.value.buffer.byteLength) return item
  const value = slab.allocate(item.value.length)
  value.set(item.value)
  return { value, version: item.version, expiresAtWallMs: item.expiresAtWallMs }
}
