import { randomInt } from 'node:crypto'
import fs from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { encodeSegmentHeader } from './format.ts'

/**
 * The log file is extended with zeros before records are written there, which makes syncs faster. When fewer
 * than this many zero bytes are left, this many more are added.
 */
const RESERVE_BYTES = 256 * 1024
const ZEROS = Buffer.alloc(RESERVE_BYTES)
const fsync = promisify((fd: number, done: (error: Error | null) => void) => fs.fsync(fd, done))
const write = promisify(
  (fd: number, bytes: Uint8Array, position: number, done: (error: Error | null, written: number) => void) =>
    fs.write(fd, bytes, 0, bytes.length, position, done),
)

/** One file of the log that holds records. */
export interface Segment {
  readonly number: number
  readonly file: string
  readonly firstPosition: number
  readonly salt: number
}

/** The segment being written. */
export interface WritableSegment extends Segment {
  readonly fd: number
  /** Size of the header and the records. */
  bytes: number
  /** Length of the file, which is filled with zeros after the records. */
  reservedBytes: number
}

/** What is needed to create a segment. */
export interface NewSegmentOptions {
  readonly number: number
  readonly owner: string
  readonly firstPosition: number
  readonly salt: number
}

/**
 * Returns a random number for a new log, which is mixed into the checksum of every record. A segment
 * gets the salt of the one before it.
 */
export const randomChecksumSalt = () => randomInt(1, 0xffffffff)

const NAME = /^\d{8,}\.wal$/

export const segmentFile = (directory: string, number: number): string =>
  join(directory, `${String(number).padStart(8, '0')}.wal`)

/** Deletes the temporary files that a crash has left. */
export function deleteUnfinishedSegments(directory: string): void {
  for (const name of fs.readdirSync(directory))
    if (name.endsWith('.wal.tmp')) fs.unlinkSync(join(directory, name))
}

export const listSegmentNumbers = (directory: string): number[] =>
  fs.readdirSync(directory).flatMap((name) => (NAME.test(name) ? [Number.parseInt(name, 10)] : []))

/**
 * Creates an empty segment. It gets its name only when its header and the directory are on the disk, so after
 * a power cut it is either whole or absent. The caller must have synced the previous segment.
 */
export function createSegment(directory: string, options: NewSegmentOptions): WritableSegment {
  const segment = beginSegment(directory, options)
  try {
    fs.fsyncSync(segment.fd)
    fs.renameSync(`${segment.file}.tmp`, segment.file)
    syncDirectory(directory)
  } catch (error) {
    fs.closeSync(segment.fd)
    throw error
  }
  return segment
}

/** Creates a segment like `createSegment`, but does not block the event loop while it syncs. */
export async function createSegmentAsync(
  directory: string,
  options: NewSegmentOptions,
): Promise<WritableSegment> {
  const segment = beginSegment(directory, options)
  try {
    await fsync(segment.fd)
    fs.renameSync(`${segment.file}.tmp`, segment.file)
    await syncDirectoryAsync(directory)
  } catch (error) {
    fs.closeSync(segment.fd)
    throw error
  }
  return segment
}

/** Writes the header of a segment to a temporary file. */
function beginSegment(
  directory: string,
  { number, owner, firstPosition, salt }: NewSegmentOptions,
): WritableSegment {
  const file = segmentFile(directory, number)
  const header = encodeSegmentHeader({ owner, salt, firstPosition })
  const fd = fs.openSync(`${file}.tmp`, 'w')
  try {
    writeFully(fd, [header], 0)
  } catch (error) {
    fs.closeSync(fd)
    throw error
  }
  const bytes = header.length
  return { number, file, firstPosition, salt, fd, bytes, reservedBytes: bytes }
}

/**
 * Opens a segment for appending, and truncates it after its valid records. It is always synced, because the
 * records of a killed process may be only in the page cache.
 */
export function reopenSegment(segment: Segment, validBytes: number): WritableSegment {
  const fd = fs.openSync(segment.file, 'r+')
  if (fs.fstatSync(fd).size !== validBytes) fs.ftruncateSync(fd, validBytes)
  fs.fsyncSync(fd)
  return { ...segment, fd, bytes: validBytes, reservedBytes: validBytes }
}

export const needsPreallocation = (segment: WritableSegment): boolean =>
  segment.reservedBytes - segment.bytes < RESERVE_BYTES

/**
 * Preallocates space by writing zeros ahead of the records. A record that overwrites zeros does not change
 * the file's length, so its sync needs no update of the file system's journal. That gives 1.5 times as many
 * syncs per second, with two thirds of the CPU time. `ftruncate` alone gains little, because it allocates no
 * blocks.
 *
 * The zeros are written in a pool thread, because a write that extends a file may block while the file system
 * commits its journal. Until this resolves, nothing may be written beyond `reservedBytes`.
 */
export async function preallocate(segment: WritableSegment): Promise<void> {
  const from = Math.max(segment.reservedBytes, segment.bytes)
  try {
    segment.reservedBytes = from + (await write(segment.fd, ZEROS, from))
  } catch {
    // Ignore a failure to preallocate. A disk without room for the zeros may still have room for records. If
    // it has not, writing the next record will fail and report the error.
  }
}

/** Cuts the unused preallocated zeros off the end of a log file that will get no more records. */
export function trimPreallocation(segment: WritableSegment): void {
  if (segment.reservedBytes <= segment.bytes) return
  fs.ftruncateSync(segment.fd, segment.bytes)
  segment.reservedBytes = segment.bytes
}

/**
 * Writes all buffers at `position`. After a partial write the rest is retried, which throws if the disk is
 * full.
 */
export function writeFully(fd: number, buffers: readonly Uint8Array[], position: number): void {
  let rest = buffers.slice()
  let at = position
  while (rest.length > 0) {
    let written = fs.writevSync(fd, rest, at)
    at += written
    while (rest[0] !== undefined && written >= rest[0].length) {
      written -= rest[0].length
      rest = rest.slice(1)
    }
    if (rest[0] !== undefined && written > 0) rest[0] = rest[0].subarray(written)
  }
}

/** Creates a directory and its missing parents, so that they survive a power cut. */
export function createDirectoryDurably(path: string, mode?: number): void {
  const first = fs.mkdirSync(resolve(path), { recursive: true, mode })
  if (first === undefined) return
  for (let created = resolve(path); created.length >= first.length; created = dirname(created))
    syncDirectory(dirname(created))
}

/** Creates a directory durably, unless it exists. @throws if its parent is missing. */
export function createFolderDurably(path: string): void {
  if (fs.existsSync(path)) return
  fs.mkdirSync(path)
  syncDirectory(dirname(path))
}

/** Makes creations, renames and deletions in a directory survive a power cut. */
export function syncDirectory(directory: string): void {
  const fd = fs.openSync(directory, 'r')
  try {
    fs.fsyncSync(fd)
  } finally {
    fs.closeSync(fd)
  }
}

/** Syncs a directory like `syncDirectory`, but does not block the event loop. */
export async function syncDirectoryAsync(directory: string): Promise<void> {
  const fd = fs.openSync(directory, 'r')
  try {
    await fsync(fd)
  } finally {
    fs.closeSync(fd)
  }
}
