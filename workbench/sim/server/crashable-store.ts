import { sameBytes } from '../../../chain/commands/evaluate.ts'
import type {
  CleanStore,
  ClientSessionRecord,
  StoredItem,
  StoreMeta,
} from '../../../chain/store/clean-store.ts'
import { MemoryStore } from '../../../chain/store/memory-store.ts'
import type { Entry } from '../../../protocol/entry.ts'
import { asKey, asSessionId, asVersion, type Key, type RowId } from '../../../protocol/ids.ts'
import { DamageableStore } from './damageable-store.ts'

export type DeferredStoreWrite = (store: MemoryStore) => void

const STALE_VALUE = new TextEncoder().encode('stale')

/** Writes that reach the disk together or not at all. */
export interface AtomicStoreWriteBatch {
  /** The position of the batch among all sealed batches, from 1. */
  readonly number: number
  readonly writes: readonly DeferredStoreWrite[]
  /** The store's metadata, such as its last applied log position, after these writes. */
  readonly meta: StoreMeta
}

/**
 * An in-memory store of committed values that behaves in a crash like the real `LmdbStore`. A write is
 * visible at once, and reaches the disk later as part of a batch. Batches reach the disk in order. A crash
 * keeps the flushed batches, and any prefix of the rest.
 */
export class CrashableStore extends DamageableStore {
  #flushed = new MemoryStore()
  #unsealedWrites: DeferredStoreWrite[] = []
  #sealed: AtomicStoreWriteBatch[] = []
  #sealCount = 0
  /** The rows whose repairs are not on the disk yet. These rows are damaged again after a crash. */
  readonly #unflushedRepairs = new Set<RowId>()
  /** Called for each entry that is applied. The same entry may be applied more than once. */
  onApply: (entry: Entry) => void = () => {}

  /** Whether a fault has ever changed a row of this store, or the store has copied a stale row. */
  wasTamperedWith = false
  /** The number of rows that `tamperWithRow` has deleted. `rowCount` still includes them. */
  #lostRowCount = 0

  /**
   * Deletes an item or gives it an older version and another value, as a lost write of the disk would. No
   * checksum shows that, and `rowCount` stays as it is. A crash undoes it. The table keeps the right item.
   */
  tamperWithRow(key: Key, how: 'missing' | 'stale'): void {
    const { meta, table } = this
    const item = super.get(key)
    if (item === null) return
    this.table = undefined
    this.wasTamperedWith = true
    // Delete the row with an entry that bypasses the disk's copy, and then restore the applied position.
    const writes = [{ ...item, key, value: null }]
    super.apply({ ...meta.applied, origin: null, writes, sessions: null, copied: [item.version] })
    if (how === 'missing') this.#lostRowCount++
    else super.putSnapshotItem({ ...item, key, value: STALE_VALUE, version: asVersion(item.version - 1) })
    super.setMeta(meta)
    this.table = table
  }

  override get rowCount(): number {
    return super.rowCount + this.#lostRowCount
  }

  /** The state that survives any crash. */
  get flushed(): CleanStore {
    return this.#flushed
  }

  /** Sealed batches that are not on the disk yet, oldest first. */
  get sealed(): readonly AtomicStoreWriteBatch[] {
    return this.#sealed
  }

  /** Whether some writes are not on the disk yet. */
  get hasUnflushed(): boolean {
    return this.#unsealedWrites.length + this.#sealed.length > 0
  }

  get hasUnflushedRepairs(): boolean {
    return this.#unflushedRepairs.size > 0
  }

  /** Number of the newest sealed batch. */
  get sealCount(): number {
    return this.#sealCount
  }

