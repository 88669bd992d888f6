import { decodeEntries, type EntryBatch } from '../../protocol/codec/entry-batch.ts'
import { FieldReader } from '../../protocol/codec/field-reader.ts'
import type { ChainId } from '../../protocol/ids.ts'
import { type RecordCursor, readRecords, type SegmentSource } from '../wal/read-records.ts'
import { encodeChainNamePrefix, WAL_RECORD_TYPE } from './chain-records.ts'
import type { EntrySpan } from './log-index.ts'

/** A read ends when it has found entries of this size. */
const READ_BYTES = 256 * 1024
const BOOKMARKS_MAX = 256

/** A point at which a read can resume: the span's entries after `seq` are in the records from `cursor` on. */
interface Bookmark {
  readonly span: EntrySpan
  readonly seq: number
  readonly cursor: RecordCursor
}

/** Finds the entries of one chain among the records of all chains. */
export class EntryReader {
  readonly #source: SegmentSource
  /**
   * Where the newest reads have ended, so that the next ones need not search a segment from its beginning.
   */
  readonly #bookmarks: Bookmark[] = []

  constructor(source: SegmentSource) {
    this.#source = source
  }

  /**
   * Reads the first entries of a span that follow `after`, but none after `upTo`.
   *
   * @returns at least one entry.
   * @throws if the first entry is damaged or missing.
   */
  async read(chain: ChainId, span: EntrySpan, range: { after: number; upTo: number }): Promise<EntryBatch[]> {
    const prefix = encodeChainNamePrefix(chain)
    const upTo = Math.min(range.upTo, span.lastSeq)
    const batches: EntryBatch[] = []
    let lastReadSeq = range.after
    let bytes = 0
    let bookmark = this.#nearestBookmark(span, lastReadSeq)

    for await (const records of readRecords(this.#source, bookmark?.cursor ?? span.walPosition)) {
      const chainRecords = records.filter(
        ({ type, payload }) =>
          type === WAL_RECORD_TYPE.entries && prefix.every((byte, i) => payload[i] === byte),
      )
      for (const [i, { payload, next }] of chainRecords.entries()) {
        // Decoding takes most of the time, so skip a record if the first wanted entry is in a later one.
        const following = chainRecords[i + 1]?.payload.subarray(prefix.length)
        if (following !== undefined && batches.length === 0 && firstSeqIn(following) <= lastReadSeq + 1)
          continue
        const { entries: all, unreadable } = decodeEntries(payload.subarray(prefix.length))
        const entries = all.between(lastReadSeq, upTo)
        if (unreadable !== null) throw new Error(`entry ${unreadable.seq}: ${unreadable.reason}`)
        if (entries.length === 0) continue
        if (!continuesSpan(entries, span, lastReadSeq))
          throw new Error(`entry ${lastReadSeq + 1} is not where the index says`)

        batches.push(entries)
        bytes += entries.size
        lastReadSeq = entries.lastSeq
        if (lastReadSeq === all.lastSeq) bookmark = { span, seq: lastReadSeq, cursor: next }
        if (lastReadSeq === upTo) break
      }
      if (lastReadSeq === upTo || bytes >= READ_BYTES) break
    }

    if (batches.length === 0) throw new Error(`entry ${lastReadSeq + 1} is damaged or missing`)
    if (bookmark !== null) this.#addBookmark(bookmark)
    return batches
  }

  /** Returns the span's last bookmark at or before `seq`. */
  #nearestBookmark(span: EntrySpan, seq: number): Bookmark | null {
    let nearest: Bookmark | null = null
    for (const candidate of this.#bookmarks)
      if (candidate.span === span && candidate.seq <= seq && candidate.seq >= (nearest?.seq ?? 0))
        nearest = candidate
    return nearest
  }

  #addBookmark(bookmark: Bookmark): void {
    this.#bookmarks.push(bookmark)
    if (this.#bookmarks.length > BOOKMARKS_MAX) this.#bookmarks.shift()
  }
}

/** Whether the entries have the span's epoch, and follow `afterSeq` without a gap. */
function continuesSpan(entries: EntryBatch, span: EntrySpan, afterSeq: number): boolean {
  const ends = [entries.positionAt(entries.firstSeq), entries.lastPosition]
  const isInSpan = ends.every(({ epoch }) => epoch === span.epoch)
  return isInSpan && entries.isInOrder && entries.firstSeq === afterSeq + 1
}

/** Returns the seq of the first encoded entry. An entry begins with its epoch and its seq. */
function firstSeqIn(entries: Uint8Array): number {
  const reader = new FieldReader(entries)
  reader.count() // skips the epoch
  return reader.count()
}
