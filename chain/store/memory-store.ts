// A clean store that keeps everything in memory, for the simulator, the teaching page and clusters without a
// disk. The LMDB store reuses its helper classes (ordered keys, expiry index, session table) for the changes
// that it has not written to the disk yet.

import { NON_USER_SESSION_OWNER } from '../../protocol/access.ts'
import type { EntryBatch } from '../../protocol/codec/entry-batch.ts'
import { isChangefeedHintKey, isReservedKey } from '../../protocol/collections.ts'
import type { VersionedValue } from '../../protocol/commands.ts'
import { type Entry, type EntryHeader, versionOfWrite } from '../../protocol/entry.ts'
import {
  asKey,
  asMillis,
  asSessionId,
  type Key,
  type LogPosition,
  type Millis,
  NO_EPOCH,
  NO_SEQ,
  type SessionId,
} from '../../protocol/ids.ts'
import type {
  CleanStore,
  ClientSessionRecord,
  ExpiryIndexEntry,
  RowChecksum,
  ScanOptions,
  SessionQuotaUsage,
  SessionWriteResults,
  StoredItem,
  StoreMeta,
} from './clean-store.ts'
import { withRowCounted } from './clean-store.ts'
import { RowDigest } from './row-digest.ts'
import { SessionResultBuffer } from './session-result-buffer.ts'
import { SortedList } from './sorted-list.ts'

/** The position before the first entry. */
export const EMPTY_LOG_POSITION: LogPosition = { epoch: NO_EPOCH, seq: NO_SEQ }

/** The metadata of a new store. */
export const EMPTY_STORE_META: StoreMeta = {
  applied: EMPTY_LOG_POSITION,
  memberEpoch: NO_EPOCH,
  receivingSnapshot: false,
}

const NEVER = asMillis(0)

/** A position before all keys in the expiry index. */
export const EXPIRY_INDEX_START: ExpiryIndexEntry = { key: asKey(''), at: NEVER }

/** A scan with `keysOnly` has this in place of each value. */
export const KEYS_ONLY_EMPTY_VALUE = new Uint8Array(0)

/** Keeps a {@link CleanStore} in memory. Nothing survives the process. */
export class MemoryStore implements CleanStore {
  readonly #items = new Map<Key, VersionedValue>()
  readonly #keys = new OrderedKeys()
  readonly #expiries = new ExpiryIndex()
  readonly #sessions = new SessionTable()
  #meta = EMPTY_STORE_META
  #partCount = 0

  get(key: Key): VersionedValue | null {
    return this.#items.get(key) ?? null
  }

  scan(options: ScanOptions): StoredItem[] {
    const found: StoredItem[] = []
    let bytes = 0
    if (options.limit <= 0) return found
    for (const key of this.#keys.from(scanStartKey(options))) {
      if (!key.startsWith(options.prefix)) break
      if (key === options.after) continue
      const item = this.#items.get(key)
      if (item === undefined) continue
      const value = options.keysOnly ? KEYS_ONLY_EMPTY_VALUE : item.value
      found.push({ key, value, version: item.version, expiresAtWallMs: item.expiresAtWallMs })
      bytes += key.length + value.length
      if (found.length >= options.limit || bytes >= (options.bytesMax ?? Infinity)) break
    }
    return found
  }

  checksums(options: Pick<ScanOptions, 'after' | 'limit' | 'bytesMax'>): RowChecksum[] {
    return this.scan({ prefix: asKey(''), ...options }).map(({ key, value, version, expiresAtWallMs }) => {
      const digest = new RowDigest()
      digest.addNumber(expiresAtWallMs)
      digest.addBytes(value)
      return { key, version, checksum: digest.word }
    })
  }

  apply(entry: Entry): void {
    let i = 0
    for (const { key, value, expiresAtWallMs } of entry.writes) {
      const stored = this.#items.get(key)
      const version = versionOfWrite(entry, i++)
      if (isChangefeedHintKey(key) || (stored !== undefined && stored.version > version)) continue
      if (value === null) this.#delete(key)
      else this.#put(key, { value: ownCopyOf(value), version, expiresAtWallMs })
    }
    this.#sessions.apply(entry, 1)
    this.#meta = { ...this.#meta, applied: { epoch: entry.epoch, seq: entry.seq } }
  }

  applyBatch(entries: EntryBatch): void {
    for (const entry of entries) this.apply(entry)
  }

  putSnapshotItem(item: StoredItem): void {
    const { value, version, expiresAtWallMs } = item
    this.#put(item.key, { value: ownCopyOf(value), version, expiresAtWallMs })
  }

