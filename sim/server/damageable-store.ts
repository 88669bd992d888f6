import {
  DamagedRowError,
  type ExpiryIndexEntry,
  type ScanOptions,
  type StoredItem,
} from '../../chain/store/clean-store.ts'
import { MemoryStore } from '../../chain/store/memory-store.ts'
import type { VersionedValue } from '../../protocol/commands.ts'
import type { Entry } from '../../protocol/entry.ts'
import { asKey, type Key, type Millis } from '../../protocol/ids.ts'
import { invariant } from '../../protocol/invariants.ts'

/**
 * The kinds of damage in a store's file.
 * - `item`: a bit of a key's value has flipped.
 * - `file`: no item can be read any more, as when the root of the tree is damaged.
 * - `expiry`: the key's row in the index of expiries is damaged.
 * - `skipped`: long ranges of the whole store leave the key out, without an error. Copies read those.
 * - `session`, `position`: a row that is read when the store is opened is damaged.
 */
export const ROW_DAMAGE_KINDS = ['item', 'file', 'expiry', 'skipped', 'session', 'position'] as const
export type RowDamageKind = (typeof ROW_DAMAGE_KINDS)[number]

/** Joins, slot moves and recounts read at least this many rows at a time. */
const COPIED_AT_ONCE = 512

/** The values with a flipped bit, of all stores. */
const flipped = new WeakSet<Uint8Array>()

/** A store in memory that can have one damaged row, and treats it as the checksums of `LmdbStore` do. */
export class DamageableStore extends MemoryStore {
  /** Called whenever the store meets its damaged row. */
  onDamage: (reason: string) => void = () => {}
  #damage: { readonly kind: RowDamageKind; readonly key: Key } | null = null

  /** The kind of the damaged row, whether or not anybody has met it. Null if there is none. */
  get damage(): RowDamageKind | null {
    return this.#damage?.kind ?? null
  }

  /** Returns the keys whose rows can have this kind of damage, the newest first. */
  keysToDamage(kind: RowDamageKind): Key[] {
    const items = super.scan({ prefix: asKey(''), after: null, limit: Number.POSITIVE_INFINITY })
    items.sort((a, b) => b.version - a.version)
    return items.filter((item) => kind !== 'expiry' || item.expiresAtWallMs !== 0).map(({ key }) => key)
  }

  damageRow(kind: RowDamageKind, key: Key = asKey('')): void {
    this.#damage = { kind, key }
  }

  /** Undoes the damage, as a new file or an operator's write does. */
  mend(): void {
    this.#damage = null
  }

  /** @throws {DamagedRowError} if a row is damaged that opening the store reads. */
  checkAtOpen(): void {
    if (this.damage === 'session' || this.damage === 'position')
      throw new DamagedRowError(`the row of a ${this.damage} fails its checksum`)
  }

  override get(key: Key): VersionedValue | null {
    if (this.damage === 'file') this.#refuse(key)
    const found = super.get(key)
    if (found === null || !this.#has('item', key)) return found
    // Mutant: damaged-rows-read
    this.#refuse(key)
    return withFlippedBit(found)
  }

  override scan(options: ScanOptions): StoredItem[] {
    const found = super.scan(options)
    if (this.#damage === null) return found
    if (this.damage === 'file') this.#refuse(null)
    const isCopy = options.prefix === '' && options.limit >= COPIED_AT_ONCE && options.keysOnly !== true
    if (isCopy && this.damage === 'skipped') return found.filter(({ key }) => !this.#has('skipped', key))
    return found.map((item) => {
      if (!this.#has('item', item.key)) return item
      if (!isCopy) this.#refuse(null)
      // Mutant: damaged-rows-copied
      if (isCopy) this.#refuse(null)
      return withFlippedBit(item)
    })
  }

  override expired(wallMs: Millis, limit: number, from?: ExpiryIndexEntry): ExpiryIndexEntry[] {
    if (this.damage === 'file') this.#refuse(null)
    const found = super.expired(wallMs, limit, from)
    if (this.#damage !== null && found.some(({ key }) => this.#has('expiry', key))) this.#refuse(null)
    return found
  }

  override apply(entry: Entry): void {
    for (const { key, value } of entry.writes) {
      checkNotFlipped(key, value)
      if (this.#damage?.key !== key || this.damage === 'file') continue
      if (this.damage === 'item') this.onDamage('a damaged row was overwritten')
      this.mend()
    }
    super.apply(entry)
  }

  override putSnapshotItem(item: StoredItem): void {
    checkNotFlipped(item.key, item.value)
    super.putSnapshotItem(item)
  }

  #has(kind: RowDamageKind, key: Key): boolean {
    return this.#damage !== null && this.#damage.kind === kind && this.#damage.key === key
  }

  #refuse(key: Key | null): void {
    const error = new DamagedRowError('a row fails its checksum', key)
    this.onDamage(error.message)
    throw error
  }
}

function checkNotFlipped(key: Key, value: Uint8Array | null): void {
  invariant(
    'DamageStaysLocal',
    value === null || !flipped.has(value),
    () => `the damaged value of ${JSON.stringify(key)} is stored again`,
  )
}

function withFlippedBit<Item extends VersionedValue>(item: Item): Item {
  const value = Uint8Array.from(item.value.length === 0 ? [0] : item.value)
  value[value.length - 1] = (value.at(-1) ?? 0) ^ 1
  flipped.add(value)
  return { ...item, value }
}
