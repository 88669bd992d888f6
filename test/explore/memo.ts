/** Memoizes a pure function of a number and an object. Objects are compared by identity. */
export class NumberAndObjectKeyedMemo<Key extends object, Result> {
  readonly #known = new WeakMap<Key, Map<number, Result>>()

  get(id: number, key: Key, compute: () => Result): Result {
    let byId = this.#known.get(key)
    if (byId === undefined) {
      byId = new Map()
      this.#known.set(key, byId)
    }
    const known = byId.get(id)
    if (known !== undefined) return known
    const result = compute()
    byId.set(id, result)
    return result
  }
}
