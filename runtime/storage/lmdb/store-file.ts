import fs from 'node:fs'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { open, type RootDatabase } from 'lmdb'
import type { SessionRecord } from '../../../chain/clean-store.ts'
import { asMillis, type Key } from '../../../protocol/ids.ts'
import { checkRoom } from '../disk-space.ts'
import { FormatError } from '../format-error.ts'
import type { OverlaidItem, OverlayMeta, SealedOverlay } from './overlay.ts'
import { orderedNumber, PHYSICAL_KEY_ENCODER } from './physical-keys.ts'
import { type BinaryDatabase, PreparedWrites } from './prepared-writes.ts'
import { decodeSession, encodeSession } from './session-codec.ts'
import { openBinary, StoredExpiries, StoredItems, type Transaction } from './stored-items.ts'

const FORMAT = 2
const PAGE_BYTES = 4096
/**
 * This is address space, not memory. The library maps more once the file outgrows it, but each doubling of
 * the file would leave the old map in place, and the resident size would count the same pages again.
 */
const MAP_BYTES = 64 * 1024 ** 3
/** One turn encodes this many keys, which takes about a millisecond. */
const KEYS_PER_TURN = 1024
const META_KEY = 'meta'
const NEVER = asMillis(0)
/** The names are LMDB's own. */
const FILES = ['data.mdb', 'lock.mdb']
const hasContent = (file: string) => (fs.statSync(file, { throwIfNoEntry: false })?.size ?? 0) > 0

/** The LMDB file of one store: items, expiries, client sessions, and the position that they stand for. */
export class StoreFile {
  readonly items: StoredItems
  readonly expiries: StoredExpiries
  readonly #path: string
  readonly #root: RootDatabase
  readonly #sessions: BinaryDatabase
  readonly #state: BinaryDatabase

  /** Creates the file if it is absent. @param path - a directory of its own. */
  constructor(path: string) {
    this.#path = path
    fs.mkdirSync(path, { recursive: true })
    if (!FILES.every((name) => hasContent(join(path, name)))) checkRoom(path)
    this.#root = open({
      path,
      noSubdir: false,
      pageSize: PAGE_BYTES,
      mapSize: MAP_BYTES,
      maxDbs: 4,
      separateFlushed: true,
      eventTurnBatching: false, // it would make a promise of its own, whose rejection nobody can catch
      // The writing thread begins when a batch is whole. Before, it would compete with this one for a core.
      ...{ batchStartThreshold: Number.POSITIVE_INFINITY },
      encoding: 'binary',
      keyEncoder: PHYSICAL_KEY_ENCODER,
    })
    this.items = new StoredItems(this.#root)
    this.expiries = new StoredExpiries(this.#root)
    this.#sessions = openBinary(this.#root, 'sessions')
    this.#state = openBinary(this.#root, 'state')
  }

  /**
   * Returns null where no batch has been written yet. @throws {FormatError} another version has written the
   * file.
   */
  readMeta(): OverlayMeta | null {
    const bytes = this.#state.get(META_KEY)
    if (bytes === undefined) return null
    const { format, ...meta } = JSON.parse(Buffer.from(bytes).toString()) as OverlayMeta & { format: number }
    if (format !== FORMAT) throw new FormatError(`the store in ${this.#path}`, format, `format ${FORMAT}`)
    return meta
  }

  *readSessions(): Generator<SessionRecord, void> {
    for (const { value } of this.#sessions.getRange({ start: '' })) yield decodeSession(value)
  }

  /** Lets `items` be read as they are now, whatever is written meanwhile. The caller ends it with `done`. */
  beginReading(): Transaction {
    return this.#root.useReadTransaction()
  }

  /**
   * Encodes a batch, some keys in each turn, so that requests are answered meanwhile.
   *
   * @param isUrgent - whether the rest has to be done at once, because further batches wait.
   */
  async prepare(
    { overlay, meta, sessions }: SealedOverlay,
    isUrgent: () => boolean,
  ): Promise<PreparedWrites> {
    const writes = new PreparedWrites()
    let count = 0
    for (const [key, item] of overlay.items) {
      this.#prepareItem(key, item, writes)
      if (++count % KEYS_PER_TURN === 0 && !isUrgent()) await nextTurn()
    }
    for (const [session, record] of sessions)
      writes.add(this.#sessions, orderedNumber(session), record === null ? null : encodeSession(record))
    writes.add(this.#state, META_KEY, Buffer.from(JSON.stringify({ format: FORMAT, ...meta })))
    return writes
  }

  #prepareItem(key: Key, item: OverlaidItem, writes: PreparedWrites): void {
    const { value, version, expiresAtWallMs, beneathExpiresAtWallMs: beneath } = item
    const at = value === null ? NEVER : expiresAtWallMs
    if (value === null) this.items.remove(key, writes)
    else this.items.put(key, { value, version, expiresAtWallMs }, writes)
    if (beneath !== NEVER && beneath !== at) this.expiries.remove(key, beneath, writes)
    if (at !== NEVER && at !== beneath) this.expiries.put(key, at, writes)
  }

  /**
   * Writes a prepared batch in one transaction. It settles when the transaction has committed, and `flushed`
   * when it would survive a power cut.
   */
  write(
    { overlay }: SealedOverlay,
    writes: PreparedWrites,
  ): Promise<unknown> & { flushed?: Promise<unknown> } {
    return this.#root.batch(() => {
      if (overlay.cleared) {
        this.items.clear()
        this.expiries.clear()
        void this.#sessions.clearAsync()
      }
      writes.queue()
    })
  }

  /** Must follow a commit: otherwise a read could still see the state before it. */
  seeCommitted(): void {
    this.#root.resetReadTxn()
  }

  close(): Promise<void> {
    return this.#root.close()
  }
}

/**
 * Finds the reason of a failed commit. The library rejects the commit first and gives the reason by a second
 * promise, which must not stay unhandled.
 */
export async function causeOf(error: unknown): Promise<unknown> {
  if (!(error instanceof Error) || !('commitError' in error) || !(error.commitError instanceof Promise))
    return error
  const reason = error.commitError.then(
    () => error,
    (cause: unknown) => cause,
  )
  return Promise.race([reason, new Promise((resolve) => setTimeout(resolve, 1000, error))])
}