  deleteSnapshotItem(key: Key): void {
    this.#delete(key)
  }

  putSnapshotSession(record: ClientSessionRecord): void {
    this.#sessions.put(record)
  }

  deleteSessions(): void {
    this.#sessions.clear()
  }

  repairItem({ key, value, version, expiresAtWallMs }: StoredItem): void {
    this.#put(key, { value, version, expiresAtWallMs })
  }

  repairSession(record: ClientSessionRecord): void {
    this.#sessions.put(record)
  }

  clear(): void {
    this.#items.clear()
    this.#partCount = 0
    this.#keys.clear()
    this.#expiries.clear()
    this.#sessions.clear()
    this.#meta = { ...EMPTY_STORE_META, memberEpoch: this.#meta.memberEpoch }
  }

  setMeta(meta: Partial<StoreMeta>): void {
    this.#meta = { ...this.#meta, ...meta }
  }

  get meta(): StoreMeta {
    return this.#meta
  }

  expired(wallMs: Millis, limit: number, from = EXPIRY_INDEX_START): ExpiryIndexEntry[] {
    return takeFirstMatching(this.#expiries.until(wallMs, from), limit)
  }

  session(session: SessionId): ClientSessionRecord | null {
    return this.#sessions.copy(session)
  }

  results(session: SessionId): SessionWriteResults | null {
    return this.#sessions.results(session)
  }

  sessionsAfter(after: SessionId, limit: number): ClientSessionRecord[] {
    return this.#sessions.after(after, limit)
  }

  get keyCount(): number {
    return this.#items.size - this.#partCount
  }

  get rowCount(): number {
    return this.#items.size
  }

  get hasParts(): boolean {
    return this.#partCount > 0
  }

  get sessionCount(): number {
    return this.#sessions.count
  }

  sessionUse(owner?: string): SessionQuotaUsage {
    return this.#sessions.use(owner)
  }

  #put(key: Key, item: VersionedValue): void {
    if (!this.#items.has(key)) {
      this.#keys.add(key)
      this.#meta = withRowCounted(this.#meta, key, 1)
      if (isReservedKey(key)) this.#partCount++
    }
    this.#items.set(key, item)
    this.#expiries.set(key, item.expiresAtWallMs)
  }

  #delete(key: Key): void {
    if (!this.#items.delete(key)) return
    this.#meta = withRowCounted(this.#meta, key, -1)
    if (isReservedKey(key)) this.#partCount--
    this.#keys.delete(key)
    this.#expiries.set(key, NEVER)
  }
}

/**
 * Copies a value if it is a part of a batch or a page, which would otherwise stay in memory for as long as
 * the value.
 */
const ownCopyOf = (value: Uint8Array): Uint8Array =>
  value.buffer.byteLength > 2 * value.length ? new Uint8Array(value) : value

/** Returns the least key at which a scan may find something. The scan must still skip `after` itself. */
export function scanStartKey(options: { prefix: Key; after: Key | null }): Key {
  return options.after !== null && options.after > options.prefix ? options.after : options.prefix
}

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

/** Keys by time of expiry. */
export class ExpiryIndex {
  readonly #current = new Map<Key, ExpiryIndexEntry>()
  readonly #sorted = new SortedList(expiresBefore)

  /** Sets when `key` expires; 0: never. */
  set(key: Key, at: Millis): void {
    const old = this.#current.get(key)
    if (at === (old?.at ?? NEVER)) return
    if (old !== undefined) this.#sorted.delete(old)
    if (at === NEVER) {
      this.#current.delete(key)
      return
    }
    const due = { key, at }
    this.#current.set(key, due)
    this.#sorted.add(due)
  }

  clear(): void {
    this.#current.clear()
    this.#sorted.clear()
  }

  /** Yields the keys that have expired at `wallMs`, in the order of their expiry, starting at `from`. */
  *until(wallMs: Millis, from: ExpiryIndexEntry): Generator<ExpiryIndexEntry, void> {
    for (const due of this.#sorted.from(from)) {
      if (due.at > wallMs) return
      yield due
    }
  }
}

/** Returns the first items that pass `isWanted`, at most `limit`. */
export function takeFirstMatching<Item>(
  items: Iterable<Item>,
  limit: number,
  isWanted = (_: Item) => true,
): Item[] {
  const found: Item[] = []
  if (limit <= 0) return found
  for (const item of items) {
    if (!isWanted(item)) continue
    found.push(item)
    if (found.length >= limit) break
  }
  return found
}

