/**
 * The files that damage leaves in a data directory. `damaged/<chain>` is the *mark* that a chain is damaged,
 * and holds the reason. `aside/<time>.<cause>.<chain>/` holds a store that was replaced, and
 * `aside/<time>.log/` a damaged write-ahead log.
 */
import { toBase64 } from '../protocol/base64.ts'
import type { Entry } from '../protocol/entry.ts'
import { asChainId, type ChainId } from '../protocol/ids.ts'
import type { FilesSetAside } from '../protocol/status.ts'
import { readTextFile, writeFileAtomically } from './files/atomic-file.ts'
import {
  createSubdirectoryDurably,
  directoryBytes,
  joinPath,
  namesIn,
  syncPath,
} from './files/directories.ts'
import type { DiskSpace } from './files/disk-space.ts'
import type { FileSystem, StorageEnvironment } from './files/storage-environment.ts'

/** A server ends its own marks with this line. A mark without it was made by the operator. */
export const OWN_MARK_SUFFIX = '\n(found by the server)'

export const MARKS_FOLDER = 'damaged'
const ASIDE_FOLDER = 'aside'
const ENTRIES_FILE = 'entries.ndjson'
/** Matches `<time>.log` and `<time>.<cause>.<chain>`, and captures the cause and the chain. */
const ASIDE_NAME = /^[^.]+\.(?:log|(damaged|unopenable|diverged)\.(.+))$/

/**
 * Why a store is replaced by an empty one. The cause decides what happens if the disk has no room for two.
 * - `damaged`: a snapshot is about to replace it. It is deleted if there is no room, or if an older store
 *   of the chain is already set aside.
 * - `unopenable`: it cannot be opened, or is older than its log allows. It is always kept, because it may be
 *   the last copy.
 * - `diverged`: it has committed what the chain lacks. Without room it stays in place, unchanged.
 */
export type SetAsideCause = Exclude<FilesSetAside['cause'], 'log'>

/**
 * A server's records of damage, outside its log and its stores. Every change is durable when the method
 * returns. The methods throw if the disk fails.
 */
export interface DamageStorage {
  /** Returns the marked chains, each with its reason. */
  marks(): Iterable<readonly [ChainId, string]>
  mark(chain: ChainId, reason: string): void
  /**
   * Deletes a chain's mark and its stores that were set aside, except `diverged` ones. With the last mark,
   * it also deletes the logs that were set aside.
   */
  clear(chain: ChainId): void
  /** Deletes the logs that were set aside. */
  deleteLogs(): void
  /**
   * Replaces a chain's store, open or not, by an empty one, and sets the old one aside.
   *
   * @param entries - entries of the chain to keep in a file beside the old store, for an operator.
   * @returns the folder of the old store, or null if that store was not set aside.
   */
  setAside(chain: ChainId, cause: SetAsideCause, entries: readonly Entry[]): string | null
  listAside(): FilesSetAside[]
}

/** The files of a server's stores: those of LMDB, or simulated ones. */
export interface StoreFiles {
  bytes(chain: ChainId): number
  /**
   * Makes a chain's store, open or not, go on with a new, empty file.
   *
   * @param keepIn - the folder for the old file, or null to delete it.
   */
  replace(chain: ChainId, keepIn: string | null): void
}

export interface DamageFilesOptions {
  readonly environment: StorageEnvironment
  /** The data directory. */
  readonly path: string
  readonly stores: StoreFiles
  readonly disk: () => DiskSpace
}

export class DamageFiles implements DamageStorage {
  readonly #options: DamageFilesOptions
  readonly #files: FileSystem

  constructor(options: DamageFilesOptions) {
    this.#options = options
    this.#files = options.environment.files
  }

