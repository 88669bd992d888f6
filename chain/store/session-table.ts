import { NON_USER_SESSION_OWNER } from '../../protocol/access.ts'
import { type EntryHeader, openedSession } from '../../protocol/entry.ts'
import { asSessionId, type SessionId } from '../../protocol/ids.ts'
import { SortedList, takeFirstMatching } from '../../protocol/sorted-list.ts'
import type { ClientSessionRecord, SessionQuotaUsage, SessionWriteResults } from './clean-store.ts'
import { SessionResultBuffer } from './session-result-buffer.ts'

const NO_USAGE: SessionQuotaUsage = { count: 0, bytes: 0 }

/** The client sessions of one chain, with the write results that answer retries. */
export class SessionTable {
  readonly #sessions = new Map<SessionId, SessionResultBuffer>()
  readonly #usageByOwner = new Map<string, { count: number; bytes: number }>()
  #bytes = 0
  readonly #ids = new SortedList<SessionId>((a, b) => a < b)

  get count(): number {
    return this.#sessions.size
  }

  /** Counts the sessions of one owner or, without an owner, all of them. */
  use(owner?: string): SessionQuotaUsage {
    return owner === undefined
      ? { count: this.count, bytes: this.#bytes }
      : (this.#usageByOwner.get(owner) ?? NO_USAGE)
  }

  /** Returns a session's stored write results. They are not copied, so later entries change them. */
  results(session: SessionId): SessionWriteResults | null {
    return this.#sessions.get(session) ?? null
  }

  /** Returns a copy of a session's record. Later entries do not change the copy. */
  copy(session: SessionId): ClientSessionRecord | null {
    return this.#sessions.get(session)?.record ?? null
  }

  /** Returns copies of up to `limit` sessions whose ids are greater than `after`, in ascending order. */
  after(after: SessionId, limit: number): ClientSessionRecord[] {
    return takeFirstMatching(this.#ids.from(asSessionId(after + 1)), limit).flatMap(
      (id) => this.copy(id) ?? [],
    )
  }

  /** Stores the record unless the stored one is newer. */
  put(record: ClientSessionRecord): void {
    const buffer = this.#sessions.get(record.session)
    if (buffer !== undefined && buffer.lastSeq > record.lastSeq) return
    this.#set(SessionResultBuffer.of(record))
  }

  /**
   * Applies a run of `count` entries (see `BatchVisitor`) to the client sessions, and calls `onChanged` for
   * each changed session. A session that came from a snapshot may already include some of the entries, which
   * are then skipped.
   */
  apply(
    { seq, origin, sessions }: EntryHeader,
    count: number,
    onChanged?: (session: SessionId) => void,
  ): void {
    const opened = openedSession({ seq, sessions })
    const isNew = opened !== null && !this.#sessions.has(opened)
    const created = isNew ? this.#open(opened, sessions?.owner) : null
    if (opened !== null) onChanged?.(opened)
    if (origin !== null) {
      const buffer = this.#sessions.get(origin.session) ?? this.#open(origin.session)
      const before = buffer.memoryBytes
      buffer.apply(seq, origin, count)
      this.#addUsage(buffer.owner, 0, buffer.memoryBytes - before)
      onChanged?.(origin.session)
    }
    // Set this last: the opening entry may have a result, and `buffer.apply` skips entries up to `lastSeq`.
    if (created !== null) created.lastSeq = seq
    if (sessions?.expired === undefined) return
    for (const expired of sessions.expired) {
      this.#delete(expired)
      onChanged?.(expired)
    }
  }

  get ids(): Iterable<SessionId> {
    return this.#sessions.keys()
  }

  clear(): void {
    this.#sessions.clear()
    this.#usageByOwner.clear()
    this.#bytes = 0
    this.#ids.clear()
  }

  /** Opens a session. While a snapshot is received, the owner may be unknown until a later page names it. */
  #open(session: SessionId, owner = NON_USER_SESSION_OWNER): SessionResultBuffer {
    const buffer = new SessionResultBuffer(session, owner)
    this.#set(buffer)
    return buffer
  }

  #set(buffer: SessionResultBuffer): void {
    const old = this.#sessions.get(buffer.session)
    if (old === undefined) this.#ids.add(buffer.session)
    else this.#addUsage(old.owner, -1, -old.memoryBytes)
    this.#sessions.set(buffer.session, buffer)
    this.#addUsage(buffer.owner, 1, buffer.memoryBytes)
  }

  #delete(session: SessionId): void {
    const buffer = this.#sessions.get(session)
    if (buffer === undefined) return
    this.#sessions.delete(session)
    this.#addUsage(buffer.owner, -1, -buffer.memoryBytes)
    this.#ids.delete(session)
  }

  #addUsage(owner: string, sessions: number, bytes: number): void {
    let used = this.#usageByOwner.get(owner)
    if (used === undefined) {
      used = { ...NO_USAGE }
      this.#usageByOwner.set(owner, used)
    }
    used.count += sessions
    used.bytes += bytes
    this.#bytes += bytes
    if (used.count === 0) this.#usageByOwner.delete(owner)
  }
}
