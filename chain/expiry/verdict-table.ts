/** The reads that wait for the head's verdict on expired keys. `expiry-reads.ts` has the protocol. */
import type { Key, Millis, Seq } from '../../protocol/ids.ts'
import type { Budget } from '../background/budget.ts'

/** A read, and the keys that it has found expired. */
interface HeldRead<Read> {
  readonly read: Read
  /** `bytes` is the size of key and value together, because the head reads both. */
  readonly found: readonly { readonly key: Key; readonly bytes: number }[]
}

interface ExpiryQuery<Read> {
  readonly id: number
  readonly keys: readonly Key[]
  readonly held: readonly HeldRead<Read>[]
  /** When the query was last sent, or null if it has not been sent. */
  sentAt: Millis | null
}

/** The waiting reads. A read moves from `unasked` to `query` to `decided`. At most one query is pending. */
export class Verdicts<Read> {
  #unasked: HeldRead<Read>[] = []
  #query: ExpiryQuery<Read> | null = null
  #queries = 0
  /** The reads that wait for the commit of `upTo`, oldest first. */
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
   * Returns the pending query. If there is none, it creates one for the oldest reads, as far as the budget
   * allows. A read with more keys than that asks about the rest when it is repeated.
   */
  query(budget: Budget): ExpiryQuery<Read> | null {
    if (this.#query !== null || this.#unasked.length === 0) return this.#query
    const keys = new Set<Key>()
    let taken = 0
    for (const { found } of this.#unasked) {
      if (budget.isSpent) break
      taken++
      for (const { key, bytes } of found) {
        if (budget.isSpent) break
        if (!keys.has(key)) budget.spend(bytes)
        keys.add(key)
      }
    }
    this.#query = { id: ++this.#queries, keys: [...keys], held: this.#unasked.splice(0, taken), sentAt: null }
    return this.#query
  }

  /** Records the head's verdict on the pending query. */
  decide({
    query,
    upTo,
    wallMs,
  }: {
    readonly query: number
    readonly upTo: Seq
    readonly wallMs: Millis
  }): void {
    if (this.#query?.id !== query) return
    this.#decided.push({ upTo, wallMs, held: this.#query.held })
    this.#query = null
  }

  /** Removes the reads whose verdict has committed. @returns each with the head's time in that verdict. */
  takeDecided(commit: Seq): { readonly read: Read; readonly wallMs: Millis }[] {
    const waiting = this.#decided.findIndex(({ upTo }) => upTo > commit)
    const done = this.#decided.splice(0, waiting < 0 ? Infinity : waiting)
    const reads = done.flatMap(({ wallMs, held }) => held.map(({ read }) => ({ read, wallMs })))
    this.#count -= reads.length
    return reads
  }

  /**
   * Discards all queries and verdicts, so that their reads ask again. The seqs of an older epoch may now
   * belong to other entries.
   */
  askAnew(): void {
    const asked = [...this.#decided.flatMap(({ held }) => held), ...(this.#query?.held ?? [])]
    this.#unasked = [...asked, ...this.#unasked]
    this.#query = null
    this.#decided = []
  }

  takeAll(): Read[] {
    this.askAnew()
    this.#count = 0
    return this.#unasked.splice(0).map(({ read }) => read)
  }

  /** Drops the reads of disconnected clients, unless they are already part of a query. */
  keepWanted(isWanted: (read: Read) => boolean): void {
    const wanted = this.#unasked.filter(({ read }) => isWanted(read))
    this.#count -= this.#unasked.length - wanted.length
    this.#unasked = wanted
  }
}
