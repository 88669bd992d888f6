// Snapshots on disk, one per file: a header, then the state machine's bytes. A file gets its final name only
// when it is complete and durable. A follower that needs a snapshot receives the same bytes, header included,
// and verifies them like its own files.

import { createHash, type Hash } from 'node:crypto'
import fs from 'node:fs'
import { join } from 'node:path'
import { DamagedFilesError } from '../../storage/files/damaged-files-error.ts'
import { syncPath } from '../../storage/files/directories.ts'
import { FormatError } from '../../storage/files/format-error.ts'
import { createDirectoryDurably, nodeFiles } from '../../storage/files/node-storage.ts'
import type { SnapshotMeta } from '../raft/entry.ts'
import type { SnapshotChunkFromDisk } from '../raft/events.ts'
import { asLogIndex, asTerm } from '../raft/ids.ts'
import { EMPTY_SNAPSHOT_META } from '../raft/state.ts'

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
const FILE_NAME_PATTERN = /^(\d{16})-(\d+)\.snapshot$/
const STAGED_FILE_NAME = 'incoming.tmp'

/** A snapshot file is corrupt. */
export class SnapshotCorruptError extends DamagedFilesError {
  constructor(path: string, what: string) {
    super(
      `snapshot ${path} ${what}`,
      'The entries that it replaced are no longer in the log, so this member cannot continue. ' +
        'Keep its directory: it may hold the last copy. ' +
        '"Corrupt log" in docs/operating/DAMAGED-FILES.md says how to replace it.',
    )
    this.name = 'SnapshotCorruptError'
  }
}

export interface StoredSnapshot {
  readonly meta: SnapshotMeta
  readonly payload: Uint8Array
}

export class SnapshotFiles {
  readonly #directory: string
  #newest: SnapshotMeta = EMPTY_SNAPSHOT_META
  /** The temporary file for a snapshot that is being received from the leader. */
  #staged: { readonly fd: number; bytes: number } | null = null

  constructor(directory: string) {
    this.#directory = directory
    createDirectoryDurably(directory)
  }

  /** Last index and term of the newest snapshot. Both are 0 if there is no snapshot. */
  get newest(): SnapshotMeta {
    return this.#newest
  }

