// The clean store as plain data, for the simulator, the teaching page and clusters without a disk. Its parts
// (ordered keys, expiry heap, session table) also serve the overlay of the store on disk.
import { OPERATORS } from '../protocol/access.ts'
import { isReserved } from '../protocol/collections.ts'
import type { Versioned } from '../protocol/commands.ts'
import { type Entry, versionOfWrite } from '../protocol/entry.ts'
import type { Key, Millis, Position, SessionId } from '../protocol/ids.ts'
import { asMillis, asSessionId, NO_EPOCH, NO_SEQ } from '../protocol/ids.ts'
import type {
  CleanStore,
  SessionRecord,
  SessionResults,
  SessionUse,
  StoredItem,
  StoreMeta,
} from './clean-store.ts'
import { LiveSession } from './live-session.ts'

/** The position before the first entry. */
export const EMPTY_POSITION: Position = { epoch: NO_EPOCH, seq: NO_SEQ }

/** The facts about a store that was never used. */
export const EMPTY_META: StoreMeta = {
  applied: EMPTY_POSITION,
  memberEpoch: NO_EPOCH,
  receivingSnapshot: false,
}

const NEVER = asMillis(0)

/** Keeps a {@link CleanStore} in memory. Nothing survives the process. */
export class MemoryStore implements CleanStore {
  readonly #items = new Map<Key, Versioned>()
  readonly #keys = new OrderedKeys()
  readonly #expiries = new ExpiryHeap()
  readonly #sessions = new SessionTable()
  #meta = EMPTY_META
  #partCount = 0

  get(key: Key): Versioned | null {
    return this.#items.get(key) ?? null
  }

  scan(options: { prefix: Key; after: Key | null; limit: number; bytesMax?: number }): StoredItem[] {
    const found: StoredItem[] = []
    let bytes = 0
    if (options.limit <= 0) return found
    for (const key of this.#keys.from(scanStart(options), (k) => this.#items.has(k))) {
      if (!key.startsWith(options.prefix)) break
      if (key === options.after) continue
      const item = this.#items.get(key)
      if (item === undefined) continue
      found.push({ key, ...item })
      bytes += key.length + item.value.length
      if (found.length >= options.limit || bytes >= (options.bytesMax ?? Infinity)) break
    }
    return found
  }

  apply(entry: Entry): void {
    let i = 0
    for (const { key, value, expiresAtWallMs } of entry.writes) {
      const stored = this.#items.get(key)
      const version = versionOfWrite(entry, i++)
      if (stored !== undefined && stored.version > version) continue
      if (value === null) this.#delete(key)
      else this.#put(key, { value, version, expiresAtWallMs })
    }
    this.#sessions.apply(entry)
    this.#meta = { ...this.#meta, applied: { epoch: entry.epoch, seq: entry.seq } }
  }

  putSnapshotItem(item: StoredItem): void {
    const stored = this.#items.get(item.key)
    if (stored !== undefined && stored.version > item.version) return
    const { value, version, expiresAtWallMs } = item
    this.#put(item.key, { value, version, expiresAtWallMs })
  }

  putSnapshotSession(record: SessionRecord): void {
    this.#sessions.put(record)
  }

  clear(): void {
    this.#items.clear()
    this.#partCount = 0
    this.#keys.clear()
    this.#expiries.clear()
    this.#sessions.clear()
    this.#meta = { ...EMPTY_META, memberEpoch: this.#meta.memberEpoch }
  }

  setMeta(meta: Partial<StoreMeta>): void {
    this.#meta = { ...this.#meta, ...meta }
  }

  get meta(): StoreMeta {
    return this.#meta
  }

  expired(wallMs: Millis, limit: number): Key[] {
    return this.#expiries.until(wallMs, limit).map((due) => due.key)
  }

  session(session: SessionId): SessionRecord | null {
    return this.#sessions.copy(session)
  }

  results(session: SessionId): SessionResults | null {
    return this.#sessions.results(session)
  }

  sessionsAfter(after: SessionId, limit: number): SessionRecord[] {
    return this.#sessions.after(after, limit)
  }

  get keyCount(): number {
    return this.#items.size - this.#partCount
  }

  get hasParts(): boolean {
    return this.#partCount > 0
  }

  get sessionCount(): number {
    return this.#sessions.count
  }

  sessionUse(owner?: string): SessionUse {
    return this.#sessions.use(owner)
  }

  #put(key: Key, item: Versioned): void {
    if (!this.#items.has(key)) {
      this.#keys.add(key)
      if (isReserved(key)) this.#partCount++
    }
    this.#items.set(key, item)
    this.#expiries.set(key, item.expiresAtWallMs)
  }

  #delete(key: Key): void {
    if (this.#items.delete(key) && isReserved(key)) this.#partCount--
    this.#keys.delete(key)
    this.#expiries.set(key, NEVER)
  }
}

