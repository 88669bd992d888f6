/**
 * The files that damage leaves in a data directory. `damaged/<chain>` is the mark of a chain, and holds the
 * reason. `aside/<time>.<cause>.<chain>/` holds a store that was replaced, and `aside/<time>.log/` a damaged
 * write-ahead log.
 */
import fs from 'node:fs'
import { join } from 'node:path'
import type { Entry } from '../../protocol/entry.ts'
import { asChainId, type ChainId } from '../../protocol/ids.ts'
import type { FilesSetAside } from '../../protocol/status.ts'
import { writeFileAtomically } from '../../runtime/storage/atomic-file.ts'
import type { DiskSpace } from '../../runtime/storage/disk-space.ts'
import { createFolderDurably, syncDirectory } from '../../runtime/storage/wal/segments.ts'
import type { DamageStorage, SetAsideCause } from '../environment.ts'
import { storeFileBytes } from './lmdb/file-options.ts'
import { orderFileReplacement } from './lmdb/file-replacement.ts'

const MARKS = 'damaged'
const ASIDE = 'aside'
const ENTRIES_FILE = 'entries.ndjson'
const ASIDE_NAME = /^[^.]+\.(?:log|(damaged|unopenable|diverged)\.(.+))$/

export interface DamageFilesOptions {
  /** The data directory. */
  readonly path: string
  readonly storePath: (chain: ChainId) => string
  /** Makes the chain's store go on with a new, empty file, if that store is open. */
  readonly startOver: (chain: ChainId) => void
  readonly disk: () => DiskSpace
}

export class DamageFiles implements DamageStorage {
  readonly #options: DamageFilesOptions

  constructor(options: DamageFilesOptions) {
    this.#options = options
  }

  marks(): [ChainId, string][] {
    const folder = join(this.#options.path, MARKS)
    return namesIn(folder)
      .filter((name) => !name.endsWith('.tmp'))
      .map((name) => [asChainId(name), fs.readFileSync(join(folder, name), 'utf8').trim() || 'unknown'])
  }

  mark(chain: ChainId, reason: string): void {
    writeFileAtomically(join(createFolder(this.#options.path, MARKS), chain), `${reason}\n`)
  }

  /** The mark is deleted last. So a crash in between leaves no old files that nobody would delete. */
  clear(chain: ChainId): void {
    const isLastMark = this.marks().every(([marked]) => marked === chain)
    for (const { path, cause, chain: owner } of this.listAside())
      if (cause === 'log' ? isLastMark : owner === chain && cause !== 'diverged')
        fs.rmSync(path, { recursive: true, force: true })
    const folder = createFolder(this.#options.path, MARKS)
    fs.rmSync(join(folder, chain), { force: true })
    syncDirectory(folder)
  }

  setAside(chain: ChainId, cause: SetAsideCause, entries: readonly Entry[]): string | null {
    const { path, storePath, startOver, disk } = this.#options
    const lines = entries.map(entryAsLine).join('')
    const { freeBytes, reserveBytes } = disk()
    // Moving a file needs no room. The snapshot that follows does, and is about as large.
    const hasRoom = freeBytes - reserveBytes >= storeFileBytes(storePath(chain)) + lines.length
    if (!hasRoom && cause === 'diverged') return null
    // After a rebuild that a crash has cut off, the store is only a part of a snapshot. The first one counts.
    const isKeptAlready = this.listAside().some(
      (files) => files.chain === chain && files.cause !== 'diverged',
    )
    const keeps = cause === 'damaged' ? hasRoom && !isKeptAlready : true
    const folder = keeps ? createAsideFolder(path, `${cause}.${chain}`) : null
    if (folder !== null && lines !== '') writeFileAtomically(join(folder, ENTRIES_FILE), lines)
    orderFileReplacement(storePath(chain), folder)
    startOver(chain)
    return folder
  }

  listAside(): FilesSetAside[] {
    const folder = join(this.#options.path, ASIDE)
    return namesIn(folder).flatMap((name): FilesSetAside[] => {
      const match = ASIDE_NAME.exec(name)
      if (match === null) return []
      const [, cause = 'log', chain] = match
      const path = join(folder, name)
      const bytes = namesIn(path).reduce((sum, file) => sum + storeFileBytes(path, file), 0)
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
 * @param what - `log`, or `<cause>.<chain>`.
 */
export function createAsideFolder(dataPath: string, what: string): string {
  const parent = createFolder(dataPath, ASIDE)
  for (let atMs = Date.now(); ; atMs++) {
    const name = `${new Date(atMs).toISOString().replace(/[-:.]/g, '')}.${what}`
    if (!fs.existsSync(join(parent, name))) return createFolder(parent, name)
  }
}

function createFolder(parent: string, name: string): string {
  const path = join(parent, name)
  createFolderDurably(path)
  return path
}

/** An operator may remove a folder at any time, so a missing one counts as empty. */
function namesIn(folder: string): string[] {
  try {
    return fs.readdirSync(folder).sort()
  } catch (error) {
    if (['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) return []
    throw error
  }
}

/** Keys and values are in base64, because they are bytes. A null value is a deletion. */
function entryAsLine({ epoch, seq, writes }: Entry): string {
  const changes = writes.map(({ key, value, expiresAtWallMs }) => ({
    key: Buffer.from(key, 'latin1').toString('base64'),
    value: value === null ? null : Buffer.from(value).toString('base64'),
    expiresAtWallMs,
  }))
  return `${JSON.stringify({ epoch, seq, writes: changes })}\n`
}
