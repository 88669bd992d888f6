import fs from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { setImmediate as nextIteration } from 'node:timers/promises'
import { open } from 'lmdb'
import * as v from 'valibot'
import type { ClientSessionRecord } from '../../../chain/store/clean-store.ts'
import { asMillis, type Key } from '../../../protocol/ids.ts'
import { epochSchema, parseJsonOrThrow, type Schema, seqSchema } from '../../../protocol/json.ts'
import { countedRowsSchema, scrubProgressSchema } from '../../../protocol/scrub.ts'
import { asError } from '../../../runtime/as-error.ts'
import { checkDiskHasRoom } from '../../../runtime/storage/disk-space.ts'
import { FormatError } from '../../../runtime/storage/format-error.ts'
import type { CompactableFile, CompactionProgress, StoreFileUsage } from '../durable-store.ts'
import { compactFile, deleteUnfinishedCompactionCopy, freeReplacedFileBlocks } from './compaction.ts'
import { buildLmdbOpenOptions, LOCK_FILE, PAGE_BYTES, storeFileBytes } from './file-options.ts'
import { replaceFileIfOrdered } from './file-replacement.ts'
import { type BinaryDatabase, type OrderedTableRow, openBinaryDatabase } from './ordered-table.ts'
import type { SealedOverlay, StoreMetaAfterOverlay, UnflushedItem } from './overlay.ts'
import { encodeOrderedNumber, PHYSICAL_KEY_ENCODER } from './physical-keys.ts'
import { EncodedWriteBatch, SUB_DATABASE_NAMES } from './prepared-writes.ts'
import { decodeClientSessionRecord, encodeClientSessionRecord } from './session-codec.ts'
import { LmdbExpiryIndex, LmdbItemTable } from './stored-items.ts'
import { runInWriterThread } from './writer-thread.ts'

const FORMAT = 3
/** One iteration of the event loop encodes this many keys, or this many bytes of keys and values. */
const ENCODED_AT_ONCE = { keys: 1024, bytes: 1024 * 1024 }
const META_KEY = 'meta'
const NEVER = asMillis(0)
/** One step of a compaction copies this many bytes. The batches of all stores wait for it. */
const STEP_BYTES = 2 * 1024 * 1024

/** @throws {FormatError} the file has a format that this version cannot read. It is left as it is. */
function openFile(path: string) {
  const root = open({ ...buildLmdbOpenOptions(path), keyEncoder: PHYSICAL_KEY_ENCODER })
  try {
    const state = openBinaryDatabase(root, 'state')
    metaIn(state, path) // refuses another format before the other databases are opened
    const sessions = openBinaryDatabase(root, 'sessions')
    const all = SUB_DATABASE_NAMES.map((name) => openBinaryDatabase(root, name))
    return {
      root,
      sessions,
      state,
      items: new LmdbItemTable(root),
      expiries: new LmdbExpiryIndex(root),
      /** A promise for each open `Reading`, which resolves at its end. */
      readings: new Set<Promise<void>>(),
      usedBytes: () => PAGE_BYTES * all.reduce((sum, database) => sum + pagesOf(database), FIXED_PAGES),
      close: () => root.close(),
    }
  } catch (error) {
    void root.close()
    throw error
  }
}

type OpenFile = ReturnType<typeof openFile>

/** The pages of every file: two for LMDB's own state, and one that lists the databases. */
const FIXED_PAGES = 3

function pagesOf(database: BinaryDatabase): number {
  const stats = database.getStats() as Record<
    'treeBranchPageCount' | 'treeLeafPageCount' | 'overflowPages',
    number
  >
  return stats.treeBranchPageCount + stats.treeLeafPageCount + stats.overflowPages
}

/** A view of the items that later batches and compactions do not change. The caller ends it with `done`. */
interface Reading {
  from(start: Key): Generator<OrderedTableRow, void>
  done(): void
}

type StoredMeta = StoreMetaAfterOverlay & { readonly format: number }

const formatSchema = v.object({ format: v.number() })
const metaSchema: Schema<StoredMeta> = v.object({
  applied: v.object({ epoch: epochSchema, seq: seqSchema }),
  memberEpoch: epochSchema,
  receivingSnapshot: v.boolean(),
  keyCount: v.number(),
  rowCount: v.number(),
  scrub: v.exactOptional(scrubProgressSchema),
  countedRows: v.exactOptional(v.nullable(countedRowsSchema)),
  format: v.number(),
})

