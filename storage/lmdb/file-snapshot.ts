/**
 * Keeps the items of a store's file as they were at one moment, for as long as a backup takes.
 *
 * A read transaction would do that, too. But LMDB reuses no page while one is open, so the file would grow by
 * about a page for every write. Here the writer thread saves the old row of each changed key in a second
 * file, once (`old-rows.ts`). A reader lays those rows over the present ones. So a snapshot pins no page, and
 * needs about as much space as the old values of the keys that have changed.
 */
import fs from 'node:fs'
import { join } from 'node:path'
import { open, type RootDatabase } from 'lmdb'
import type { Key } from '../../protocol/ids.ts'
import { VALUE_OFFSET, VERSION_OFFSET } from '../../protocol/rows/row-layout.ts'
import type { RowRunBuilder } from '../../protocol/rows/row-run.ts'
import { asError } from '../../runtime/as-error.ts'
import { diskSpaceAt } from '../files/disk-space.ts'
import { removePath } from '../files/large-files.ts'
import { CheckedDatabase, type RowsToCopy, type StoredRow } from './checked-database.ts'
import { SUB_DATABASE_NAMES, type SubDatabaseName } from './encoded-write-batch.ts'
import { buildLmdbOpenOptions, prepareStoreDirectory } from './file-options.ts'
import { readSnapshotProblem } from './old-rows.ts'
import { PHYSICAL_KEY_ENCODER } from './physical-keys.ts'
import type { StoreReader } from './store-reader.ts'
import type { ItemRows } from './stored-items.ts'
import { runInWriterThread, withExclusiveWriter } from './writer-thread.ts'

const FOLDER_PREFIX = 'snapshot-'
/** The sub-databases that hold items. A snapshot keeps only their old rows. */
const KEPT_DATABASES: readonly SubDatabaseName[] = ['items', 'tails']
/** The version in the old row of a key that did not exist when the snapshot was taken. */
export const ABSENT_VERSION = -1
/**
 * The limits on the second file, as multiples of the disk's reserve. Up to `freelyUsed`, the file may use the
 * reserve, so that a full disk can be backed up. A larger file must leave `leftFree` on the disk, or the
 * snapshot fails.
 */
const RESERVE_FACTORS = { freelyUsed: 1 / 16, leftFree: 3 / 2 }

let snapshotCount = 0

/** Deletes the files of the snapshots that a crash has left in a store's directory. */
export function deleteSnapshotFiles(path: string): void {
  for (const name of fs.readdirSync(path)) if (name.startsWith(FOLDER_PREFIX)) removePath(join(path, name))
}

export class FileSnapshot implements ItemRows {
  readonly #storePath: string
  readonly #reader: () => StoreReader
  /** The options with which the second file is opened. */
  readonly #openOptions
  /** The writer thread reports a problem in this shared number (see `readSnapshotProblem`). */
  readonly #state = new Int32Array(new SharedArrayBuffer(4))
  /** Null until the second file is open. No later batch is written before that. */
  #root: RootDatabase | null = null
  readonly #oldRows = new Map<SubDatabaseName, CheckedDatabase>()
  #failure: string | null = null
  /** These promises never reject. */
  readonly #opening: Promise<void>
  #closing: Promise<void> | null = null

