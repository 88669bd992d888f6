import type { ClientSessionRecord, ExpiryIndexEntry, StoreMeta } from '../../chain/store/clean-store.ts'
import { ExpiryIndex } from '../../chain/store/expiry-index.ts'
import { OrderedKeys } from '../../chain/store/ordered-keys.ts'
import { inPlace, type WriteInPlace } from '../../protocol/codec/entry-batch.ts'
import {
  type Key,
  type Millis,
  NEVER_EXPIRES,
  NO_VERSION,
  type SessionId,
  type Version,
} from '../../protocol/ids.ts'
import type { RowRun } from '../../protocol/rows/row-run.ts'

/**
 * The newest version of a key that has not been written to LMDB yet. Later writes change this object in
 * place, until its overlay is sealed.
 */
export class UnflushedItem {
  version: Version = NO_VERSION
  expiresAtWallMs = NEVER_EXPIRES
  /**
   * The expiry time of the older version that this item replaces, or `NEVER_EXPIRES`. It is needed to delete
   * that version's row from the expiry index. It is null if that version is damaged.
   */
  readonly replacedExpiresAtWallMs: Millis | null
  /** Whether this item repairs a row, so that its row in the expiry index is written anew, too. */
  isRepair = false
  /** The length of the value; 0 if the key was deleted. */
  length = 0
  /** The value is in this buffer, at `#from`. It is not copied, because most values are never read. */
  #bytes: Uint8Array | null = null
  #from = 0

  constructor(replacedExpiresAtWallMs: Millis | null) {
    this.replacedExpiresAtWallMs = replacedExpiresAtWallMs
  }

  get isDeleted(): boolean {
    return this.#bytes === null
  }

  /** The value, or null if the key was deleted. */
  get value(): Uint8Array | null {
    if (this.#bytes !== null && this.#bytes.length !== this.length) {
      this.#bytes = this.#bytes.subarray(this.#from, this.#from + this.length)
      this.#from = 0
    }
    return this.#bytes
  }

  set({ bytes, from, to, expiresAtWallMs }: WriteInPlace, version: Version): void {
    this.#bytes = bytes
    this.#from = from
    this.length = to - from
    this.version = version
    this.expiresAtWallMs = bytes === null ? NEVER_EXPIRES : expiresAtWallMs
  }

