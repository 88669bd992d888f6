import fs from 'node:fs'
import { join } from 'node:path'
import { open, type RootDatabase } from 'lmdb'
import type { SessionRecord } from '../../../chain/clean-store.ts'
import { asMillis } from '../../../protocol/ids.ts'
import { checkRoom } from '../disk-space.ts'
import { FormatError } from '../format-error.ts'
import type { OverlayMeta, SealedOverlay } from './overlay.ts'
import { orderedNumber, PHYSICAL_KEY_ENCODER } from './physical-keys.ts'
import { decodeSession, encodeSession } from './session-codec.ts'
import {
  type BinaryDatabase,
  openBinary,
  StoredExpiries,
  StoredItems,
  type Transaction,
} from './stored-items.ts'

const FORMAT = 2
const PAGE_BYTES = 4096
/**
 * This is address space, not memory. The library maps more once the file outgrows it, but each doubling of
 * the file would leave the old map in place, and the resident size would count the same pages again.
 */
const MAP_BYTES = 64 * 1024 ** 3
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
   * Writes a batch in one transaction. It settles when the transaction has committed, and `flushed` when it
   * would survive a power cut.
   */
  write(batch: SealedOverlay): Promise<unknown> & { flushed?: Promise<unknown> } {
    return this.#root.batch(() => this.#queue(batch))
  }

  /** Must follow a commit: otherwise a read could still see the state before it. */
  seeCommitted(): void {
    this.#root.resetReadTxn()
  }

  /**
   * Hands a whole overlay to LMDB's writing thread. Everything that is queued inside one `batch` is one
   * transaction.
   */
  #queue({ overlay, meta, sessions }: SealedOverlay): void {
    const { items, expiries } = this
    if (overlay.cleared) {
      items.clear()
      expiries.clear()
      void this.#sessions.clearAsync()
    }
    for (const [key, { value, version, expiresAtWallMs, beneathExpiresAtWallMs: beneath }] of overlay.items) {
      const at = value === null ? NEVER : expiresAtWallMs
      if (value === null) items.remove(key)
      else items.put(key, { value, version, expiresAtWallMs })
      if (beneath !== NEVER && beneath !== at) expiries.remove(key, beneath)
      if (at !== NEVER && at !== beneath) expiries.put(key, at)
    }
    for (const [session, record] of sessions) {
      if (record === null) void this.#sessions.remove(orderedNumber(session))
      else void this.#sessions.put(orderedNumber(session), encodeSession(record))
    }
    void this.#state.put(META_KEY, Buffer.from(JSON.stringify({ format: FORMAT, ...meta })))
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
