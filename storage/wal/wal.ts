// The write-ahead log: an append-only log for everything that must survive a power cut, namely the entries of
// chains and of Raft. It does not interpret its records. Records are never changed: to cancel some, the
// caller appends a record that says so. An appended record may be lost until `onDurable` has reported it.
import type { TimerHandle } from '../../protocol/timers.ts'
import { createSubdirectoryDurably, joinPath, syncPath, syncPathAsync } from '../files/directories.ts'
import type { StorageEnvironment } from '../files/storage-environment.ts'
import { type WalCorruptError, WalFailedError } from './errors.ts'
import { type WalExtent, WalExtentFile } from './extent.ts'
import {
  encodeRecord,
  encodeSyncMark,
  RECORD_HEADER_BYTES,
  RECORD_PAYLOAD_BYTES_MAX,
  SYNC_MARK_BYTES,
} from './format.ts'
import { type ReplayEnd, replaySegments, type TornTail, type WalRecord } from './replay.ts'
import { salvageLog } from './salvage.ts'
import {
  createSegment,
  createSegmentAsync,
  deleteUnfinishedSegments,
  type NewSegmentOptions,
  preallocate,
  randomChecksumSalt,
  reopenSegment,
  type Segment,
  trimPreallocation,
  type WritableSegment,
  zerosToPreallocate,
} from './segments.ts'

export const SEGMENT_BYTES_MAX = 64 * 1024 * 1024
const CHUNK_BYTES = 1024 * 1024
const SYNC_INTERVAL_MS = 100
const NO_BYTES = new Uint8Array(0)

/**
 * When a record is reported durable.
 * - `sync`: after an fdatasync, which is shared by all records that arrived meanwhile (group commit).
 * - `interval`: when it is in the page cache, which is synced every `intervalMs`.
 * - `never`: when it is in the page cache.
 */
export type FsyncPolicy = 'sync' | 'interval' | 'never'

export interface WalOptions {
  readonly environment: StorageEnvironment
  /** The directory is created if absent, but not its parent. No other process may use it. */
  readonly directory: string
  /** The owner of the log. Segments of another owner are refused. */
  readonly owner: string
  /**
   * The path of the extent file (see extent.ts). If it lies outside `directory`, the loss of the whole
   * directory is detected too. Default: `extent` in the directory.
   */
  readonly extentFile?: string
  /** A new segment begins when the current one is this long. Default: 64 MiB. */
  readonly segmentBytesMax?: number
  /** When records are reported durable. Default: `sync`. */
  readonly fsync?: FsyncPolicy
  /** Interval of the syncs, for `interval` only. Default: 100. */
  readonly intervalMs?: number
  /**
   * Called when all records up to this position are durable, as the fsync policy defines it. The position
   * only grows. Never called from inside `append`.
   */
  readonly onDurable?: (position: number) => void
  /** Called when a sync begins. It returns the function to call when the sync has ended. */
  readonly beginSync?: () => () => void
  /** Receives the duration of each fdatasync. */
  readonly syncTimes?: { add(ms: number): void }
  /** Called once when a write or sync fails. Nothing is reported durable after that. */
  readonly onFailure?: (error: WalFailedError) => void
  /**
   * Called when the replay has met damage, before any file is changed. It returns an empty directory on the
   * same file system. The segments are then kept there, and the log goes on after its last readable record.
   * If absent, the replay throws the error.
   */
  readonly onDamage?: (error: WalCorruptError) => string
  /** Called with segments that have left the log. Their files are deleted once the promise has resolved. */
  readonly onDropped?: (segments: readonly Segment[]) => Promise<void>
}

/** Encoded records that wait to be written. */
interface Chunk {
  readonly bytes: Uint8Array
  used: number
  lastPosition: number
}

interface Waiter {
  readonly position: number
  readonly resolve: () => void
  readonly reject: (error: Error) => void
}

