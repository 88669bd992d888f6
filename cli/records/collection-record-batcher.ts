import type { CollectionRecord } from './record.ts'

/** Most members of a collection in one record. */
const MEMBERS_MAX = 1000
/** Largest total size of the members in one record. A single larger member gets a record of its own. */
const BYTES_MAX = 1024 * 1024

/** Collects the members of one collection into records of a bounded size. */
export class CollectionRecordBatcher {
  readonly #collection: Pick<CollectionRecord, 'key' | 'type' | 'expiresAt'>
  #members: [Buffer, Buffer][] = []
  #bytes = 0
  #hasEarlierRecord = false

  constructor(collection: Pick<CollectionRecord, 'key' | 'type' | 'expiresAt'>) {
    this.#collection = collection
  }

  /** Adds a member. If it does not fit into the current record, returns that record and begins a new one. */
  add(name: Buffer, value: Buffer): CollectionRecord | null {
    // Count the collection's key once per member. A write includes that key in each member's internal key,
    // and the total size of its keys is limited.
    const bytes = this.#collection.key.length + name.length + value.length
    const isFull = this.#members.length >= MEMBERS_MAX || this.#bytes + bytes > BYTES_MAX
    const fullRecord = isFull ? this.end() : null
    this.#members.push([name, value])
    this.#bytes += bytes
    return fullRecord
  }

  /** Ends the current record and returns it, or returns null if it has no members. */
  end(): CollectionRecord | null {
    if (this.#members.length === 0) return null
    const record = { ...this.#collection, members: this.#members, more: this.#hasEarlierRecord }
    this.#members = []
    this.#bytes = 0
    this.#hasEarlierRecord = true
    return record
  }
}
