import type { TraceRequest } from '../description/trace.ts'

type KeyAccess = Pick<TraceRequest, 'atMs' | 'key' | 'sender'>

interface LastWrite {
  readonly atMs: number
  readonly sender: number | null
  /** The time of the last write that did not come from `sender`. */
  readonly byAnotherMs: number
}

/**
 * At least this many of the keys that were written last are remembered. An older write would matter only if
 * more keys than these were written within one round trip.
 */
const KEYS_PER_GENERATION = 100_000

/** Remembers who has last written each key of a trace, and when. */
export class LastWrites {
  #newer = new Map<number, LastWrite>()
  #older = new Map<number, LastWrite>()

  add(write: KeyAccess): void {
    const { atMs, key, sender } = write
    this.#newer.set(key, { atMs, sender, byAnotherMs: this.lastByAnotherMs(write) })
    if (this.#newer.size < KEYS_PER_GENERATION) return
    this.#older = this.#newer
    this.#newer = new Map()
  }

  /** Returns when another client has last written a request's key, or minus infinity if none has. */
  lastByAnotherMs({ key, sender }: KeyAccess): number {
    const last = this.#newer.get(key) ?? this.#older.get(key)
    if (last === undefined) return Number.NEGATIVE_INFINITY
    return sender !== null && sender === last.sender ? last.byAnotherMs : last.atMs
  }
}
