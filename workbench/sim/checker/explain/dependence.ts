import type { OperationFacts } from './facts.ts'

/**
 * Finds the operations that must be dropped together with a write when a history is shrunk. Dropping a write
 * that no operation can have observed is safe. Dropping an observed write would make the history fail for a
 * new reason, which would explain nothing.
 */
export class WriteDependentsFinder {
  readonly #facts: readonly OperationFacts[]
  readonly #readersByKey = new Map<string, KeyReaders>()

  constructor(facts: readonly OperationFacts[]) {
    this.#facts = facts
    for (const [i, { writes, observations, ruledOut, opaqueKeys }] of facts.entries()) {
      for (const { key, isAppend } of writes) if (isAppend) this.#readersOf(key).hasAppends = true
      for (const { key, value } of observations) {
        const keyReaders = this.#readersOf(key)
        keyReaders.all.add(i)
        const readers = keyReaders.byValue.get(value) ?? []
        keyReaders.byValue.set(value, readers)
        readers.push(i)
      }
      for (const key of [...ruledOut.map((excluded) => excluded.key), ...opaqueKeys]) {
        this.#readersOf(key).all.add(i)
        this.#readersOf(key).ofUnknownValue.add(i)
      }
    }
  }

  /**
   * Returns the operations in `seeds`, and all operations that may have observed their writes, directly or
   * indirectly.
   */
  closure(seeds: readonly number[], isPresent: (operation: number) => boolean): ReadonlySet<number> {
    const dropped = new Set(seeds)
    for (const writer of dropped)
      for (const reader of this.#candidates(writer))
        if (!dropped.has(reader) && isPresent(reader) && this.#mayHaveObserved(reader, writer))
          dropped.add(reader)
    return dropped
  }

  #readersOf(key: string): KeyReaders {
    const known = this.#readersByKey.get(key)
    if (known !== undefined) return known
    const keyReaders: KeyReaders = {
      hasAppends: false,
      all: new Set(),
      byValue: new Map(),
      ofUnknownValue: new Set(),
    }
    this.#readersByKey.set(key, keyReaders)
    return keyReaders
  }

  /**
   * Yields the operations that may have observed the write `writer`. An operation that returned a different
   * value cannot have observed it. The exception is a key with appends, where the written value may be part
   * of the returned one.
   */
  *#candidates(writer: number): Iterable<number> {
    for (const { key, value } of this.#facts[writer]?.writes ?? []) {
      const keyReaders = this.#readersOf(key)
      if (keyReaders.hasAppends || value === undefined) yield* keyReaders.all
      else {
        yield* keyReaders.byValue.get(value) ?? []
        yield* keyReaders.ofUnknownValue
      }
    }
  }

  #mayHaveObserved(reader: number, writer: number): boolean {
    const facts = this.#facts[reader]
    if (facts === undefined) return false
    return (this.#facts[writer]?.writes ?? []).some(({ key, value }) => {
      if (facts.opaqueKeys.includes(key)) return true
      const { hasAppends } = this.#readersOf(key)
      const matchesAnyValue = value === undefined || (hasAppends && (value === null || value === ''))
      const reflectsWrite = (observed: string | null) =>
        matchesAnyValue || (hasAppends ? (observed?.includes(value ?? '') ?? false) : observed === value)
      return (
        facts.observations.some((observed) => observed.key === key && reflectsWrite(observed.value)) ||
        facts.ruledOut.some(
          (excluded) => excluded.key === key && (matchesAnyValue || hasAppends || excluded.value !== value),
        )
      )
    })
  }
}

/** Operations that read a key. */
interface KeyReaders {
  hasAppends: boolean
  readonly all: Set<number>
  readonly byValue: Map<string | null, number[]>
  /** Operations whose answer does not reveal which value they found. */
  readonly ofUnknownValue: Set<number>
}
