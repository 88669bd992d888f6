/**
 * The layout of an item in a table. After its key, a *record* has the item as a reply of the native protocol
 * has it (`writeVersionedValue`), so a read copies one range:
 *
 *     key length (2) | value length (2) | reply length (2) | flags (1) | key | reply
 */

import { copyRange, viewOf } from '../../../protocol/byte-ranges.ts'
import type { WriteInPlace } from '../../../protocol/codec/entry-batch.ts'
import { isCollectionRoot } from '../../../protocol/collections.ts'
import type { VersionedValue } from '../../../protocol/commands.ts'
import { asMillis, asVersion, type Millis, NEVER_EXPIRES, type Version } from '../../../protocol/ids.ts'
import type { KeyBytes } from '../../../protocol/key-bytes.ts'
import { RECORD_ALIGNMENT } from './table-memory.ts'

/** The longest value that a record holds. A longer one leaves only its version and expiry time. */
export const TABLE_VALUE_BYTES_MAX = 16 * 1024

const FIELD = { keyLength: 0, valueLength: 2, replyLength: 4, flags: 6, key: 7 } as const
const FLAG = { dead: 1, withoutValue: 2, expires: 4, root: 8 } as const
const MILLIS_BYTES = 8

/** An item whose value is a range of `bytes`. */
export type ItemInPlace = Omit<WriteInPlace, 'key'> & { readonly bytes: Uint8Array }

/** Reads and writes the record at one position. One object moves from record to record. */
export class TableRecord {
  #chunk: KeyBytes
  #at = 0
  /** The bytes from which the last value came. The values of a batch share them, and so need one view. */
  #source: { readonly bytes: Uint8Array; readonly view: DataView } | null = null

  constructor(chunk: KeyBytes) {
    this.#chunk = chunk
  }

  select(chunk: KeyBytes, at: number): this {
    this.#chunk = chunk
    this.#at = at
    return this
  }

  /** The memory in which the offsets below count. */
  get view(): DataView {
    return this.#chunk.view
  }

  get replyAt(): number {
    return this.#at + FIELD.key + this.#field(FIELD.keyLength)
  }

  get replyEnd(): number {
    return this.replyAt + this.#field(FIELD.replyLength)
  }

  get valueAt(): number {
    return this.replyAt + countBytes(this.valueLength + 1)
  }

  get valueLength(): number {
    return this.#field(FIELD.valueLength)
  }

  get size(): number {
    return aligned(this.replyEnd - this.#at)
  }

  /** Whether the record has the item's value. If not, its reply must not be sent. */
  get hasValue(): boolean {
    return !this.#has(FLAG.withoutValue)
  }

  get isCollectionRoot(): boolean {
    return this.#has(FLAG.root)
  }

  get isDead(): boolean {
    return this.#has(FLAG.dead)
  }

  get version(): Version {
    let version = 0
    for (let at = this.valueAt + this.valueLength, scale = 1; ; at++, scale *= 0x80) {
      const byte = this.view.getUint8(at)
      version += (byte & 0x7f) * scale
      if (byte < 0x80) return asVersion(version)
    }
  }

  get expiresAtWallMs(): Millis {
    return this.#has(FLAG.expires)
      ? asMillis(this.view.getFloat64(this.replyEnd - MILLIS_BYTES))
      : NEVER_EXPIRES
  }

  /** The key, which is valid until that of another record is asked for. */
  get key(): KeyBytes {
    return this.#chunk.select(this.#at + FIELD.key, this.replyAt)
  }

  hasKey(key: KeyBytes): boolean {
    return this.#field(FIELD.keyLength) === key.length && key.isAt(this.view, this.#at + FIELD.key)
  }

  /** Returns the value without copying it. It is valid only until the next write to any table. */
  borrowValue(): Uint8Array {
    return new Uint8Array(this.view.buffer, this.valueAt, this.valueLength)
  }

  /** Returns the item, with these bytes as its value. */
  toItem(value: Uint8Array): VersionedValue {
    return { value, version: this.version, expiresAtWallMs: this.expiresAtWallMs }
  }

  markDead(): void {
    this.view.setUint8(this.#at + FIELD.flags, FLAG.dead)
  }

  /** Moves the record to a lower offset of its chunk. */
  moveTo(at: number): void {
    this.#chunk.bytes.copyWithin(at, this.#at, this.replyEnd)
    this.#at = at
  }

  /** Writes an item, for which there must be `recordBytes` of room. */
  write(key: KeyBytes, item: ItemInPlace, version: Version): void {
    const { view } = this
    const { bytes, from, to, expiresAtWallMs } = item
    const length = keptValueLength(item)
    const expires = expiresAtWallMs !== NEVER_EXPIRES
    const replyAt = this.#at + FIELD.key + key.length
    copyRange(key.view, key.at, key.at + key.length, view, this.#at + FIELD.key)
    let at = writeCount(view, replyAt, length + 1)
    if (length > 0) copyRange(this.#viewOfSource(bytes), from, from + length, view, at)
    at = writeCount(view, at + length, version)
    view.setUint8(at++, Number(expires))
    if (expires) view.setFloat64(at, expiresAtWallMs)
    view.setUint16(this.#at + FIELD.keyLength, key.length, true)
    view.setUint16(this.#at + FIELD.valueLength, length, true)
    view.setUint16(this.#at + FIELD.replyLength, at + (expires ? MILLIS_BYTES : 0) - replyAt, true)
    const root = isCollectionRoot(bytes, from, to) ? FLAG.root : 0
    const withoutValue = length < to - from ? FLAG.withoutValue : 0
    view.setUint8(this.#at + FIELD.flags, root | withoutValue | (expires ? FLAG.expires : 0))
  }

  #viewOfSource(bytes: Uint8Array): DataView {
    if (this.#source?.bytes !== bytes) this.#source = { bytes, view: viewOf(bytes) }
    return this.#source.view
  }

  #field(offset: number): number {
    return this.#chunk.view.getUint16(this.#at + offset, true)
  }

  #has(flag: number): boolean {
    return (this.#chunk.view.getUint8(this.#at + FIELD.flags) & flag) !== 0
  }
}

/** Returns the size of the record for an item. */
export function recordBytes(key: KeyBytes, item: ItemInPlace, version: Version): number {
  const length = keptValueLength(item)
  const expiryBytes = item.expiresAtWallMs === NEVER_EXPIRES ? 1 : 1 + MILLIS_BYTES
  return aligned(FIELD.key + key.length + countBytes(length + 1) + length + countBytes(version) + expiryBytes)
}

const keptValueLength = ({ from, to }: ItemInPlace): number =>
  to - from > TABLE_VALUE_BYTES_MAX ? 0 : to - from
const aligned = (bytes: number): number => (bytes + RECORD_ALIGNMENT - 1) & -RECORD_ALIGNMENT

function countBytes(n: number): number {
  let bytes = 1
  for (let limit = 0x80; n >= limit; limit *= 0x80) bytes++
  return bytes
}

/** Writes what `FieldWriter.count` writes, and returns the position after it. */
function writeCount(to: DataView, start: number, n: number): number {
  let at = start
  let rest = n
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) to.setUint8(at++, (rest & 0x7f) | 0x80)
  to.setUint8(at, rest)
  return at + 1
}
