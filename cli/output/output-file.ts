/**
 * The files that commands write. Each is written as a draft, a temporary file that gets the final name when
 * it is complete and durable. So a full disk or Ctrl-C leaves neither a partial file nor a damaged older one.
 */
import {
  closeSync,
  existsSync,
  fstatSync,
  fsyncSync,
  linkSync,
  openSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { getSystemErrorMap } from 'node:util'
import { isWindows } from '../../runtime/supported-systems.ts'
import { hasErrorCode } from '../../storage/files/storage-environment.ts'

export const STDOUT_FD = 1

/** The words with which messages name an output. */
export interface OutputName {
  /** Says what is written, such as `the backup`. */
  readonly content: string
  /** Says where it is written, such as `monday.backup` or `the standard output`. */
  readonly location: string
}

/** An output could not be opened or written. The message names the output and the system's reason. */
export class OutputError extends Error {
  constructor({ content, location }: OutputName, cause: unknown) {
    const { errno = 0, code, message } = cause as NodeJS.ErrnoException
    const [, description] = getSystemErrorMap().get(errno) ?? []
    const reason = description === undefined ? message : `${description} (${code})`
    super(`${content} cannot be written to ${location}: ${reason}`, { cause })
  }
}

export interface OutputFile extends OutputName {
  readonly fd: number
  /** Whether `fd` is a draft beside the path. A pipe or a device is written directly. */
  readonly hasDraft: boolean
  /** Syncs the file. A draft then gets its final name. */
  finish(): void
  /** Closes the file, and removes an incomplete draft. Call it after success and after failure. */
  close(): void
}

interface OutputFileOptions {
  /** Names the content in messages, such as `the backup`. */
  readonly content: string
  /** Refuses to replace an existing file, with this advice in the error. Default: the file is replaced. */
  readonly refuseExisting?: { readonly advice: string } | undefined
}

/**
 * Writes a whole file, or leaves the path as it was.
 * @throws {OutputError} if the disk is full, for example.
 */
export function writeOutputFile(path: string, text: string, options: OutputFileOptions): void {
  const file = openOutputFile(path, options)
  try {
    tryWrite(file, () => writeFileSync(file.fd, text))
    file.finish()
  } finally {
    file.close()
  }
}

/**
 * Opens a draft beside `path`. If `path` is a pipe, a device or the standard output, opens it directly.
 * @throws if the file exists and may not be replaced, or if it cannot be opened.
 */
export function openOutputFile(path: string, { content, refuseExisting }: OutputFileOptions): OutputFile {
  const name = { content, location: path }
  const existing = tryWrite(name, () => statOf(path))
  if (refuseExisting !== undefined && (existing?.isFile() || existing?.isBlockDevice()))
    throw new Error(`${path} exists: ${refuseExisting.advice}`)
  if (existing !== undefined && (!existing.isFile() || isStandardOutput(path))) return openWithoutDraft(name)
  const target = existing === undefined ? path : realpathSync(path) // do not replace a symbolic link
  const draft = join(dirname(target), `.${basename(target)}.${process.pid}.partial`)
  const fd = tryWrite(name, () => openSync(draft, 'w'))
  const removeDraft = () => rmSync(draft, { force: true })
  process.once('exit', removeDraft)
  let isOpen = true
  let isComplete = false
  return {
    fd,
    hasDraft: true,
    ...name,
    finish() {
      tryWrite(name, () => syncIfPossible(fd))
      isOpen = false
      tryWrite(name, () => closeSync(fd)) // a network file system may report a full disk only now
      isComplete = true
      process.off('exit', removeDraft)
      try {
        if (refuseExisting === undefined) renameSync(draft, target)
        else renameWithoutReplacing(draft, target)
      } catch (cause) {
        throw new Error(`${(cause as Error).message}; ${content} is in ${draft}`, { cause })
      }
      tryWrite(name, () => syncDirectory(dirname(target)))
    },
    close() {
      process.off('exit', removeDraft)
      try {
        if (isOpen) closeSync(fd)
      } catch {} // the file is still open only after an earlier error, and this one must not hide it
      if (!isComplete) removeDraft()
    },
  }
}

function openWithoutDraft(name: OutputName): OutputFile {
  const fd = tryWrite(name, () => openSync(name.location, 'w'))
  return {
    fd,
    hasDraft: false,
    ...name,
    finish: () => tryWrite(name, () => syncIfPossible(fd)),
    close: () => closeSync(fd),
  }
}

/** Returns the name that a draft gets when it is complete, or null if this is not the name of a draft. */
export const finalNameOfDraft = (name: string): string | null =>
  /^\.(.+)\.\d+\.partial$/.exec(name)?.[1] ?? null

/** Whether a path is `-`, or another name of the standard output, such as `/dev/stdout`. */
export function isStandardOutput(path: string): boolean {
  if (path === '-') return true
  const named = statOf(path)
  const stdout = fstatSync(STDOUT_FD)
  return named?.dev === stdout.dev && named.ino === stdout.ino
}

/** Returns the metadata of a file, or undefined if it does not exist. */
export const statOf = (path: string) => statSync(path, { throwIfNoEntry: false })

/** Runs an operation on an output, and turns any error of it into an `OutputError`. */
export function tryWrite<Result>(name: OutputName, work: () => Result): Result {
  try {
    return work()
  } catch (cause) {
    throw new OutputError(name, cause)
  }
}

function renameWithoutReplacing(from: string, to: string): void {
  try {
    linkSync(from, to) // unlike a rename, a link never replaces a file
  } catch {
    // Object stores, SMB shares and FAT have no hard links, and each reports that with a different code.
    if (existsSync(to)) throw new Error(`${to} was created by another program in the meantime`)
    renameSync(from, to)
  }
  rmSync(from, { force: true })
}

/** Syncs a file, unless it is a pipe or on a mount that cannot sync. Any other error may mean lost data. */
export function syncIfPossible(fd: number): void {
  try {
    fsyncSync(fd)
  } catch (error) {
    if (!hasErrorCode(error, 'EINVAL', 'ENOTSUP', 'ENOSYS')) throw error
  }
}

function syncDirectory(path: string): void {
  if (isWindows()) return // Node.js cannot sync a directory there
  let fd: number
  try {
    fd = openSync(path, 'r')
  } catch (error) {
    if (hasErrorCode(error, 'EACCES')) return // a directory for backups may be writable but not readable
    throw error
  }
  try {
    syncIfPossible(fd)
  } finally {
    closeSync(fd)
  }
}
