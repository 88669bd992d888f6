/**
 * The body of a packed hash or set. It begins with a table for binary search, which has two numbers for each
 * member: its position (a hash of its name, four bytes) and its offset (from the end of the table, two
 * bytes). The members follow. Like the parts of a large collection, they are sorted by position and then by
 * name.
 *
 * Each name, and in a hash each value, is stored as a bulk string of the Redis protocol (`$3\r\nabc\r\n`). So
 * a reply that lists all members is one copy of these bytes.
 */

import { MEMBER_NAME_HASH_BYTES } from './collections.ts'
import { CR, CRLF_BYTES, DOLLAR, LF, ZERO } from './resp-bytes.ts'

const OFFSET_BYTES = 2
const TABLE_ROW_BYTES = MEMBER_NAME_HASH_BYTES + OFFSET_BYTES
const NO_VALUE = new Uint8Array(0)

export interface PackedCollectionMember {
  readonly name: string
  /** The value of a field. It is empty for a member of a set. */
  readonly value: Uint8Array
  /** The position of the member in the collection's order: a hash of its name, from 1 to 2^32 - 1. */
  readonly position: number
}

/** The members in a body. The body is never modified: a change returns a new instance. */
export class PackedCollectionMembers {
  readonly body: Uint8Array
  /** The number of members. */
  readonly size: number
  readonly #hasValues: boolean

  constructor(type: 'hash' | 'set', body: Uint8Array, size: number) {
    this.body = body
    this.size = size
    this.#hasValues = type === 'hash'
  }