/** Returns the least key at which a scan may find something. The scan must still skip `after` itself. */
export function scanStart(options: { prefix: Key; after: Key | null }): Key {
  return options.after !== null && options.after > options.prefix ? options.after : options.prefix
}

/**
 * Keys in byte order, sorted only when somebody scans. New keys first come into a short list of their own.
 * So a scan after each write does not go through all keys, which it would need for putting them in order. A
 * deleted key may stay in the lists: the reader says which keys are live.
 */
export class OrderedKeys {
  #sorted: Key[] = []
  /** Keys that have been added since `#sorted` was made, in order. */
  #recent: Key[] = []
  readonly #added = new Set<Key>()
  /** Number of keys that were added or deleted since `#sorted` was made. */
  #changes = 0

  add(key: Key): void {
    this.#added.add(key)
    this.#changes++
  }

  delete(key: Key): void {
    this.#added.delete(key)
    this.#changes++
  }

  clear(): void {
    this.#sorted = []
    this.#recent = []
    this.#added.clear()
    this.#changes = 0
  }

  /**
   * Yields the live keys that are `start` or greater, ascending. No key may be added before the iteration
   * ends.
   */
  *from(start: Key, isLive: (key: Key) => boolean): Generator<Key, void> {
    this.#merge(isLive)
    const [sorted, recent] = [this.#sorted, this.#recent]
    let last: Key | null = null
    for (let s = firstNotBelow(sorted, start), r = firstNotBelow(recent, start); ; ) {
      const takeSorted = r >= recent.length || (s < sorted.length && at(sorted, s) <= at(recent, r))
      const key = takeSorted ? sorted[s++] : recent[r++]
      if (key === undefined) return
      if (key !== last && isLive(key)) yield key
      last = key
    }
  }

  #merge(isLive: (key: Key) => boolean): void {
    if (this.#added.size > 0) this.#recent = merged(this.#recent, [...this.#added].sort(), isLive)
    this.#added.clear()
    // This keeps both costs low: that of the short list at each scan, and that of the long one now and then.
    if (this.#changes <= 4 * Math.sqrt(this.#sorted.length)) return
    this.#sorted = merged(this.#sorted, this.#recent, isLive)
    this.#recent = []
    this.#changes = 0
  }
}

/** Merges two sorted lists, without dead keys and repetitions. */
function merged(a: readonly Key[], b: readonly Key[], isLive: (key: Key) => boolean): Key[] {
  const keys: Key[] = []
  for (let i = 0, j = 0; i < a.length || j < b.length; ) {
    const takeA = j >= b.length || (i < a.length && at(a, i) <= at(b, j))
    const key = takeA ? at(a, i++) : at(b, j++)
    if (key !== keys.at(-1) && isLive(key)) keys.push(key)
  }
  return keys
}

/** A key and when it expires. */
export interface Due {
  readonly key: Key
  readonly at: Millis
}

/**
 * Keys by time of expiry, in a binary heap. Outdated pairs are removed when they come to the top or outnumber
 * the others.
 */
export class ExpiryHeap {
  readonly #current = new Map<Key, Millis>()
  #heap: Due[] = []

  /** Sets when `key` expires; 0: never. */
  set(key: Key, at: Millis): void {
    if (at === 0) {
      this.#current.delete(key)
    } else if (this.#current.get(key) !== at) {
      this.#current.set(key, at)
      this.#push({ key, at })
      if (this.#heap.length > 2 * this.#current.size + 64) this.#rebuild()
    }
  }

  clear(): void {
    this.#current.clear()
    this.#heap = []
  }

  /**
   * Returns the keys that are due at `wallMs` and not hidden, soonest first, then in byte order. Removes
   * nothing.
   */
  until(wallMs: Millis, limit: number, isHidden: (key: Key) => boolean = () => false): Due[] {
    const due: Due[] = []
    const popped = new Set<Key>()
    const keep: Due[] = []
    while (due.length < limit && this.#heap[0] !== undefined && this.#heap[0].at <= wallMs) {
      const next = this.#pop()
      if (popped.has(next.key) || this.#current.get(next.key) !== next.at) continue
      popped.add(next.key)
      keep.push(next)
      if (!isHidden(next.key)) due.push(next)
    }
    for (const pair of keep) this.#push(pair)
    return due
  }

  #rebuild(): void {
    this.#heap = Array.from(this.#current, ([key, at]) => ({ key, at })).sort((a, b) =>
      isSooner(a, b) ? -1 : 1,
    )
  }

  #push(due: Due): void {
    const heap = this.#heap
    let index = heap.length
    heap.push(due)
    while (index > 0) {
      const parent = (index - 1) >>> 1
      const above = at(heap, parent)
      if (!isSooner(due, above)) break
      heap[index] = above
      index = parent
    }
    heap[index] = due
  }

  #pop(): Due {
    const heap = this.#heap
    const top = at(heap, 0)
    const last = heap.pop() ?? top
    if (heap.length === 0) return top
    let index = 0
    for (;;) {
      let child = 2 * index + 1
      if (child >= heap.length) break
      if (child + 1 < heap.length && isSooner(at(heap, child + 1), at(heap, child))) child++
      if (!isSooner(at(heap, child), last)) break
      heap[index] = at(heap, child)
      index = child
    }
    heap[index] = last
    return top
  }
}

