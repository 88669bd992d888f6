/** Reads and writes `identity.json`, which says whose data a directory holds. */

import * as v from 'valibot'
import { asIncarnation, type Incarnation } from '../../protocol/ids.ts'
import { lenientObjectSchema, parseJsonOrThrow, type SchemaOutput } from '../../protocol/json.ts'
import { readTextFile, writeFileAtomically, writeFileAtomicallyAsync } from '../files/atomic-file.ts'
import { hasWrongChecksum, withChecksum } from '../files/checked-json.ts'
import { DamagedFilesError } from '../files/damaged-files-error.ts'
import { joinPath } from '../files/directories.ts'
import type { FileSystem, StorageEnvironment } from '../files/storage-environment.ts'
import type { WalOptions } from '../wal/wal.ts'
import { DIRECTORY_FORMAT_VERSION, READABLE_DIRECTORY_FORMATS } from './directory-format.ts'

export const IDENTITY_FILE = 'identity.json'

/** The names that a new directory may contain: the lock, an unfinished identity file, and `lost+found`. */
const HARMLESS_NAME = /^(lock|identity\.json\..*\.tmp|lost\+found)$/

export const KEEP_DIRECTORY_ADVICE =
  'Keep the directory: it may hold the last copy. "A small file is damaged" in docs/operating/DAMAGED-FILES.md has the steps.'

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
  readonly environment: StorageEnvironment
  readonly path: string
  readonly dataId: string
  readonly clusterId: string | null
  /** The files of the write-ahead log, and the owner's name that is stored in that log. */
  readonly wal: Required<
    Pick<WalOptions, 'environment' | 'directory' | 'extentFile' | 'owner' | 'segmentBytesMax'>
  >
  /**
   * Binds the data to this cluster durably, if it is not bound yet.
   * @throws {Error} if the data belongs to another cluster, because the data of two clusters must never mix.
   */
  adoptCluster(clusterId: string): void
  /** Binds the data to another cluster, durably. Only an operator's command may do this. */
  moveToCluster(clusterId: string): void
  /**
   * Returns a number greater than every earlier one of this directory, and at least the wall clock. It is
   * durable on return.
   */
  nextIncarnation(): Incarnation
  /** Does what `nextIncarnation` does, but does not block the event loop. Calls must not overlap. */
  nextIncarnationAsync(): Promise<Incarnation>
  /**
   * Runs a function that opens the data, and then records durably that this release used it last.
   *
   * @throws any error of `open`. If another release used the data last, the message names that release.
   */
  openAndRecordRelease<Result>(open: () => Result): Result
  /** Unlocks the directory. */
  close(): void
}

export interface LockedDirectoryOptions extends Pick<Identity, 'kind' | 'id'> {
  readonly environment: StorageEnvironment
  readonly path: string
  /** The release of this build. */
  readonly release: string
  /** The size of a segment of the log. */
  readonly segmentBytesMax: number
  /** Unlocks the directory. `close` calls it. */
  readonly unlock: () => void
}

/**
 * Checks the identity of a directory that no other process uses. An empty directory gets one, and a directory
 * of an earlier format is marked with the current one.
 *
 * @throws {Error} if the directory belongs to another server or kind of process, or is corrupt.
 */
export function openLockedDirectory(options: LockedDirectoryOptions): DataDirectory {
  const { environment, path, kind, id, release } = options
  const file = joinPath(path, IDENTITY_FILE)
  const format = DIRECTORY_FORMAT_VERSION
  let identity = readIdentity(environment.files, file)
  if (identity === null) {
    refuseForeignFiles(environment.files, path)
    const dataId = environment.randomId()
    identity = { format, kind, id, clusterId: null, dataId, incarnation: 0, version: release }
    writeFileAtomically(environment, file, identityText(identity))
  }
  if (identity.kind !== kind || identity.id !== id) {
    throw new Error(
      `data directory ${path} belongs to ${identity.kind} "${identity.id}", not to ${kind} "${id}". ` +
        'Start it with that identity, or use another directory.',
    )
  }
  if (identity.format !== format) {
    identity = { ...identity, format }
    writeFileAtomically(environment, file, identityText(identity))
  }
  return new LockedDataDirectory(options, identity)
}

