import type { EncodedEntry } from '../protocol/codec/encoded-entry.ts'
import { EntryEncoder } from '../protocol/codec/entry-codec.ts'
import { isChangefeedHintKey } from '../protocol/collections.ts'
import type { VersionedValue } from '../protocol/commands.ts'
import { type Entry, emptyEntry, entryBytes, type KeyWrite, versionOfWrite } from '../protocol/entry.ts'
import {
  asSeq,
  isSameLogPosition,
  type Key,
  type LogPosition,
  type Millis,
  NO_EPOCH,
  NO_SEQ,
  type Seq,
} from '../protocol/ids.ts'
import { ShortLivedEntryMap } from '../protocol/short-lived-map.ts'
import { ENTRIES_PER_PACKED_BLOCK, RetainedCleanEntries } from './store/retained-entries.ts'

/** A dirty version of a key: a write in an entry above the commit point. */
export interface DirtyVersion {
  readonly seq: Seq
  readonly version: Seq
  readonly write: KeyWrite
  /** When it reached this replica, on the replica's own clock (bounded-age reads, CRAQ §2.4). */
  readonly receivedAt: Millis
}

/** Returns a dirty version as clients see it; null if it deletes the key. */
export const dirtyVersionToValue = ({ version, write }: DirtyVersion): VersionedValue | null =>
  write.value === null ? null : { value: write.value, version, expiresAtWallMs: write.expiresAtWallMs }

const EMPTY: LogPosition = { epoch: NO_EPOCH, seq: NO_SEQ }
/**
 * A placeholder that replaces a dropped entry in the array of entries, so that the garbage collector can free
 * the entry's values.
 */
const GONE = new EntryEncoder().encode(emptyEntry(NO_EPOCH, NO_SEQ))

/**
 * The part of a chain's log that a replica keeps in memory: all dirty entries, which are those above
 * `commit`, and recent clean entries that a successor or joiner may still lack. Dirty entries are indexed by
 * key lazily, because many entries commit before any lookup.
 */
export class InMemoryChainLog {
  /**
   * The oldest entries, which are all clean. To save memory, only their bytes are kept, in groups of
   * `ENTRIES_PER_PACKED_BLOCK`.
   */
  #kept: RetainedCleanEntries[] = []
  /**
   * The newer entries. `#entries[#skip + i]` has seq `#front.seq + 1 + i`. The first `#skip` elements are
   * placeholders, which `#cut` removes later.
   */
  #entries: EncodedEntry[] = []
  readonly #encoder = new EntryEncoder()
  /** When each of `#entries` reached this replica. */
  #receivedAt: Millis[] = []
  #skip = 0
  /** Position of the entry before the first one of `#entries`. */
  #front: LogPosition = EMPTY
  /** Position of the entry before the oldest one that the log still has. */
  #base: LogPosition = EMPTY
  #commit: LogPosition = EMPTY
  #bytes = 0
  #dirtyBytes = 0
  /** Size of all entries that were ever added. */
  addedBytes = 0
  /** The dirty entries up to this seq are in `#dirtyKeys`. */
  #keysUpTo = 0
  /**
   * The dirty versions of each key. Nearly every dirty key has only one, which is stored without an array to
   * save memory.
   */
  readonly #dirtyKeys = new ShortLivedEntryMap<Key, DirtyVersion | DirtyVersion[]>()

