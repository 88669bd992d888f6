/**
 * Writes a backup. A file gets its final name only when it is complete and durable. A pipe gets its first byte
 * only when the backup is complete, because a chain may have to be copied again from another server.
 */

import { createHash, type Hash } from 'node:crypto'
import {
  closeSync,
  createReadStream,
  existsSync,
  fstatSync,
  fsyncSync,
  ftruncateSync,
  linkSync,
  openSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { isatty } from 'node:tty'
import { isWindows } from '../../runtime/supported-systems.ts'
import {
  BACKUP_MAGIC_BYTES,
  type BackupHeader,
  type BackupTrailer,
  encodeJsonBlock,
} from '../../server/data/backup/format.ts'
import { UsageError } from '../options/parse-values.ts'
import { openTempFile } from '../records/temp-file.ts'

const STDOUT = 1

/** The backup cannot be written on this machine, so it is useless to ask another server. */
export class BackupWriteError extends Error {}

/**
 * Returns the path of the backup file: `path` itself or, if that is a directory, a file in it that is named
 * after the current time.
 */
export function resolveBackupPath(path: string, now: Date): string {
  const timestamp = now.toISOString().replace(/[-:]|\.\d+/g, '')
  return namesDirectory(path) ? join(path, `catenary-${timestamp}.backup`) : path
}

export const namesDirectory = (path: string): boolean =>
  path !== '-' && (path.endsWith('/') || statOf(path)?.isDirectory() === true)

/** Matches the names that `resolveBackupPath` chooses. They sort by time. */
export const DATED_BACKUP_NAME = /^catenary-\d{8}T\d{6}Z\.backup$/

/** Returns the name that a draft gets when it is complete, or null if this is not the name of a draft. */
export const finalNameOfDraft = (name: string): string | null =>
  /^\.(.+)\.\d+\.partial$/.exec(name)?.[1] ?? null

/** Whether a delivered backup is in a file. The reader of a pipe may still lose it, and so may a device. */
export const isStoredInFile = (path: string): boolean =>
  (path === '-' ? fstatSync(STDOUT) : statOf(path))?.isFile() === true

/** Whether a path is `-`, or another name of the standard output, such as `/dev/stdout`. */
export function isStandardOutput(path: string): boolean {
  if (path === '-') return true
  const named = statOf(path)
  const stdout = fstatSync(STDOUT)
  return named?.dev === stdout.dev && named.ino === stdout.ino
}

const statOf = (path: string) => statSync(path, { throwIfNoEntry: false })

/** The place to which a backup goes. The backup is first written into a draft, which can be overwritten. */
interface Destination {
  /** The draft, open for writing at any position. */
  readonly fd: number
  /** Where the draft is, for messages. */
  readonly location: string
  /** Turns the complete draft into the backup. */
  deliver(): Promise<void>
  /** Removes the draft, unless it is complete. */
  close(): void
}

export class BackupWriter {
  readonly #destination: Destination
  #hash: Hash = createHash('sha256')
  #offset = 0
  /** The size of the draft. After `rewind`, it is greater than `#offset`. */
  #size = 0
  #items = 0
  /** The point in the file at which the current chain begins (see `rewind`). */
  #rewindPoint: { offset: number; items: number; hash: Hash } | null = null

  /**
   * @param path - a new file, a pipe, a device, or `-` for the standard output.
   * @throws if the file already exists, or cannot be created.
   */
  constructor(path: string) {
    const isStream = isStandardOutput(path) || statOf(path)?.isFile() === false
    this.#destination = isStream ? openStream(path) : openFile(path)
  }

  get bytes(): number {
    return this.#offset
  }

  /** Begins the backup, and discards all that was written before. */
  begin(header: BackupHeader): void {
    this.#rewindPoint = { offset: 0, items: 0, hash: createHash('sha256') }
    this.rewind()
    this.write(BACKUP_MAGIC_BYTES)
    this.write(encodeJsonBlock('head', header))
  }

  /** @throws {BackupWriteError} */
  write(bytes: Uint8Array): void {
    const { fd, location } = this.#destination
    this.#hash.update(bytes)
    // A disk that fills takes a part of the bytes without an error. Only the next write fails.
    for (let done = 0; done < bytes.length; )
      done += tryWrite(location, () => writeSync(fd, bytes, done, bytes.length - done, this.#offset + done))
    this.#offset += bytes.length
    this.#size = Math.max(this.#size, this.#offset)
  }

  addItems(count: number): void {
    this.#items += count
  }

  /** Sets the point that `rewind` returns to. A chain may have to be copied again from another server. */
  beginChain(): void {
    this.#rewindPoint = { offset: this.#offset, items: this.#items, hash: this.#hash.copy() }
  }

  rewind(): void {
    if (this.#rewindPoint === null) return
    this.#offset = this.#rewindPoint.offset
    this.#items = this.#rewindPoint.items
    this.#hash = this.#rewindPoint.hash.copy()
  }

  /** Writes the trailer of the backup, and delivers it. */
  async finish(): Promise<BackupTrailer> {
    const { fd, location } = this.#destination
    const trailer: BackupTrailer = { items: this.#items, sha256: this.#hash.copy().digest('hex') }
    this.write(encodeJsonBlock('end', trailer))
    // Mounts of object stores cannot truncate, so do not ask for it without need.
    if (this.#size > this.#offset) tryWrite(location, () => ftruncateSync(fd, this.#offset))
    await this.#destination.deliver()
    return trailer
  }

  /** Call this in any case. It removes an incomplete file. */
  close(): void {
    this.#destination.close()
  }
}

function openFile(path: string): Destination {
  if (existsSync(path)) throw new Error(`${path} already exists: name another file, or move the existing one`)
  const draft = join(dirname(path), `.${basename(path)}.${process.pid}.partial`)
  const fd = tryWrite(path, () => openSync(draft, 'w'))
  const removeDraft = () => rmSync(draft, { force: true })
  process.once('exit', removeDraft)
  let isOpen = true
  let isComplete = false
  return {
    fd,
    location: path,
    async deliver() {
      tryWrite(path, () => syncIfPossible(fd))
      isOpen = false
      tryWrite(path, () => closeSync(fd)) // a network file system may report a full disk only now
      isComplete = true
      process.off('exit', removeDraft)
      try {
        renameWithoutReplacing(draft, path)
      } catch (cause) {
        throw new Error(`${(cause as Error).message}; the backup is in ${draft}`, { cause })
      }
      tryWrite(path, () => syncDirectory(dirname(path)))
    },
    close() {
      process.off('exit', removeDraft)
      try {
        if (isOpen) closeSync(fd)
      } catch {} // the error that has ended the backup says more
      if (!isComplete) removeDraft()
    },
  }
}

function renameWithoutReplacing(from: string, to: string): void {
  try {
    linkSync(from, to) // unlike a rename, a link never replaces a file
  } catch {
    // Object stores, SMB shares and FAT have no hard links, and each reports that with another code.
    if (existsSync(to)) throw new Error(`${to} was created by another program in the meantime`)
    renameSync(from, to)
  }
  rmSync(from, { force: true })
}

function openStream(path: string): Destination {
  const out = isStandardOutput(path) ? STDOUT : tryWrite(path, () => openSync(path, 'w'))
  if (isatty(out)) throw new UsageError('a backup is not text: send it into a file or a pipe')
  const name = out === STDOUT ? 'the standard output' : path
  const location = `a temporary file in ${tmpdir()} (TMPDIR names another directory)`
  const fd = tryWrite(location, openTempFile)
  // Node.js makes a piped standard output non-blocking, so only `process.stdout` can wait for a slow reader.
  // But if the output is a file, `process.stdout` ignores partial writes, so we write to it directly.
  const isPipe = out === STDOUT && (fstatSync(out).isFIFO() || fstatSync(out).isSocket())
  return {
    fd,
    location,
    async deliver() {
      for await (const chunk of createReadStream('', { fd, start: 0, autoClose: false })) {
        if (isPipe) await writeToStdout(chunk)
        else tryWrite(name, () => writeFileSync(out, chunk))
      }
      tryWrite(name, () => syncIfPossible(out))
      if (out !== STDOUT) tryWrite(name, () => closeSync(out))
    },
    close: () => ftruncateSync(fd, 0),
  }
}

const writeToStdout = (chunk: Buffer): Promise<void> =>
  new Promise((resolve, reject) => {
    process.stdout.write(chunk, (error) => (error ? reject(error) : resolve()))
  })

function tryWrite<Result>(location: string, work: () => Result): Result {
  try {
    return work()
  } catch (cause) {
    throw new BackupWriteError(`the backup cannot be written to ${location}: ${(cause as Error).message}`, {
      cause,
    })
  }
}

const hasCode = (error: unknown, ...codes: string[]) =>
  codes.includes((error as NodeJS.ErrnoException).code ?? '')

/** Pipes and some mounts cannot sync at all. Every other error means that data may be lost. */
function syncIfPossible(fd: number): void {
  try {
    fsyncSync(fd)
  } catch (error) {
    if (!hasCode(error, 'EINVAL', 'ENOTSUP', 'ENOSYS')) throw error
  }
}

function syncDirectory(path: string): void {
  if (isWindows()) return // Node.js cannot sync a directory there
  let fd: number
  try {
    fd = openSync(path, 'r')
  } catch (error) {
    if (hasCode(error, 'EACCES')) return // a directory for backups may allow nothing but adding files
    throw error
  }
  try {
    syncIfPossible(fd)
  } finally {
    closeSync(fd)
  }
}
