/**
 * Reads of one large collection that run in several pieces, so that other clients are served in between. Such
 * a read returns the collection as it was when the read began. So before an entry changes a *part* of the
 * collection, such as a field of a hash, the replica keeps the old value. Requests never share a read,
 * because a read that began earlier may be stale.
 */
import type { Failure, VersionedValue } from '../../../protocol/commands.ts'
import type { Entry } from '../../../protocol/entry.ts'
import type { Key, RequestId, Version } from '../../../protocol/ids.ts'
import { SortedList } from '../../../protocol/sorted-list.ts'
import { newFailure } from '../../commands/validation.ts'
import type { ChainLimits } from '../../limits.ts'
import { type CleanStore, DamagedRowError, type StoredItem } from '../../store/clean-store.ts'
import type { PausedProgram, ProgramPageOptions } from './programs.ts'

/** The estimated memory of a kept value, in addition to its bytes and its key. */
const OLD_VALUE_OVERHEAD_BYTES = 150

/** A paused read, with the collection as it was when the read began. */
export class LongRead {
  /** The commit point when the read began, as a version. */
  readonly at: Version
  program: PausedProgram
  /** Why the read cannot go on, or null. */
  failure: Failure | null = null
  /** The estimated memory of the old values that this read keeps. */
  oldBytes = 0
  /** The parts that have changed since the start, each with its old value, or with null if it is new. */
  #oldValues = new Map<Key, VersionedValue | null>()
  /** The sorted keys of those changed parts that existed at the start. */
  #oldKeys = new SortedList<Key>((a, b) => a < b)

  constructor(program: PausedProgram, at: Version) {
    this.program = program
    this.at = at
  }

  /**
   * Keeps the values that an entry is about to replace. The read fails if one of them is damaged, or if all
   * its old values together need more than `bytesMax`.
   */
  // Mutant: long-read-sees-changes
  keepOldValues(store: CleanStore, { writes }: Entry, bytesMax: number): void {
    for (const { key } of writes) {
      if (this.failure !== null) return
      if (!key.startsWith(this.program.prefix) || this.#oldValues.has(key)) continue
      try {
        this.#keep(key, store.get(key))
      } catch (error) {
        if (!(error instanceof DamagedRowError)) throw error
        this.#fail(
          newFailure('NOT_SERVING', 'a part of this collection is damaged here; ask another replica'),
        )
      }
      if (this.oldBytes > bytesMax)
        this.#fail(
          newFailure('OVERLOADED', 'too much of the collection has changed during this long read; try again'),
        )
    }
  }

  #keep(key: Key, old: VersionedValue | null): void {
    this.#oldValues.set(key, old)
    if (old !== null) this.#oldKeys.add(key)
    this.oldBytes += OLD_VALUE_OVERHEAD_BYTES + key.length + (old?.value.length ?? 0)
  }

  #fail(failure: Failure): void {
    this.failure = failure
    this.#oldValues = new Map()
    this.#oldKeys = new SortedList((a, b) => a < b)
    this.oldBytes = 0
  }

  /** Returns a part as it was when the read began. */
  get(store: CleanStore, key: Key): VersionedValue | null {
    const old = this.#oldValues.get(key)
    return old === undefined ? store.get(key) : old
  }

  /** Returns a page of the parts as they were at the start. Only an empty page means that none are left. */
  scan(store: CleanStore, { prefix, after, limit }: ProgramPageOptions, bytesMax: number): StoredItem[] {
    for (let from = after; ;) {
      const stored = store.scan({ prefix, after: from, limit, bytesMax })
      if (this.#oldValues.size === 0) return stored
      // Replace the changed parts with their old values, but only up to the last key of the stored page.
      const last = stored.at(-1)?.key ?? null
      const items = stored.filter(({ key }) => !this.#oldValues.has(key))
      const itemsMax = items.length + limit
      for (const key of this.#oldKeys.from(from ?? prefix)) {
        if (items.length === itemsMax || !key.startsWith(prefix) || (last !== null && key > last)) break
        const old = this.#oldValues.get(key)
        if (old != null && key !== from) items.push({ key, ...old })
      }
      if (items.length > 0 || last === null)
        return items.sort((a, b) => (a.key < b.key ? -1 : 1)).slice(0, limit)
      // All parts of this page were created after the read began, so try the next page.
      from = last
    }
  }
}

/** The paused reads of one replica. */
export type LongReads = Map<RequestId, LongRead>

/** Whether one more read may pause. If not, it runs to its end in one piece, and needs no old values. */
export function mayPauseRead(reads: LongReads, limits: ChainLimits): boolean {
  if (reads.size === 0) return true
  let bytes = 0
  for (const { program } of reads.values()) bytes += program.bytes
  return reads.size < limits.longReadsMax && bytes < limits.longReadBytesMax
}

/** Keeps the old values for all paused reads. Call it before an entry is applied to the store. */
export function keepOldValuesForLongReads(
  reads: LongReads,
  store: CleanStore,
  entry: Entry,
  limits: ChainLimits,
): void {
  let bytes = 0
  for (const { oldBytes } of reads.values()) bytes += oldBytes
  for (const read of reads.values()) {
    const othersBytes = bytes - read.oldBytes
    read.keepOldValues(store, entry, limits.longReadBytesMax - othersBytes)
    bytes = othersBytes + read.oldBytes
  }
}
