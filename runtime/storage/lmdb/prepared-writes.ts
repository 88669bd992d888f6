import { PHYSICAL_KEY_ENCODER, type PhysicalKey } from './physical-keys.ts'

/** The sub-databases of a store's file. A prepared write names one by its place in this list. */
export const DATABASES = ['items', 'expiries', 'sessions', 'state'] as const
export type DatabaseName = (typeof DATABASES)[number]

const CHUNK_BYTES = 256 * 1024
const HEADER_BYTES = 7
const REMOVAL = -1

/**
 * The puts and removals of one transaction, as bytes that can be handed to another thread without a copy.
 * Each write has the number of its database (1 byte), the lengths of its key (2) and its value (4; -1 for a
 * removal), the key and the value.
 */
export class PreparedWrites {
  readonly #full: Uint8Array<ArrayBuffer>[] = []
  #chunk = Buffer.allocUnsafeSlow(0)
  #used = 0

  put(database: DatabaseName, key: PhysicalKey, value: Uint8Array): void {
    this.reserve(database, key, value.length).set(value)
  }

  /** Adds a put. @returns the place that the caller must fill with the value. */
  reserve(database: DatabaseName, key: PhysicalKey, valueBytes: number): Buffer {
    this.#add(database, key, valueBytes)
    return this.#chunk.subarray(this.#used - valueBytes, this.#used)
  }

  remove(database: DatabaseName, key: PhysicalKey): void {
    this.#add(database, key, REMOVAL)
  }

  /** All writes so far, in their order. No two chunks share memory, and no write spans two chunks. */
  get chunks(): Uint8Array<ArrayBuffer>[] {
    return this.#used === 0 ? this.#full : [...this.#full, this.#chunk.subarray(0, this.#used)]
  }

  #add(database: DatabaseName, key: PhysicalKey, valueBytes: number): void {
    const keyBytes = 1 + key.length
    const bytes = HEADER_BYTES + keyBytes + Math.max(valueBytes, 0)
    if (this.#used + bytes > this.#chunk.length) {
      if (this.#used > 0) this.#full.push(this.#chunk.subarray(0, this.#used))
      this.#chunk = Buffer.allocUnsafeSlow(Math.max(bytes, CHUNK_BYTES))
      this.#used = 0
    }
    const [chunk, at] = [this.#chunk, this.#used]
    chunk.writeUInt8(DATABASES.indexOf(database), at)
    chunk.writeUInt16LE(keyBytes, at + 1)
    chunk.writeInt32LE(valueBytes, at + 3)
    PHYSICAL_KEY_ENCODER.writeKey(key, chunk, at + HEADER_BYTES)
    this.#used += bytes
  }
}
