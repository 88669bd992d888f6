import type { MembersRecord } from './record.ts'

/** Bounds of one record. */
const MEMBERS_MAX = 1000
const BYTES_MAX = 1024 * 1024

/** Collects the members of one collection into records of a bounded size. */
export class MemberBatch {
  readonly #of: Pick<MembersRecord, 'key' | 'type' | 'expiresAt'>
  #members: [Buffer, Buffer][] = []
  #bytes = 0
  /** Whether there was a record before. */
  #more = false

  constructor(of: Pick<MembersRecord, 'key' | 'type' | 'expiresAt'>) {
    this.#of = of
  }

  /** Adds a member. @returns a record with the earlier ones if there is no room left; otherwise null. */
  add(name: Buffer, value: Buffer): MembersRecord | null {
    // The store repeats the key for each member, and the keys of one write have a bound together.
    const bytes = this.#of.key.length + name.length + value.length
    const isFull = this.#members.length >= MEMBERS_MAX || this.#bytes + bytes > BYTES_MAX
    const full = isFull ? this.end() : null
    this.#members.push([name, value])
    this.#bytes += bytes
    return full
  }

  /** Returns a record with what is left; null: nothing. */
  end(): MembersRecord | null {
    if (this.#members.length === 0) return null
    const record = { ...this.#of, members: this.#members, more: this.#more }
    this.#members = []
    this.#bytes = 0
    this.#more = true
    return record
  }
}