/**
 * Opens a log. `replay` must be exhausted before the first `append`: it finds the end of the log and cuts a
 * torn tail.
 *
 * @throws {WalCorruptError} (from `replay`) records that were synced are lost, and there is no `onDamage`.
 * @throws {WalForeignError} (from `replay`) the log belongs to another owner.
 * @throws {FormatError} (from `replay`) the log has another format.
 *
 * @example
 * const { wal, replay } = openWal({ ...dataDirectory.wal, onDurable: (p) => confirm(p) })
 * for (const { type, payload } of replay()) restore(type, payload)
 * wal.append(1, bytes)
 */
export function openWal(options: WalOptions): { wal: Wal; replay: () => Generator<WalRecord, void> } {
  createSubdirectoryDurably(options.environment.files, options.directory)
  deleteUnfinishedSegments(options.environment.files, options.directory)
  const wal = new Wal(options)
  return { wal, replay: () => wal.replay() }
}

export class Wal {
  readonly #options: WalOptions
  readonly #environment: StorageEnvironment
  readonly #directory: string
  #policy: FsyncPolicy
  /** The fsync policy that `usePolicy` last requested. */
  #nextPolicy: FsyncPolicy
  readonly #segmentBytesMax: number
  readonly #extentFile: WalExtentFile
  #closedSegments: Segment[] = []
  #segment: WritableSegment | null = null
  #chunks: Chunk[] = []
  #spareBuffer: Uint8Array | null = null
  /** The position of the newest appended record. `#written` and `#synced` are positions, too. */
  #appended = 0
  /**
   * Position of the newest record that must be written soon. Any later records came from `appendHint`, and
   * can wait for the next write.
   */
  #writeRequired = 0
  #written = 0
  #synced = 0
  /** The position that the newest sync mark names. */
  #marked = 0
  readonly #syncMarkBuffer = new Uint8Array(SYNC_MARK_BYTES)
  /** The position of the newest record that `requireSync` covers. */
  #syncRequired = 0
  /** The last position reported to `onDurable`. */
  #durable = 0
  #tornTail: TornTail | null = null
  #isWriting = false
  #writeLoop: Promise<void> = Promise.resolve()
  #isScheduled = false
  #isSyncRequested = false
  /** The background fdatasync of the policies `interval` and `never`. No write waits for it. */
  #backgroundSync: Promise<void> | null = null
  /** Whether another sync was requested while `#backgroundSync` ran. */
  #needsAnotherSync = false
  /** The background write that extends the segment with zeros (preallocation), or null if none is running. */
  #preallocating: Promise<void> | null = null
  /** The background writes of the extent file and deletions of segments, one after the other. */
  #housekeeping: Promise<void> = Promise.resolve()
  #syncTimer: TimerHandle | null = null
  #waiters: Waiter[] = []
  #failure: WalFailedError | null = null
  #closed = false
  #syncs = 0

  constructor(options: WalOptions) {
    this.#options = options
    this.#environment = options.environment
    this.#directory = options.directory
    this.#policy = this.#nextPolicy = options.fsync ?? 'sync'
    const { extentFile = joinPath(options.directory, 'extent'), owner } = options
    this.#extentFile = new WalExtentFile(options.environment.files, { path: extentFile, owner })
    this.#segmentBytesMax = options.segmentBytesMax ?? SEGMENT_BYTES_MAX
  }

  /** All records up to this position are durable, as the fsync policy defines it. 0 if there are none. */
  get durablePosition(): number {
    return this.#durable
  }

  /** The policy by which records are reported durable now. */
  get policy(): FsyncPolicy {
    return this.#policy
  }

