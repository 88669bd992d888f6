import { randomUUID } from 'node:crypto'
import fs from 'node:fs'
import { join } from 'node:path'
import * as v from 'valibot'
import type { ClusterOptions } from '../../protocol/cluster.ts'
import type { Incarnation } from '../../protocol/ids.ts'
import { asIncarnation } from '../../protocol/ids.ts'
import { lenientObjectSchema, parseJsonOrThrow, type SchemaOutput } from '../../protocol/json.ts'
import type { Logger } from '../logger.ts'
import { packageVersion } from '../package-version.ts'
import { writeFileAtomically, writeFileAtomicallyAsync } from './atomic-file.ts'
import { hasWrongChecksum, withChecksum } from './checked-json.ts'
import { checkDirectoryFormat, directoryFormatFor, READABLE_DIRECTORY_FORMATS } from './directory-format.ts'
import { type DirectoryLock, lockDirectory } from './directory-lock.ts'
import { restrictToOwner } from './private-files.ts'
import { createDirectoryDurably } from './wal/segments.ts'
import type { WalOptions } from './wal/wal.ts'

export const KEEP_DIRECTORY_ADVICE =
  'Keep the directory: it may hold the last copy. "A small file is damaged" in docs/OPERATIONS.md has the steps.'

/** The content of `identity.json`. */
type Identity = SchemaOutput<typeof identitySchema>
const identitySchema = lenientObjectSchema({
  format: v.picklist(READABLE_DIRECTORY_FORMATS),
  kind: v.picklist(['server', 'coordinator']),
  id: v.string(),
  /** The cluster that the data belongs to; null until the process has joined one. */
  clusterId: v.nullable(v.string()),
  /**
   * A random id, chosen when the directory is created. It distinguishes a wiped directory from the old one.
   */
  dataId: v.string(),
  /**
   * The last incarnation number that `nextIncarnation` returned, or 0 if there was none. It tells the runs of
   * a process apart.
   */
  incarnation: v.pipe(v.number(), v.safeInteger('a whole number')),
  /** The release that last used the directory. */
  version: v.string(),
})

/** A data directory whose identity has been checked, and which this process has locked. */
export interface DataDirectory {
  readonly path: string
  readonly dataId: string
  readonly clusterId: string | null
  /** The files of the write-ahead log, and the owner's name that is stored in that log. */
  readonly wal: Required<Pick<WalOptions, 'directory' | 'extentFile' | 'owner'>>
  /**
   * Binds the data to this cluster durably, if it is not bound yet.
   * @throws {Error} if the data belongs to another cluster, because the data of two clusters must never mix.
   */
  adoptCluster(clusterId: string): void
  /** Binds the data to another cluster, durably. Only an operator's command may do this. */
  moveToCluster(clusterId: string): void
  /**
   * Raises the format's number durably, if this protocol version needs that. Call it before the directory
   * stores anything of that version.
   */
  raiseFormatFor(cluster: Pick<ClusterOptions, 'protocolVersion'>): void
  /**
   * Returns a number greater than every earlier one of this directory, and at least `Date.now()`. It is
   * durable on return.
   */
  nextIncarnation(): Incarnation
  /** Does what `nextIncarnation` does, but does not block the event loop. Calls must not overlap. */
  nextIncarnationAside(): Promise<Incarnation>
  /**
   * Runs a function that opens the data, and then records durably that this release used it last.
   *
   * @throws any error of `read`. If another release used the data last, the message names that release.
   */
  read<Result>(read: () => Result): Result
  /** Releases the lock. */
  close(): void
}

/**
 * Opens or creates a data directory and locks it for this process. Other accounts of the machine lose all
 * rights to the directory.
 *
 * @param options.id - for example `n1`; another server's directory is refused.
 * @param options.logger - gets a warning if other accounts' permissions cannot be removed.
 * @throws {Error} if the directory is in use, belongs to another server or kind of process, or is corrupt,
 * too old or too new. Its files are then unchanged.
 *
 * @example
 * const data = openDataDirectory({ path: 'data/n1', kind: 'server', id: 'n1' })
 * const incarnation = data.nextIncarnation()
 */
export function openDataDirectory(options: {
  path: string
  kind: Identity['kind']
  id: string
  logger?: Logger
}): DataDirectory {
  const { path, kind, id, logger } = options
  const file = join(path, 'identity.json')
  if (fs.existsSync(file)) checkDirectoryFormat(path, readText(file))
  const lock = takeDirectory(path)
  try {
    let identity = readIdentity(file)
    if (identity === null) {
      refuseForeignFiles(path)
      const [dataId, version] = [randomUUID(), packageVersion()]
      identity = {
        format: READABLE_DIRECTORY_FORMATS[0], // until the process knows the version of its cluster
        kind,
        id,
        clusterId: null,
        dataId,
        incarnation: 0,
        version,
      }
      writeIdentity(file, identity)
    }
    if (identity.kind !== kind || identity.id !== id) {
      throw new Error(
        `data directory ${path} belongs to ${identity.kind} "${identity.id}", not to ${kind} "${id}". ` +
          'Start it with that identity, or use another directory.',
      )
    }
    const exposure = restrictToOwner(path)
    if (exposure !== null) logger?.warn(exposure)
    return new LockedDataDirectory({ path, file, identity, release: () => lock.release() })
  } catch (error) {
    lock.release()
    throw error
  }
}

