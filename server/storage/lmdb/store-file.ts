import fs from 'node:fs'
import { join } from 'node:path'
import { setImmediate as nextIteration } from 'node:timers/promises'
import { open } from 'lmdb'
import * as v from 'valibot'
import type { SessionRecord } from '../../../chain/store/clean-store.ts'
import { asKey, asMillis, type Key } from '../../../protocol/ids.ts'
import { epoch, parseJsonOrThrow, type Schema, seq } from '../../../protocol/json.ts'
import { checkRoom } from '../../../runtime/storage/disk-space.ts'
import { FormatError } from '../../../runtime/storage/format-error.ts'
import { convertFormat2, itemsOfFormat2 } from './format-2.ts'
import { type BinaryDatabase, openBinary, type Transaction } from './ordered-table.ts'
import type { OverlaidItem, OverlayMeta, SealedOverlay } from './overlay.ts'
import { orderedNumber, PHYSICAL_KEY_ENCODER } from './physical-keys.ts'
import { DATABASES, PreparedWrites } from './prepared-writes.ts'
import { decodeSession, encodeSession } from './session-codec.ts'
import { itemIn, StoredExpiries, StoredItems } from './stored-items.ts'
import { runInWriter } from './writer-thread.ts'

const FORMAT = 3
const PAGE_BYTES = 4096
/**
 * The size of LMDB's memory map. It can be large, because it uses only address space and not memory. With a
 * smaller size, the library would create larger maps as needed and keep the old ones. The process's resident
 * size would then count the same pages several times.
 */
const MAP_BYTES = 64 * 1024 ** 3
/** One iteration of the event loop encodes this many keys, or this many bytes of keys and values. */
const ENCODED_AT_ONCE = { keys: 1024, bytes: 1024 * 1024 }
const META_KEY = 'meta'
const NEVER = asMillis(0)
/** The file names that LMDB uses. */
const [DATA_FILE, LOCK_FILE] = ['data.mdb', 'lock.mdb']
const hasContent = (file: string) => (fs.statSync(file, { throwIfNoEntry: false })?.size ?? 0) > 0
const fileOptions = (path: string) =>
  ({
    path,
    noSubdir: false,
    pageSize: PAGE_BYTES,
    mapSize: MAP_BYTES,
    maxDbs: DATABASES.length,
    encoding: 'binary',
  }) as const

/** @throws {FormatError} the file has a format that this version cannot read. It is left as it is. */
function openFile(path: string) {
  const root = open({ ...fileOptions(path), keyEncoder: PHYSICAL_KEY_ENCODER })
  try {
    const state = openBinary(root, 'state')
    const meta = metaIn(state, path)
    if (meta?.format === 2) convertFormat2(root, (writes) => putMeta({ ...meta, format: FORMAT }, writes))
    const sessions = openBinary(root, 'sessions')
    return { root, sessions, state, items: new StoredItems(root), expiries: new StoredExpiries(root) }
  } catch (error) {
    void root.close()
    throw error
  }
}

type StoredMeta = OverlayMeta & { readonly format: number }

const formatSchema = v.object({ format: v.number() })
const metaSchema: Schema<StoredMeta> = v.object({
  applied: v.object({ epoch, seq }),
  memberEpoch: epoch,
  receivingSnapshot: v.boolean(),
  keyCount: v.number(),
  format: v.number(),
})

/** @throws {FormatError} the file has a format that this version cannot read. */
function metaIn(state: BinaryDatabase, path: string): StoredMeta | null {
  const bytes = state.get(META_KEY)
  if (bytes === undefined) return null
  const json = Buffer.from(bytes).toString()
  const refuse = (problem: string) => new Error(`the state of the store in ${path} is corrupt: ${problem}`)
  const { format } = parseJsonOrThrow(formatSchema, json, refuse)
  if (format !== 2 && format !== FORMAT)
    throw new FormatError(`the store in ${path}`, format, `formats 2 and ${FORMAT}`)
  return parseJsonOrThrow(metaSchema, json, refuse)
}

const putMeta = (meta: StoredMeta, writes: PreparedWrites): void =>
  writes.put('state', META_KEY, Buffer.from(JSON.stringify(meta)))

/**
 * Whether the store in `path` has an item for which `test` is true. This changes none of its files, and
 * converts nothing.
 *
 * @throws {FormatError} the file has a format that this version cannot read.
 */