  /**
   * Changes the fsync policy. The change is asynchronous: it is complete when the getter `policy` returns the
   * new value, and applies to records appended from then on. All earlier records are synced first, whatever
   * the old policy was.
   */
  usePolicy(policy: FsyncPolicy): void {
    this.#nextPolicy = policy
    if (policy === this.#policy) return
    this.#isSyncRequested = true
    this.#schedule()
  }

  /** Position of the newest record appended. */
  get lastPosition(): number {
    return this.#appended
  }

  /** The segments of the log, the oldest first. */
  get segments(): readonly Segment[] {
    return this.#segment === null ? [] : [...this.#closedSegments, this.#segment]
  }

  /** Number of fdatasync calls since the log was opened. */
  get syncs(): number {
    return this.#syncs
  }

  /**
   * The half-written records that a crash left at the end of the log, and that the replay cut off. Null if
   * there were none.
   */
  get tornTail(): TornTail | null {
    return this.#tornTail
  }

  get failure(): WalFailedError | null {
    return this.#failure
  }

  /** Yields all records, and then opens the log for appending (see {@link openWal}). */
  *replay(): Generator<WalRecord, void> {
    const end: ReplayEnd = yield* replaySegments(this.#environment, this.#options, this.#extentFile.read())
    const segment = this.#openLastSegment(end)
    this.#segment = segment
    this.#closedSegments = end.segments.filter(({ number }) => number !== segment.number)
    this.#tornTail = end.tornTail
    syncPath(this.#environment.files, this.#directory)
    this.#appended = this.#writeRequired = this.#written = end.lastPosition
    this.#synced = this.#marked = this.#durable = end.lastPosition
    this.#extentFile.write(this.#extent(segment))
    this.#restartSyncTimer()
  }

  /** Opens or creates the segment in which the log goes on after the replay. */
  #openLastSegment(end: ReplayEnd): WritableSegment {
    const { environment, directory, owner, onDamage } = this.#options
    const last = end.segments.at(-1)
    if (end.damage === null && last !== undefined) return reopenSegment(environment, last, end.lastBytes)

    // The log is new, or it is damaged and goes on in a new segment after its readable records.
    let number = 1
    if (end.damage !== null) {
      if (onDamage === undefined) throw end.damage
      const aside = onDamage(end.damage)
      number = salvageLog(environment.files, { directory, aside }, end, this.#extentFile)
    }
    const firstPosition = end.lastPosition + 1
    const salt = randomChecksumSalt(environment)
    return createSegment(environment, directory, { owner, number, firstPosition, salt })
  }

  #extent({ number }: Segment): WalExtent {
    const firstSegment = this.#closedSegments[0]?.number ?? number
    return { firstSegment, lastSegment: number, syncedPosition: this.#synced }
  }

  #restartSyncTimer(): void {
    this.#syncTimer?.cancel()
    const { intervalMs = SYNC_INTERVAL_MS } = this.#options
    const { timers } = this.#environment
    this.#syncTimer = this.#policy === 'interval' ? timers.every(intervalMs, () => this.syncSoon()) : null
  }

  /**
   * Adds a record to the log. All records of one iteration of the event loop share one write and, for `sync`,
   * one fdatasync (group commit). Records that are appended meanwhile form the next group.
   *
   * @param type - 0 to 255, opaque.
   * @param payload - copied at once.
   * @param prefix - written before the payload. A caller with several streams names the stream here.
   * @returns the record's position, to compare with what `onDurable` reports.
   */
  append(type: number, payload: Uint8Array, prefix: Uint8Array = NO_BYTES): number {
    this.#encode(type, payload, prefix)
    this.#writeRequired = this.#appended
    this.#schedule()
    return this.#appended
  }

  /**
   * Appends a hint: a record that does not trigger a write. It is written with the next ordinary record, at
   * the next `writeHints`, or when the log is closed.
   */
  appendHint(type: number, payload: Uint8Array, prefix: Uint8Array = NO_BYTES): number {
    this.#encode(type, payload, prefix)
    return this.#appended
  }

  /** Reports the records appended so far as durable only after a sync, whatever the policy is. */
  requireSync(): void {
    this.#syncRequired = this.#appended
  }

  /** Starts a sync of the records appended so far, whatever the policy is. */
  syncSoon(): void {
    if (this.#synced === this.#appended) return
    this.#isSyncRequested = true
    this.#schedule()
  }

  #encode(type: number, payload: Uint8Array, prefix: Uint8Array): void {
    if (this.#segment === null || this.#closed) throw new Error(`the log in ${this.#directory} is not open`)
    const payloadBytes = prefix.length + payload.length
    if (payloadBytes > RECORD_PAYLOAD_BYTES_MAX)
      throw new RangeError(`a log record has at most ${RECORD_PAYLOAD_BYTES_MAX} bytes`)
    this.#appended++
    if (this.#failure !== null) return
    const bytes = RECORD_HEADER_BYTES + payloadBytes
    let chunk = this.#chunks.at(-1)
    if (chunk === undefined || chunk.bytes.length - chunk.used < bytes) {
      chunk = { bytes: this.#takeBuffer(bytes), used: 0, lastPosition: 0 }
      this.#chunks.push(chunk)
    }
    chunk.used = encodeRecord(chunk.bytes, chunk.used, { type, prefix, payload }, this.#segment)
    chunk.lastPosition = this.#appended
  }

  /**
   * Writes pending records now, instead of at the end of the event loop iteration. With the policy `sync`,
   * this at least starts the fdatasync. With the other policies, the records are reported durable before this
   * returns.
   *
   * It does nothing if only records from `appendHint` are pending, or if an fdatasync of the `sync` policy is
   * running. The records are then part of the next write.
   */
  write(): void {
    if (!this.#isWriting && this.#writeRequired > this.#written) this.#writeLoop = this.#writePending()
  }

  /**
   * Writes all pending records, including those from `appendHint`, so that they survive a crash of this
   * process.
   */
  writeHints(): void {
    if (!this.#isWriting && this.#chunks.length > 0) this.#writeLoop = this.#writePending()
  }

  /** Resolves when everything appended so far is synced, whatever the policy is. Rejects if the disk fails. */
  flush(): Promise<void> {
    if (this.#failure !== null) return Promise.reject(this.#failure)
    if (this.#synced === this.#appended) return Promise.resolve()
    return new Promise((resolve, reject) => {
      this.#waiters.push({ position: this.#appended, resolve, reject })
      this.syncSoon()
    })
  }

  /** All records up to this position are synced. With the policy `never`, they are only written. */
  get syncedPosition(): number {
    return this.#policy === 'never' ? this.#written : this.#synced
  }

  /**
   * Deletes the segments whose records all lie below `position`, in the background. The log is synced first,
   * whatever the policy is, because newer records may have taken the place of the deleted ones.
   */
  dropBefore(position: number): void {
    if (this.#closed || !this.#mayDropOldest(position)) return
    this.#inBackground(async () => {
      if (!this.#mayDropOldest(position)) return
      await this.flush()
      const dropped: Segment[] = []
      while (this.#mayDropOldest(position)) dropped.push(...this.#closedSegments.splice(0, 1))
      await this.#options.onDropped?.(dropped)
      await this.#writeExtent()
      // Delete one at a time, oldest first, so that a power cut leaves no gap.
      for (const { file } of dropped) {
        this.#environment.files.remove(file)
        this.#recreateDirectoryIfMissing()
        await syncPathAsync(this.#environment.files, this.#directory)
      }
    })
  }

  /**
   * Creates the log's directory again if somebody has deleted it. That does not count as a failure of the
   * disk: the log is complete again once `dropBefore` has dropped the missing segments. Until then, the
   * extent file names them, so a replay finds the log damaged.
   *
   * @throws if the parent is gone, too. A data directory must not come back without its identity and its
   * lock.
   */
  #recreateDirectoryIfMissing(): void {
    createSubdirectoryDurably(this.#environment.files, this.#directory)
  }

  /** Whether the oldest segment is closed, and all its records lie below `position`. */
  #mayDropOldest(position: number): boolean {
    const next = this.#closedSegments[1] ?? this.#segment
    return this.#closedSegments.length > 0 && next !== null && next.firstPosition <= position
  }

  /** Runs `work` after the earlier housekeeping, unless the log has failed. An error in it fails the log. */
  #inBackground(work: () => Promise<void>): void {
    this.#housekeeping = this.#housekeeping
      .then(() => (this.#failure === null ? work() : undefined))
      .catch((error) => this.#fail(error))
  }

  async #writeExtent(): Promise<void> {
    if (this.#segment !== null) await this.#extentFile.writeAsync(this.#extent(this.#segment))
  }

  /** Syncs everything, notes that in the extent file (the mark of a clean close), and closes the file. */
  async close(): Promise<void> {
    if (this.#closed) return
    try {
      if (this.#segment !== null && this.#failure === null) await this.flush()
    } finally {
      this.#closed = true
      await this.#writeLoop // it may be creating a segment, which the extent file must name
      this.#inBackground(() => this.#writeExtent())
      await this.#housekeeping
      await this.#writeLoop // the file must not be closed while an fdatasync is running
      await this.#backgroundSync
      await this.#preallocating
      this.#syncTimer?.cancel()
      if (this.#segment !== null) {
        if (this.#failure === null) trimPreallocation(this.#segment)
        this.#segment.handle.close()
      }
      this.#segment = null
    }
  }

  #schedule(): void {
    if (this.#isWriting || this.#isScheduled) return
    this.#isScheduled = true
    this.#environment.nextIteration(() => {
      this.#isScheduled = false
      if (!this.#isWriting && (this.#writeRequired > this.#written || this.#isSyncRequested))
        this.#writeLoop = this.#writePending()
    })
  }

  /**
   * Writes and syncs pending records in a loop, until none is left except those from `appendHint`, which can
   * wait. It never runs twice at once.
   */
  async #writePending(): Promise<void> {
    if (this.#isWriting || this.#failure !== null || this.#segment === null) return
    this.#isWriting = true
    try {
      do {
        if (this.#nextPolicy !== this.#policy) await this.#changePolicy(this.#segment)
        if (this.#segment.bytes >= this.#segmentBytesMax && this.#chunks.length > 0)
          this.#segment = await this.#nextSegment(this.#segment)
        const isSyncRequested = this.#isSyncRequested || this.#waiters.length > 0
        this.#isSyncRequested = false
        if (this.#preallocating !== null && !this.#fitsPreallocation(this.#segment)) await this.#preallocating
        this.#writeChunks(this.#segment)
        if (this.#syncRequired > this.#synced) {
          await this.#backgroundSync // if two syncs ran at once, only one would report a disk error
          if (this.#failure === null) await this.#sync(this.#segment)
        } else if (this.#policy === 'sync') {
          const hasUnsyncedRecords = this.#writeRequired > this.#synced // hints alone need no sync
          if (isSyncRequested || hasUnsyncedRecords) await this.#sync(this.#segment)
        } else {
          if (isSyncRequested) this.#syncInBackground(this.#segment)
          this.#reportDurable(this.#written)
          this.#answerWaiters()
        }
      } while (this.#writeRequired > this.#written || this.#isSyncRequested)
    } catch (error) {
      this.#fail(error)
    } finally {
      this.#isWriting = false
    }
  }

  /** Whether the pending records fit into the preallocated space. */
  #fitsPreallocation(segment: WritableSegment): boolean {
    let end = segment.bytes + SYNC_MARK_BYTES
    for (const chunk of this.#chunks) end += chunk.used
    return end <= segment.allocatedBytes
  }

  /**
   * Writes pending records until the segment is full, after a sync mark if one is due. It runs on the main
   * thread: a write only fills the page cache, which is faster than passing it to a pool thread and back.
   */
  #writeChunks(segment: WritableSegment): void {
    const buffers: Uint8Array[] = []
    const fileOffset = segment.bytes
    let count = 0
    for (const chunk of this.#chunks) {
      if (count > 0 && segment.bytes >= this.#segmentBytesMax) break
      if (this.#marked < this.#synced) {
        this.#marked = this.#synced
        encodeSyncMark(this.#syncMarkBuffer, this.#marked, segment)
        buffers.push(this.#syncMarkBuffer)
        segment.bytes += SYNC_MARK_BYTES
      }
      buffers.push(chunk.bytes.subarray(0, chunk.used))
      segment.bytes += chunk.used
      count++
    }
    if (count === 0) return
    segment.handle.write(buffers, fileOffset)
    const writtenChunks = this.#chunks.splice(0, count)
    this.#written = writtenChunks.at(-1)?.lastPosition ?? this.#written
    this.#spareBuffer = writtenChunks.find((chunk) => chunk.bytes.length === CHUNK_BYTES)?.bytes ?? null
  }

  /**
   * Syncs in a pool thread, even on a fast disk, so that the process can still report a disk that hangs. It
   * also preallocates space, unless the segment is being closed.
   */
  async #sync(segment: WritableSegment, options?: { readonly isClosing: true }): Promise<void> {
    const written = this.#written
    this.#syncs++
    const begunMs = this.#environment.timers.nowMs()
    const onEnded = this.#options.beginSync?.()
    const done = segment.handle.syncAsync('data')
    if (!options?.isClosing) this.#preallocateIfLow(segment)
    try {
      await done
    } finally {
      onEnded?.()
    }
    this.#options.syncTimes?.add(this.#environment.timers.nowMs() - begunMs)
    this.#synced = Math.max(this.#synced, written)
    this.#reportDurable(written)
    this.#answerWaiters()
  }

  /** Preallocates space with zeros, if the policy is `sync` and little space is left. */
  #preallocateIfLow(segment: WritableSegment): void {
    const zeros = this.#policy === 'sync' ? zerosToPreallocate(segment, this.#segmentBytesMax) : null
    if (zeros === null) return
    this.#preallocating ??= preallocate(segment, zeros).finally(() => {
      this.#preallocating = null
    })
  }

  #syncInBackground(segment: WritableSegment): void {
    if (this.#synced === this.#written) return // the sync was requested during an earlier one that covered it
    this.#needsAnotherSync = this.#backgroundSync !== null
    this.#backgroundSync ??= this.#sync(segment)
      .catch((error) => this.#fail(error))
      .finally(() => {
        this.#backgroundSync = null
        if (this.#needsAnotherSync || this.#waiters.length > 0) this.syncSoon()
      })
  }

  /** Begins the next segment of the log. The full file is synced before the next one is created. */
  async #nextSegment(segment: WritableSegment): Promise<WritableSegment> {
    await this.#backgroundSync
    await this.#preallocating
    trimPreallocation(segment)
    await this.#sync(segment, { isClosing: true })
    const onEnded = this.#options.beginSync?.()
    try {
      this.#recreateDirectoryIfMissing()
      const options = this.#nextSegmentOptions(segment)
      const next = await createSegmentAsync(this.#environment, this.#directory, options)
      return this.#switchSegment(segment, next)
    } finally {
      onEnded?.()
    }
  }

  /** Switches to the new fsync policy. The records so far are synced, whatever the old policy was. */
  async #changePolicy(segment: WritableSegment): Promise<void> {
    await this.#backgroundSync
    await this.#preallocating
    while (this.#chunks.length > 0) this.#writeChunks(segment)
    this.#policy = this.#nextPolicy
    this.#restartSyncTimer()
    await this.#sync(segment)
  }

  #nextSegmentOptions({ number, salt }: WritableSegment): NewSegmentOptions {
    return { owner: this.#options.owner, number: number + 1, firstPosition: this.#written + 1, salt }
  }

  /** Closes a full segment, and continues in the next one. */
  #switchSegment(segment: WritableSegment, next: WritableSegment): WritableSegment {
    this.#segment = next
    segment.handle.close()
    this.#closedSegments.push(segment)
    this.#inBackground(() => this.#writeExtent())
    return next
  }

  #reportDurable(position: number): void {
    if (this.#failure !== null || position <= this.#durable) return
    this.#durable = position
    try {
      this.#options.onDurable?.(position)
    } catch (error) {
      this.#environment.onBug(error) // if it were rethrown, it would count as a failure of the disk
    }
  }

  #answerWaiters(): void {
    if (this.#failure !== null) return
    while (this.#waiters[0] !== undefined && this.#waiters[0].position <= this.#synced)
      this.#waiters.shift()?.resolve()
  }

  #fail(cause: unknown): void {
    if (this.#failure !== null) return
    const failure = new WalFailedError(this.#directory, cause)
    this.#failure = failure
    this.#chunks = []
    for (const waiter of this.#waiters.splice(0)) waiter.reject(failure)
    this.#options.onFailure?.(failure)
  }

  #takeBuffer(bytes: number): Uint8Array {
    if (bytes > CHUNK_BYTES) return new Uint8Array(bytes)
    const spare = this.#spareBuffer ?? new Uint8Array(CHUNK_BYTES)
    this.#spareBuffer = null
    return spare
  }
}