function takeDirectory(path: string): DirectoryLock {
  try {
    createDirectoryDurably(path, 0o700)
    return lockDirectory(path)
  } catch (cause) {
    if (!(cause instanceof Error) || !('syscall' in cause)) throw cause
    const message = `data directory "${path}" cannot be used: ${cause.message}. Name a directory that this process may create and write to.`
    throw new Error(message, { cause })
  }
}

class LockedDataDirectory implements DataDirectory {
  readonly path: string
  readonly #file: string
  readonly #release: () => void
  #identity: Identity

  constructor(options: { path: string; file: string; identity: Identity; release: () => void }) {
    this.path = options.path
    this.#file = options.file
    this.#identity = options.identity
    this.#release = options.release
  }

  get dataId(): string {
    return this.#identity.dataId
  }

  get clusterId(): string | null {
    return this.#identity.clusterId
  }

  get wal(): DataDirectory['wal'] {
    const { kind, id, dataId } = this.#identity
    const directory = join(this.path, 'wal')
    return { directory, extentFile: `${directory}-extent`, owner: `${kind} ${id} ${dataId}` }
  }

  adoptCluster(clusterId: string): void {
    const known = this.#identity.clusterId
    if (known === clusterId) return
    if (known !== null) {
      throw new Error(
        `data directory ${this.path} holds data of cluster "${known}", but the coordinator serves cluster "${clusterId}". Check the coordinator addresses. ` +
          'If the coordinators have lost their disks, `catenary coordinator recover` gives them the old cluster back: keep this directory for it',
      )
    }
    this.#update({ ...this.#identity, clusterId })
  }

  moveToCluster(clusterId: string): void {
    this.#update({ ...this.#identity, clusterId })
  }

  raiseFormatFor(cluster: Pick<ClusterOptions, 'protocolVersion'>): void {
    const format = directoryFormatFor(cluster, this.#identity.format)
    if (format !== this.#identity.format) this.#update({ ...this.#identity, format })
  }

  nextIncarnation(): Incarnation {
    this.#update(this.#nextIdentity())
    return asIncarnation(this.#identity.incarnation)
  }

  async nextIncarnationAside(): Promise<Incarnation> {
    this.#identity = this.#nextIdentity()
    // If another change was written meanwhile, this write may have replaced it, and is repeated.
    for (let written = null; written !== this.#identity; ) {
      written = this.#identity
      await writeFileAtomicallyAsync(this.#file, identityText(written))
    }
    return asIncarnation(this.#identity.incarnation)
  }

  #nextIdentity(): Identity {
    // Start from the clock, so that the incarnation number keeps increasing even if the directory was wiped
    // and the last number is lost.
    return { ...this.#identity, incarnation: Math.max(Date.now(), this.#identity.incarnation + 1) }
  }

  read<Result>(read: () => Result): Result {
    const { version } = this.#identity
    const own = packageVersion()
    try {
      const result = read()
      if (version !== own) this.#update({ ...this.#identity, version: own })
      return result
    } catch (error) {
      if (error instanceof Error && version !== own)
        error.message += ` ${this.path} was last used by version ${version}; this is version ${own}.`
      throw error
    }
  }

  close(): void {
    this.#release()
  }

  #update(identity: Identity): void {
    writeIdentity(this.#file, identity)
    this.#identity = identity
  }
}

const identityText = (identity: Identity): string => `${JSON.stringify(withChecksum(identity), null, 2)}\n`

function writeIdentity(file: string, identity: Identity): void {
  writeFileAtomically(file, identityText(identity))
}

function readIdentity(file: string): Identity | null {
  if (!fs.existsSync(file)) return null
  const json = readText(file)
  const refuse = (problem: string) => new Error(`${file} is damaged: ${problem}. ${KEEP_DIRECTORY_ADVICE}`)
  if (hasWrongChecksum(json)) throw refuse('its checksum does not match')
  return parseJsonOrThrow(identitySchema, json, refuse)
}

function readText(file: string): string {
  try {
    return fs.readFileSync(file, 'utf8')
  } catch (cause) {
    const message = `${file} cannot be read, but may be undamaged: ${(cause as Error).message}${foreignOwner(file)}`
    throw new Error(message, { cause })
  }
}

/** Returns advice if the file belongs to another account, such as root. Otherwise returns an empty string. */
function foreignOwner(file: string): string {
  const { uid } = fs.statSync(file)
  const own = process.geteuid?.() ?? uid
  return uid === own
    ? ''
    : `. It belongs to account ${uid}, and this process runs as ${own}: \`chown -R\` the directory`
}

/**
 * Refuses a directory that has files but no `identity.json`. Either the files belong to another program, or
 * that file was lost.
 */
function refuseForeignFiles(path: string): void {
  const found = fs
    .readdirSync(path)
    .filter((name) => !/^(lock|identity\.json\..*\.tmp|lost\+found)$/.test(name))
  if (found.length === 0) return
  throw new Error(
    `data directory ${path} is not empty (${found.slice(0, 3).join(', ')}) and has no identity.json. ` +
      `If the files are another program's, name another directory. Otherwise that file is lost. ${KEEP_DIRECTORY_ADVICE}`,
  )
}
