import { joinPath, syncPath, syncPathAsync } from '../files/directories.ts'
import type { FileSystem, OpenFile, StorageEnvironment } from '../files/storage-environment.ts'
import { encodeSegmentHeader, type RecordChecksum } from './format.ts'

/** A segment is extended with zeros before records are written there, which makes syncs faster. */
const ZEROS = new Uint8Array(256 * 1024)

/** One file of the log that holds records. */
export interface Segment {
  readonly number: number
  readonly file: string
  /** The position in the log of the segment's first record. */
  readonly firstPosition: number
  readonly salt: number
}

/** The segment being written. */
export interface WritableSegment extends Segment, RecordChecksum {
  readonly handle: OpenFile
  /** Size of the header and the records. */
  bytes: number
  /** Length of the file, which is filled with zeros after the records. */
  allocatedBytes: number
}

export interface NewSegmentOptions {
  readonly number: number
  readonly owner: string
  readonly firstPosition: number
  readonly salt: number
}

/**
 * Returns a random number for a new log, which is mixed into the checksum of every record. A segment
 * gets the salt of the one before it. The salt is never 0, because preallocated zeros would then pass the
 * check of a record's length (format.ts).
 */
export const randomChecksumSalt = (environment: StorageEnvironment): number =>
  Number.parseInt(environment.randomId().slice(0, 8), 16) || 1

const SEGMENT_NAME = /^\d{8,}\.wal$/

export const segmentFile = (directory: string, number: number): string =>
  joinPath(directory, `${String(number).padStart(8, '0')}.wal`)

/** Deletes the temporary files that a crash has left. */
export function deleteUnfinishedSegments(files: FileSystem, directory: string): void {
  for (const name of files.list(directory))
    if (name.endsWith('.wal.tmp')) files.remove(joinPath(directory, name))
}

export const listSegmentNumbers = (files: Pick<FileSystem, 'list'>, directory: string): number[] =>
  files.list(directory).flatMap((name) => (SEGMENT_NAME.test(name) ? [Number.parseInt(name, 10)] : []))

/**
 * Creates an empty segment durably. It gets its name only when its header is on the disk, so after a power
 * cut it is either whole or absent. The caller must have synced the previous segment.
 */
export function createSegment(
  environment: StorageEnvironment,
  directory: string,
  options: NewSegmentOptions,
): WritableSegment {
  const segment = beginSegment(environment, directory, options)
  try {
    segment.handle.sync()
    environment.files.rename(`${segment.file}.tmp`, segment.file)
    syncPath(environment.files, directory)
  } catch (error) {
    segment.handle.close()
    throw error
  }
  return segment
}

/** Creates a segment like `createSegment`, but does not block the event loop while it syncs. */
export async function createSegmentAsync(
  environment: StorageEnvironment,
  directory: string,
  options: NewSegmentOptions,
): Promise<WritableSegment> {
  const segment = beginSegment(environment, directory, options)
  try {
    await segment.handle.syncAsync('all')
    environment.files.rename(`${segment.file}.tmp`, segment.file)
    await syncPathAsync(environment.files, directory)
  } catch (error) {
    segment.handle.close()
    throw error
  }
  return segment
}

/** Writes the header of a segment to a temporary file. */
function beginSegment(
  { files, crc32 }: StorageEnvironment,
  directory: string,
  { number, owner, firstPosition, salt }: NewSegmentOptions,
): WritableSegment {
  const file = segmentFile(directory, number)
  const header = encodeSegmentHeader({ owner, salt, firstPosition })
  const handle = files.open(`${file}.tmp`, 'emptied')
  try {
    handle.write([header], 0)
  } catch (error) {
    handle.close()
    throw error
  }
  const bytes = header.length
  return { number, file, firstPosition, salt, crc32, handle, bytes, allocatedBytes: bytes }
}

/**
 * Opens a segment for appending, and truncates it after its valid records. It is always synced, because the
 * records of a killed process may be only in the page cache.
 */
export function reopenSegment(
  { files, crc32 }: StorageEnvironment,
  segment: Segment,
  validBytes: number,
): WritableSegment {
  const handle = files.open(segment.file, 'existing')
  if (files.size(segment.file) !== validBytes) handle.truncate(validBytes)
  handle.sync()
  return { ...segment, crc32, handle, bytes: validBytes, allocatedBytes: validBytes }
}

/**
 * Returns the zeros to add to a segment, or null if enough preallocated space is left. A segment grows by at
 * most a quarter of `segmentBytesMax` at a time.
 */
export function zerosToPreallocate(segment: WritableSegment, segmentBytesMax: number): Uint8Array | null {
  const stepBytes = Math.min(ZEROS.length, Math.ceil(segmentBytesMax / 4))
  return segment.allocatedBytes - segment.bytes < stepBytes ? ZEROS.subarray(0, stepBytes) : null
}

/**
 * Preallocates space by writing zeros ahead of the records. A record that overwrites zeros does not change
 * the file's length, so its sync needs no update of the file system's journal. That gives 1.5 times as many
 * syncs per second, with two thirds of the CPU time. `ftruncate` alone gains little, because it allocates no
 * blocks.
 *
 * The zeros are written in a pool thread, because a write that extends a file may block while the file system
 * commits its journal. Until this resolves, nothing may be written beyond `allocatedBytes`.
 */
export async function preallocate(segment: WritableSegment, zeros: Uint8Array): Promise<void> {
  const from = Math.max(segment.allocatedBytes, segment.bytes)
  try {
    segment.allocatedBytes = from + (await segment.handle.writeAsync(zeros, from))
  } catch {
    // Ignore a failure to preallocate. A disk without room for the zeros may still have room for records. If
    // it does not, writing the next record will fail and report the error.
  }
}

/** Cuts the unused preallocated zeros off the end of a segment that will get no more records. */
export function trimPreallocation(segment: WritableSegment): void {
  if (segment.allocatedBytes <= segment.bytes) return
  segment.handle.truncate(segment.bytes)
  segment.allocatedBytes = segment.bytes
}
