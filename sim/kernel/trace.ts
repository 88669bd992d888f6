/** Reads a run line by line as it happens. */
export type TraceReader = (atUs: number, who: string, what: string) => void

/**
 * A hash of everything that happened, in order: two runs are the same if and only if their hashes are. With a
 * reader, every event is also put into words. The words are not hashed, so that a run that is read has the
 * same hash as one that is not.
 */
export class Trace {
  #a = 0x811c9dc5
  #b = 0x1b873593
  readonly #names = new Map<string, number>()
  #reader: TraceReader | null

  constructor(reader: TraceReader | null = null) {
    this.#reader = reader
  }

  /** Adds an event. `details` is called only where there is a reader. */
  add(atUs: number, who: string, what: string, details?: () => string): void {
    this.#mix(atUs % 4294967296)
    this.#mix(this.#nameOf(who))
    this.#mix(this.#nameOf(what))
    this.#reader?.(atUs, who, details === undefined ? what : `${what} ${details()}`)
  }

  /** Tells the reader a consequence of an event. It does not count in the hash. */
  remark(atUs: number, who: string, words: () => string): void {
    this.#reader?.(atUs, who, words())
  }

  /** Tells the reader one last line. What happens later still counts in the hash. */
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
   * Numbers names by their first appearance. That is cheaper than hashing their letters, and the same in the
   * same run.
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
