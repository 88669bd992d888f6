import { sameBytes } from '../../../chain/commands/evaluate.ts'
import {
  type ClientSessionRecord,
  DamagedRowError,
  type ExpiryIndexEntry,
  type ItemReadMode,
  type ScanOptions,
  type SessionWriteResults,
  type StoredItem,
} from '../../../chain/store/clean-store.ts'
import { MemoryStore } from '../../../chain/store/memory-store.ts'
import type { VersionedValue } from '../../../protocol/commands.ts'
import type { Entry } from '../../../protocol/entry.ts'
import {
  asKey,
  asSessionId,
  isSessionRow,
  type Key,
  type Millis,
  type RowId,
  type SessionId,
} from '../../../protocol/ids.ts'
import { invariant } from '../../../protocol/invariants.ts'
import { type RowRun, RowRunBuilder } from '../../../protocol/rows/row-run.ts'
import type { DurableStoreCallbacks } from '../../../storage/durable-store.ts'

/**
 * The kinds of damage in a store's file.
 * - `item`, `session`: a bit in the value of a key or of a client session has flipped. Only these are
 *   repaired in place, and a store may have several.
 * - `file`: no item can be read any more, as when the root of the tree is damaged.
 * - `expiry`: the key of a row in the index of expiries is damaged.
 * - `skipped`: the long scans with which the whole store is copied leave one key out, without an error.
 * - `position`: the store cannot be opened.
 */
export const ROW_DAMAGE_KINDS = ['item', 'file', 'expiry', 'skipped', 'session', 'position'] as const
export type RowDamageKind = (typeof ROW_DAMAGE_KINDS)[number]

/** A scan of at least this many rows counts as a copy. Joins, slot moves and recounts make such scans. */
const COPY_ROWS_MIN = 512

/**
 * Stands for every value with a flipped bit. A store returns it only in a mutant that has removed a call of
 * `#throwDamaged`. That is also why `scan` has one call for copies, and one for other reads.
 */
const FLIPPED_VALUE = new TextEncoder().encode('a bit has flipped')

/** A store in memory that can have damaged rows, and treats them as the checksums of `LmdbStore` do. */
export class DamageableStore extends MemoryStore {
  /** Called whenever the store finds a damaged row. */
  onDamage: DurableStoreCallbacks['onDamage'] = () => {}
  /** The rows whose values are damaged. The store keeps their true values, to check the repairs. */
  readonly damagedValues = new Set<RowId>()
  /** The damage of any other kind. A store has at most one. */
  #damage: { readonly kind: RowDamageKind; readonly row: RowId } | null = null

  /** The worst kind of damage, even if no read has found it yet. A damaged session counts as `item` too. */
  get damage(): RowDamageKind | null {
    return this.#damage?.kind ?? (this.damagedValues.size > 0 ? 'item' : null)
  }

  /** The ids of all client sessions, from which a fault draws one. */
  get sessionsToDamage(): SessionId[] {
    return super.sessionsAfter(asSessionId(0), Infinity).map(({ session }) => session)
  }

  /** Whether a row exists. A damaged row counts too. */
  hasRow(row: RowId): boolean {
    return (isSessionRow(row) ? super.results(row) : super.get(row)) !== null
  }

  /** Returns the keys whose rows can have this kind of damage, the newest first. */
  keysToDamage(kind: RowDamageKind): Key[] {
    const items = super.scan({ prefix: asKey(''), after: null, limit: Number.POSITIVE_INFINITY })
    items.sort((a, b) => b.version - a.version)
    return items.filter((item) => kind !== 'expiry' || item.expiresAtWallMs !== 0).map(({ key }) => key)
  }

  damageRow(kind: RowDamageKind, row: RowId = asKey('')): void {
    if (kind === 'item' || kind === 'session') this.damagedValues.add(row)
    else this.#damage = { kind, row }
  }

  /** Undoes the damage, as a new file or an operator's write does. */
  mend(): void {
    this.#damage = null
    this.damagedValues.clear()
  }

  /** Reports the damaged sessions. @throws {DamagedRowError} if the position is damaged. */
  checkAtOpen(): void {
    if (this.damage === 'position') throw new DamagedRowError('the row of a position fails its checksum')
    for (const row of this.damagedValues) if (isSessionRow(row)) this.#report(null, row)
  }

  override get(key: Key, mode?: ItemReadMode): VersionedValue | null {
    if (this.damage === 'file') this.#throwDamaged(key)
    const found = super.get(key, mode)
    if (found === null || !this.damagedValues.has(key)) return found
    // Mutant: damaged-rows-read
    this.#throwDamaged(key, key)
    return withFlippedBit(found)
  }