  marks(): Map<ChainId, string> {
    const folder = joinPath(this.#options.path, MARKS_FOLDER)
    const reasonIn = (name: string) => readTextFile(this.#files, joinPath(folder, name)).trim() || 'unknown'
    // A `.tmp` file is left from an atomic write that a crash has interrupted.
    const names = namesIn(this.#files, folder).filter((name) => !name.endsWith('.tmp'))
    return new Map(names.map((name) => [asChainId(name), reasonIn(name)]))
  }

  mark(chain: ChainId, reason: string): void {
    const { environment, path } = this.#options
    writeFileAtomically(
      environment,
      joinPath(createFolder(this.#files, path, MARKS_FOLDER), chain),
      `${reason}\n`,
    )
  }

  /** The mark is deleted last. So a crash in between leaves no old files that nobody would delete. */
  clear(chain: ChainId): void {
    if ([...this.marks().keys()].every((marked) => marked === chain)) this.deleteLogs()
    for (const { path, cause, chain: owner } of this.listAside())
      if (owner === chain && cause !== 'diverged') this.#files.remove(path)
    const folder = createFolder(this.#files, this.#options.path, MARKS_FOLDER)
    this.#files.remove(joinPath(folder, chain))
    syncPath(this.#files, folder)
  }

  deleteLogs(): void {
    for (const { path, cause } of this.listAside()) if (cause === 'log') this.#files.remove(path)
  }

  setAside(chain: ChainId, cause: SetAsideCause, entries: readonly Entry[]): string | null {
    const { environment, path, stores, disk } = this.#options
    const lines = entries.map(entryAsLine).join('')
    const { freeBytes, reserveBytes } = disk()
    // Moving the store needs no room. But the snapshot that follows needs about as much as the store.
    const hasRoom = freeBytes - reserveBytes >= stores.bytes(chain) + lines.length
    if (!hasRoom && cause === 'diverged') return null
    // If a crash has interrupted a rebuild, the present store holds only a part of a snapshot. So keep the
    // store that was set aside first.
    const isKeptAlready = this.listAside().some(
      (aside) => aside.chain === chain && aside.cause !== 'diverged',
    )
    const shouldKeep = cause !== 'damaged' || (hasRoom && !isKeptAlready)
    const folder = shouldKeep ? createAsideFolder(environment, path, `${cause}.${chain}`) : null
    if (folder !== null && lines !== '')
      writeFileAtomically(environment, joinPath(folder, ENTRIES_FILE), lines)
    stores.replace(chain, folder)
    return folder
  }

  listAside(): FilesSetAside[] {
    const folder = joinPath(this.#options.path, ASIDE_FOLDER)
    return namesIn(this.#files, folder).flatMap((name): FilesSetAside[] => {
      const match = ASIDE_NAME.exec(name)
      if (match === null) return []
      const [, cause = 'log', chain] = match
      const path = joinPath(folder, name)
      const bytes = directoryBytes(this.#files, path)
      return [
        {
          path,
          cause: cause as FilesSetAside['cause'],
          chain: chain === undefined ? null : asChainId(chain),
          bytes,
        },
      ]
    })
  }
}

/**
 * Creates a new folder under `aside/`, durably, and returns its path.
 *
 * @param suffix - `log`, or `<cause>.<chain>`.
 */
export function createAsideFolder(
  { files, wallMs, timeInName }: StorageEnvironment,
  dataPath: string,
  suffix: string,
): string {
  const parent = createFolder(files, dataPath, ASIDE_FOLDER)
  // If the name is taken, try the next millisecond.
  for (let atMs = wallMs(); ; atMs++) {
    const name = `${timeInName(atMs)}.${suffix}`
    if (files.size(joinPath(parent, name)) === null) return createFolder(files, parent, name)
  }
}

function createFolder(files: FileSystem, parent: string, name: string): string {
  const path = joinPath(parent, name)
  createSubdirectoryDurably(files, path)
  return path
}

/** Formats an entry as a line of JSON. Keys and values are in base64, and a null value is a deletion. */
function entryAsLine({ epoch, seq, writes }: Entry): string {
  const changes = writes.map(({ key, value, expiresAtWallMs }) => ({
    key: toBase64(Uint8Array.from(key, (byte) => byte.charCodeAt(0))),
    value: value === null ? null : toBase64(value),
    expiresAtWallMs,
  }))
  return `${JSON.stringify({ epoch, seq, writes: changes })}\n`
}
