/** Receives the trace of a run, line by line. */
export type TraceLineCallback = (atUs: number, who: string, what: string) => void

/**
 * A hash of all events of a run, in order. Two runs are the same if and only if their hashes are. If a
 * `TraceLineCallback` is attached, it also receives a description of every event. Descriptions are not hashed, so
 * attaching a reader does not change the hash.
 */
export class HashedEventTrace {
  #a = 0x811c9dc5
  #b = 0x1b873593
  readonly #names = new Map<string, number>()
  #reader: TraceLineCallback | null

  constructor(reader: TraceLineCallback | null = null) {
    this.#reader = reader
  }

  /** Adds an event to the trace. `details` is called only if a `TraceLineCallback` is attached. */
  add(atUs: number, who: string, what: string, details?: () => string): void {
    this.#mix(atUs % 4294967296)
    this.#mix(this.#nameOf(who))
    this.#mix(this.#nameOf(what))
    this.#reader?.(atUs, who, details === undefined ? what : `${what} ${details()}`)
  }

  /** Sends the reader a remark about an event. It is not part of the hash. */
  remark(atUs: number, who: string, words: () => string): void {
    this.#reader?.(atUs, who, words())
  }

  /** Sends the reader one last line. Later events are still hashed. */
  endWith(atUs: number, who: string, text: string): void {
    this.#reader?.(atUs, who, text)
    this.#reader = null
  }

  get hash(): string {
    const hex = (n: number) => (n >>> 0).toString(16).padStart(8, '0')
    return hex(this.#a) + hex(this.#b)
  }

  #mix(n: number): void {
    this.#a = Math.imul(this.#a ^ n, 0x01000193)
    this.#b = Math.imul((this.#b << 13) | (this.#b >>> 19), 5) ^ (n + 0x52dce729)
  }

  /**
   * Gives each name a number, in order of first appearance. Hashing that number is deterministic, and cheaper
   * than hashing the name's letters.
   */
  #nameOf(name: string): number {
    let number = this.#names.get(name)
    if (number === undefined) {
      number = this.#names.size + 1
      this.#names.set(name, number)
      for (let i = 0; i < name.length; i++) this.#mix(name.charCodeAt(i))
    }
    return number
  }
}
