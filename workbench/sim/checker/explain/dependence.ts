import type { OperationFacts } from './facts.ts'

/**
 * Finds the operations that must be dropped together with a write when a history is shrunk. Dropping a write
 * that no operation can have observed is safe. Dropping an observed write would make the history fail for a
 * new reason, which would explain nothing.
 */
export class WriteDependentsFinder {
  readonly #facts: readonly OperationFacts[]
  readonly #keys = new Map<string, KeyUsers>()

  constructor(facts: readonly OperationFacts[]) {
    this.#facts = facts
    for (const [i, { writes, shows, misses, vague }] of facts.entries()) {
      for (const { key, isAppend } of writes) if (isAppend) this.#usersOf(key).isAppended = true
      for (const { key, value } of shows) {
        const users = this.#usersOf(key)
        users.readers.add(i)
        const readers = users.byValue.get(value) ?? []
        users.byValue.set(value, readers)
        readers.push(i)
      }
      for (const key of [...misses.map((missed) => missed.key), ...vague]) {
        this.#usersOf(key).readers.add(i)
        this.#usersOf(key).unclear.add(i)
      }
    }
  }

  /**
   * Returns the operations in `seeds`, and all operations that may have observed their writes, directly or
   * indirectly.
   */
  closure(seeds: readonly number[], isPresent: (operation: number) => boolean): ReadonlySet<number> {
    const dropped = new Set(seeds)
    for (const write of dropped)
      for (const reader of this.#candidates(write))
        if (!dropped.has(reader) && isPresent(reader) && this.#mayHaveSeen(reader, write)) dropped.add(reader)
    return dropped
  }

  #usersOf(key: string): KeyUsers {
    const known = this.#keys.get(key)
    if (known !== undefined) return known
    const users: KeyUsers = { isAppended: false, readers: new Set(), byValue: new Map(), unclear: new Set() }
    this.#keys.set(key, users)
    return users
  }

  /**
   * Yields the operations that may have observed the write `writer`. An operation that returned a different
   * value cannot have observed it. The exception is a key with appends, where the written value may be part
   * of the returned one.
   */
  *#candidates(writer: number): Iterable<number> {
    for (const { key, value } of this.#facts[writer]?.writes ?? []) {
      const users = this.#usersOf(key)
      if (users.isAppended || value === undefined) yield* users.readers
      else {
        yield* users.byValue.get(value) ?? []
        yield* users.unclear
      }
    }
  }

  #mayHaveSeen(reader: number, writer: number): boolean {
    const facts = this.#facts[reader]
    if (facts === undefined) return false
    return (this.#facts[writer]?.writes ?? []).some(({ key, value }) => {
      if (facts.vague.includes(key)) return true
      const { isAppended } = this.#usersOf(key)
      const isUnclear = value === undefined || (isAppended && (value === null || value === ''))
      const isShown = (shown: string | null) =>
        isUnclear || (isAppended ? (shown?.includes(value ?? '') ?? false) : shown === value)
      return (
        facts.shows.some((shown) => shown.key === key && isShown(shown.value)) ||
        facts.misses.some(
          (missed) => missed.key === key && (isUnclear || isAppended || missed.value !== value),
        )
      )
    })
  }
}

/** Operations that read a key. */
interface KeyUsers {
  isAppended: boolean
  readonly readers: Set<number>
  readonly byValue: Map<string | null, number[]>
  /** Operations whose answer does not reveal which value they found. */
  readonly unclear: Set<number>
}
