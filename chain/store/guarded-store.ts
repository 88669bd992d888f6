/**
 * Wraps the store of a replica, and refuses the keys in which a scrub has found the members to differ
 * (docs/internals/scrub.md). Every request and every copy reads through it, so none needs a rule of its own.
 *
 * A key is *listed* if the scrub's progress names it as a difference. A listed key is *refused*, unless the
 * right row is known and this store has it. All keys in a *refused range* are refused, too.
 */
import type { EntryBatch } from '../../protocol/codec/entry-batch.ts'
import type { VersionedValue } from '../../protocol/commands.ts'
import type { Entry } from '../../protocol/entry.ts'
import { asKey, type Key, type Millis, type SessionId } from '../../protocol/ids.ts'
import {
  findRefusedRange,
  listedKeys,
  type RefusedRange,
  type ScrubDifference,
  withoutOverwrittenKeys,
} from '../../protocol/scrub.ts'
import {
  type CleanStore,
  type ClientSessionRecord,
  DamagedRowError,
  type ExpiryIndexEntry,
  type ItemReadMode,
  type RowChecksum,
  type ScanOptions,
  type StoredItem,
  type StoreMeta,
} from './clean-store.ts'
import { digestOfItem } from './row-digest.ts'

/** A read has met a key whose row is sound here, or absent, but is not known to be the right one. */
export class DifferingKeyError extends DamagedRowError {
  /** The difference that the scrub has found for the key, or null if the key lies in a refused range. */
  readonly difference: ScrubDifference | null

  constructor(key: Key, difference: ScrubDifference | null) {
    super('the members differ in a key', key, { row: key })
    this.difference = difference
  }
}

export class GuardedStore implements CleanStore {
  /** The wrapped store, which refuses nothing. Use it to compare and count rows, never for a request. */
  readonly unguarded: CleanStore
  #listed: ReadonlyMap<Key, ScrubDifference>
  #refusedRanges: readonly RefusedRange[]
  /** The last result of `refused`. It is set to null whenever the list or the row of a listed key changes. */
  #refusedCache: ReadonlyMap<Key, ScrubDifference> | null = null

  constructor(store: CleanStore) {
    this.unguarded = store
    // Mutant: restart-forgets-differences
    const progress = store.meta.scrub
    this.#listed = listedKeys(progress)
    this.#refusedRanges = progress?.refusedRanges ?? []
  }

  get refusesRanges(): boolean {
    return this.#refusedRanges.length > 0
  }

  /** The number of keys and ranges that are refused here. */
  get refusalCount(): number {
    return this.refused.size + this.#refusedRanges.length
  }

  get refused(): ReadonlyMap<Key, ScrubDifference> {
    this.#refusedCache ??= new Map([...this.#listed].filter(([, difference]) => this.#mayBeWrong(difference)))
    return this.#refusedCache
  }

