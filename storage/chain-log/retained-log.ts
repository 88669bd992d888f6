/**
 * Keeps the segments that the log has dropped, and reads old entries from them and from the log itself
 * (docs/internals/storage.md). No recovery depends on these files. So an error here never counts as a failed
 * disk or a damaged replica. The entries are forgotten, and a replica that needs them copies a whole store.
 */
import * as v from 'valibot'
import type { ReplicaRecord } from '../../chain/events.ts'
import type { EntryBatch } from '../../protocol/codec/entry-batch.ts'
import { asChainId, asEpoch, asSeq, type ChainId, type LogPosition } from '../../protocol/ids.ts'
import { writeFileAtomicallyAsync } from '../files/atomic-file.ts'
import { createSubdirectoryDurably, joinPath, namesIn, syncPath } from '../files/directories.ts'
import type { StorageEnvironment } from '../files/storage-environment.ts'
import { type Segment, segmentFile } from '../wal/segments.ts'
import type { Wal } from '../wal/wal.ts'
import type { ChainWalRecord } from './chain-records.ts'
import { EntryReader } from './entry-reader.ts'
import { ChainLogIndex } from './log-index.ts'

/** The other files of the folder are segments, each named after its first position. */
const INDEX_FILE = 'index'

const epoch = v.pipe(v.number(), v.transform(asEpoch))
const seq = v.pipe(v.number(), v.transform(asSeq))
const indexSchema = v.object({
  /** The index covers the records up to this position. */
  upTo: v.number(),
  chains: v.record(
    v.string(),
    v.object({
      start: v.nullable(v.object({ epoch, seq })),
      spans: v.array(v.object({ epoch, shift: v.number(), lastSeq: seq, walPosition: v.number() })),
    }),
  ),
})

interface RetainedSegment extends Pick<Segment, 'file' | 'firstPosition'> {
  readonly bytes: number
}

interface RetainedLogOptions {
  readonly environment: StorageEnvironment
  readonly directory: string
  /** The owner of the log, as its segments name it. */
  readonly owner: string
  readonly onProblem: (error: unknown) => void
}

export class RetainedLog {
  readonly #options: RetainedLogOptions
  readonly #indexFile: string
  readonly #reader: EntryReader
  readonly #indexes = new Map<ChainId, ChainLogIndex>()
  #wal: Wal | null = null
  /** The retained segments, oldest first. The last one ends where the log begins. */
  readonly #segments: RetainedSegment[] = []
  /** The files that wait for their deletion. */
  readonly #toDelete: RetainedSegment[] = []
  #isDeleting = false
  #bytesMax = Number.POSITIVE_INFINITY
  /** The reads of all chains run one by one, so that they leave the disk and the CPU to clients. */
  #lastRead: Promise<unknown> = Promise.resolve()

  constructor(options: RetainedLogOptions) {
    this.#options = options
    this.#indexFile = joinPath(options.directory, INDEX_FILE)
    const segmentAt = (position: number) =>
      [...this.#segments, ...(this.#wal?.segments ?? [])].findLast(
        (segment) => segment.firstPosition <= position,
      )
    this.#reader = new EntryReader({ ...options, segmentAt })
  }

  /** The size of the files. It counts as free space, because the files are deleted when space is needed. */
  get bytes(): number {
    return totalBytes(this.#segments) + totalBytes(this.#toDelete)
  }

  indexOf(chain: ChainId): ChainLogIndex {
    const index = this.#indexes.get(chain) ?? new ChainLogIndex()
    this.#indexes.set(chain, index)
    return index
  }

  /** Forgets a removed chain. */
  forget(chain: ChainId): void {
    this.#indexes.delete(chain)
  }

  /** Loads the stored index, and adds the newer records that the log has replayed. It reads no segment. */
  open(wal: Wal, replayed: readonly ChainWalRecord[]): void {
    this.#wal = wal
    const indexedUpTo = this.#tryOrReport(() => this.#loadIndex(wal)) ?? 0
    // Without an index, nothing can be found in the retained segments, so none is kept.
    this.#tryOrReport(() => this.#findSegments(indexedUpTo > 0 ? firstPositionOf(wal) : 0))
    this.#segments.sort((a, b) => a.firstPosition - b.firstPosition)

    // A copy at the end of the log only repeats entries, and a crash may have cut it off.
    const copying = new Set<ChainId>()
    for (const { chain, record, walPosition } of replayed) {
      if (record.type === 'copy') {
        if (record.step === 'begin') copying.add(chain)
        else copying.delete(chain)
      } else if (walPosition > indexedUpTo && !copying.has(chain)) this.note(chain, record, walPosition)
    }
    this.#trim()
  }

  /**
   * Loads the stored index if it ends within the log. Otherwise the log was damaged or set back, or has
   * dropped records that the index does not know, so the index is deleted.
   *
   * @returns the last position that the index covers, or null if there is none.
   */
  #loadIndex(wal: Wal): number | null {
    const stored = this.#readIndex()
    if (stored === null || stored.upTo < firstPositionOf(wal) - 1 || stored.upTo > wal.lastPosition) {
      this.#deleteIndex()
      return null
    }
    for (const [chain, { start, spans }] of Object.entries(stored.chains))
      this.#indexes.set(asChainId(chain), new ChainLogIndex(start, spans))
    return stored.upTo
  }

