/**
 * Writes a backup. A file gets its final name only when it is complete and durable. A pipe gets its first
 * byte only when the backup is complete, because a chain may have to be copied again from another server.
 */

import { createHash, type Hash } from 'node:crypto'
import {
  closeSync,
  createReadStream,
  fstatSync,
  ftruncateSync,
  openSync,
  writeFileSync,
  writeSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isatty } from 'node:tty'
import {
  BACKUP_MAGIC_BYTES,
  type BackupHeader,
  type BackupTrailer,
  encodeJsonBlock,
} from '../../server/data/backup/format.ts'
import { UsageError } from '../options/parse-values.ts'
import {
  isStandardOutput,
  type OutputName,
  openOutputFile,
  STDOUT_FD,
  statOf,
  syncIfPossible,
  tryWrite,
} from '../output/output-file.ts'
import { writeToStdout } from '../output/print.ts'
import { openTempFile } from '../records/temp-file.ts'

/** The words with which an error message names what could not be written. */
const CONTENT = 'the backup'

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

/** Whether `path` leads to a regular file. A backup that went to a pipe or a device may not be stored. */
export const isStoredInFile = (path: string): boolean =>
  (path === '-' ? fstatSync(STDOUT_FD) : statOf(path))?.isFile() === true

/** The place to which a backup goes. The backup is first written into a draft, which can be overwritten. */
interface Destination extends OutputName {
  /** The draft, open for writing at any position. */
  readonly fd: number
  /** Turns the complete draft into the backup. */
  finish(): void | Promise<void>
  /** Removes the draft, unless it is complete. */
  close(): void
}

export class BackupWriter {
  readonly #destination: Destination
  #hash: Hash = createHash('sha256')
  #offset = 0
  /** The size of the draft. After `rewind`, it may be greater than `#offset`. */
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
    this.#destination = isStream
      ? openStream(path)
      : openOutputFile(path, {
          content: CONTENT,
          refuseExisting: { advice: 'name another file, or move the existing one' },
        })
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

  /** @throws {OutputError} */
  write(bytes: Uint8Array): void {
    const { fd } = this.#destination
    this.#hash.update(bytes)
    // If the disk fills up, a write stores only some of the bytes and succeeds. Only the next write fails.
    for (let done = 0; done < bytes.length;)
      done += tryWrite(this.#destination, () =>
        writeSync(fd, bytes, done, bytes.length - done, this.#offset + done),
      )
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

  /** Writes the trailer, and then gives the file its final name or sends the backup into the pipe. */
  async finish(): Promise<BackupTrailer> {
    const { fd } = this.#destination
    const trailer: BackupTrailer = { items: this.#items, sha256: this.#hash.copy().digest('hex') }
    this.write(encodeJsonBlock('end', trailer))
    // A mounted object store cannot truncate files, so truncate only if a rewind has left bytes behind.
    if (this.#size > this.#offset) tryWrite(this.#destination, () => ftruncateSync(fd, this.#offset))
    await this.#destination.finish()
    return trailer
  }

  /** Removes the draft if it is incomplete. Call this after a success, too. */
  close(): void {
    this.#destination.close()
  }
}

function openStream(path: string): Destination {
  const name = { content: CONTENT, location: path === '-' ? 'the standard output' : path }
  const out = isStandardOutput(path) ? STDOUT_FD : tryWrite(name, () => openSync(path, 'w'))
  if (isatty(out)) throw new UsageError('a backup is not text: send it into a file or a pipe')
  const draft = {
    content: CONTENT,
    location: `a temporary file in ${tmpdir()} (set TMPDIR to use another directory)`,
  }
  const fd = tryWrite(draft, openTempFile)
  return {
    fd,
    ...draft,
    async finish() {
      for await (const chunk of createReadStream('', { fd, start: 0, autoClose: false })) {
        // A piped standard output is non-blocking in Node.js. Only `process.stdout` can wait for its reader.
        if (out === STDOUT_FD) await writeToStdout(chunk)
        else tryWrite(name, () => writeFileSync(out, chunk))
      }
      tryWrite(name, () => syncIfPossible(out))
      if (out !== STDOUT_FD) tryWrite(name, () => closeSync(out))
    },
    close: () => ftruncateSync(fd, 0), // the file has no name, so this frees its disk space
  }
}
