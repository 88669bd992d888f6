/**
 * The writer thread's part of a snapshot (see `file-snapshot.ts`): before a batch changes a row for the first
 * time, the row is copied into the snapshot's own file.
 */
import fs from 'node:fs'
import { join } from 'node:path'
import type { RawLmdbDatabase, RawLmdbFile, RowChange } from './file-copy.ts'
import { DATA_FILE } from './file-options.ts'
import { sealRow } from './row-checksums.ts'

/** The states of a snapshot. They are numbers, because the threads share them in memory. */
const INTACT = 0
const NO_ROOM = 1
const FAILED = 2
const CLEARED = 3

/** Why a snapshot has ended, by its state. */
const PROBLEMS: Readonly<Record<number, string>> = {
  [NO_ROOM]: 'the disk has no room for the old values of the keys that are being changed. Make room',
  [FAILED]: 'the old values of the keys that are being changed cannot be written',
  [CLEARED]: 'the store was emptied',
}

/** Returns why a snapshot has ended, or null while it is intact. Any thread may call this. */
export const readSnapshotProblem = (state: OldRowsOptions['state']): string | null =>
  PROBLEMS[Atomics.load(state, 0)] ?? null

/** One batch may delete gigabytes, so its old rows are written in transactions of this size. */
const PENDING_BYTES_MAX = 4 * 1024 * 1024

export interface OldRowsOptions {
  /** The directory of the snapshot's file. */
  readonly path: string
  /** The sub-databases whose rows are kept, as indexes in `SUB_DATABASE_NAMES`. */
  readonly databases: readonly number[]
  /** The row that stands for a key which did not exist. Its checksums are not filled in yet. */
  readonly absentRow: Uint8Array
  /** Once the file would be larger than `freelyUsedBytes`, it must leave `leftFreeBytes` on the disk. */
  readonly freelyUsedBytes: number
  readonly leftFreeBytes: number
  /** The state of the snapshot. It is set before the batch commits, so no reader can miss it. */
  readonly state: Int32Array<SharedArrayBuffer>
}

/** Keeps the old rows of one snapshot. No method throws, because the store must go on after a failure. */
export interface OldRowsWriter {
  readonly target: RawLmdbFile
  beforeChange(source: RawLmdbFile, database: number, key: Buffer): void
  /** Writes the pending old rows. It must be called before the batch commits. */
  commit(): void
  onCleared(): void
}

export function createOldRowsWriter(
  target: RawLmdbFile,
  { path, databases, absentRow, freelyUsedBytes, leftFreeBytes, state }: OldRowsOptions,
): OldRowsWriter {
  let pending: (RowChange & { readonly value: Buffer })[] = []
  let pendingBytes = 0
  const failSnapshot = (newState: number) => void Atomics.compareExchange(state, 0, INTACT, newState)

  function beforeChange(source: RawLmdbFile, database: number, key: Buffer): void {
    if (state[0] !== INTACT || !databases.includes(database)) return
    try {
      let value = (source.databases[database] as RawLmdbDatabase).getBinary(key)
      if (value === undefined) {
        value = Buffer.from(absentRow)
        sealRow(database, key, value)
      }
      pending.push({ database, key, value })
      pendingBytes += key.length + value.length
    } catch {
      failSnapshot(FAILED)
    }
    if (pendingBytes >= PENDING_BYTES_MAX) commit()
  }

  function hasRoom(): boolean {
    if (fs.statSync(join(path, DATA_FILE)).size + pendingBytes <= freelyUsedBytes) return true
    const { bavail, blocks, bsize } = fs.statfsSync(path)
    // A file system without a size limit reports no blocks.
    return blocks === 0 || bavail * bsize - pendingBytes >= leftFreeBytes
  }

  function commit(): void {
    try {
      if (pending.length === 0 || state[0] !== INTACT) return
      if (!hasRoom()) return failSnapshot(NO_ROOM)
      target.root.transactionSync(() => {
        for (const { database, key, value } of pending) {
          const kept = target.databases[database] as RawLmdbDatabase
          if (!kept.doesExist(key)) kept.putSync(key, value)
        }
      })
    } catch {
      failSnapshot(FAILED)
    } finally {
      pending = []
      pendingBytes = 0
    }
  }

  return { target, beforeChange, commit, onCleared: () => failSnapshot(CLEARED) }
}
