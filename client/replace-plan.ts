/** Compares the keys under a prefix with the rows that should be there. `replace.ts` writes the difference. */
import { asKey, type Key } from '../protocol/ids.ts'
import { badArgumentError, parseKeyArgument } from './arguments.ts'
import type { CallOptions, TransactionCompare } from './options.ts'
import type { ScanItem } from './stored-value.ts'
import { BULK_PAGE_SIZE, type BulkStore, exactKeyOf } from './write-batches.ts'

/** What a key should hold. */
export interface WantedValue {
  readonly value: Uint8Array
  readonly expiresAt: Date | number | null
}

/** What a prefix should hold. */
export interface Replacement {
  readonly prefix: string
  /** The values by their whole keys, which have one character for each byte. */
  readonly rows: ReadonlyMap<Key, WantedValue>
  /** Whether a stored value can stay in place of the wanted one. Default: if it has the same bytes. */
  readonly isSame?: (stored: ScanItem, wanted: Uint8Array) => boolean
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
  const { prefix, rows } = replacement
  checkReplacedPrefix(prefix)
  const guards = new Set(compare.map((condition) => parseKeyArgument(condition?.key)))
  const puts: PlannedChange[] = []
  const deletions: PlannedChange[] = []
  const found: Key[] = []
  let storedCount = 0
  for await (const stored of store.scan({ ...options, prefix, pageSize: BULK_PAGE_SIZE })) {
    const name = parseKeyArgument(exactKeyOf(stored))
    const wanted = rows.get(name)
    if (wanted === undefined && guards.has(name)) continue
    storedCount++
    if (wanted !== undefined) found.push(name)
    if (needsChange(replacement, wanted, stored))
      (wanted === undefined ? deletions : puts).push(toChange(name, wanted, stored.version))
  }
  if (found.length < rows.size) {
    const existing = new Set(found)
    for (const [name, wanted] of rows) if (!existing.has(name)) puts.push(toChange(name, wanted, null))
    puts.sort((a, b) => (a.name < b.name ? -1 : 1))
  }
  return { replacement, puts, deletions, storedCount }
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
  const before = asKey(first.slice(0, -1))
  const range = { prefix: replacement.prefix, ...(before !== '' && { after: Buffer.from(before, 'latin1') }) }
  for await (const stored of store.scan({ ...options, ...range, pageSize: BULK_PAGE_SIZE })) {
    const name = parseKeyArgument(exactKeyOf(stored))
    if (name > last) break
    if (current.has(name)) current.set(name, stored)
  }
  const needed = changes.filter(({ name }) =>
    needsChange(replacement, replacement.rows.get(name), current.get(name) ?? null),
  )
  return {
    needed,
    conflict: needed.find(({ name, version }) => (current.get(name)?.version ?? null) !== version),
  }
}

function needsChange(
  { isSame = hasSameBytes, mayDelete }: Replacement,
  wanted: WantedValue | undefined,
  stored: ScanItem | null,
): boolean {
  if (stored === null) return wanted !== undefined
  if (wanted === undefined) return mayDelete?.(stored) ?? true
  return !isSame(stored, wanted.value) || Number(stored.expiresAt) !== Number(wanted.expiresAt)
}

const hasSameBytes = (stored: ScanItem, wanted: Uint8Array): boolean =>
  stored.type === 'string' && Buffer.compare(stored.value, wanted) === 0

const toChange = (name: Key, wanted: WantedValue | undefined, version: number | null): PlannedChange => ({
  name,
  key: Buffer.from(name, 'latin1'),
  value: wanted?.value ?? null,
  expiresAt: wanted?.expiresAt ?? null,
  version,
})
