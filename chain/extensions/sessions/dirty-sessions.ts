import { NON_USER_SESSION_OWNER } from '../../../protocol/access.ts'
import type { EntryBatch } from '../../../protocol/codec/entry-batch.ts'
import { type EntryHeader, openedSession } from '../../../protocol/entry.ts'
import { asSeq, type Seq, type SessionId, type SessionRequestNumber } from '../../../protocol/ids.ts'
import { ShortLivedMap } from '../../../protocol/short-lived-map.ts'
import type { InMemoryChainLog } from '../../log.ts'
import { ResultRanges } from '../../store/result-ranges.ts'

const NO_RESULTS = new ResultRanges()

/**
 * An index of what dirty entries do to client sessions: which sessions they open or expire, and which
 * requests they answer. Only the head needs it, to recognize retries. So it is updated only when it is used.
 */
export class DirtySessionIndex {
  /** The dirty entries up to this seq are in the index. */
  #upTo = 0
  readonly #results = new ShortLivedMap<SessionId, ResultRanges>()
  /** The owner of each session that a dirty entry opens. */
  readonly #owners = new Map<SessionId, string>()
  /** The number of sessions that dirty entries open, by owner. */
  readonly #openingCounts = new Map<string, number>()
  readonly #expiring = new Set<SessionId>()

  /** Returns the seq of the dirty entry that answers this request, or null. */
  seqOf(session: SessionId, requestNumber: SessionRequestNumber): Seq | null {
    return this.#results.get(session)?.seqOf(requestNumber) ?? null
  }

  /** Returns the number of results in a session's dirty entries, and the bytes of the values in them. */
  resultsOf(session: SessionId): { readonly count: number; readonly bytes: number } {
    return this.#results.get(session) ?? NO_RESULTS
  }

  /** Whether a dirty entry expires this session. */
  isExpiring(session: SessionId): boolean {
    return this.#expiring.has(session)
  }

  /** Returns the owner of a session that a dirty entry opens; null if none does. */
  ownerOf(session: SessionId): string | null {
    return this.#owners.get(session) ?? null
  }

  /** Number of sessions that dirty entries open. */
  get openingCount(): number {
    return this.#owners.size
  }

  openingCountOf(owner: string): number {
    return this.#openingCounts.get(owner) ?? 0
  }

  /** Adds the dirty entries that were appended since the last call. */
  catchUp(log: InMemoryChainLog): this {
    for (let seq = Math.max(this.#upTo, log.commit.seq) + 1; seq <= log.last; seq++) {
      const entry = log.headerAt(asSeq(seq))
      if (entry !== null) this.#add(entry)
      this.#upTo = seq
    }
    return this
  }

  #add({ seq, origin, sessions }: EntryHeader): void {
    const opened = openedSession({ seq, sessions })
    if (opened !== null) {
      const owner = sessions?.owner ?? NON_USER_SESSION_OWNER
      this.#owners.set(opened, owner)
      addToCount(this.#openingCounts, owner, 1)
    }
    if (sessions?.expired) for (const session of sessions.expired) this.#expiring.add(session)
    if (origin === null) return
    const results = this.#results.get(origin.session) ?? new ResultRanges()
    if (results.count === 0) this.#results.set(origin.session, results)
    results.add(seq, origin)
  }

  /** Removes entries from this index, because they have committed. */
  remove(entries: EntryBatch): void {
    entries.between(0, this.#upTo).visit({ onRun: (first, count) => this.#removeRun(first, count) })
  }

  /** Removes `count` consecutive entries that answer consecutive requests (see `BatchVisitor.onRun`). */
  #removeRun({ seq, origin, sessions }: EntryHeader, count: number): void {
    const opened = openedSession({ seq, sessions })
    if (opened !== null) {
      this.#owners.delete(opened)
      addToCount(this.#openingCounts, sessions?.owner ?? NON_USER_SESSION_OWNER, -1)
    }
    if (sessions?.expired) for (const session of sessions.expired) this.#expiring.delete(session)
    if (origin === null) return
    const results = this.#results.get(origin.session)
    results?.delete(origin.requestNumber, origin.requestNumber + count)
    if (results?.count === 0) this.#results.delete(origin.session)
  }

  clear(): void {
    this.#upTo = 0
    this.#results.clear()
    this.#owners.clear()
    this.#openingCounts.clear()
    this.#expiring.clear()
  }
}

/** Adds `amount` to an owner's count, and deletes the count if it becomes zero. */
function addToCount(counts: Map<string, number>, owner: string, amount: number): void {
  const count = (counts.get(owner) ?? 0) + amount
  if (count === 0) counts.delete(owner)
  else counts.set(owner, count)
}
