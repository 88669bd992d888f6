import { FNV_OFFSET_BASIS, FNV_PRIME } from './rng.ts'

/** Receives the trace of a run, line by line. */
export type TraceLineCallback = (atUs: number, who: string, what: string) => void

/**
 * A hash of all events of a run, in order. It shows whether two runs are the same. If a `TraceLineCallback`
 * is attached, it also receives a description of every event. Descriptions are not hashed, so attaching a
 * callback does not change the hash.
 */
export class HashedEventTrace {
  #hashHigh = FNV_OFFSET_BASIS
  #hashLow = 0x1b873593 // a constant of MurmurHash3, as are those in `#mix`
  readonly #idsByName = new Map<string, number>()
  #onLine: TraceLineCallback | null

  constructor(onLine: TraceLineCallback | null = null) {
    this.#onLine = onLine
  }

  /** Adds an event to the trace. `details` is called only if a `TraceLineCallback` is attached. */
  add(atUs: number, who: string, what: string, details?: () => string): void {
    this.#mix(atUs % 2 ** 32)
    this.#mix(this.#idOfName(who))
    this.#mix(this.#idOfName(what))
    this.#onLine?.(atUs, who, details === undefined ? what : `${what} ${details()}`)
  }

  /** Sends the callback a remark about an event. It is not part of the hash. */
  remark(atUs: number, who: string, describe: () => string): void {
    this.#onLine?.(atUs, who, describe())
  }

  /** Sends the callback one last line, and detaches it. Later events are still hashed. */
  endWith(atUs: number, who: string, text: string): void {
    this.#onLine?.(atUs, who, text)
    this.#onLine = null
  }

  get hash(): string {
    const hex = (n: number) => (n >>> 0).toString(16).padStart(8, '0')
    return hex(this.#hashHigh) + hex(this.#hashLow)
  }

  /** Adds a number to the hash. The high half works like FNV-1a, and the low half like MurmurHash3. */
  #mix(n: number): void {
    this.#hashHigh = Math.imul(this.#hashHigh ^ n, FNV_PRIME)
    this.#hashLow = Math.imul((this.#hashLow << 13) | (this.#hashLow >>> 19), 5) ^ (n + 0x52dce729)
  }

  /**
   * Gives each name a numeric id, in order of first appearance. The letters of a name are added to the hash
   * only at that first appearance. Later events add just the id, which is cheaper.
   */
  #idOfName(name: string): number {
    let id = this.#idsByName.get(name)
    if (id === undefined) {
      id = this.#idsByName.size + 1
      this.#idsByName.set(name, id)
      for (let i = 0; i < name.length; i++) this.#mix(name.charCodeAt(i))
    }
    return id
  }
}
