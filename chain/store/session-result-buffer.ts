/** One client session in a store, with the write results that answer retries. */
import type { WriteResult } from '../../protocol/commands.ts'
import type { EntryOriginRequest } from '../../protocol/entry.ts'
import { asSeq, NO_SEQ, type Seq, type SessionId, type SessionRequestNumber } from '../../protocol/ids.ts'
import type { ClientSessionRecord, SessionWriteResults } from './clean-store.ts'
import { ResultRanges } from './result-ranges.ts'

/** Approximate size of a result without a value. */
const RESULT_BYTES = 200

/**
 * The stored write results of one client session. A client may have thousands of requests in flight, and each
 * request looks up a result and adds one. For a new request, both take constant time. If they did not, a
 * burst of writes from one session would keep the head busy.
 */
export class SessionResultBuffer implements SessionWriteResults {
  readonly session: SessionId
  readonly owner: string
  readonly #results = new ResultRanges()
  lastSeq: Seq = NO_SEQ
  answeredBelow = 0

  constructor(session: SessionId, owner: string) {
    this.session = session
    this.owner = owner
  }

  static of({ session, owner, lastSeq, origins }: ClientSessionRecord): SessionResultBuffer {
    const buffer = new SessionResultBuffer(session, owner)
    for (const { seq, origin } of origins) buffer.#keep(seq, origin)
    buffer.lastSeq = lastSeq
    return buffer
  }

  /** Approximate size in memory. */
  get memoryBytes(): number {
    return this.bytes + this.count * RESULT_BYTES
  }

  get count(): number {
    return this.#results.count
  }

  get bytes(): number {
    return this.#results.bytes
  }

  result(request: SessionRequestNumber): WriteResult | null {
    return this.#results.resultOf(request)
  }

  /** Returns a copy that later entries do not change. */
  get record(): ClientSessionRecord {
    const { session, owner, lastSeq } = this
    return { session, owner, lastSeq, origins: this.#results.list() }
  }

  /**
   * Stores the results of a run of `count` entries that begins at `seq` (see `BatchVisitor`), and drops those
   * that the client has confirmed. It skips the entries up to `lastSeq`.
   */
  apply(seq: Seq, origin: EntryOriginRequest, count: number): void {
    const skipped = Math.max(0, this.lastSeq + 1 - seq)
    if (skipped >= count) return
    this.lastSeq = asSeq(seq + count - 1)
    this.#results.delete(0, origin.answeredBelow)
    this.#keep(seq, origin, count, skipped)
  }

  #keep(seq: Seq, origin: EntryOriginRequest, count = 1, skipped = 0): void {
    this.#results.add(seq, origin, count, skipped)
    this.answeredBelow = Math.max(this.answeredBelow, origin.answeredBelow)
  }
}
