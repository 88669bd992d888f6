/** Finds the duplicate keys of a table. While the keys ascend, it needs no map, which is far slower than a list. */
export class SeenKeys {
  #ascending: { readonly keys: string[]; readonly lines: number[] } | null = { keys: [], lines: [] }
  readonly #lines = new Map<string, number>()

  get size(): number {
    return this.#ascending?.keys.length ?? this.#lines.size
  }

  /** Notes a key. Returns the earlier line that has it, or null if it is new. */
  add(key: string, line: number): number | null {
    if (this.#ascending !== null) {
      const { keys, lines } = this.#ascending
      if (key > (keys.at(-1) ?? '')) {
        keys.push(key)
        lines.push(line)
        return null
      }
      for (const [i, earlier] of keys.entries()) this.#lines.set(earlier, lines[i] ?? 0)
      this.#ascending = null
    }
    const earlierLine = this.#lines.get(key) ?? null
    if (earlierLine === null) this.#lines.set(key, line)
    return earlierLine
  }
}