  /** Keeps the segments that begin before `keptBefore`, and queues all other files for deletion. */
  #findSegments(keptBefore: number): void {
    const { environment, directory } = this.#options
    for (const name of namesIn(environment.files, directory).filter((listed) => listed !== INDEX_FILE)) {
      const file = joinPath(directory, name)
      const firstPosition = Number.parseInt(name, 10)
      const list = firstPosition < keptBefore ? this.#segments : this.#toDelete
      list.push({ file, firstPosition, bytes: environment.files.size(file) ?? 0 })
    }
  }

  /** Adds a record of the log to the index. */
  note(chain: ChainId, record: ReplicaRecord, walPosition: number): void {
    if (record.type === 'reset') this.indexOf(chain).continueAt(record.to)
    if (record.type !== 'entries') return
    const segment = this.#wal?.segments.findLast(({ firstPosition }) => firstPosition <= walPosition)
    this.indexOf(chain).add(record.entries, walPosition, segment?.firstPosition ?? 0)
  }

  /** Notes where a replica's log ends after a start. That position may come from the store, not a record. */
  onRestored(chain: ChainId, last: LogPosition): void {
    const index = this.indexOf(chain)
    // If the index has another epoch there, delete its file. Otherwise the next start would take the
    // replica's new entries for a continuation of the indexed ones.
    if ((index.epochAt(last.seq) ?? last.epoch) !== last.epoch) this.#tryOrReport(() => this.#deleteIndex())
    index.continueAt(last)
  }

  /** Keeps segments that the log is about to delete, by hard links, and saves the index. It never rejects. */
  async retain(segments: readonly Segment[]): Promise<void> {
    const { environment, directory, onProblem } = this.#options
    const { files } = environment
    const hasEntries = [...this.#indexes.values()].some(({ spans }) => spans.length > 0)
    const bytesMax = hasEntries ? this.#bytesMax : 0
    for (const { file: from, firstPosition } of segments) {
      const isKept = this.#tryOrReport(() => {
        const bytes = files.size(from) ?? 0
        if (bytes > bytesMax) return false
        const file = segmentFile(directory, firstPosition)
        createSubdirectoryDurably(files, directory)
        files.link(from, file)
        this.#segments.push({ file, firstPosition, bytes })
        return true
      })
      // Older segments are useless after a gap.
      if (!isKept) this.#toDelete.push(...this.#segments.splice(0))
    }
    this.#trim()
    if (this.#segments.length === 0 || this.#wal === null) return
    const text = JSON.stringify({ upTo: this.#wal.lastPosition, chains: Object.fromEntries(this.#indexes) })
    try {
      await this.#wal.flush() // the index must not name records that a power cut could take back
      await writeFileAtomicallyAsync(environment, this.#indexFile, `${this.#checksum(text)}\n${text}`)
    } catch (error) {
      onProblem(error)
    }
  }

  /** Deletes the oldest segments until the rest fits into `bytesMax`, now and later. */
  limitTo(bytesMax: number): void {
    this.#bytesMax = bytesMax
    if (totalBytes(this.#segments) > bytesMax) this.#trim()
  }

  /**
   * Reads some entries that follow the seq `after`, but none after the seq `upTo`. If that fails, it returns
   * none, and the index no longer has the entry that was wanted.
   */
  read(chain: ChainId, range: { after: number; upTo: number }): Promise<EntryBatch[]> {
    const read = this.#lastRead.then(async () => {
      const index = this.indexOf(chain)
      const span = index.spanAt(range.after + 1)
      if (span === null) return []
      try {
        return await this.#reader.read(chain, span, range)
      } catch (error) {
        if (index.spans.includes(span)) this.#options.onProblem(error)
        index.dropBefore(span.walPosition + 1)
        return []
      }
    })
    this.#lastRead = read
    return read
  }

  /** Deletes the oldest segments beyond the size limit, and removes their entries from the indexes. */
  #trim(): void {
    while (totalBytes(this.#segments) > Math.max(0, this.#bytesMax))
      this.#toDelete.push(...this.#segments.splice(0, 1))
    const start = (this.#segments[0] ?? this.#wal?.segments[0])?.firstPosition ?? 0
    for (const index of this.#indexes.values()) index.dropBefore(start)
    this.#deleteNext()
  }

  /** Deletes one file in each iteration of the event loop, because a deletion may block the loop. */
  #deleteNext(): void {
    if (this.#isDeleting || this.#toDelete.length === 0) return
    const { files, nextIteration } = this.#options.environment
    this.#isDeleting = true
    nextIteration(() => {
      this.#isDeleting = false
      for (const { file } of this.#toDelete.splice(0, 1)) this.#tryOrReport(() => files.remove(file))
      this.#deleteNext()
    })
  }

  #readIndex() {
    const { files } = this.#options.environment
    if (files.size(this.#indexFile) === null) return null
    const [checksum, text = ''] = new TextDecoder().decode(files.read(this.#indexFile)).split('\n')
    return checksum === this.#checksum(text) ? v.parse(indexSchema, JSON.parse(text)) : null
  }

  #deleteIndex(): void {
    const { environment, directory } = this.#options
    if (environment.files.size(this.#indexFile) === null) return
    environment.files.remove(this.#indexFile)
    syncPath(environment.files, directory)
  }

  /** The checksum covers the owner, so that the index of another log is ignored. */
  #checksum(text: string): string {
    const { environment, owner } = this.#options
    return String(environment.crc32(new TextEncoder().encode(owner + text), 0))
  }

  #tryOrReport<Result>(work: () => Result): Result | null {
    try {
      return work()
    } catch (error) {
      this.#options.onProblem(error)
      return null
    }
  }
}

const firstPositionOf = (wal: Wal): number => wal.segments[0]?.firstPosition ?? 1

const totalBytes = (segments: readonly RetainedSegment[]): number =>
  segments.reduce((sum, { bytes }) => sum + bytes, 0)