export async function someItemIn(
  path: string,
  test: (item: { key: Key; value: Uint8Array }) => boolean,
): Promise<boolean> {
  if (!hasContent(join(path, DATA_FILE))) return false
  // Even a reader writes to LMDB's lock file. So open the data through a link, beside another lock file.
  const aside = fs.mkdtempSync(join(path, 'reading-'))
  try {
    fs.symlinkSync(join('..', DATA_FILE), join(aside, DATA_FILE))
    const root = open({ ...fileOptions(aside), keyEncoder: PHYSICAL_KEY_ENCODER, readOnly: true })
    try {
      // The file's first write may have been interrupted before it had created the sub-databases.
      const state: BinaryDatabase | undefined = openBinary(root, 'state')
      const meta = state === undefined ? null : metaIn(state, path)
      if (meta === null) return false
      const rows = meta.format === 2 ? itemsOfFormat2(root) : new StoredItems(root).from(asKey(''))
      for (const row of rows) if (test(itemIn(row, false))) return true
      return false
    } finally {
      await root.close()
    }
  } finally {
    fs.rmSync(aside, { recursive: true })
  }
}

/** The LMDB file of one store: items, expiries, client sessions, and the log position of this state. */
export class StoreFile {
  readonly #path: string
  #opened: ReturnType<typeof openFile> | null = null

  /**
   * Opens the file if it exists. Otherwise the first `write` creates it, in the writer thread. Creating it
   * takes several syncs, which would delay the clients of the server's other chains.
   *
   * @param path - a directory for this store alone.
   */
  constructor(path: string) {
    this.#path = path
    fs.mkdirSync(path, { recursive: true })
    if (!hasContent(join(path, DATA_FILE)) || !hasContent(join(path, LOCK_FILE))) checkRoom(path)
    if (hasContent(join(path, DATA_FILE))) this.#opened = openFile(path)
  }

  /** Whether the file exists. Nothing may be read until it does. */
  get exists(): boolean {
    return this.#opened !== null
  }

  get items(): StoredItems {
    return this.#file.items
  }

  get expiries(): StoredExpiries {
    return this.#file.expiries
  }

  get #file(): ReturnType<typeof openFile> {
    if (this.#opened === null) throw new Error(`the store in ${this.#path} is read before it has a file`)
    return this.#opened
  }

  /** Reads the store's metadata. Returns null if nothing has been written to the file yet. */
  readMeta(): OverlayMeta | null {
    return metaIn(this.#file.state, this.#path)
  }

  *readSessions(): Generator<SessionRecord, void> {
    for (const { value } of this.#file.sessions.getRange({ start: '' })) yield decodeSession(value)
  }

  /** Begins a read transaction, which sees the items as they are now. The caller ends it with `done`. */
  beginReading(): Transaction {
    return this.#file.root.useReadTransaction()
  }

  /**
   * Writes a batch in one transaction. When this resolves, the batch is durable and visible to reads.
   *
   * @param isUrgent - whether further batches are waiting. If not, the batch is encoded over several
   * iterations, so that requests are answered meanwhile.
   */
  async write(batch: SealedOverlay, isUrgent: () => boolean): Promise<void> {
    await runInWriter(async () => {
      const chunks = await prepared(batch, isUrgent)
      if (!this.exists) checkRoom(this.#path)
      return { type: 'write', file: fileOptions(this.#path), clears: batch.overlay.cleared, chunks }
    })
    this.#opened ??= openFile(this.#path)
    this.#opened.root.resetReadTxn() // otherwise a read could still see the state before the commit
  }

  async close(): Promise<void> {
    await runInWriter(async () => ({ type: 'close', file: fileOptions(this.#path) }))
    await this.#opened?.root.close()
  }
}

async function prepared({ overlay, meta, sessions }: SealedOverlay, isUrgent: () => boolean) {
  const writes = new PreparedWrites()
  let [keys, bytes] = [0, 0]
  for (const [key, item] of overlay.items) {
    prepareItem(key, item, writes)
    bytes += key.length + (item.value?.length ?? 0)
    if ((++keys < ENCODED_AT_ONCE.keys && bytes < ENCODED_AT_ONCE.bytes) || isUrgent()) continue
    keys = bytes = 0
    await nextIteration()
  }
  for (const [session, record] of sessions) {
    if (record === null) writes.remove('sessions', orderedNumber(session))
    else writes.put('sessions', orderedNumber(session), encodeSession(record))
  }
  putMeta({ format: FORMAT, ...meta }, writes)
  return writes.end()
}

function prepareItem(key: Key, item: OverlaidItem, writes: PreparedWrites): void {
  const { value, version, expiresAtWallMs, beneathExpiresAtWallMs: beneath } = item
  const at = value === null ? NEVER : expiresAtWallMs
  if (value === null) StoredItems.remove(key, writes)
  else StoredItems.put(key, { value, version, expiresAtWallMs }, writes)
  if (beneath !== NEVER && beneath !== at) StoredExpiries.remove(key, beneath, writes)
  if (at !== NEVER && at !== beneath) StoredExpiries.put(key, at, writes)
}