  get base(): LogPosition {
    return this.#base
  }
  get commit(): LogPosition {
    return this.#commit
  }
  get last(): Seq {
    return asSeq(this.#front.seq + this.#entries.length - this.#skip)
  }
  get lastPosition(): LogPosition {
    const entry = this.#entries.at(-1)
    return entry === undefined || this.#entries.length === this.#skip
      ? this.#front
      : { epoch: entry.epoch, seq: entry.seq }
  }
  get dirtyCount(): number {
    return this.last - this.#commit.seq
  }
  get dirtyBytes(): number {
    return this.#dirtyBytes
  }
  get retainedBytes(): number {
    return this.#bytes
  }

  entryAt(seq: Seq): Entry | null {
    if (seq > this.#front.seq) return this.#entries[this.#skip + seq - this.#front.seq - 1] ?? null
    if (seq <= this.#base.seq) return null
    return this.#kept[Math.floor((seq - this.#base.seq - 1) / ENTRIES_PER_PACKED_BLOCK)]?.at(seq) ?? null
  }

  /** Returns the position of the entry at `seq`, or null if the log does not hold it. */
  positionAt(seq: Seq): LogPosition | null {
    if (seq === this.#base.seq) return this.#base
    const entry = this.entryAt(seq)
    return entry === null ? null : { epoch: entry.epoch, seq: entry.seq }
  }

  /**
   * Whether this log has the entry with this epoch and seq. If two logs share an entry, they share all
   * earlier entries too, because every append names the entry before it.
   */
  has(position: LogPosition): boolean {
    const mine = this.positionAt(position.seq)
    return mine !== null && isSameLogPosition(mine, position)
  }

  /**
   * Returns the newest position of this log that may also be in another log, which ends at `last`. Returns null
   * if there is none among the entries in memory.
   *
   * The two ends of a link use this in turns to find the first entry that differs (Raft §5.3 backs up by terms
   * in the same way). A few rounds are enough, because for each epoch a log holds a prefix of that epoch's entries.
   */
  newestPossiblyShared(last: LogPosition): LogPosition | null {
    for (let seq = Math.min(last.seq, this.last); seq >= this.#base.seq; seq--) {
      const mine = this.positionAt(asSeq(seq))
      if (mine !== null && mine.epoch <= last.epoch) return mine
    }
    return null
  }

  /** Appends the next entry, and returns it encoded. Only the head has entries that are not encoded yet. */
  push(next: Entry, receivedAt: Millis): Entry {
    if (next.seq !== this.last + 1) throw new RangeError(`log: entry ${next.seq} behind ${this.last}`)
    const entry = this.#encoder.encode(next)
    this.#entries.push(entry)
    this.#receivedAt.push(receivedAt)
    const bytes = entryBytes(entry)
    this.#bytes += bytes
    this.#dirtyBytes += bytes
    this.addedBytes += bytes
    return entry
  }

  /** Returns the index in `#entries` of the first dirty entry above a seq. */
  #firstDirtyAbove(seq: number): number {
    return this.#skip + Math.max(seq, this.#commit.seq) - this.#front.seq
  }

  /** Brings the index of dirty keys up to date, and returns it. */
  #byKey() {
    for (let at = this.#firstDirtyAbove(this.#keysUpTo); at < this.#entries.length; at++) {
      const entry = this.#entries[at] as Entry
      const receivedAt = this.#receivedAt[at] as Millis
      let i = 0
      for (const write of entry.writes)
        this.#indexWrite({ seq: entry.seq, version: versionOfWrite(entry, i++), write, receivedAt })
      this.#keysUpTo = entry.seq
    }
    return this.#dirtyKeys
  }

  #indexWrite(version: DirtyVersion): void {
    const { key } = version.write
    if (isChangefeedHintKey(key)) return
    const versions = this.#dirtyKeys.get(key)
    if (versions === undefined) this.#dirtyKeys.set(key, version)
    else if (Array.isArray(versions)) versions.push(version)
    else this.#dirtyKeys.set(key, [versions, version])
  }

  /** Marks the entry after `commit` clean and returns it. */
  commitNext(): Entry {
    const entry = this.entryAt(asSeq(this.#commit.seq + 1))
    if (entry === null) throw new RangeError(`log: nothing above commit ${this.#commit.seq}`)
    this.#commit = { epoch: entry.epoch, seq: entry.seq }
    this.#dirtyBytes -= entryBytes(entry)
    if (entry.seq <= this.#keysUpTo)
      for (const write of entry.writes) {
        const versions = this.#dirtyKeys.get(write.key)
        if (Array.isArray(versions) && versions.length > 1) versions.shift()
        else this.#dirtyKeys.delete(write.key)
      }
    return entry
  }

  /** Drops every entry above `to`. Only dirty entries may be dropped. */
  truncate(to: Seq): void {
    if (to < this.#commit.seq) throw new RangeError(`log: truncate to ${to} below commit ${this.#commit.seq}`)
    const dirty = this.#entries.splice(this.#skip + to - this.#front.seq)
    for (const entry of dirty) this.#bytes -= entryBytes(entry)
    this.#receivedAt.length = this.#entries.length
    this.#clearDirty()
    for (const entry of this.#entries.slice(this.#firstDirtyAbove(0))) this.#dirtyBytes += entryBytes(entry)
  }

  /** Drops all entries. The log continues after `base`, which counts as committed. */
  reset(base: LogPosition): void {
    this.#kept = []
    this.#entries = []
    this.#receivedAt = []
    this.#skip = 0
    this.#bytes = 0
    this.#front = base
    this.#base = base
    this.#commit = base
    this.#clearDirty()
  }

  #clearDirty(): void {
    this.#dirtyBytes = 0
    this.#keysUpTo = 0
    this.#dirtyKeys.clear()
  }

  /**
   * Drops the oldest committed entries while the log is larger than `bytesMax`, but none after `upTo`. A
   * packed group is dropped as a whole.
   */
  trim(bytesMax: number, upTo: Seq = this.#commit.seq): void {
    while (this.#commit.seq - this.#front.seq >= 2 * ENTRIES_PER_PACKED_BLOCK) this.#keepTogether()
    while (this.#bytes > bytesMax && this.#base.seq < this.#commit.seq) {
      if ((this.#kept[0]?.last.seq ?? this.#base.seq + 1) > upTo) break
      const kept = this.#kept.shift()
      if (kept !== undefined) {
        this.#bytes -= kept.bytes
        this.#base = kept.last
        continue
      }
      const entry = this.#entries[this.#skip]
      if (entry === undefined) break
      this.#bytes -= entryBytes(entry)
      this.#base = this.#front = { epoch: entry.epoch, seq: entry.seq }
      this.#entries[this.#skip++] = GONE
    }
    this.#cut()
  }

  #keepTogether(): void {
    const kept = new RetainedCleanEntries(
      this.#entries.slice(this.#skip, this.#skip + ENTRIES_PER_PACKED_BLOCK),
    )
    this.#kept.push(kept)
    this.#front = kept.last
    this.#entries.fill(GONE, this.#skip, this.#skip + ENTRIES_PER_PACKED_BLOCK)
    this.#skip += ENTRIES_PER_PACKED_BLOCK
  }

  /**
   * Dropped entries leave placeholders at the front of the array. This removes them, but only when there are
   * many, because each removal moves all other entries.
   */
  #cut(): void {
    if (this.#skip <= 1024 || this.#skip <= this.#entries.length / 8) return
    this.#entries = this.#entries.slice(this.#skip)
    this.#receivedAt = this.#receivedAt.slice(this.#skip)
    this.#skip = 0
  }

  /** Returns the dirty versions of a key, oldest first, or null if the key is clean. */
  dirtyVersions(key: Key): readonly DirtyVersion[] | null {
    const versions = this.#byKey().get(key)
    return versions === undefined ? null : Array.isArray(versions) ? versions : [versions]
  }
  newestDirtyVersion(key: Key): DirtyVersion | null {
    const versions = this.#byKey().get(key)
    return (Array.isArray(versions) ? versions.at(-1) : versions) ?? null
  }
  isDirty(key: Key): boolean {
    return this.#byKey().has(key)
  }
  get dirtyKeyCount(): number {
    return this.#byKey().size
  }
  dirtyKeys(): IterableIterator<Key> {
    return this.#byKey().keys()
  }
}
