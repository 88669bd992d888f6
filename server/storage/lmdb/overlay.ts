import type { ClientSessionRecord, ExpiryIndexEntry, StoreMeta } from '../../../chain/store/clean-store.ts'
import { ExpiryIndex, OrderedKeys } from '../../../chain/store/memory-store.ts'
import { asMillis, type Key, type Millis, type Seq, type SessionId } from '../../../protocol/ids.ts'

/**
 * The newest version of a key that has not been written to LMDB yet. Later writes change this object in
 * place, until its overlay is frozen as a batch for LMDB.
 */
export interface UnflushedItem {
  /** The value, or null if the key was deleted. */
  value: Uint8Array | null
  version: Seq
  expiresAtWallMs: Millis
  /**
   * The expiry time of the older version that this item replaces, or 0. It is needed to delete that version's
   * row from the expiry index. It is null if that version is damaged.
   */
  readonly beneathExpiresAtWallMs: Millis | null
}

/** The store's metadata after the overlay has been written. */
export interface StoreMetaAfterOverlay extends StoreMeta {
  readonly keyCount: number
  readonly rowCount: number
  readonly sessionCount: number
}

const ITEM_OVERHEAD_BYTES = 150

/**
 * An overlay is a set of changes in memory that have not reached LMDB yet. New changes go to the newest
 * overlay. Older overlays are *sealed*: they no longer change, and wait to be written.
 */
export class UnflushedWriteOverlay {
  readonly items = new Map<Key, UnflushedItem>()
  /** Sessions that changed. */
  readonly sessions = new Set<SessionId>()
  /** Whether some item's `beneathExpiresAtWallMs` is null. */
  replacesDamagedRow = false
  readonly #keys = new OrderedKeys()
  readonly #expiries = new ExpiryIndex()
  #bytes = 0
  #cleared = false
  #touched = false

  /** Whether the store was cleared in this overlay, which hides all older overlays and LMDB. */
  get cleared(): boolean {
    return this.#cleared
  }

  /** Whether the overlay has changes that must be written. */
  get dirty(): boolean {
    return this.#touched
  }

  /** Approximate size in memory. */
  get bytes(): number {
    return this.#bytes
  }

  add(key: Key, item: UnflushedItem): void {
    this.#keys.add(key)
    this.items.set(key, item)
    if (item.beneathExpiresAtWallMs === null) this.replacesDamagedRow = true
    this.#bytes += ITEM_OVERHEAD_BYTES + key.length + (item.value?.length ?? 0)
    if (item.value !== null && item.expiresAtWallMs !== 0) this.#expiries.set(key, item.expiresAtWallMs)
    this.#touched = true
  }

  /** Updates `own`, which is this overlay's item for `key`. */
  change(key: Key, own: UnflushedItem, to: Omit<UnflushedItem, 'beneathExpiresAtWallMs'>): void {
    this.#bytes += (to.value?.length ?? 0) - (own.value?.length ?? 0)
    const expires = to.value === null ? asMillis(0) : to.expiresAtWallMs
    if (expires !== own.expiresAtWallMs) this.#expiries.set(key, expires)
    own.value = to.value
    own.version = to.version
    own.expiresAtWallMs = expires
    this.#touched = true
  }

  /**
   * Marks this overlay as needing a write to LMDB although no key has changed, for example because the
   * store's metadata has.
   */
  touch(): void {
    this.#touched = true
  }

  clear(): void {
    this.items.clear()
    this.sessions.clear()
    this.#keys.clear()
    this.#expiries.clear()
    this.replacesDamagedRow = false
    this.#bytes = 0
    this.#cleared = true
    this.#touched = true
  }

  /** Yields the keys from `start` in byte order, deleted ones included. */
  from(start: Key): Generator<Key, void> {
    return this.#keys.from(start)
  }

  due(wallMs: Millis, from: ExpiryIndexEntry): Generator<ExpiryIndexEntry, void> {
    return this.#expiries.until(wallMs, from)
  }
}

/**
 * A batch of changes that is frozen and waits to be written to LMDB. It also has the metadata and the client
 * sessions that the same transaction writes.
 */
export interface SealedOverlay {
  readonly overlay: UnflushedWriteOverlay
  readonly meta: StoreMetaAfterOverlay
  /**
   * The client sessions that this batch changes, as they were when the batch was frozen. An expired session
   * is null.
   */
  readonly sessions: ReadonlyMap<SessionId, ClientSessionRecord | null>
}