export const isSooner = (a: Due, b: Due) => a.at < b.at || (a.at === b.at && a.key < b.key)

const NOTHING: SessionUse = { count: 0, bytes: 0 }

/** The client sessions of one chain. Their results are what a retry gets as an answer. */
export class SessionTable {
  readonly #sessions = new Map<SessionId, LiveSession>()
  readonly #used = new Map<string, { count: number; bytes: number }>()
  #bytes = 0
  #ids: SessionId[] | null = []

  get count(): number {
    return this.#sessions.size
  }

  /** Counts the sessions of one owner or, without an owner, all of them. */
  use(owner?: string): SessionUse {
    return owner === undefined
      ? { count: this.count, bytes: this.#bytes }
      : (this.#used.get(owner) ?? NOTHING)
  }

  /** Returns the live results, which change with later entries. */
  results(session: SessionId): SessionResults | null {
    return this.#sessions.get(session) ?? null
  }

  /** Returns a copy, which does not change with later entries. */
  copy(session: SessionId): SessionRecord | null {
    return this.#sessions.get(session)?.record ?? null
  }

  after(after: SessionId, limit: number): SessionRecord[] {
    this.#ids ??= [...this.#sessions.keys()].sort((a, b) => a - b)
    const found: SessionRecord[] = []
    for (let index = firstNotBelow(this.#ids, asSessionId(after + 1)); found.length < limit; index++) {
      const id = this.#ids[index]
      const record = id === undefined ? null : this.copy(id)
      if (record === null) break
      found.push(record)
    }
    return found
  }

  /** Takes the record unless the stored one is newer. */
  put(record: SessionRecord): void {
    const live = this.#sessions.get(record.session)
    if (live !== undefined && live.lastSeq > record.lastSeq) return
    this.#set(LiveSession.of(record))
  }

  /**
   * Applies an entry's changes to sessions that have not seen it yet, and calls `onTouched` for each changed
   * session.
   */
  apply(entry: Entry, onTouched?: (session: SessionId) => void): void {
    const { seq, origin, sessions } = entry
    const opened = sessions?.opens === true ? asSessionId(seq) : null
    const isNew = opened !== null && !this.#sessions.has(opened)
    if (isNew) this.#open(opened, sessions?.owner).lastSeq = seq
    if (opened !== null) onTouched?.(opened)
    if (origin !== null) {
      const { session } = origin
      const live = this.#sessions.get(session) ?? this.#open(session)
      if (live.lastSeq < seq || (isNew && session === opened)) {
        const before = live.weight
        live.apply(seq, origin)
        this.#use(live.owner, 0, live.weight - before)
        onTouched?.(session)
      }
    }
    if (sessions?.lapses === undefined) return
    for (const lapsed of sessions.lapses) {
      this.#delete(lapsed)
      onTouched?.(lapsed)
    }
  }

  clear(): void {
    this.#sessions.clear()
    this.#used.clear()
    this.#bytes = 0
    this.#ids = []
  }

  /**
   * A session without a known owner comes from a snapshot, and the page that names its owner is still to
   * come.
   */
  #open(session: SessionId, owner = OPERATORS): LiveSession {
    const live = new LiveSession(session, owner)
    this.#set(live)
    return live
  }

  #set(live: LiveSession): void {
    const old = this.#sessions.get(live.session)
    if (old === undefined) this.#ids = null
    else this.#use(old.owner, -1, -old.weight)
    this.#sessions.set(live.session, live)
    this.#use(live.owner, 1, live.weight)
  }

  #delete(session: SessionId): void {
    const live = this.#sessions.get(session)
    if (live === undefined) return
    this.#sessions.delete(session)
    this.#use(live.owner, -1, -live.weight)
    this.#ids = null
  }

  #use(owner: string, sessions: number, bytes: number): void {
    let used = this.#used.get(owner)
    if (used === undefined) {
      used = { ...NOTHING }
      this.#used.set(owner, used)
    }
    used.count += sessions
    used.bytes += bytes
    this.#bytes += bytes
    if (used.count === 0) this.#used.delete(owner)
  }
}

/** Index of the first element that is `least` or greater. */
function firstNotBelow<T extends string | number>(sorted: readonly T[], least: T): number {
  let low = 0
  let high = sorted.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (at(sorted, middle) < least) low = middle + 1
    else high = middle
  }
  return low
}

/** An element that is known to be there. */
function at<T>(array: readonly T[], index: number): T {
  return array[index] as T
}
