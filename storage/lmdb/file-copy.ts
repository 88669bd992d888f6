/**
 * Copies a store's file row by row into a new one, while batches are still written. The writer thread
 * alternates between copying and writing batches. A *cursor* divides the rows:
 *
 * - The copy has exactly the rows up to the cursor. A batch that changes such a row changes it in both files.
 * - A row after the cursor is copied later, as it is then.
 *
 * So no write waits for the end of the copy, and no read transaction stays open. Once the cursor has passed
 * the last row, the files are equal after every batch.
 *
 * Each row is checked as it is read, and is copied with its checksums. A damaged key ends the copy. A damaged
 * value still fails its checksum in the new file, and is repaired there.
 *
 * LMDB has a compacting copy of its own. It would hold back all batches until it ends, cannot be stopped, and
 * keeps half-empty pages as they are.
 */
import type * as Lmdb from 'lmdb'
import { DamagedRowError } from '../../chain/store/clean-store.ts'
import { findDamagedPart } from './row-checksums.ts'

export type RawLmdbDatabase = Lmdb.Database<Buffer, Buffer>

/** A file as the writer thread has opened it. `databases` are those of `SUB_DATABASE_NAMES`, with binary keys. */
export interface RawLmdbFile {
  readonly root: Lmdb.RootDatabase
  readonly databases: readonly RawLmdbDatabase[]
}

/** A put, or a removal if `value` is null. `database` is an index in `SUB_DATABASE_NAMES`. */
export interface RowChange {
  readonly database: number
  readonly key: Buffer
  readonly value: Buffer | null
}

/** A row whose value is damaged. `key` lacks the first byte, which all keys share. */
interface DamagedRow {
  readonly database: number
  readonly key: string
}

export interface CopyProgress {
  /** The share of the rows that the copy has, from 0 to 1. */
  readonly share: number
  readonly isComplete: boolean
  /** The damaged rows that this step has copied. */
  readonly damaged: readonly DamagedRow[]
}

export interface IncrementalFileCopy {
  readonly target: RawLmdbFile
  /**
   * Copies the next rows in one durable transaction.
   * @param onRow - gets the key of each row that was read.
   * @throws if the copy cannot be written, or has missed a batch.
   * @throws {DamagedRowError} if the source is damaged.
   */
  step(onRow: (database: number, key: Buffer) => void): CopyProgress
  /**
   * Repeats a batch that the source has committed. It never throws, because a failed copy does not harm the
   * store. The next `step` throws the error.
   * @param clears - whether the batch has begun by emptying the source.
   */
  follow(changes: readonly RowChange[], clears: boolean): void
}

/** To catch up, a step also copies this multiple of the bytes that batches have added since the last step. */
const CATCH_UP_FACTOR = 2
/** The most that one step copies, as a multiple of `stepBytes`. */
const STEP_FACTOR_MAX = 16

/** Begins a copy into an empty file. Each step copies at least about `stepBytes`, until no row is left. */
export function beginFileCopy(
  source: RawLmdbFile,
  target: RawLmdbFile,
  stepBytes: number,
): IncrementalFileCopy {
  let cursor: { readonly database: number; readonly key: Buffer | null } = { database: 0, key: null }
  /** The bytes that batches have written after the cursor since the last step. The next step copies more. */
  let addedBytes = 0
  let failure: unknown = null

  function isCopied({ database, key }: RowChange): boolean {
    if (database !== cursor.database) return database < cursor.database
    return cursor.key !== null && key.compare(cursor.key) <= 0
  }

  /** Applies changes to the copy, in one transaction. */
  function write(changes: readonly RowChange[], how: { clears: boolean; append: boolean }): void {
    target.root.transactionSync(() => {
      if (how.clears) for (const database of target.databases) database.clearSync()
      for (const { database, key, value } of changes) {
        const to = target.databases[database] as RawLmdbDatabase
        if (value === null) to.removeSync(key)
        else to.putSync(key, value, { append: how.append })
      }
    })
  }

  /** Reads rows after the cursor, and moves the cursor past them. Damaged ones are also added to `damaged`. */
  function nextRows(
    bytesMax: number,
    onRow: (database: number, key: Buffer) => void,
    damaged: DamagedRow[],
  ): RowChange[] {
    const rows: RowChange[] = []
    let bytes = 0
    while (cursor.database < source.databases.length) {
      const { database, key: start } = cursor
      const range = start === null ? {} : { start, exclusiveStart: true }
      let previous = start
      for (const row of (source.databases[database] as RawLmdbDatabase).getRange(range)) {
        const key = Buffer.from(row.key)
        const part = findDamagedPart(database, key, row.value)
        if (part === 'key') throw new Error('a key does not match its checksum')
        if (part === 'value') damaged.push({ database, key: key.toString('latin1', 1) })
        if (previous !== null && key.compare(previous) <= 0) throw new Error('the rows are out of order')
        previous = key
        onRow(database, key)
        rows.push({ database, key, value: row.value })
        bytes += key.length + row.value.length
        if (bytes < bytesMax) continue
        cursor = { database, key }
        return rows
      }
      cursor = { database: database + 1, key: null }
    }
    return rows
  }

  function rowCountOf({ root, databases }: RawLmdbFile): number {
    const counts = databases.map((database) => (database.getStats() as { entryCount: number }).entryCount)
    root.resetReadTxn() // an open read transaction would be stale at the next step, and pin freed pages
    return counts.reduce((sum, count) => sum + count, 0)
  }

  function step(onRow: (database: number, key: Buffer) => void): CopyProgress {
    if (failure !== null) throw failure
    let rows: RowChange[]
    const damaged: DamagedRow[] = []
    try {
      const bytesMax = Math.min(stepBytes + CATCH_UP_FACTOR * addedBytes, STEP_FACTOR_MAX * stepBytes)
      rows = nextRows(bytesMax, onRow, damaged)
    } catch (error) {
      source.root.resetReadTxn()
      throw new DamagedRowError(`the store cannot be copied: ${(error as Error).message}`)
    }
    addedBytes = 0
    const sourceRowCount = rowCountOf(source)
    if (rows.length > 0) write(rows, { clears: false, append: true })
    const copiedRowCount = rowCountOf(target)
    const isComplete = cursor.database === source.databases.length
    if (isComplete && copiedRowCount !== sourceRowCount)
      throw new DamagedRowError(`a copy of the store has ${copiedRowCount} rows instead of ${sourceRowCount}`)
    return { share: copiedRowCount / Math.max(sourceRowCount, 1), isComplete, damaged }
  }

  function follow(changes: readonly RowChange[], clears: boolean): void {
    if (failure !== null) return
    const copied: RowChange[] = []
    for (const change of changes) {
      if (isCopied(change)) copied.push(change)
      else addedBytes += change.key.length + (change.value?.length ?? 0)
    }
    try {
      if (clears || copied.length > 0) write(copied, { clears, append: false })
    } catch (error) {
      failure = error
    }
  }

  return { target, step, follow }
}
