/**
 * Counts the rows of the store by reading them, and compares the result with `rowCount`, which the store
 * keeps apart from them. A checksum cannot show a missing row, and a damaged file may end a range early
 * without an error. Joins and slot moves use this (docs/internals/damage.md).
 *
 * The count runs in steps while entries commit. It stays exact, because each entry corrects it for the keys
 * that it has already passed.
 */
import type { Entry } from '../../protocol/entry.ts'
import { asKey, type Key } from '../../protocol/ids.ts'
import type { ReplicaOutbox } from '../events.ts'
import type { Replica } from '../state.ts'
import type { CleanStore, StoredItem } from '../store/clean-store.ts'
import { orIfDamaged } from './damage.ts'
import type { RowRecount } from './snapshot-state.ts'

/** The name of the recount that checks the store after a copy had the wrong number of rows. */
export const WHOLE_STORE = 'whole store'

const ROWS_PER_STEP = 512
const STEPS_PER_TICK = 8

/** Begins or restarts the recount with this name. Rows that pass `includes` are also counted separately. */
export function beginRecount(replica: Replica, name: string, includes?: (key: Key) => boolean): void {
  const part = includes === undefined ? null : { includes, rows: 0 }
  replica.recounts.set(name, { after: null, rows: 0, isComplete: false, part })
}

/** Reads the next rows for each recount, at each tick. A complete recount is kept only if it has a `part`. */
export function continueRecounts(replica: Replica, out: ReplicaOutbox): void {
  const { recounts, store, limits } = replica
  for (const [name, recount] of recounts) {
    for (let step = 0; step < STEPS_PER_TICK && !recount.isComplete && !replica.lacksRows; step++) {
      const { after } = recount
      const bounds = { limit: ROWS_PER_STEP, bytesMax: limits.snapshotPageBytes }
      addScannedRows(
        replica,
        recount,
        after,
        store.unguarded.scan({ prefix: asKey(''), after, ...bounds }),
        out,
      )
    }
    if (recount.isComplete && recount.part === null) recounts.delete(name)
  }
}

/**
 * Counts the rows that a scan has just found after the key `after`, if they continue the recount. An empty
 * scan ends the recount. If rows are missing then, this replica is damaged, and no longer sends snapshots.
 */
export function addScannedRows(
  replica: Replica,
  recount: RowRecount,
  after: Key | null,
  found: readonly StoredItem[],
  out: ReplicaOutbox,
): void {
  if (recount.isComplete || (after !== null && !hasPassed(recount, after))) return
  for (const { key } of found) {
    if (hasPassed(recount, key)) continue
    addRows(recount, key, 1)
    recount.after = key
  }
  if (found.length > 0) return
  const { rowCount } = replica.store
  recount.isComplete = recount.rows === rowCount
  if (recount.isComplete) return
  replica.lacksRows = true
  out.reportDamage?.(`the store should have ${rowCount} rows, but ${recount.rows} can be read`)
}

/** Applies a committed entry to the store, and corrects the recounts for the rows that it adds or deletes. */
export function applyDuringRecounts({ store, recounts }: Replica, entry: Entry): void {
  const counted = [...recounts.values()].flatMap((recount) =>
    entry.writes
      .filter(({ key }) => (recount.isComplete ? recount.part?.includes(key) : hasPassed(recount, key)))
      .map(({ key }) => ({ recount, key, before: rowsOfKey(store.unguarded, key) })),
  )
  store.apply(entry)
  for (const { recount, key, before } of counted)
    addRows(recount, key, rowsOfKey(store.unguarded, key) - before)
}

const hasPassed = ({ after }: RowRecount, key: Key): boolean => after !== null && key <= after

/** Returns 1 if the key has a row, and 0 if not. A damaged row is still a row. */
const rowsOfKey = (store: CleanStore, key: Key): number =>
  orIfDamaged(() => Number(store.get(key, 'without-value') !== null), 1)

function addRows(recount: RowRecount, key: Key, rows: number): void {
  recount.rows += rows
  if (recount.part?.includes(key)) recount.part.rows += rows
}