  #mayBeWrong({ row: { key }, rightDigest }: ScrubDifference): boolean {
    try {
      return rightDigest === undefined || digestOfItem(key, this.unguarded.get(key)) !== rightDigest
    } catch (error) {
      if (error instanceof DamagedRowError) return false // the store itself refuses this row
      throw error
    }
  }

  get(key: Key, mode?: ItemReadMode): VersionedValue | null {
    const difference = this.#listed.size === 0 ? undefined : this.refused.get(key)
    // Mutant: differing-key-read
    if (difference !== undefined) throw new DifferingKeyError(key, difference)
    if (this.refusesRanges && findRefusedRange(this.#refusedRanges, key))
      throw new DifferingKeyError(key, null)
    return this.unguarded.get(key, mode)
  }

  scan(options: ScanOptions): StoredItem[] {
    const items = this.unguarded.scan(options)
    // Mutant: differing-key-scanned
    if (this.#listed.size > 0 || this.refusesRanges) this.#checkScan(options, items)
    return items
  }

  checksums(options: Pick<ScanOptions, 'after' | 'limit' | 'bytesMax'>): RowChecksum[] {
    const rows = this.unguarded.checksums(options)
    if (this.#listed.size > 0 || this.refusesRanges) this.#checkScan({ prefix: asKey(''), ...options }, rows)
    return rows
  }

  /** Throws if a scan has returned a refused key, or has shown it to be absent. */
  #checkScan({ prefix, after, limit }: ScanOptions, rows: readonly { readonly key: Key }[]): void {
    const last = rows.at(-1)?.key ?? after
    const hasReachedEnd = () =>
      rows.length < limit &&
      this.unguarded.scan({ prefix, after: last, limit: 1, keysOnly: true }).length === 0
    // This is the least key that the scan covers. Appending a zero byte gives the next key in byte order.
    const start = after === null || after < prefix ? prefix : asKey(`${after}\0`)
    const firstKeysOfRanges = this.#refusedRanges
      .filter((range) => range.last >= start)
      // biome-ignore lint/complexity/useMathMinMax: keys are strings
      .map(({ first }) => (first > start ? first : start))
    const [firstRefused] = [...this.refused.keys(), ...firstKeysOfRanges]
      .filter((refusedKey) => refusedKey >= start && refusedKey.startsWith(prefix))
      .sort()
    if (firstRefused === undefined) return
    const hasPassedIt = last !== null && firstRefused <= last
    // A scan that has reached the end also claims that no key follows its last row.
    if (hasPassedIt || hasReachedEnd())
      throw new DifferingKeyError(firstRefused, this.refused.get(firstRefused) ?? null)
  }

  apply(entry: Entry): void {
    this.unguarded.apply(entry)
    if (this.#listed.size > 0) this.#unlistWrittenKeys(entry)
  }

  applyBatch(entries: EntryBatch): void {
    this.unguarded.applyBatch(entries)
    if (this.#listed.size > 0) for (const entry of entries) this.#unlistWrittenKeys(entry)
  }

  #unlistWrittenKeys(entry: Entry): void {
    if (!entry.writes.some(({ key }) => this.#listed.has(key))) return
    this.#refusedCache = null
    const { scrub } = this.meta
    if (scrub !== undefined) this.setMeta({ scrub: withoutOverwrittenKeys(scrub, [entry]) })
  }

  setMeta(meta: Partial<StoreMeta>): void {
    this.unguarded.setMeta(meta)
    if (meta.scrub === undefined) return
    const [before, listed] = [this.#listed, listedKeys(meta.scrub)]
    this.#listed = listed
    this.#refusedRanges = meta.scrub.refusedRanges ?? []
    // Each step of a scrub stores its progress, and must not make this store read all listed rows again.
    if (JSON.stringify([...before]) !== JSON.stringify([...listed])) this.#refusedCache = null
  }

  clear(): void {
    this.unguarded.clear()
    this.#listed = new Map()
    this.#refusedRanges = []
    this.#refusedCache = null
  }

  putSnapshotItem(item: StoredItem): void {
    this.unguarded.putSnapshotItem(item)
    this.#onRowChanged(item.key)
  }

  deleteSnapshotItem(key: Key): void {
    this.unguarded.deleteSnapshotItem(key)
    this.#onRowChanged(key)
  }

  repairItem(item: StoredItem): void {
    this.unguarded.repairItem(item)
    this.#onRowChanged(item.key)
  }

  #onRowChanged(key: Key): void {
    if (this.#listed.has(key)) this.#refusedCache = null
  }

  // The remaining methods only call the store.

  putSnapshotSession(record: ClientSessionRecord): void {
    this.unguarded.putSnapshotSession(record)
  }

  repairSession(record: ClientSessionRecord): void {
    this.unguarded.repairSession(record)
  }

  deleteSessions(): void {
    this.unguarded.deleteSessions()
  }

  expired(wallMs: Millis, limit: number, from?: ExpiryIndexEntry) {
    return this.unguarded.expired(wallMs, limit, from)
  }

  session(session: SessionId) {
    return this.unguarded.session(session)
  }

  results(session: SessionId) {
    return this.unguarded.results(session)
  }

  sessionsAfter(after: SessionId, limit: number) {
    return this.unguarded.sessionsAfter(after, limit)
  }

  sessionUse(owner?: string) {
    return this.unguarded.sessionUse(owner)
  }

  get meta() {
    return this.unguarded.meta
  }

  get keyCount() {
    return this.unguarded.keyCount
  }

  get rowCount() {
    return this.unguarded.rowCount
  }

  get hasParts() {
    return this.unguarded.hasParts
  }

  get sessionCount() {
    return this.unguarded.sessionCount
  }

  get storedBytes() {
    return this.unguarded.storedBytes ?? 0
  }
}
