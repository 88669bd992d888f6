/**
 * Holds the reads that have found expired keys. They wait for the head's *verdict*, its answer to whether
 * those keys have really expired. `expiry-reads.ts` has the protocol.
 */
import type { Key, Millis, Seq } from '../../../protocol/ids.ts'
import type { BackgroundStepBudget } from '../background/budget.ts'

/** A read, and the keys that it has found expired. */
interface HeldRead<Read> {
  readonly read: Read
  /** `bytes` is the size of key and value together, because the head reads both. */
  readonly expired: readonly { readonly key: Key; readonly bytes: number }[]
}

interface ExpiryQuery<Read> {
  readonly id: number
  readonly keys: readonly Key[]
  readonly held: readonly HeldRead<Read>[]
  /** When the query was last sent, or null if it must be sent at the next opportunity. */
  sentAt: Millis | null
}

interface Verdict {
  /** The id of the query that the head answers. */
  readonly query: number
  /** The head's last seq, after it has deleted the keys that have expired. */
  readonly upTo: Seq
  /** The time at which the head checked the keys, by its own clock. */
  readonly wallMs: Millis
}

/**
 * The reads that wait for the head to check their expired keys. A read is first in `#unasked`. It moves to
 * `#query` when the head is asked, and to `#decided` when the verdict has arrived. At most one query is in
 * flight.
 */
export class ReadsAwaitingVerdict<Read> {
  #unasked: HeldRead<Read>[] = []
  #query: ExpiryQuery<Read> | null = null
  #lastQueryId = 0
  /**
   * The reads that have their verdict, oldest first. Each group waits until the head's entries up to
   * `upTo`, which delete the expired keys, have committed here.
   */
  #decided: { readonly upTo: Seq; readonly wallMs: Millis; readonly held: readonly HeldRead<Read>[] }[] = []
  #count = 0

  get count(): number {
    return this.#count
  }

  add(held: HeldRead<Read>): void {
    this.#unasked.push(held)
    this.#count++
  }

  /**
   * Returns the current query to the head about expired keys. If there is none, it creates one from the keys
   * of the oldest waiting reads, until the budget is spent. If only some keys of a read fit, the read asks
   * about the rest when it is repeated.
   */
  query(budget: BackgroundStepBudget): ExpiryQuery<Read> | null {
    if (this.#query !== null || this.#unasked.length === 0) return this.#query
    const keys = new Set<Key>()
    let taken = 0
    for (const { expired } of this.#unasked) {
      if (budget.isSpent) break
      taken++
      for (const { key, bytes } of expired) {
        if (budget.isSpent) break
        if (!keys.has(key)) budget.spend(bytes)
        keys.add(key)
      }
    }
    this.#query = {
      id: ++this.#lastQueryId,
      keys: [...keys],
      held: this.#unasked.splice(0, taken),
      sentAt: null,
    }
    return this.#query
  }

  /**
   * Records the verdict on the current query, and ignores any other. The query's reads now wait until `upTo`
   * has committed.
   */
  decide({ query, upTo, wallMs }: Verdict): void {
    if (this.#query?.id !== query) return
    this.#decided.push({ upTo, wallMs, held: this.#query.held })
    this.#query = null
  }

  /**
   * Removes the reads that need not wait any longer, because the head's deletions of their expired keys have
   * committed. @returns each read with the time at which the head checked its keys.
   */
  takeDecided(commit: Seq): { readonly read: Read; readonly wallMs: Millis }[] {
    const firstUncommitted = this.#decided.findIndex(({ upTo }) => upTo > commit)
    const done = this.#decided.splice(0, firstUncommitted < 0 ? Infinity : firstUncommitted)
    const reads = done.flatMap(({ wallMs, held }) => held.map(({ read }) => ({ read, wallMs })))
    this.#count -= reads.length
    return reads
  }

  /** Makes the current query due for a repeat. The verdict on an earlier copy still counts. */
  sendAgain(): void {
    if (this.#query !== null) this.#query.sentAt = null
  }

  /**
   * Discards the current query and the earlier verdicts, so that all waiting reads ask the head again. This
   * is needed in a new epoch: each verdict names a seq to wait for, and that seq may now belong to another
   * entry.
   */
  restartQueries(): void {
    const asked = [...this.#decided.flatMap(({ held }) => held), ...(this.#query?.held ?? [])]
    this.#unasked = [...asked, ...this.#unasked]
    this.#query = null
    this.#decided = []
  }

  takeAll(): Read[] {
    this.restartQueries()
    this.#count = 0
    return this.#unasked.splice(0).map(({ read }) => read)
  }

  /** Drops the reads that `isWanted` rejects, except those about which the head has already been asked. */
  keepWanted(isWanted: (read: Read) => boolean): void {
    const wanted = this.#unasked.filter(({ read }) => isWanted(read))
    this.#count -= this.#unasked.length - wanted.length
    this.#unasked = wanted
  }
}
