import type { Database } from 'lmdb'
import type { PhysicalKey } from './physical-keys.ts'

/** A sub-database of byte strings. */
export type BinaryDatabase = Database<Uint8Array, PhysicalKey>

/**
 * The encoded puts and removals of one transaction. The library takes a transaction in one synchronous call,
 * during which the server answers nobody. So all other work is done before that call.
 */
export class PreparedWrites {
  readonly #databases: BinaryDatabase[] = []
  readonly #keys: PhysicalKey[] = []
  readonly #values: (Uint8Array | null)[] = []

  /** @param value - null removes the key. */
  add(database: BinaryDatabase, key: PhysicalKey, value: Uint8Array | null): void {
    this.#databases.push(database)
    this.#keys.push(key)
    this.#values.push(value)
  }

  /** Hands all writes to the library, in their order. The caller has begun a `batch` of the root database. */
  queue(): void {
    this.#keys.forEach((key, i) => {
      const value = this.#values[i]
      void (value ? this.#databases[i]?.put(key, value) : this.#databases[i]?.remove(key))
    })
  }
}