export const expiresBefore = (a: ExpiryIndexEntry, b: ExpiryIndexEntry) =>
  a.at < b.at || (a.at === b.at && a.key < b.key)

const NO_USAGE: SessionQuotaUsage = { count: 0, bytes: 0 }

/** The client sessions of one chain, with the write results that answer retries. */
export class SessionTable {
  readonly #sessions = new Map<SessionId, SessionResultBuffer>()
  readonly #usageByOwner = new Map<string, { count: number; bytes: number }>()
  #bytes = 0
  readonly #ids = new SortedList<SessionId>((a, b) => a < b)

  get count(): number {
    return this.#sessions.size
  }

  /** Counts the sessions of one owner or, without an owner, all of them. */
  use(owner?: string): SessionQuotaUsage {
    return owner === undefined
      ? { count: this.count, bytes: this.#bytes }
      : (this.#usageByOwner.get(owner) ?? NO_USAGE)
  }

  /** Returns a session's stored write results. They are not copied, so later entries change them. */
  results(session: SessionId): SessionWriteResults | null {
    return this.#sessions.get(session) ?? null
  }

  /** Returns a copy of a session's record. Later entries do not change the copy. */
  copy(session: SessionId): ClientSessionRecord | null {
    return this.#sessions.get(session)?.record ?? null
  }

  after(after: SessionId, limit: number): ClientSessionRecord[] {
    return takeFirstMatching(this.#ids.from(asSessionId(after + 1)), limit).flatMap(
      (id) => this.copy(id) ?? [],
    )
  }

  /** Stores the record unless the stored one is newer. */
  put(record: ClientSessionRecord): void {
    const buffer = this.#sessions.get(record.session)
    if (buffer !== undefined && buffer.lastSeq > record.lastSeq) return
    this.#set(SessionResultBuffer.of(record))
  }

  /**
   * Applies the changes to client sessions of a run of `count` entries (see `BatchVisitor`), and calls
   * `onTouched` for each changed session. A session that came from a snapshot may already include some of the
   * entries, which are then skipped.
   */
  apply(
    { seq, origin, sessions }: EntryHeader,
    count: number,
    onTouched?: (session: SessionId) => void,
  ): void {
    const opened = sessions?.opens === true ? asSessionId(seq) : null
    const created =
      opened !== null && !this.#sessions.has(opened) ? this.#open(opened, sessions?.owner) : null
    if (opened !== null) onTouched?.(opened)
    if (origin !== null) {
      const buffer = this.#sessions.get(origin.session) ?? this.#open(origin.session)
      const before = buffer.memoryBytes
      buffer.apply(seq, origin, count)
      this.#addUsage(buffer.owner, 0, buffer.memoryBytes - before)
      onTouched?.(origin.session)
    }
    if (created !== null) created.lastSeq = seq
    if (sessions?.expired === undefined) return
    for (const expired of sessions.expired) {
      this.#delete(expired)
      onTouched?.(expired)
    }
  }

  get ids(): Iterable<SessionId> {
    return this.#sessions.keys()
  }

  clear(): void {
    this.#sessions.clear()
    this.#usageByOwner.clear()
    this.#bytes = 0
    this.#ids.clear()
  }

  /** Opens a session. While a snapshot is received, the owner may be unknown until a later page names it. */
  #open(session: SessionId, owner = NON_USER_SESSION_OWNER): SessionResultBuffer {
    const buffer = new SessionResultBuffer(session, owner)
    this.#set(buffer)
    return buffer
  }

  #set(buffer: SessionResultBuffer): void {
    const old = this.#sessions.get(buffer.session)
    if (old === undefined) this.#ids.add(buffer.session)
    else this.#addUsage(old.owner, -1, -old.memoryBytes)
    this.#sessions.set(buffer.session, buffer)
    this.#addUsage(buffer.owner, 1, buffer.memoryBytes)
  }

  #delete(session: SessionId): void {
    const buffer = this.#sessions.get(session)
    if (buffer === undefined) return
    this.#sessions.delete(session)
    this.#addUsage(buffer.owner, -1, -buffer.memoryBytes)
    this.#ids.delete(session)
  }

  #addUsage(owner: string, sessions: number, bytes: number): void {
    let used = this.#usageByOwner.get(owner)
    if (used === undefined) {
      used = { ...NO_USAGE }
      this.#usageByOwner.set(owner, used)
    }
    used.count += sessions
    used.bytes += bytes
    this.#bytes += bytes
    if (used.count === 0) this.#usageByOwner.delete(owner)
  }
}