/** @throws {FormatError} the file has a format that this version cannot read. */
function metaIn(state: BinaryDatabase, path: string): StoredMeta | null {
  const bytes = state.get(META_KEY)
  if (bytes === undefined) return null
  const json = Buffer.from(bytes).toString()
  const refuse = (problem: string) => new Error(`the state of the store in ${path} is corrupt: ${problem}`)
  const { format } = parseJsonOrThrow(formatSchema, json, refuse)
  if (format !== FORMAT) throw new FormatError(`the store in ${path}`, format, FORMAT)
  return parseJsonOrThrow(metaSchema, json, refuse)
}

const putMeta = (meta: StoredMeta, writes: EncodedWriteBatch): void =>
  writes.put('state', META_KEY, Buffer.from(JSON.stringify(meta)))

/** The LMDB file of one store: items, expiries, client sessions, and the log position of this state. */
export class StoreFile implements CompactableFile {
  readonly #path: string
  #opened: OpenFile | null = null
  size: StoreFileUsage = { fileBytes: 0, usedBytes: 0, peakUsedBytes: 0 }
  compactions: CompactableFile['compactions'] = { count: 0, share: null, problem: null }
  /** The running compaction, and the replaced files that are not closed yet. These promises never reject. */
  readonly #background = new Set<Promise<unknown>>()
  /** Set if a compaction has failed after its rename, so that nothing more may be written. */
  #broken: Error | null = null
  #isClosed = false

  /**
   * Opens the file if it exists. Otherwise the first `write` creates it, in the writer thread. Creating it
   * takes several syncs, which would delay the clients of the server's other chains.
   *
   * @param path - a directory for this store alone.
   */
  constructor(path: string) {
    this.#path = path
    fs.mkdirSync(path, { recursive: true })
    deleteUnfinishedCompactionCopy(path)
    replaceFileIfOrdered(path)
    const fileBytes = storeFileBytes(path)
    if (fileBytes === 0 || storeFileBytes(path, LOCK_FILE) === 0) checkDiskHasRoom(path)
    if (fileBytes === 0) return
    this.#opened = openFile(path)
    this.#measure(fileBytes)
  }

  /** Whether the file exists. Nothing may be read until it does. */
  get exists(): boolean {
    return this.#opened !== null
  }

  get items(): LmdbItemTable {
    return this.#file.items
  }

  get expiries(): LmdbExpiryIndex {
    return this.#file.expiries
  }

  get #file(): OpenFile {
    if (this.#opened === null) throw new Error(`the store in ${this.#path} is read before it has a file`)
    return this.#opened
  }

