/** Opens a store's file, reads its metadata and its sessions, and checks its rows for damage. */
import { open, type RootDatabase } from 'lmdb'
import * as v from 'valibot'
import { type ClientSessionRecord, DamagedRowError } from '../../chain/store/clean-store.ts'
import { asKey, asSessionId, type SessionId } from '../../protocol/ids.ts'
import {
  epochSchema,
  parseJsonOrThrow,
  parseJsonWithSchema,
  type Schema,
  seqSchema,
} from '../../protocol/json.ts'
import { PAYLOAD_OFFSET } from '../../protocol/rows/row-layout.ts'
import { countedRowsSchema, scrubProgressSchema } from '../../protocol/scrub.ts'
import { asError } from '../../runtime/as-error.ts'
import { FormatError } from '../files/format-error.ts'
import { CheckedDatabase, checkPayload, damagedValueErrorAt } from './checked-database.ts'
import { type EncodedWriteBatch, SUB_DATABASE_NAMES, type SubDatabaseName } from './encoded-write-batch.ts'
import { buildLmdbOpenOptions, isDamageErrorCode, PAGE_BYTES, storeFileInode } from './file-options.ts'
import { type LastKey, LastKeys } from './last-keys.ts'
import { OrderedTable } from './ordered-table.ts'
import type { StoreMetaAfterOverlay } from './overlay.ts'
import { decodeOrderedNumber, encodeOrderedNumber, PHYSICAL_KEY_ENCODER } from './physical-keys.ts'
import { hasSoundPayload } from './row-checksums.ts'
import { decodeClientSessionRecord } from './session-codec.ts'
import { LmdbExpiryIndex, LmdbItemTable } from './stored-items.ts'

/** The number of the file's format. A file with another format is refused. */
const FORMAT = 4
const META_KEY = 'meta'
/** The pages of every file: two for LMDB's own state, and one that lists the sub-databases. */
const FIXED_PAGES = 3
/** `checkRows` yields each time that it has checked about this many bytes. */
const CHECKED_AT_ONCE_BYTES = 256 * 1024
/** Each row counts this many extra bytes against `CHECKED_AT_ONCE_BYTES`, because small rows take time. */
const ROW_OVERHEAD_BYTES = 128

/** The one row of the sub-database `state`: the log position, and the counts of all other rows. */
export interface StoredMeta extends StoreMetaAfterOverlay {
  /** The number of keys in the expiry index. */
  readonly expiryCount: number
}

const formatSchema = v.object({ format: v.number() })
const metaSchema: Schema<StoredMeta> = v.object({
  applied: v.object({ epoch: epochSchema, seq: seqSchema }),
  memberEpoch: epochSchema,
  receivingSnapshot: v.boolean(),
  snapshotProgress: v.exactOptional(
    v.nullable(v.object({ rightUpTo: v.pipe(v.string(), v.transform(asKey)), isRebuild: v.boolean() })),
  ),
  keyCount: v.number(),
  rowCount: v.number(),
  sessionCount: v.number(),
  expiryCount: v.number(),
  scrub: v.exactOptional(scrubProgressSchema),
  countedRows: v.exactOptional(v.nullable(countedRowsSchema)),
  damagedRows: v.exactOptional(
    v.array(v.union([v.pipe(v.string(), v.transform(asKey)), v.pipe(v.number(), v.transform(asSessionId))])),
  ),
})

/** Adds the row with the metadata to a batch. */
export const putMeta = (meta: StoredMeta, writes: EncodedWriteBatch): void =>
  writes.put('state', META_KEY, Buffer.from(JSON.stringify({ format: FORMAT, ...meta })))

/** Reads a store's file. A read that meets damage throws a `DamagedRowError`, unless it says otherwise. */
export class StoreReader {
  readonly root: RootDatabase
  readonly items: LmdbItemTable
  readonly expiries: LmdbExpiryIndex
  /** The inode of the file when it was opened. It shows whether the file has been replaced since. */
  readonly inode: bigint | null
  readonly #path: string
  readonly #lastKeys: LastKeys | null
  readonly #databases: Record<SubDatabaseName, CheckedDatabase>