  /** Returns the index of the first member whose position is not less than the given one. */
  firstFrom(position: number): number {
    let low = 0
    for (let high = this.size; low < high;) {
      const middle = (low + high) >>> 1
      if (this.#positionAt(middle) < position) low = middle + 1
      else high = middle
    }
    return low
  }

  /** Returns the index of a member. If it is absent, returns `~index` for the index that it would get. */
  find(name: string, position: number): number {
    let index = this.firstFrom(position)
    for (; index < this.size && this.#positionAt(index) === position; index++) {
      const order = this.#compareName(index, name)
      if (order === 0) return index
      if (order > 0) break
    }
    return ~index
  }

  at(index: number): PackedCollectionMember {
    const { body } = this
    const start = this.startOf(index)
    let name = ''
    for (let i = contentAt(body, start), end = this.nameEndOf(index) - CRLF_BYTES; i < end; i++)
      name += String.fromCharCode(body[i] ?? 0)
    return { name, value: this.valueAt(index), position: this.#positionAt(index) }
  }

  valueAt(index: number): Uint8Array {
    if (!this.#hasValues) return NO_VALUE
    return this.body.subarray(
      contentAt(this.body, this.nameEndOf(index)),
      this.startOf(index + 1) - CRLF_BYTES,
    )
  }

  /** Returns where a member begins in the body. For the index `size`, that is the end of the body. */
  startOf(index: number): number {
    const { body, size } = this
    if (index === size) return body.length
    const at = index * TABLE_ROW_BYTES + MEMBER_NAME_HASH_BYTES
    return size * TABLE_ROW_BYTES + (((body[at] ?? 0) << 8) | (body[at + 1] ?? 0))
  }

  /** Returns where the bulk string of a member's name ends, and that of its value begins. */
  nameEndOf(index: number): number {
    const { body } = this
    let at = this.startOf(index) + 1
    let length = 0
    for (; at < body.length && body[at] !== CR; at++) length = 10 * length + (body[at] ?? 0) - ZERO
    return at + length + 2 * CRLF_BYTES
  }

  /** Returns the length that the body would have after a call of `with` with the same arguments. */
  bytesWith(found: number, { name, value }: PackedCollectionMember): number {
    const bytes = this.body.length + this.#bytesOf(name, value)
    if (found < 0) return bytes + TABLE_ROW_BYTES
    const replacedBytes = this.startOf(found + 1) - this.startOf(found)
    return bytes - replacedBytes
  }

  /** Returns a copy in which `member` is added or replaced. `found` is the result of `find` for `member`. */
  with(found: number, member: PackedCollectionMember): PackedCollectionMembers {
    return found < 0 ? this.#spliced(~found, ~found, member) : this.#spliced(found, found + 1, member)
  }

  without(index: number): PackedCollectionMembers {
    return this.#spliced(index, index + 1, null)
  }

  /** Returns a copy in which `member`, if any, replaces the members from `from` to `to` (exclusive). */
  #spliced(from: number, to: number, member: PackedCollectionMember | null): PackedCollectionMembers {
    const old = this.body
    const oldTableBytes = this.size * TABLE_ROW_BYTES
    const start = this.startOf(from)
    const end = this.startOf(to)
    const firstShifted = member === null ? from : from + 1
    const size = firstShifted + this.size - to
    const growth = (member === null ? 0 : this.#bytesOf(member.name, member.value)) - (end - start)
    const body = new Uint8Array(size * TABLE_ROW_BYTES + old.length - oldTableBytes + growth)
    // Copy the table. The members after the replaced ones start `growth` bytes later.
    body.set(old.subarray(0, from * TABLE_ROW_BYTES))
    for (let i = to; i < this.size; i++)
      writeTableRow(
        body,
        firstShifted + i - to,
        this.#positionAt(i),
        this.startOf(i) - oldTableBytes + growth,
      )
    // Copy the members, and put the new one between them.
    body.set(old.subarray(oldTableBytes, start), size * TABLE_ROW_BYTES)
    let at = size * TABLE_ROW_BYTES + start - oldTableBytes
    if (member !== null) {
      writeTableRow(body, from, member.position, start - oldTableBytes)
      at = writeBulk(body, at, member.name)
      if (this.#hasValues) at = writeBulk(body, at, member.value)
    }
    body.set(old.subarray(end), at)
    return new PackedCollectionMembers(this.#hasValues ? 'hash' : 'set', body, size)
  }

  #bytesOf(name: string, value: Uint8Array): number {
    return bulkBytes(name.length) + (this.#hasValues ? bulkBytes(value.length) : 0)
  }

  #positionAt(index: number): number {
    const { body } = this
    const at = index * TABLE_ROW_BYTES
    const low = ((body[at + 1] ?? 0) << 16) | ((body[at + 2] ?? 0) << 8) | (body[at + 3] ?? 0)
    return (body[at] ?? 0) * 2 ** 24 + low
  }

  /** Compares a member's name with `name`. The result is negative if the member sorts first, 0 if equal. */
  #compareName(index: number, name: string): number {
    const { body } = this
    const start = contentAt(body, this.startOf(index))
    const length = this.nameEndOf(index) - CRLF_BYTES - start
    for (let i = 0; i < length && i < name.length; i++) {
      const order = (body[start + i] ?? 0) - name.charCodeAt(i)
      if (order !== 0) return order
    }
    return length - name.length
  }
}

/** Returns where the content of the bulk string at `at` begins. */
function contentAt(body: Uint8Array, at: number): number {
  let end = at + 2 // skips the `$` and the first digit
  while (end < body.length && body[end] !== CR) end++
  return end + CRLF_BYTES
}

const bulkBytes = (length: number): number => '$'.length + String(length).length + length + 2 * CRLF_BYTES

function writeTableRow(body: Uint8Array, index: number, position: number, offset: number): void {
  const at = index * TABLE_ROW_BYTES
  for (let i = 0; i < MEMBER_NAME_HASH_BYTES; i++) body[at + i] = position >>> (24 - 8 * i)
  body[at + MEMBER_NAME_HASH_BYTES] = offset >>> 8
  body[at + MEMBER_NAME_HASH_BYTES + 1] = offset
}

/** Writes a bulk string at `start`, and returns the offset that follows it. */
function writeBulk(body: Uint8Array, start: number, content: string | Uint8Array): number {
  let at = start
  body[at++] = DOLLAR
  for (const digit of String(content.length)) body[at++] = digit.charCodeAt(0)
  body[at++] = CR
  body[at++] = LF
  if (typeof content !== 'string') body.set(content, at)
  else for (let i = 0; i < content.length; i++) body[at + i] = content.charCodeAt(i)
  at += content.length
  body[at++] = CR
  body[at++] = LF
  return at
}