  /** Reads the store's metadata. Returns null if nothing has been written to the file yet. */
  readMeta(): StoreMetaAfterOverlay | null {
    return metaIn(this.#file.state, this.#path)
  }

  *readSessions(): Generator<ClientSessionRecord, void> {
    for (const { value } of this.#file.sessions.getRange({ start: '' }))
      yield decodeClientSessionRecord(value)
  }

  /** Begins a read transaction, which sees the items as they are now. */
  beginReading(): Reading {
    const { root, items, readings } = this.#file
    const transaction = root.useReadTransaction()
    let onEnded = () => {}
    const ended = new Promise<void>((resolve) => {
      onEnded = resolve
    })
    readings.add(ended)
    return {
      from: (start) => items.from(start, transaction),
      done: () => {
        transaction.done()
        readings.delete(ended)
        onEnded()
      },
    }
  }

  /**
   * Writes a batch in one transaction. When this resolves, the batch is durable and visible to reads.
   *
   * @param isUrgent - whether further batches are waiting. If not, the batch is encoded over several
   * iterations, so that requests are answered meanwhile.
   */
  async write(batch: SealedOverlay, isUrgent: () => boolean): Promise<void> {
    await runInWriterThread(async () => {
      if (this.#broken !== null) throw this.#broken
      const chunks = await prepared(batch, isUrgent)
      if (!this.exists) checkDiskHasRoom(this.#path)
      return { type: 'write', file: buildLmdbOpenOptions(this.#path), clears: batch.overlay.cleared, chunks }
    })
    this.#opened ??= openFile(this.#path)
    this.#opened.root.resetReadTxn() // otherwise a read could still see the state before the commit
    this.#measure(this.size.peakUsedBytes)
  }

  #measure(peakUsedBytes: number): void {
    const fileBytes = storeFileBytes(this.#path)
    const usedBytes = Math.min(this.#file.usedBytes(), fileBytes)
    this.size = { fileBytes, usedBytes, peakUsedBytes: Math.max(peakUsedBytes, usedBytes) }
  }

  async compact(beforeStep: (step: CompactionProgress) => void, stepBytes = STEP_BYTES): Promise<void> {
    const { count, share } = this.compactions
    if (share !== null) throw new Error('the store is being compacted already')
    if (!this.exists) return
    /** The release of the replaced file, unless it has to wait for a reader. */
    let released: Promise<unknown> | null = null
    const compaction = compactFile({
      path: this.#path,
      stepBytes,
      beforeStep: (step) => {
        if (this.#isClosed) throw new Error('the store was closed')
        if (this.#broken !== null) throw this.#broken
        this.compactions = { count, share: step.share, problem: null }
        beforeStep(step)
      },
      open: openFile,
      adopt: (copy, handle) => {
        const old = this.#file
        this.#opened = copy
        const retired = this.#inBackground(retire(old, handle))
        if (old.readings.size === 0) released = retired
        this.#measure(0)
      },
      onBroken: (error) => {
        this.#broken = error
      },
    })
    void this.#inBackground(compaction)
    try {
      await compaction
      await released
      this.compactions = { count: count + 1, share: null, problem: null }
    } catch (error) {
      this.compactions = { count, share: null, problem: asError(error).message }
      throw error
    }
  }

  /** Makes `close` wait for `work`. @returns a promise that resolves when `work` has ended in any way. */
  #inBackground(work: Promise<void>): Promise<unknown> {
    const forget = () => this.#background.delete(ended)
    const ended: Promise<unknown> = work.then(forget, forget)
    this.#background.add(ended)
    return ended
  }

  /** Abandons a running compaction, and closes the file. Every `Reading` must have ended. */
  async close(): Promise<void> {
    this.#isClosed = true
    while (this.#background.size > 0) await Promise.all(this.#background)
    await runInWriterThread(async () => ({ type: 'close', file: buildLmdbOpenOptions(this.#path) }))
    await this.#opened?.root.close()
  }
}

/** Closes a file that a compaction has replaced, once its last reader has ended. That frees its space. */
async function retire(old: OpenFile, handle: FileHandle): Promise<void> {
  await Promise.all(old.readings)
  try {
    await freeReplacedFileBlocks(handle)
  } finally {
    await old.close()
    await handle.close()
  }
}

async function prepared({ overlay, meta, sessions }: SealedOverlay, isUrgent: () => boolean) {
  const writes = new EncodedWriteBatch()
  let [keys, bytes] = [0, 0]
  for (const [key, item] of overlay.items) {
    prepareItem(key, item, writes)
    bytes += key.length + (item.value?.length ?? 0)
    if ((++keys < ENCODED_AT_ONCE.keys && bytes < ENCODED_AT_ONCE.bytes) || isUrgent()) continue
    keys = bytes = 0
    await nextIteration()
  }
  for (const [session, record] of sessions) {
    if (record === null) writes.remove('sessions', encodeOrderedNumber(session))
    else writes.put('sessions', encodeOrderedNumber(session), encodeClientSessionRecord(record))
  }
  putMeta({ format: FORMAT, ...meta }, writes)
  return writes.end()
}

function prepareItem(key: Key, item: UnflushedItem, writes: EncodedWriteBatch): void {
  const { value, version, expiresAtWallMs, beneathExpiresAtWallMs: beneath } = item
  const at = value === null ? NEVER : expiresAtWallMs
  if (value === null) LmdbItemTable.remove(key, writes)
  else LmdbItemTable.put(key, { value, version, expiresAtWallMs }, writes)
  if (beneath !== NEVER && beneath !== at) LmdbExpiryIndex.remove(key, beneath, writes)
  if (at !== NEVER && at !== beneath) LmdbExpiryIndex.put(key, at, writes)
}