  /**
   * @throws {FormatError} the file has a format that this release cannot read. It is left as it is.
   * @throws {DamagedRowError} LMDB cannot open the file, or the metadata is damaged.
   */
  constructor(path: string) {
    this.#path = path
    this.#lastKeys = LastKeys.openIfWanted(path)
    let root: RootDatabase | undefined
    try {
      root = open({ ...buildLmdbOpenOptions(path), keyEncoder: PHYSICAL_KEY_ENCODER })
      this.#databases = openDatabases(root, path, this.#lastKeys)
    } catch (cause) {
      this.#lastKeys?.close()
      void root?.close()
      const error: NodeJS.ErrnoException = asError(cause)
      if (!isDamageErrorCode(error.code)) throw cause
      throw new DamagedRowError(`the store cannot be opened: ${error.message}`, null, { cause })
    }
    const { items, expiries, tails } = this.#databases
    this.root = root
    this.inode = storeFileInode(path)
    this.items = new LmdbItemTable(new OrderedTable('items', items, tails))
    this.expiries = new LmdbExpiryIndex(new OrderedTable('expiries', expiries, tails))
  }

  /** Returns null if nothing has been written to the file yet. */
  readMeta(): StoredMeta | null {
    return readMetaRow(this.#databases.state, this.#path)
  }

  /** Yields the record of each session, or only its id if the record is damaged. */
  *readSessions(): Generator<ClientSessionRecord | SessionId, void> {
    let count = 0
    for (const { key, value } of this.#databases.sessions.from('')) {
      count++
      yield hasSoundPayload(value) ? decodeClientSessionRecord(copyPayload(value)) : decodeSessionId(key)
    }
    checkCount('sessions', count, this.readMeta()?.sessionCount ?? 0)
  }

  /**
   * Checks the rows of the sessions from `from` to `upTo`, both included. If `upTo` has no row, the next row
   * is checked instead. If `upTo` is null, it checks all remaining sessions, and the metadata too.
   *
   * @returns the sessions whose records are damaged.
   */
  checkSessions({ from, upTo }: { from: SessionId; upTo: SessionId | null }): SessionId[] {
    const damaged: SessionId[] = []
    for (const { key, value } of this.#databases.sessions.from(encodeOrderedNumber(from))) {
      if (!hasSoundPayload(value)) damaged.push(decodeSessionId(key))
      if (upTo !== null && key >= encodeOrderedNumber(upTo)) break
    }
    if (upTo === null) this.readMeta() // throws if the metadata is damaged
    return damaged
  }

  /** Compares LMDB's counts of rows with those in `meta`. This is quick, because it reads no row. */
  checkCounts(meta: StoredMeta | null): void {
    checkAllCounts(meta, (name) => this.#databases[name].stats.entryCount)
  }

  /**
   * Checks every row, and then the counts of rows. It yields regularly, so that the caller can do other
   * work. Each yielded value is the number of bytes that were read since the last one.
   *
   * @param onDamage - is called for each damaged value, except those of long keys (see
   * `damagedValueErrorAt`). The check then goes on.
   */
  *checkRows(onDamage: (error: DamagedRowError) => void): Generator<number, void> {
    const counts = new Map<SubDatabaseName, number>()
    let rowsSinceYield = 0
    let bytesSinceYield = 0
    for (const name of SUB_DATABASE_NAMES) {
      let count = 0
      for (const { key, value } of this.#databases[name].from('')) {
        const error = hasSoundPayload(value) ? null : damagedValueErrorAt(name, key)
        if (error !== null) onDamage(error)
        count++
        bytesSinceYield += key.length + value.length
        rowsSinceYield++
        if (bytesSinceYield + rowsSinceYield * ROW_OVERHEAD_BYTES < CHECKED_AT_ONCE_BYTES) continue
        yield bytesSinceYield
        rowsSinceYield = 0
        bytesSinceYield = 0
      }
      counts.set(name, count)
    }
    checkAllCounts(this.readMeta(), (name) => counts.get(name) ?? 0)
    yield bytesSinceYield
  }

  /** Reads the rows on both sides of each key, to find damage in their pages. It yields after each key. */
  *readAround(keys: readonly LastKey[]): Generator<void, void> {
    for (const { database, key } of keys) yield this.#databases[database].readAround(key)
  }

  /** Makes reads see the batch that the writer thread has just committed. */
  onWritten(): void {
    this.root.resetReadTxn()
    for (const database of Object.values(this.#databases)) database.onWritten()
  }

  /** The size of the pages that are in use. The file also has free pages. */
  get usedBytes(): number {
    let pages = FIXED_PAGES
    for (const { stats } of Object.values(this.#databases))
      pages += stats.treeBranchPageCount + stats.treeLeafPageCount + stats.overflowPages
    return PAGE_BYTES * pages
  }

  close(): Promise<void> {
    this.#lastKeys?.close()
    return this.root.close()
  }
}

/**
 * Opens the sub-databases. If no batch was written yet, missing ones are created, because a crash may have
 * interrupted their creation. After the first batch, a missing sub-database is damage.
 */
function openDatabases(
  root: RootDatabase,
  path: string,
  lastKeys: LastKeys | null,
): Record<SubDatabaseName, CheckedDatabase> {
  const state = new CheckedDatabase(root, 'state', true)
  // Up to format 3, the metadata was plain JSON without checksums. So a row that parses has an old format.
  const row = state.getUnchecked(META_KEY)
  const oldMeta = row && parseJsonWithSchema(formatSchema, row.toString('utf8', 0, row.length))
  if (oldMeta) throw new FormatError(`the store in ${path}`, oldMeta.format, FORMAT)
  const isNew = readMetaRow(state, path) === null
  const openOne = (name: SubDatabaseName) => new CheckedDatabase(root, name, isNew, lastKeys)
  const databases = {
    items: openOne('items'),
    expiries: openOne('expiries'),
    sessions: openOne('sessions'),
    state: openOne('state'),
    branches: openOne('branches'),
    tails: openOne('tails'),
  }
  // A file without metadata must be empty. If it has rows, its metadata was lost.
  if (isNew) checkAllCounts(null, (name) => databases[name].stats.entryCount)
  return databases
}

/** Reads the only row of the sub-database `state`, or returns null if it has none. */
function readMetaRow(state: CheckedDatabase, path: string): StoredMeta | null {
  for (const { value } of state.from('')) {
    checkPayload('state', value)
    const json = copyPayload(value).toString()
    const toError = (problem: string) => new DamagedRowError(`the store's metadata is corrupt: ${problem}`)
    const { format } = parseJsonOrThrow(formatSchema, json, toError)
    if (format !== FORMAT) throw new FormatError(`the store in ${path}`, format, FORMAT)
    return parseJsonOrThrow(metaSchema, json, toError)
  }
  return null
}

const decodeSessionId = (key: string): SessionId => asSessionId(decodeOrderedNumber(key))

/** Copies the bytes after a row's checksums, because the next read reuses the row's memory. */
const copyPayload = (row: Buffer): Buffer => Buffer.from(row.subarray(PAYLOAD_OFFSET, row.length))

/**
 * Compares the numbers of rows in the file with those in `meta`. Items and expiries are checked as one sum,
 * because their long keys share the sub-database `tails`. The marker rows of long keys must not count, and
 * `branches` has one row for each of them (see `physical-keys.ts`).
 */
function checkAllCounts(meta: StoredMeta | null, countRows: (name: SubDatabaseName) => number): void {
  const { rowCount = 0, expiryCount = 0, sessionCount = 0 } = meta ?? {}
  const found = countRows('items') + countRows('expiries') + countRows('tails') - countRows('branches')
  checkCount('items and expiry times', found, rowCount + expiryCount)
  checkCount('sessions', countRows('sessions'), sessionCount)
}

/** @throws {DamagedRowError} more or fewer rows were found than the store has written. */
export function checkCount(what: string, found: number, written: number): void {
  if (found !== written)
    throw new DamagedRowError(`the store has ${found} ${what}, but it has written ${written}`)
}