  /** Seals the writes since the last batch into a new batch. Does nothing if there are none. */
  seal(): void {
    if (this.#unsealedWrites.length === 0) return
    this.#sealed.push({ number: ++this.#sealCount, writes: this.#unsealedWrites, meta: this.meta })
    this.#unsealedWrites = []
  }

  /** Writes the oldest `count` sealed batches to the disk. Default: all. */
  flushSealed(count = this.#sealed.length): void {
    for (const { writes } of this.#sealed.splice(0, count)) for (const write of writes) write(this.#flushed)
  }

  /** Imitates a crash: drops the writes that are not on the disk, except the first `kept` sealed batches. */
  forget(kept: number): void {
    this.flushSealed(kept)
    this.#unsealedWrites = []
    this.#sealed = []
    this.#lostRowCount = 0
    const { items, sessions, meta } = dumpStoreContent(this.#flushed)
    const damaged = [...this.damagedValues, ...this.#unflushedRepairs]
    super.clear()
    for (const item of items) super.putSnapshotItem(item)
    for (const session of sessions) super.putSnapshotSession(session)
    super.setMeta(meta)
    this.#unflushedRepairs.clear()
    this.damagedValues.clear()
    for (const row of damaged) if (this.hasRow(row)) this.damagedValues.add(row)
  }

  /** Copies what is on the disk, and returns a function that restores this store from the copy. */
  copy(): () => void {
    const { items, sessions, meta } = dumpStoreContent(this.#flushed)
    return () => {
      this.wipe()
      for (const item of items) this.#flushed.putSnapshotItem(item)
      for (const session of sessions) this.#flushed.putSnapshotSession(session)
      this.#flushed.setMeta(meta)
      this.forget(0)
    }
  }

  /** Empties the store. */
  wipe(): void {
    this.mend()
    this.#unflushedRepairs.clear()
    this.#flushed = new MemoryStore()
    this.#sealed = []
    this.forget(0)
  }

  /** Records a write, so that it can be replayed on the disk's copy. */
  protected wrote(write: DeferredStoreWrite): void {
    this.#unsealedWrites.push(write)
  }

  override apply(entry: Entry): void {
    super.apply(entry)
    this.wrote((store) => store.apply(entry))
    this.onApply(entry)
  }

  override putSnapshotItem(item: StoredItem): void {
    this.wasTamperedWith ||= sameBytes(item.value, STALE_VALUE)
    super.putSnapshotItem(item)
    this.wrote((store) => store.putSnapshotItem(item))
  }

  override putSnapshotSession(record: ClientSessionRecord): void {
    super.putSnapshotSession(record)
    this.wrote((store) => store.putSnapshotSession(record))
  }

  override deleteSnapshotItem(key: Key): void {
    super.deleteSnapshotItem(key)
    this.wrote((store) => store.deleteSnapshotItem(key))
  }

  override deleteSessions(): void {
    super.deleteSessions()
    this.wrote((store) => store.deleteSessions())
  }

  override repairItem(item: StoredItem): void {
    this.#repair(item.key, (store) => store.repairItem(item))
    super.repairItem(item)
  }

  override repairSession(record: ClientSessionRecord): void {
    this.#repair(record.session, (store) => store.repairSession(record))
    super.repairSession(record)
  }

  #repair(row: RowId, write: DeferredStoreWrite): void {
    if (this.damagedValues.has(row)) this.#unflushedRepairs.add(row)
    this.wrote((store) => {
      write(store)
      this.#unflushedRepairs.delete(row)
    })
  }

  override clear(): void {
    this.#lostRowCount = 0
    this.mend()
    super.clear()
    this.wrote((store) => store.clear())
  }

  override setMeta(meta: Partial<StoreMeta>): void {
    super.setMeta(meta)
    this.wrote((store) => store.setMeta(meta))
  }
}

const NO_LIMIT = Number.POSITIVE_INFINITY

/** Everything that a store holds, as plain data. A damaged row has its true value. */
export function dumpStoreContent(store: CleanStore) {
  // The methods of `DamageableStore` throw at a damaged row, so use those of its base class.
  const { scan, sessionsAfter } = store instanceof DamageableStore ? MemoryStore.prototype : store
  return {
    items: scan.call(store, { prefix: asKey(''), after: null, limit: NO_LIMIT }),
    sessions: sessionsAfter.call(store, asSessionId(0), NO_LIMIT),
    meta: store.meta,
  }
}