  /**
   * Copies the value into `to`, and uses that copy from now on.
   * @returns the length of the value.
   */
  moveValue(to: Uint8Array, at: number): number {
    if (this.#bytes === null) return 0
    to.set(this.#bytes.subarray(this.#from, this.#from + this.length), at)
    this.#bytes = to
    this.#from = at
    return this.length
  }
}

/** The store's metadata after the overlay has been written. */
export interface StoreMetaAfterOverlay extends StoreMeta {
  readonly keyCount: number
  readonly rowCount: number
  readonly sessionCount: number
}

/** The approximate memory of an item without its key and value. */
const ITEM_OVERHEAD_BYTES = 150
/** An overlay may keep this many bytes of replaced values, besides twice its own size. */
const GARBAGE_BYTES = 2 * 1024 * 1024

/**
 * An overlay is a set of changes in memory that have not reached LMDB yet. New changes go to the newest
 * overlay. Older overlays are *sealed*: they no longer change, and wait to be written.
 */
export class Overlay {
  readonly items = new Map<Key, UnflushedItem>()
  /**
   * Runs of new items, in the order of their keys. Each begins after all keys that the store had when it was
   * added. So the writer appends them, and anything in `items` is newer.
   */
  readonly runs: RowRun[] = []
  /** The number of items in `runs`. */
  appendedCount = 0
  /** Sessions that changed. */
  readonly sessions = new Set<SessionId>()
  /** Whether some item's `replacedExpiresAtWallMs` is null. */
  replacesDamagedRow = false
  /** Whether a slot move has copied keys into this overlay. */
  hasCopiedKeys = false
  readonly #keys = new OrderedKeys()
  readonly #expiries = new ExpiryIndex()
  /** The last key of each run. */
  #runEnds: Key[] = []
  /** The greatest key in `items` and `runs`, or null if there is none. */
  #greatestKey: Key | null = null
  /** The items of the runs, as far as a scan has needed them. */
  #decodedRuns: { readonly overlay: Overlay; runCount: number } | null = null
  #bytes = 0
  /** The size of the buffers, mostly those of an `EntryBatch`, that the items may point into. */
  #bufferBytes = 0
  #cleared = false
  #hasChanges = false

  /** Whether the store was cleared in this overlay, which hides all older overlays and LMDB. */
  get cleared(): boolean {
    return this.#cleared
  }

  /** Whether the overlay has changes that must be written. */
  get hasChanges(): boolean {
    return this.#hasChanges
  }

  /** The approximate size of the items. */
  get bytes(): number {
    return this.#bytes
  }

  /** Returns the overlay's newest version of a key, or undefined if it has none. */
  get(key: Key): UnflushedItem | undefined {
    // A restore writes its keys in order. This comparison spares it a search of each sealed overlay.
    return this.reaches(key) ? (this.items.get(key) ?? this.getAppended(key)) : undefined
  }

  /** Looks up a key only in `runs`. */
  getAppended(key: Key): UnflushedItem | undefined {
    const run = this.runs.length === 0 ? undefined : this.runs[this.#runEnds.findIndex((end) => key <= end)]
    const index = run?.indexOf(key) ?? -1
    if (run === undefined || index === -1) return undefined
    const found = run.itemAt(index)
    const item = new UnflushedItem(NEVER_EXPIRES)
    item.set(inPlace(found), found.version)
    return item
  }

  /** Whether the overlay has an item or a deletion of `start`, or of a greater key. */
  reaches(start: Key): boolean {
    return this.#greatestKey !== null && this.#greatestKey >= start
  }

  /** Adds a run that is not empty to `runs`. */
  append(run: RowRun): void {
    this.runs.push(run)
    this.#greatestKey = run.keyAt(run.count - 1)
    this.#runEnds.push(this.#greatestKey)
    this.appendedCount += run.count
    this.#bytes += run.bytes.length
    this.#hasChanges = true
  }

  /**
   * Returns this overlay, and then an older one that has the rows of `runs` as its `items`. Reads of ranges
   * need that. They are rare while runs arrive, so the rows are decoded only on demand.
   */
  withRunsDecoded(): Overlay[] {
    this.#decodedRuns ??= { overlay: new Overlay(), runCount: 0 }
    const { overlay, runCount } = this.#decodedRuns
    for (const run of this.runs.slice(runCount))
      for (const item of run)
        overlay.change(overlay.add(item.key, NEVER_EXPIRES), inPlace(item), item.version)
    this.#decodedRuns.runCount = this.runs.length
    overlay.#cleared = this.#cleared
    return [this, overlay]
  }

  /** Adds an item without a value. The caller then sets it with `change`. */
  add(key: Key, replacedExpiresAtWallMs: Millis | null): UnflushedItem {
    const item = new UnflushedItem(replacedExpiresAtWallMs)
    if (!this.reaches(key)) this.#greatestKey = key
    this.#keys.add(key)
    this.items.set(key, item)
    if (replacedExpiresAtWallMs === null) this.replacesDamagedRow = true
    this.#bytes += ITEM_OVERHEAD_BYTES + key.length
    return item
  }

  /** Updates `item`, which is this overlay's item for the key of the write. */
  change(item: UnflushedItem, write: WriteInPlace, version: Version): void {
    const { length, expiresAtWallMs } = item
    item.set(write, version)
    this.#bytes += item.length - length
    if (item.expiresAtWallMs !== expiresAtWallMs) this.#expiries.set(write.key, item.expiresAtWallMs)
    this.#hasChanges = true
  }

  /**
   * Notes that the items may point into another buffer of this size. One item keeps its whole buffer in
   * memory, even if all other values in it were replaced. So this method copies the values into one new
   * buffer when the old ones are mostly garbage.
   */
  noteBuffer(bytes: number): void {
    this.#bufferBytes += bytes
    if (this.#bufferBytes <= 2 * this.#bytes + GARBAGE_BYTES) return
    this.#bufferBytes = 0
    for (const { length } of this.items.values()) this.#bufferBytes += length
    const values = new Uint8Array(this.#bufferBytes)
    let at = 0
    for (const item of this.items.values()) at += item.moveValue(values, at)
  }

  /**
   * Marks this overlay as needing a write to LMDB although no key has changed, for example because the
   * store's metadata has.
   */
  markChanged(): void {
    this.#hasChanges = true
  }

  clear(): void {
    this.items.clear()
    this.runs.length = this.appendedCount = 0
    this.#runEnds = []
    this.#decodedRuns = this.#greatestKey = null
    this.sessions.clear()
    this.#keys.clear()
    this.#expiries.clear()
    this.replacesDamagedRow = false
    this.#bytes = this.#bufferBytes = 0
    this.#cleared = true
    this.#hasChanges = true
  }

  /** Yields the keys from `start` in byte order, deleted ones included. */
  from(start: Key): Generator<Key, void> {
    return this.#keys.from(start)
  }

  /** Yields the keys that have expired at `wallMs`, in the order of their expiry, starting at `from`. */
  due(wallMs: Millis, from: ExpiryIndexEntry): Generator<ExpiryIndexEntry, void> {
    return this.#expiries.until(wallMs, from)
  }
}

/**
 * An overlay that no longer changes, and waits to be written to LMDB. It also has the metadata and the client
 * sessions that the same transaction writes.
 */
export interface SealedOverlay {
  readonly overlay: Overlay
  readonly meta: StoreMetaAfterOverlay
  /**
   * The client sessions that this overlay changes, as they were when it was sealed. An expired session
   * is null.
   */
  readonly sessions: ReadonlyMap<SessionId, ClientSessionRecord | null>
}
