/**
 * Snapshots on disk, one per file: a header, then the payload, which is the encoded state machine. A file
 * gets its final name only when it is complete and durable. A follower that needs a snapshot receives the
 * same bytes, header included, and verifies them like its own files.
 */

import { createHash, type Hash } from 'node:crypto'
import fs from 'node:fs'
import { join } from 'node:path'
import { DamagedFilesError } from '../../storage/files/damaged-files-error.ts'
import { namesIn, syncPath } from '../../storage/files/directories.ts'
import { FormatError } from '../../storage/files/format-error.ts'
import { createDirectoryDurably, nodeFiles } from '../../storage/files/node-storage.ts'
import type { SnapshotMeta } from '../raft/entry.ts'
import type { SnapshotChunkData, SnapshotChunkRequest } from '../raft/events.ts'
import { asLogIndex, asTerm } from '../raft/ids.ts'
import { EMPTY_SNAPSHOT_META } from '../raft/state.ts'
import type { SnapshotStore, StoredSnapshot } from './raft-host.ts'

// These constants describe the header (see `encodeHeader`).
const MAGIC = Buffer.from('CATENSNP', 'latin1')
const FORMAT = 1
const CHECKSUM_BYTES = 32
const FORMAT_OFFSET = 8
const LAST_INDEX_OFFSET = 12
const LAST_TERM_OFFSET = 20
const PAYLOAD_BYTES_OFFSET = 28
const CHECKSUM_OFFSET = 36
const HEADER_BYTES = CHECKSUM_OFFSET + CHECKSUM_BYTES

/**
 * Number of snapshot files that are kept: the newest one, and the previous one, which a follower may still be
 * receiving.
 */
const KEPT_SNAPSHOTS = 2
/** Matches a name that `snapshotPath` makes: the last index, padded to 16 digits, and then the last term. */
const FILE_NAME_PATTERN = /^(\d{16})-(\d+)\.snapshot$/
const STAGED_FILE_NAME = 'incoming.tmp'

/** A snapshot file is corrupt. */
export class SnapshotCorruptError extends DamagedFilesError {
  constructor(path: string, problem: string) {
    super(
      `snapshot ${path} ${problem}`,
      'The entries that it replaced are no longer in the log, so this member cannot continue. ' +
        'Keep its directory: it may hold the last copy. ' +
        '"Corrupt log" in docs/operating/DAMAGED-FILES.md says how to replace it.',
    )
    this.name = 'SnapshotCorruptError'
  }
}

/** Returns the directory for the snapshots of the coordinator with this data directory. */
export const snapshotsDirectoryIn = (dataPath: string): string => join(dataPath, 'snapshots')

export class SnapshotFiles implements SnapshotStore {
  readonly #directory: string
  #newest: SnapshotMeta = EMPTY_SNAPSHOT_META
  /** The temporary file for a snapshot that is being received from the leader. */
  #staged: { readonly fd: number; writtenBytes: number } | null = null

  constructor(directory: string) {
    this.#directory = directory
    createDirectoryDurably(directory)
  }

  /** Last index and term of the newest snapshot. Both are 0 if there is no snapshot. */
  get newest(): SnapshotMeta {
    return this.#newest
  }

