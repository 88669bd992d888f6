/** Opens a store's file for reading, and reads the rows that describe it: its metadata and its sessions. */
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
import { hasSoundPayload, PAYLOAD_OFFSET } from './row-checksums.ts'
import { decodeClientSessionRecord } from './session-codec.ts'
import { LmdbExpiryIndex, LmdbItemTable } from './stored-items.ts'

const FORMAT = 4
const META_KEY = 'meta'
/** The pages of every file: two for LMDB's own state, and one that lists the databases. */
const FIXED_PAGES = 3
/** `checkRows` pauses after about this many bytes. A row counts as `ROW_OVERHEAD_BYTES` more than it has. */
const CHECKED_AT_ONCE_BYTES = 256 * 1024
const ROW_OVERHEAD_BYTES = 128

/** The one row of the sub-database `state`: the log position, and the counts of all other rows. */
export interface StoredMeta extends StoreMetaAfterOverlay {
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

export const putMeta = (meta: StoredMeta, writes: EncodedWriteBatch): void =>
  writes.put('state', META_KEY, Buffer.from(JSON.stringify({ format: FORMAT, ...meta })))

/** Reads a store's file. Every read throws a `DamagedRowError` if it meets damage. */
export class StoreReader {
  readonly root: RootDatabase
  readonly items: LmdbItemTable
  readonly expiries: LmdbExpiryIndex
  readonly inode: bigint | null
  readonly #path: string
  readonly #lastKeys: LastKeys | null
  readonly #databases: Record<SubDatabaseName, CheckedDatabase>

  /**
   * @throws {FormatError} the file has a format that this version cannot read. It is left as it is.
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
      if (!isDamageErrorCode((cause as { code?: unknown }).code)) throw cause
      throw new DamagedRowError(`the store cannot be opened: ${asError(cause).message}`, null, { cause })
    }
    const { items, expiries, tails } = this.#databases
    this.root = root
    this.inode = storeFileInode(path)
    this.items = new LmdbItemTable(new OrderedTable('items', items, tails))
    this.expiries = new LmdbExpiryIndex(new OrderedTable('expiries', expiries, tails))
  }

  /** Returns null if nothing has been written to the file yet. */
  readMeta(): StoredMeta | null {
    return metaIn(this.#databases.state, this.#path)
  }

  /** Yields the record of each session, or only its id if the record is damaged. */
  *readSessions(): Generator<ClientSessionRecord | SessionId, void> {
    let count = 0
    for (const { key, value } of this.#databases.sessions.from('')) {
      count++
      yield hasSoundPayload(value) ? decodeClientSessionRecord(copyPayload(value)) : sessionIdIn(key)
    }
    checkCount('sessions', count, this.readMeta()?.sessionCount ?? 0)
  }

  /**
   * Checks the rows of a range of sessions. If `upTo` is null, it checks up to the end, and the metadata too.
   *
   * @returns the sessions whose records are damaged.
   */
  checkSessions({ after, upTo }: { after: SessionId; upTo: SessionId | null }): SessionId[] {
    const damaged: SessionId[] = []
    for (const { key, value } of this.#databases.sessions.from(encodeOrderedNumber(after))) {
      if (!hasSoundPayload(value)) damaged.push(sessionIdIn(key))
      if (upTo !== null && key >= encodeOrderedNumber(upTo)) break
    }
    if (upTo === null) this.readMeta() // throws if the metadata is damaged
    return damaged
  }

  /** Compares LMDB's own counts of rows with ours. This is quick, because it reads no row. */
  checkCounts(meta: StoredMeta | null): void {
    checkAllCounts(meta, (name) => this.#databases[name].stats.entryCount)
  }

  /**
   * Checks every row, and then the counts of rows. At each pause, it yields how many bytes it has just read.
   *
   * @param onDamage - is called for each damaged value. The check then goes on.
   */
  *checkRows(onDamage: (error: DamagedRowError) => void): Generator<number, void> {
    const counts = new Map<SubDatabaseName, number>()
    let rows = 0
    let bytes = 0
    for (const name of SUB_DATABASE_NAMES) {
      let count = 0
      for (const { key, value } of this.#databases[name].from('')) {
        const error = hasSoundPayload(value) ? null : damagedValueErrorAt(name, key)
        if (error !== null) onDamage(error)
        count++
        bytes += key.length + value.length
        rows++
        if (bytes + rows * ROW_OVERHEAD_BYTES < CHECKED_AT_ONCE_BYTES) continue
        yield bytes
        rows = 0
        bytes = 0
      }
      counts.set(name, count)
    }
    checkAllCounts(this.readMeta(), (name) => counts.get(name) ?? 0)
    yield bytes
  }

  /** Reads the rows around some keys. It pauses after each key. */
  *readAround(keys: readonly LastKey[]): Generator<void, void> {
    for (const { table, key } of keys) yield this.#databases[table].readAround(key)
  }

  /** Makes reads see the batch that the writer thread has just committed. */
  onWritten(): void {
    this.root.resetReadTxn()
    for (const database of Object.values(this.#databases)) database.onWritten()
  }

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
 * Opens the sub-databases. Missing ones are created only if no batch was written yet, because a crash may
 * have interrupted their creation.
 */
function openDatabases(
  root: RootDatabase,
  path: string,
  lastKeys: LastKeys | null,
): Record<SubDatabaseName, CheckedDatabase> {
  const state = new CheckedDatabase(root, 'state', true)
  // Up to format 3, the metadata was plain JSON.
  const raw = state.getUnchecked(META_KEY)
  const older = raw && parseJsonWithSchema(formatSchema, raw.toString('utf8', 0, raw.length))
  if (older) throw new FormatError(`the store in ${path}`, older.format, FORMAT)
  const isNew = metaIn(state, path) === null
  const opened = SUB_DATABASE_NAMES.map((name) => [name, new CheckedDatabase(root, name, isNew, lastKeys)])
  const databases = Object.fromEntries(opened) as Record<SubDatabaseName, CheckedDatabase>
  if (isNew) checkAllCounts(null, (name) => databases[name].stats.entryCount)
  return databases
}

function metaIn(state: CheckedDatabase, path: string): StoredMeta | null {
  for (const { value } of state.from('')) {
    checkPayload('state', value)
    const json = copyPayload(value).toString()
    const corrupt = (problem: string) => new DamagedRowError(`the state of the store is corrupt: ${problem}`)
    const { format } = parseJsonOrThrow(formatSchema, json, corrupt)
    if (format !== FORMAT) throw new FormatError(`the store in ${path}`, format, FORMAT)
    return parseJsonOrThrow(metaSchema, json, corrupt)
  }
  return null
}

const sessionIdIn = (key: string): SessionId => asSessionId(decodeOrderedNumber(key))

const copyPayload = (row: Buffer): Buffer => Buffer.from(row.subarray(PAYLOAD_OFFSET, row.length))

/** Items and expiries are checked as one sum, because their long keys share the sub-database `tails`. */
function checkAllCounts(meta: StoredMeta | null, rowsIn: (name: SubDatabaseName) => number): void {
  const { rowCount = 0, expiryCount = 0, sessionCount = 0 } = meta ?? {}
  const found = rowsIn('items') + rowsIn('expiries') + rowsIn('tails') - rowsIn('branches')
  checkCount('items and expiry times', found, rowCount + expiryCount)
  checkCount('sessions', rowsIn('sessions'), sessionCount)
}

export function checkCount(what: string, found: number, written: number): void {
  if (found !== written)
    throw new DamagedRowError(`the store has ${found} ${what}, but it has written ${written}`)
}
