/** Compares the keys under a prefix with the rows that should be there. `replace.ts` writes the difference. */
import type { Key } from '../protocol/ids.ts'
import { type Bytes, badArgumentError, parseKeyArgument, parseValueArgument } from './arguments.ts'
import type { CallOptions, TransactionCompare } from './options.ts'
import type { ScanItem } from './stored-value.ts'
import { BULK_PAGE_SIZE, type BulkStore, exactKeyOf } from './write-batches.ts'

/** What a key should hold. */
export interface WantedRow {
  /** The whole key, with one character for each byte. */
  readonly name: Key
  readonly value: Bytes
  readonly expiresAt: Date | number | null
}

/** What a prefix should hold. */
export interface Replacement {
  readonly prefix: string
  /** The rows in any order. If several have the same key, the last one wins. */
  readonly rows: readonly WantedRow[]
  /** Whether a stored value can stay in place of the wanted one. Default: if it has the same bytes. */
  readonly isSame?: (stored: ScanItem, wanted: Bytes) => boolean
  /** Whether a key without a row is deleted. Default: always. */
  readonly mayDelete?: (stored: ScanItem) => boolean
}

/** One write of a replacement. A `value` of null deletes. */
export interface PlannedChange {
  readonly name: Key
  readonly key: Buffer
  readonly value: Uint8Array | null
  readonly expiresAt: Date | number | null
  /** The version that was compared, or null if the key was absent. */
  readonly version: number | null
}

/** Both lists are in the order of their keys. */
export interface ReplacementPlan {
  readonly replacement: Replacement
  readonly puts: readonly PlannedChange[]
  readonly deletions: readonly PlannedChange[]
  /** How many keys the prefix had. */
  readonly storedCount: number
  readonly rowCount: number
}

export function checkReplacedPrefix(prefix: string): void {
  if (prefix === '') throw badArgumentError('replace: the prefix is empty, so it would delete all other keys')
}

/** @param compare - the caller's conditions. Their keys, such as that of a lock, are not deleted. */
export async function planReplacement(
  store: BulkStore,
  replacement: Replacement,
  { compare = [], ...options }: CallOptions & { readonly compare?: readonly TransactionCompare[] },
): Promise<ReplacementPlan> {
  const { prefix } = replacement
  checkReplacedPrefix(prefix)
  const guards = new Set(compare.map((condition) => parseKeyArgument(condition?.key)))
  const puts: PlannedChange[] = []
  const deletions: PlannedChange[] = []
  // The sort is stable, and the scan has the same order.
  const rows = replacement.rows.toSorted(byKey).filter(({ name }, i, all) => name !== all[i + 1]?.name)
  let next = 0
  let storedCount = 0
  for await (const stored of store.scan({ ...options, prefix, pageSize: BULK_PAGE_SIZE })) {
    const name = parseKeyArgument(exactKeyOf(stored))
    for (let row = rows[next]; row !== undefined && row.name < name; row = rows[++next])
      puts.push(toChange(row.name, row, null))
    const wanted = rows[next]?.name === name ? rows[next++] : undefined
    if (wanted === undefined && guards.has(name)) continue
    storedCount++
    if (needsChange(replacement, wanted, stored))
      (wanted === undefined ? deletions : puts).push(toChange(name, wanted, stored.version))
  }
  for (const row of rows.slice(next)) puts.push(toChange(row.name, row, null))
  return { replacement, puts, deletions, storedCount, rowCount: rows.length }
}

/**
 * Reads the keys of some changes again, after their transaction was refused.
 *
 * @param changes - in the order of their keys.
 * @returns the changes that are still needed, and the first of them whose key is no longer as it was compared.
 */
export async function compareAgain(
  store: BulkStore,
  replacement: Replacement,
  changes: readonly PlannedChange[],
  options: CallOptions,
): Promise<{ readonly needed: PlannedChange[]; readonly conflict: PlannedChange | undefined }> {
  const [first = '', last = ''] = [changes[0]?.name, changes.at(-1)?.name]
  const current = new Map<Key, ScanItem | null>(changes.map(({ name }) => [name, null]))
  // This is a scan, because `getMany` refuses collections, and limits the size of the values.
  const range = { prefix: replacement.prefix, start: Buffer.from(first, 'latin1') }
  for await (const stored of store.scan({ ...options, ...range, pageSize: BULK_PAGE_SIZE })) {
    const name = parseKeyArgument(exactKeyOf(stored))
    if (name > last) break
    if (current.has(name)) current.set(name, stored)
  }
  const needed = changes.filter(({ name, value, expiresAt }) =>
    needsChange(
      replacement,
      value === null ? undefined : { name, value, expiresAt },
      current.get(name) ?? null,
    ),
  )
  return {
    needed,
    conflict: needed.find(({ name, version }) => (current.get(name)?.version ?? null) !== version),
  }
}

function needsChange(
  { isSame = hasSameBytes, mayDelete }: Replacement,
  wanted: WantedRow | undefined,
  stored: ScanItem | null,
): boolean {
  if (stored === null) return wanted !== undefined
  if (wanted === undefined) return mayDelete?.(stored) ?? true
  return !isSame(stored, wanted.value) || Number(stored.expiresAt) !== Number(wanted.expiresAt)
}

function hasSameBytes(stored: ScanItem, wanted: Bytes): boolean {
  if (stored.type !== 'string') return false
  return Buffer.compare(stored.value, parseValueArgument(wanted)) === 0
}

export const byKey = (a: { name: Key }, b: { name: Key }): number =>
  a.name > b.name ? 1 : a.name < b.name ? -1 : 0

const toChange = (name: Key, wanted: WantedRow | undefined, version: number | null): PlannedChange => ({
  name,
  key: Buffer.from(name, 'latin1'),
  value: wanted === undefined ? null : parseValueArgument(wanted.value),
  expiresAt: wanted?.expiresAt ?? null,
  version,
})