  /**
   * Deletes the half-written files that a crash has left, and loads the newest snapshot, if there is one.
   * @throws {SnapshotCorruptError}, or {@link FormatError} if the snapshot has another release's format.
   */
  load(): StoredSnapshot | null {
    for (const name of fs.readdirSync(this.#directory)) {
      if (name.endsWith('.tmp')) fs.unlinkSync(join(this.#directory, name))
    }
    const snapshot = readNewestSnapshot(this.#directory)
    if (snapshot !== null) this.#newest = snapshot.meta
    return snapshot
  }

  /**
   * Compares the newest snapshot with its checksum. The file is streamed, so it needs little memory.
   * @throws {SnapshotCorruptError}, or any error of the file system.
   */
  async checkNewest(): Promise<void> {
    if (this.#newest.lastIndex === 0) return
    const path = this.#pathOf(this.#newest)
    const file = await fs.promises.open(path)
    try {
      const { buffer: header } = await file.read(Buffer.alloc(HEADER_BYTES), 0, HEADER_BYTES, 0)
      const hash = beginChecksum(header)
      for await (const bytes of file.createReadStream({ start: HEADER_BYTES, autoClose: false }))
        hash.update(bytes)
      if (!hash.digest().equals(header.subarray(CHECKSUM_OFFSET)))
        throw new SnapshotCorruptError(path, 'has a wrong checksum')
    } finally {
      await file.close()
    }
  }

  /**
   * Writes a snapshot, and resolves once it would survive a power cut. `slices` are the consecutive parts of
   * its payload. The caller must not modify them until then.
   */
  async write(meta: SnapshotMeta, slices: readonly Uint8Array[]): Promise<void> {
    const temporaryPath = `${this.#pathOf(meta)}.tmp`
    const file = await fs.promises.open(temporaryPath, 'w')
    try {
      const header = encodeHeader(meta, totalBytes(slices))
      const hash = beginChecksum(header)
      // On a full disk, `write` may silently store only some bytes. `writeFile` appends all, or throws.
      await file.writeFile(header)
      // Hash the slices one by one, so that hashing does not block the event loop for long.
      for (const slice of slices) {
        hash.update(slice)
        await file.writeFile(slice)
      }
      // The checksum is known only now, so the header is written again.
      hash.digest().copy(header, CHECKSUM_OFFSET)
      await file.write(header, 0, header.length, 0)
      await file.sync()
    } finally {
      await file.close()
    }
    this.#publish(temporaryPath, meta)
  }

  /** Gives a complete and synced file its final name, and deletes the snapshots that are no longer kept. */
  #publish(temporaryPath: string, meta: SnapshotMeta): void {
    fs.renameSync(temporaryPath, this.#pathOf(meta))
    syncPath(nodeFiles, this.#directory)
    if (meta.lastIndex > this.#newest.lastIndex) this.#newest = meta
    for (const old of listSnapshots(this.#directory).slice(KEPT_SNAPSHOTS)) fs.unlinkSync(this.#pathOf(old))
  }

  /**
   * Reads a snapshot chunk to send to a follower. If the requested snapshot has been deleted, reads the first
   * chunk of the newest snapshot instead. Returns null if there is no snapshot.
   */
  read(request: SnapshotChunkRequest): SnapshotChunkData | null {
    const { meta, offset } =
      request.meta !== null && fs.existsSync(this.#pathOf(request.meta))
        ? { meta: request.meta, offset: request.offset }
        : { meta: this.#newest, offset: 0 }
    if (meta.lastIndex === 0) return null
    const fd = fs.openSync(this.#pathOf(meta), 'r')
    try {
      const size = fs.fstatSync(fd).size
      const bytes = new Uint8Array(Math.max(0, Math.min(request.bytesMax, size - offset)))
      fs.readSync(fd, bytes, 0, bytes.length, offset)
      return { meta, offset, bytes, done: offset + bytes.length >= size }
    } finally {
      fs.closeSync(fd)
    }
  }

  /** Stores a chunk of the leader's snapshot. Each chunk is synced, so that no single sync takes long. */
  stage({ offset, bytes }: SnapshotChunkData): void {
    if (offset === 0) {
      this.#closeStaged()
      this.#staged = { fd: fs.openSync(join(this.#directory, STAGED_FILE_NAME), 'w'), writtenBytes: 0 }
    }
    const staged = this.#staged
    if (staged === null || staged.writtenBytes !== offset)
      throw new RangeError(`a snapshot chunk begins at byte ${offset}, expected ${staged?.writtenBytes ?? 0}`)
    fs.writeFileSync(staged.fd, bytes)
    fs.fdatasyncSync(staged.fd)
    staged.writtenBytes += bytes.length
  }

  /**
   * Verifies the received snapshot, gives it its final name, and returns its payload.
   * @throws {SnapshotCorruptError}
   */
  finishStaged(meta: SnapshotMeta): Uint8Array {
    const path = join(this.#directory, STAGED_FILE_NAME)
    const payload = verifiedPayload(path, fs.readFileSync(path), meta)
    this.#closeStaged()
    this.#publish(path, meta)
    return payload
  }

  #closeStaged(): void {
    if (this.#staged !== null) fs.closeSync(this.#staged.fd)
    this.#staged = null
  }

  close(): void {
    this.#closeStaged()
  }

  #pathOf(meta: SnapshotMeta): string {
    return snapshotPath(this.#directory, meta)
  }
}

/**
 * Reads the newest snapshot in a directory, if there is one, and changes nothing.
 * @throws {SnapshotCorruptError}, or {@link FormatError} if the snapshot has another release's format.
 */
export function readNewestSnapshot(directory: string): StoredSnapshot | null {
  const [meta] = listSnapshots(directory)
  if (meta === undefined) return null
  const path = snapshotPath(directory, meta)
  return { meta, payload: verifiedPayload(path, fs.readFileSync(path), meta) }
}

const snapshotPath = (directory: string, { lastIndex, lastTerm }: SnapshotMeta): string =>
  join(directory, `${String(lastIndex).padStart(16, '0')}-${lastTerm}.snapshot`)

/** Returns the snapshots on disk, newest first. */
function listSnapshots(directory: string): SnapshotMeta[] {
  const found: SnapshotMeta[] = []
  for (const name of namesIn(nodeFiles, directory)) {
    const match = FILE_NAME_PATTERN.exec(name)
    if (match !== null)
      found.push({ lastIndex: asLogIndex(Number(match[1])), lastTerm: asTerm(Number(match[2])) })
  }
  return found.sort((a, b) => b.lastIndex - a.lastIndex || b.lastTerm - a.lastTerm)
}

/**
 * Builds the header: magic(8) format(u32) lastIndex(f64) lastTerm(f64) payloadBytes(f64) checksum(32). The
 * checksum is the SHA-256 of the other header fields and the payload. The caller fills it in.
 */
function encodeHeader({ lastIndex, lastTerm }: SnapshotMeta, payloadBytes: number): Buffer {
  const header = Buffer.alloc(HEADER_BYTES)
  MAGIC.copy(header, 0)
  header.writeUInt32BE(FORMAT, FORMAT_OFFSET)
  header.writeDoubleBE(lastIndex, LAST_INDEX_OFFSET)
  header.writeDoubleBE(lastTerm, LAST_TERM_OFFSET)
  header.writeDoubleBE(payloadBytes, PAYLOAD_BYTES_OFFSET)
  return header
}

const totalBytes = (slices: readonly Uint8Array[]): number =>
  slices.reduce((bytes, slice) => bytes + slice.length, 0)

/** Begins a checksum with the header's other fields. The caller adds the payload. */
const beginChecksum = (header: Uint8Array): Hash =>
  createHash('sha256').update(header.subarray(0, CHECKSUM_OFFSET))

/**
 * Checks a whole snapshot file, and returns its payload.
 * @throws {SnapshotCorruptError}, or {@link FormatError} if the file has another release's format.
 */
function verifiedPayload(path: string, bytes: Buffer, meta: SnapshotMeta): Uint8Array {
  if (bytes.length < HEADER_BYTES || !bytes.subarray(0, MAGIC.length).equals(MAGIC))
    throw new SnapshotCorruptError(path, 'is not a snapshot')
  const format = bytes.readUInt32BE(FORMAT_OFFSET)
  const payload = bytes.subarray(HEADER_BYTES)
  if (format !== FORMAT) {
    // The file has an unknown format number. Either another release wrote it, or the number is corrupt. To
    // tell which, put our own format number into the header and compute the checksum. If the checksum
    // matches, the number is corrupt.
    const header = Buffer.from(bytes.subarray(0, HEADER_BYTES))
    header.writeUInt32BE(FORMAT, FORMAT_OFFSET)
    if (beginChecksum(header).update(payload).digest().equals(header.subarray(CHECKSUM_OFFSET)))
      throw new SnapshotCorruptError(path, 'has a damaged format number')
    throw new FormatError(`snapshot ${path}`, format, FORMAT)
  }
  if (payload.length !== bytes.readDoubleBE(PAYLOAD_BYTES_OFFSET))
    throw new SnapshotCorruptError(path, 'has the wrong length')
  const checksum = beginChecksum(bytes).update(payload).digest()
  if (!checksum.equals(bytes.subarray(CHECKSUM_OFFSET, HEADER_BYTES)))
    throw new SnapshotCorruptError(path, 'has a wrong checksum')
  if (
    bytes.readDoubleBE(LAST_INDEX_OFFSET) !== meta.lastIndex ||
    bytes.readDoubleBE(LAST_TERM_OFFSET) !== meta.lastTerm
  )
    throw new SnapshotCorruptError(path, `does not belong to entry ${meta.lastIndex}`)
  return payload
}