class LockedDataDirectory implements DataDirectory {
  readonly environment: StorageEnvironment
  readonly path: string
  readonly #file: string
  readonly #options: LockedDirectoryOptions
  #identity: Identity

  constructor(options: LockedDirectoryOptions, identity: Identity) {
    this.environment = options.environment
    this.path = options.path
    this.#file = joinPath(options.path, IDENTITY_FILE)
    this.#options = options
    this.#identity = identity
  }

  get dataId(): string {
    return this.#identity.dataId
  }

  get clusterId(): string | null {
    return this.#identity.clusterId
  }

  get wal(): DataDirectory['wal'] {
    const { kind, id, dataId } = this.#identity
    const directory = joinPath(this.path, 'wal')
    const { environment, segmentBytesMax } = this.#options
    const owner = `${kind} ${id} ${dataId}`
    return { environment, directory, extentFile: `${directory}-extent`, owner, segmentBytesMax }
  }

  adoptCluster(clusterId: string): void {
    const boundId = this.#identity.clusterId
    if (boundId === clusterId) return
    if (boundId !== null) {
      throw new Error(
        `data directory ${this.path} holds data of cluster "${boundId}", but the coordinator serves cluster "${clusterId}". Check the coordinator addresses. ` +
          'If the coordinators have lost their disks, `catenary coordinator recover` gives them the old cluster back: keep this directory for it',
      )
    }
    this.#update({ ...this.#identity, clusterId })
  }

  moveToCluster(clusterId: string): void {
    this.#update({ ...this.#identity, clusterId })
  }

  nextIncarnation(): Incarnation {
    this.#update(this.#nextIdentity())
    return asIncarnation(this.#identity.incarnation)
  }

  async nextIncarnationAsync(): Promise<Incarnation> {
    this.#identity = this.#nextIdentity()
    // This write may overwrite another change that was written meanwhile. Then write the newest identity.
    let written: Identity | null = null
    while (written !== this.#identity) {
      written = this.#identity
      await writeFileAtomicallyAsync(this.environment, this.#file, identityText(written))
    }
    return asIncarnation(this.#identity.incarnation)
  }

  #nextIdentity(): Identity {
    // Start from the clock, so that the incarnation number keeps increasing even if the directory was wiped
    // and the last number is lost.
    const incarnation = Math.max(this.environment.wallMs(), this.#identity.incarnation + 1)
    return { ...this.#identity, incarnation }
  }

  openAndRecordRelease<Result>(open: () => Result): Result {
    const lastRelease = this.#identity.version
    const ownRelease = this.#options.release
    try {
      const result = open()
      if (lastRelease !== ownRelease) this.#update({ ...this.#identity, version: ownRelease })
      return result
    } catch (error) {
      if (error instanceof Error && lastRelease !== ownRelease)
        error.message += ` ${this.path} was last used by version ${lastRelease}; this is version ${ownRelease}.`
      throw error
    }
  }

  close(): void {
    this.#options.unlock()
  }

  #update(identity: Identity): void {
    writeFileAtomically(this.environment, this.#file, identityText(identity))
    this.#identity = identity
  }
}

const identityText = (identity: Identity): string => `${JSON.stringify(withChecksum(identity), null, 2)}\n`

/**
 * Returns null if the file does not exist.
 * @throws {DamagedFilesError}
 */
export function readIdentity(files: FileSystem, file: string): Identity | null {
  if (files.size(file) === null) return null
  const json = readTextFile(files, file)
  const refuse = (problem: string) =>
    new DamagedFilesError(`${file} is damaged: ${problem}`, KEEP_DIRECTORY_ADVICE)
  if (hasWrongChecksum(json)) throw refuse('its checksum does not match')
  return parseJsonOrThrow(identitySchema, json, refuse)
}

/**
 * Refuses a directory that has files but no `identity.json`. Either the files belong to another program, or
 * that file was lost.
 */
function refuseForeignFiles(files: FileSystem, path: string): void {
  const found = files.list(path).filter((name) => !HARMLESS_NAME.test(name))
  if (found.length === 0) return
  throw new DamagedFilesError(
    `data directory ${path} is not empty (${found.slice(0, 3).join(', ')}) and has no identity.json`,
    `If the files are another program's, name another directory. Otherwise that file is lost. ${KEEP_DIRECTORY_ADVICE}`,
  )
}
