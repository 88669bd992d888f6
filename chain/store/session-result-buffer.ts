/** One client session in a store, with the write results that answer retries. */
import type { WriteResult } from '../../protocol/commands.ts'
import { bytesOfWriteResult, type EntryOriginRequest } from '../../protocol/entry.ts'
import { NO_SEQ, type Seq, type SessionId, type SessionRequestNumber } from '../../protocol/ids.ts'
import { ShortLivedEntryMap } from '../../protocol/short-lived-map.ts'
import type { ClientSessionRecord, SessionWriteResults } from './clean-store.ts'

type Kept = ClientSessionRecord['origins'][number]

/** Approximate size of a result without a value. */
const RESULT_BYTES = 200

/**
 * The stored write results of one client session. A client may have thousands of requests in flight, and each
 * request looks up a result and adds one. Both operations take constant time. If they did not, a burst of
 * writes from one session would keep the head busy.
 */
export class SessionResultBuffer implements SessionWriteResults {
  readonly session: SessionId
  readonly owner: string
  /** Results in the order of the log. */
  readonly #kept = new ShortLivedEntryMap<SessionRequestNumber, Kept>()
  lastSeq: Seq = NO_SEQ
  answeredBelow = 0
  bytes = 0
  /** No stored result has a request number below this one. */
  #lowest = 0

  constructor(session: SessionId, owner: string) {
    this.session = session
    this.owner = owner
  }

  static of({ session, owner, lastSeq, origins }: ClientSessionRecord): SessionResultBuffer {
    const live = new SessionResultBuffer(session, owner)
    for (const { seq, origin } of origins) live.#keep(seq, origin)
    live.lastSeq = lastSeq
    return live
  }

  /** Approximate size in memory. */
  get weight(): number {
    return this.bytes + this.#kept.size * RESULT_BYTES
  }

  get count(): number {
    return this.#kept.size
  }

  result(request: SessionRequestNumber): WriteResult | null {
    return this.#kept.get(request)?.origin.result ?? null
  }

  /** Returns a copy that later entries do not change. */
  get record(): ClientSessionRecord {
    const { session, owner, lastSeq } = this
    return { session, owner, lastSeq, origins: [...this.#kept.values()] }
  }

  apply(seq: Seq, origin: EntryOriginRequest): void {
    this.lastSeq = seq
    this.#forgetBelow(origin.answeredBelow)
    this.#keep(seq, origin)
  }

  #keep(seq: Seq, origin: EntryOriginRequest): void {
    if (this.#kept.size === 0 || origin.requestNumber < this.#lowest) this.#lowest = origin.requestNumber
    this.#kept.set(origin.requestNumber, { seq, origin })
    this.bytes += bytesOfWriteResult(origin.result)
    this.answeredBelow = Math.max(this.answeredBelow, origin.answeredBelow)
  }

  #forgetBelow(below: number): void {
    if (below <= this.#lowest) return
    if (below - this.#lowest < this.#kept.size) {
      for (let number = this.#lowest; number < below; number++) this.#forget(number as SessionRequestNumber)
    } else {
      for (const number of this.#kept.keys()) if (number < below) this.#forget(number)
    }
    this.#lowest = below
  }

  #forget(request: SessionRequestNumber): void {
    const kept = this.#kept.get(request)
    if (kept === undefined) return
    this.#kept.delete(request)
    this.bytes -= bytesOfWriteResult(kept.origin.result)
  }
}
