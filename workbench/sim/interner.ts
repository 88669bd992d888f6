/** An estimate of the memory that a map entry and its value use. */
const ENTRY_OVERHEAD_BYTES = 100
const BYTES_PER_CHARACTER = 2

/**
 * Gives each distinct text a small numeric id. A search can then store and compare a serialized state as one
 * number.
 */
export class StringInterner<Value> {
  readonly #ids = new Map<string, number>()
  readonly #values: Value[] = []
  /** Approximate size of the texts and their values. */
  bytes = 0

  get size(): number {
    return this.#values.length
  }

  /** Returns the id of `text`. If the text is new, `value` is stored for it. */
  id(text: string, value: Value): number {
    const known = this.#ids.get(text)
    if (known !== undefined) return known
    const id = this.#values.length
    this.#ids.set(text, id)
    this.#values.push(value)
    this.bytes += ENTRY_OVERHEAD_BYTES + BYTES_PER_CHARACTER * text.length
    return id
  }

  /** Returns the id of `text`, or null if it has none yet. */
  find(text: string): number | null {
    return this.#ids.get(text) ?? null
  }

  value(id: number): Value {
    const value = this.#values[id]
    if (value === undefined) throw new RangeError(`no text has the id ${id}`)
    return value
  }
}
