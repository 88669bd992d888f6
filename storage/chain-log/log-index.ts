import type { LogOnDisk } from '../../chain/log.ts'
import type { EntryBatch } from '../../protocol/codec/entry-batch.ts'
import type { EntryHeader } from '../../protocol/entry.ts'
import { asSeq, type Epoch, type LogPosition, NO_EPOCH, NO_SEQ, type Seq } from '../../protocol/ids.ts'

/**
 * Consecutive entries with one epoch and one shift, which is the difference between their versions and their
 * seqs. Each span begins after the last entry of the one before.
 */
export interface EntrySpan {
  readonly epoch: Epoch
  readonly shift: number
  lastSeq: Seq
  /** The position, in the server's log, of the record that has the first entry. */
  readonly walPosition: number
}

/**
 * Knows which entries of one chain the server's log has, and where. The files also have entries that were
 * dropped, and entries from before a received snapshot. This index names only those that lead, without a gap,
 * to the replica's newest entry.
 */
export class ChainLogIndex implements LogOnDisk {
  /** The epoch and seq of the entry before the first span, or null if nothing is known. */
  start: LogPosition | null
  spans: EntrySpan[]
  /** The last span, or null if that span may not grow, because dropped entries follow it in the files. */
  #open: EntrySpan | null = null

  constructor(start: LogPosition | null = null, spans: EntrySpan[] = []) {
    this.start = start
    this.spans = spans
  }

  spanAt(seq: number): EntrySpan | null {
    if (this.start === null || seq <= this.start.seq) return null
    return this.spans.find(({ lastSeq }) => lastSeq >= seq) ?? null
  }

  epochAt(seq: number): Epoch | null {
    return seq === this.start?.seq ? this.start.epoch : (this.spanAt(seq)?.epoch ?? null)
  }

  shiftAt(seq: number): number | null {
    return this.spanAt(seq)?.shift ?? null
  }

  /**
   * Notes the entries of a record. They replace any earlier entries from their first seq on.
   *
   * @param segmentStart - the first `walPosition` of the record's segment. Each segment gets spans of its
   * own, because segments are deleted one by one.
   */
  add(entries: EntryBatch, walPosition: number, segmentStart: number): void {
    const before = asSeq(entries.firstSeq - 1)
    if (before !== this.#open?.lastSeq) {
      // The entries do not extend the open span. If the entry before them is known and its epoch fits, the
      // index continues from there. Otherwise the index starts anew after the first new entry.
      const first = entries.positionAt(entries.firstSeq)
      const epoch = before === NO_SEQ ? NO_EPOCH : this.epochAt(before)
      const follows = epoch !== null && epoch <= first.epoch
      // Mutant: index-keeps-dropped-entries
      this.continueAt(follows ? { epoch, seq: before } : first)
    }

    // Each round takes the next entries that share an epoch and a shift.
    let seq = this.spans.at(-1)?.lastSeq ?? this.start?.seq ?? before
    while (seq < entries.lastSeq) {
      const { epoch, shift = 0 } = entries.headerAt(asSeq(seq + 1))
      const isAlike = (other: Pick<EntryHeader, 'epoch' | 'shift'>) =>
        other.epoch === epoch && (other.shift ?? 0) === shift
      if (isAlike(entries.headerAt(entries.lastSeq))) seq = entries.lastSeq
      else while (isAlike(entries.headerAt(asSeq(seq + 1)))) seq++

      const open = this.#open
      if (open !== null && open.walPosition >= segmentStart && isAlike(open)) open.lastSeq = seq
      else {
        this.#open = { epoch, shift, lastSeq: seq, walPosition }
        this.spans.push(this.#open)
      }
    }
  }

  /**
   * Makes the index end at the entry with this epoch and seq. The earlier entries are kept only if the index
   * has that entry, because two logs that share an entry share all earlier ones.
   */
  continueAt(position: LogPosition): void {
    this.#open = null
    // Mutant: index-joins-other-log
    if (this.epochAt(position.seq) !== position.epoch) this.start = position
    const span = this.spanAt(position.seq)
    this.spans.length = span === null ? 0 : this.spans.indexOf(span) + 1
    if (span !== null) span.lastSeq = position.seq
  }

  /** Forgets the spans that begin before this position of the server's log. */
  dropBefore(walPosition: number): void {
    while (this.spans[0] !== undefined && this.spans[0].walPosition < walPosition) {
      const span = this.spans[0]
      this.start = { epoch: span.epoch, seq: span.lastSeq }
      this.spans.shift()
      if (span === this.#open) this.#open = null
    }
  }
}
