/** Tracks which part of the server's shared log one chain still needs for its recovery. */
import type { ReplicaRecord } from '../../chain/events.ts'
import type { Epoch } from '../../protocol/ids.ts'

/** The location of a record in the log. */
export interface RecordLocation {
  readonly walPosition: number
  /** The size of all records that the chains of this server had appended before. */
  readonly atBytes: number
}

/** Consecutive records of one chain, which are forgotten together. The location is that of the first one. */
interface Span extends RecordLocation {
  /** The records are no longer needed once the store has flushed this seq. */
  lastSeq: number
  bytes: number
}

/** The estimated size of a record without its payload. */
const HEADER_BYTES = 32

/** Returns the approximate size of a record in the log. */
export function estimateRecordBytes(record: ReplicaRecord): number {
  if (record.type === 'entries') return record.entries.size
  return HEADER_BYTES + (record.type === 'encoded' ? record.payload.length : 0)
}

export class UnflushedRecords {
  readonly #spanBytes: number
  #spans: Span[] = []
  /**
   * The newest `member` record, until the store has the same epoch on the disk. It proves that the replica
   * was a serving member. Without that proof, the replica could not restart the chain after all members have
   * failed.
   */
  #member: (RecordLocation & { readonly epoch: Epoch }) | null = null

  /** @param spanBytes - a new span begins when all chains together have appended this much. */
  constructor(spanBytes: number) {
    this.#spanBytes = spanBytes
  }

  /** The location of the oldest record that is needed, or null if none is. */
  get oldest(): RecordLocation | null {
    const [span = null] = this.#spans
    const member = this.#member
    return member !== null && (span === null || member.walPosition < span.walPosition) ? member : span
  }

  /** The estimated size of the needed records. */
  get bytes(): number {
    return this.#spans.reduce((sum, { bytes }) => sum + bytes, 0)
  }

  get hasMemberRecord(): boolean {
    return this.#member !== null
  }

  add(record: ReplicaRecord, { walPosition, atBytes }: RecordLocation): void {
    if (record.type === 'commit') return
    if (record.type === 'member') {
      this.#member = { epoch: record.epoch, walPosition, atBytes }
      return
    }
    const seq = record.type === 'entries' ? record.entries.lastSeq : record.to.seq
    if (record.type === 'reset') this.#member = null // recovery ignores a `member` record before a `reset`
    if (record.type === 'reset' || record.type === 'truncate')
      for (const span of this.#spans) span.lastSeq = Math.min(span.lastSeq, seq)
    const bytes = estimateRecordBytes(record)
    const span = this.#spans.at(-1)
    if (span !== undefined && atBytes - span.atBytes < this.#spanBytes) {
      span.lastSeq = seq
      span.bytes += bytes
    } else this.#spans.push({ walPosition, atBytes, lastSeq: seq, bytes })
  }

  /** Forgets the records that a store has on the disk when it has flushed `seq` and `memberEpoch`. */
  forgetFlushed(seq: number, memberEpoch: number): void {
    this.#spans = this.#spans.filter(({ lastSeq }) => lastSeq > seq)
    if (this.#member !== null && this.#member.epoch <= memberEpoch) this.#member = null
  }
}