  override scan(options: ScanOptions): StoredItem[] {
    const found = super.scan(options)
    if (this.damage === null) return found
    if (this.damage === 'file') this.#throwDamaged(null)
    const isCopy = options.prefix === '' && options.limit >= COPY_ROWS_MIN && options.keysOnly !== true
    return found.flatMap((item) => {
      if (isCopy && this.#hasDamage('skipped', item.key)) return []
      if (!this.damagedValues.has(item.key)) return item
      if (!isCopy) this.#throwDamaged(item.key, item.key)
      // Mutant: damaged-rows-copied
      if (isCopy) this.#throwDamaged(item.key, item.key)
      return withFlippedBit(item)
    })
  }

  override expired(wallMs: Millis, limit: number, from?: ExpiryIndexEntry): ExpiryIndexEntry[] {
    if (this.damage === 'file') this.#throwDamaged(null)
    const found = super.expired(wallMs, limit, from)
    if (this.#damage !== null && found.some(({ key }) => this.#hasDamage('expiry', key)))
      this.#throwDamaged(null)
    return found
  }

  override apply(entry: Entry): void {
    for (const { key, value } of entry.writes) {
      checkNotFlipped(key, value)
      // A write replaces a damaged row, but the damage is still reported.
      if (this.damagedValues.delete(key)) this.#report(key, key)
      if (this.#damage?.row === key && this.damage !== 'file') this.#damage = null
    }
    for (const session of entry.sessions?.expired ?? []) this.damagedValues.delete(session)
    super.apply(entry)
  }

  override session(session: SessionId): ClientSessionRecord | null {
    this.#checkSession(session)
    return super.session(session)
  }

  override results(session: SessionId): SessionWriteResults | null {
    this.#checkSession(session)
    return super.results(session)
  }

  override sessionsAfter(after: SessionId, limit: number): ClientSessionRecord[] {
    const records = super.sessionsAfter(after, limit)
    for (const { session } of records) this.#checkSession(session)
    return records
  }

  #checkSession(session: SessionId): void {
    if (this.damagedValues.has(session)) this.#throwDamaged(null, session)
  }

  override repairItem(item: StoredItem): void {
    const fieldsOf = (one: VersionedValue | null) => one && [one.version, one.expiresAtWallMs, [...one.value]]
    this.#checkRepair(item.key, fieldsOf(item), fieldsOf(super.get(item.key)))
    super.repairItem(item)
  }

  override repairSession(record: ClientSessionRecord): void {
    const fieldsOf = (one: ClientSessionRecord | null) =>
      one && [one.owner, one.lastSeq, one.origins.map(({ seq, origin }) => [seq, origin.requestNumber])]
    this.#checkRepair(record.session, fieldsOf(record), fieldsOf(super.session(record.session)))
    super.repairSession(record)
  }

  /** Checks that a repair restores the true content of a row, and then marks the row as intact. */
  #checkRepair(row: RowId, repaired: unknown, original: unknown): void {
    const found = JSON.stringify(repaired)
    const wanted = JSON.stringify(original)
    invariant('RepairMatchesLog', found === wanted, () => `${JSON.stringify(row)} is ${found}, not ${wanted}`)
    this.damagedValues.delete(row)
  }

  override putSnapshotItem(item: StoredItem): void {
    checkNotFlipped(item.key, item.value)
    this.damagedValues.delete(item.key)
    super.putSnapshotItem(item)
  }

  override deleteSnapshotItem(key: Key): void {
    this.damagedValues.delete(key)
    super.deleteSnapshotItem(key)
  }

  override deleteSessions(): void {
    for (const row of this.damagedValues) if (isSessionRow(row)) this.damagedValues.delete(row)
    super.deleteSessions()
  }

  /**
   * Changes the checksum of each small damaged row, if `keysOnly` is set. `LmdbStore` does not read the
   * value of a large row, so its damage stays hidden. Here the rows with an even version count as large.
   */
  override readRun(options: ScanOptions): RowRun {
    if (!options.keysOnly) return super.readRun(options)
    // A scan would throw at a damaged value. So hide the damage meanwhile.
    const damaged = [...this.damagedValues]
    this.damagedValues.clear()
    try {
      const run = new RowRunBuilder({ withoutValues: true })
      for (const item of this.scan({ ...options, keysOnly: false })) {
        run.addItem(item.key, item)
        if (damaged.includes(item.key) && item.version % 2 === 1) run.markDamaged()
      }
      return run.end()
    } finally {
      for (const row of damaged) this.damagedValues.add(row)
    }
  }

  #hasDamage(kind: RowDamageKind, key: Key): boolean {
    return this.#damage !== null && this.#damage.kind === kind && this.#damage.row === key
  }

  /** Reports the damage and throws. `#report` describes `key` and `row`. */
  #throwDamaged(key: Key | null, row: RowId | null = null): void {
    throw this.#report(key, row)
  }

  /**
   * Tells the server of the damage, and returns the error.
   *
   * @param key - the key that cannot be read, if it is known.
   * @param row - the row, if it can be repaired in place.
   */
  #report(key: Key | null, row: RowId | null): DamagedRowError {
    const error = new DamagedRowError('a row fails its checksum', key, { row })
    this.onDamage(error.message, error)
    return error
  }
}

function checkNotFlipped(key: Key, value: Uint8Array | null): void {
  invariant(
    'DamageStaysLocal',
    value === null || !sameBytes(value, FLIPPED_VALUE),
    () => `the damaged value of ${JSON.stringify(key)} is stored again`,
  )
}

const withFlippedBit = <Item extends VersionedValue>(item: Item): Item => ({ ...item, value: FLIPPED_VALUE })