  /**
   * Takes the snapshot after the jobs that already wait for the writer thread.
   *
   * @param reader - returns the reader of the store's file, which a compaction may replace.
   */
  constructor(storePath: string, reader: () => StoreReader) {
    const path = join(storePath, `${FOLDER_PREFIX}${++snapshotCount}`)
    this.#storePath = storePath
    this.#reader = reader
    this.#openOptions = { ...buildLmdbOpenOptions(path), noSync: true }
    this.#opening = this.#open().catch((error: unknown) => {
      this.#failure = `the old values of changed keys cannot be kept: ${asError(error).message}`
    })
  }

  #open(): Promise<void> {
    const target = this.#openOptions
    return withExclusiveWriter(async (run) => {
      if (this.#closing !== null) return
      prepareStoreDirectory(target.path)
      const { reserveBytes } = diskSpaceAt(target.path)
      const absentRow = Buffer.alloc(VALUE_OFFSET)
      absentRow.writeDoubleLE(ABSENT_VERSION, VERSION_OFFSET)
      const options = {
        path: target.path,
        databases: KEPT_DATABASES.map((name) => SUB_DATABASE_NAMES.indexOf(name)),
        absentRow,
        freelyUsedBytes: RESERVE_FACTORS.freelyUsed * reserveBytes,
        leftFreeBytes: RESERVE_FACTORS.leftFree * reserveBytes,
        state: this.#state,
      }
      await run({ type: 'begin-snapshot', file: buildLmdbOpenOptions(this.#storePath), target, options })
      this.#root = open({ ...target, keyEncoder: PHYSICAL_KEY_ENCODER })
      for (const name of KEPT_DATABASES) this.#oldRows.set(name, new CheckedDatabase(this.#root, name, false))
    })
  }

  /** Why the snapshot can no longer be read, or null. */
  get problem(): string | null {
    return this.#failure ?? readSnapshotProblem(this.#state)
  }

  /**
   * Yields the rows from `start` on. Each key that was created later also has a row (see `ABSENT_VERSION`),
   * so that the caller can pause among many such keys. The caller must close the generator before it returns
   * to the event loop.
   */
  *from(start: Key): Generator<StoredRow, void> {
    const { root, items } = this.#reader()
    const transaction = root.useReadTransaction()
    try {
      this.#refreshOldRows()
      yield* items.from(start, (database, first) => {
        const present = database.from(first, transaction)
        const old = this.#oldRows.get(database.name)
        return old === undefined ? present : withOldRows(present, old.from(first))
      })
    } finally {
      transaction.done()
    }
  }

  /** Copies present rows, up to the first key that has changed. */
  copyRows(run: RowRunBuilder, { start, end }: RowsToCopy): void {
    const { root, items } = this.#reader()
    const transaction = root.useReadTransaction()
    try {
      this.#refreshOldRows()
      const [changed] = this.#oldRows.get('items')?.from(start) ?? []
      const isChangedFirst = changed !== undefined && (end === undefined || changed.key < end)
      items.copyRows(run, { start, end: isChangedFirst ? changed.key : end, transaction })
    } finally {
      transaction.done()
    }
  }

  /** Must be called after a read transaction has begun. The old rows then cover every change that it sees. */
  #refreshOldRows(): void {
    const { problem } = this
    if (problem !== null) throw new Error(problem)
    this.#root?.resetReadTxn()
  }

  /** Deletes the second file. It may be called more than once, and never rejects. */
  close(): Promise<void> {
    this.#closing ??= this.#opening
      .then(async () => {
        await runInWriterThread(async () => ({ type: 'drop-snapshot', file: this.#openOptions }))
        await this.#root?.close()
        removePath(this.#openOptions.path)
      })
      .catch(() => {}) // the next start deletes what is left
    return this.#closing
  }
}

/**
 * Merges two ranges, and prefers the old row of a key. Both ranges use the same memory for their values, so a
 * row that has to wait is copied.
 */
function* withOldRows(
  present: Generator<StoredRow, void>,
  old: Generator<StoredRow, void>,
): Generator<StoredRow, void> {
  // The library overrides `length` for each row, so `subarray` takes only this row's part of the buffer.
  const copy = ({ key, value }: StoredRow) => ({ key, value: Buffer.from(value.subarray(0, value.length)) })
  const nextOld = () => {
    const next = old.next()
    return next.done === true ? null : copy(next.value)
  }
  try {
    let oldRow = nextOld()
    for (const found of present) {
      const row = oldRow !== null && oldRow.key < found.key ? copy(found) : found
      while (oldRow !== null && oldRow.key < row.key) {
        yield oldRow
        oldRow = nextOld()
      }
      if (oldRow !== null && oldRow.key === row.key) {
        yield oldRow
        oldRow = nextOld()
      } else yield row
    }
    while (oldRow !== null) {
      yield oldRow
      oldRow = nextOld()
    }
  } finally {
    old.return()
  }
}