  /**
   * Loads the newest snapshot, and deletes half-written files that a crash has left.
   * @throws {SnapshotCorruptError}
   */
  load(): StoredSnapshot | null {
    for (const name of fs.readdirSync(this.#directory)) {
      if (name.endsWith('.tmp')) fs.unlinkSync(join(this.#directory, name))
    }
    const newest = this.#list()[0]
    if (newest === undefined) return null
    const payload = verify(this.#pathOf(newest), fs.readFileSync(this.#pathOf(newest)), newest)
    this.#newest = newest
    return { meta: newest, payload }
  }

  /**
   * Compares the newest snapshot with its checksum. The file is streamed, so it is never in memory whole.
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
   * Writes a snapshot, and resolves once it would survive a power cut. The caller must not modify the parts
   * until then.
   */
  async write(meta: SnapshotMeta, parts: readonly Uint8Array[]): Promise<void> {
    const temporary = `${this.#pathOf(meta)}.tmp`
    const file = await fs.promises.open(temporary, 'w')
    try {
      const header = headerOf(meta, bytesIn(parts))
      const hash = beginChecksum(header)
      // A disk that fills can cut a `write` short without an error. `writeFile` appends all bytes, or throws.
      await file.writeFile(header)
      // Hash the parts one by one, so that hashing does not block the event loop for long.
      for (const part of parts) {
        hash.update(part)
        await file.writeFile(part)
      }
      hash.digest().copy(header, CHECKSUM_OFFSET)
      await file.write(header, 0, header.length, 0)
      await file.sync()
    } finally {
      await file.close()
    }
    this.#publish(temporary, meta)
  }

  #publish(temporary: string, meta: SnapshotMeta): void {
    fs.renameSync(temporary, this.#pathOf(meta))
    syncPath(nodeFiles, this.#directory)
    if (meta.lastIndex > this.#newest.lastIndex) this.#newest = meta
    for (const old of this.#list().slice(KEPT_SNAPSHOTS)) fs.unlinkSync(this.#pathOf(old))
  }

  /**
   * Reads a snapshot chunk to send to a follower. If the requested snapshot has been deleted, reads the first
   * chunk of the newest snapshot instead.
   */
  read(wanted: {
    readonly meta: SnapshotMeta | null
    readonly offset: number
    readonly bytesMax: number
  }): SnapshotChunkFromDisk | null {
    const { meta, offset } =
      wanted.meta !== null && fs.existsSync(this.#pathOf(wanted.meta))
        ? { meta: wanted.meta, offset: wanted.offset }
        : { meta: this.#newest, offset: 0 }
    if (meta.lastIndex === 0) return null
    const fd = fs.openSync(this.#pathOf(meta), 'r')
    try {
      const size = fs.fstatSync(fd).size
      const bytes = new Uint8Array(Math.max(0, Math.min(wanted.bytesMax, size - offset)))
      fs.readSync(fd, bytes, 0, bytes.length, offset)
      return { meta, offset, bytes, done: offset + bytes.length >= size }
    } finally {
      fs.closeSync(fd)
    }
  }

  /** Stores a chunk of the leader's snapshot. Each chunk is synced, so that no single sync takes long. */
  stage({ offset, bytes }: SnapshotChunkFromDisk): void {
    if (offset === 0) {
      this.#dropStaged()
      this.#staged = { fd: fs.openSync(join(this.#directory, STAGED_FILE_NAME), 'w'), bytes: 0 }
    }
    const staged = this.#staged
    if (staged === null || staged.bytes !== offset)
      throw new RangeError(`part of a snapshot at ${offset}, staged ${staged?.bytes ?? 'nothing'}`)
    fs.writeFileSync(staged.fd, bytes)
    fs.fdatasyncSync(staged.fd)
    staged.bytes += bytes.length
  }

  /**
   * Verifies the received snapshot and gives it its final name.
   * @throws {SnapshotCorruptError}
   */
  finishStaged(meta: SnapshotMeta): Uint8Array {
    const path = join(this.#directory, STAGED_FILE_NAME)
    const payload = verify(path, fs.readFileSync(path), meta)
    this.#dropStaged()
    this.#publish(path, meta)
    return payload
  }

  #dropStaged(): void {
    if (this.#staged !== null) fs.closeSync(this.#staged.fd)
    this.#staged = null
  }

  close(): void {
    this.#dropStaged()
  }

  #pathOf({ lastIndex, lastTerm }: SnapshotMeta): string {
    return join(this.#directory, `${String(lastIndex).padStart(16, '0')}-${lastTerm}.snapshot`)
  }

  /** The snapshots, newest first. */
  #list(): SnapshotMeta[] {
    const found: SnapshotMeta[] = []
    for (const name of fs.readdirSync(this.#directory)) {
      const match = FILE_NAME_PATTERN.exec(name)
      if (match !== null)
        found.push({ lastIndex: asLogIndex(Number(match[1])), lastTerm: asTerm(Number(match[2])) })
    }
    return found.sort((a, b) => b.lastIndex - a.lastIndex || b.lastTerm - a.lastTerm)
  }
}

/**
 * Builds the header: magic(8) format(u32) lastIndex(f64) lastTerm(f64) payloadBytes(f64) checksum(32). The
 * checksum is the SHA-256 of the other header fields and the payload. The caller fills it in.
 */
function headerOf({ lastIndex, lastTerm }: SnapshotMeta, payloadBytes: number): Buffer {
  const header = Buffer.alloc(HEADER_BYTES)
  MAGIC.copy(header, 0)
  header.writeUInt32BE(FORMAT, FORMAT_OFFSET)
  header.writeDoubleBE(lastIndex, LAST_INDEX_OFFSET)
  header.writeDoubleBE(lastTerm, LAST_TERM_OFFSET)
  header.writeDoubleBE(payloadBytes, PAYLOAD_BYTES_OFFSET)
  return header
}

const bytesIn = (parts: readonly Uint8Array[]): number =>
  parts.reduce((bytes, part) => bytes + part.length, 0)

/** Begins the checksum with the header. The payload follows. */
const beginChecksum = (header: Uint8Array): Hash =>
  createHash('sha256').update(header.subarray(0, CHECKSUM_OFFSET))

/**
 * Checks a whole snapshot file, and returns its payload.
 * @throws {SnapshotCorruptError}, or {@link FormatError} if another release wrote it.
 */
function verify(path: string, bytes: Buffer, meta: SnapshotMeta): Uint8Array {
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
