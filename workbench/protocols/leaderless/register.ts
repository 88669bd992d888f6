/** The state of one key in a protocol without a leader, and its form in messages, replies and the store. */

import type { FieldReader } from '../../../protocol/codec/field-reader.ts'
import type { FieldWriter } from '../../../protocol/codec/field-writer.ts'
import type { ReadResult, VersionedValue, WriteResult } from '../../../protocol/commands.ts'
import { NEVER_EXPIRES, NO_VERSION } from '../../../protocol/ids.ts'
import { decodeTagFields, encodeTagFields, type LogicalTimestampTag, NO_TAG, versionOfTag } from './tag.ts'

export interface TaggedRegister {
  readonly tag: LogicalTimestampTag
  /**
   * Null is a tombstone. It stays for ever, because a late write with a lower tag must not revive the key.
   */
  readonly value: Uint8Array | null
  /** Whether a read-modify-write made the value. Only Hermes has such writes. */
  readonly isRmw: boolean
}

/** The register of a key that was never written. */
export const UNWRITTEN_REGISTER: TaggedRegister = { tag: NO_TAG, value: null, isRmw: false }

export function encodeRegisterFields(writer: FieldWriter, { tag, value, isRmw }: TaggedRegister): void {
  encodeTagFields(writer, tag)
  writer.bytesOrNull(value)
  writer.flag(isRmw)
}

export const decodeRegisterFields = (reader: FieldReader): TaggedRegister => ({
  tag: decodeTagFields(reader),
  value: reader.bytesOrNull(),
  isRmw: reader.flag(),
})

export const registerToVersionedValue = ({ tag, value }: TaggedRegister): VersionedValue | null =>
  value === null ? null : { value, version: versionOfTag(tag), expiresAtWallMs: NEVER_EXPIRES }

/** Returns the answer to a `get`. It names no position in a log, because the members have no common one. */
export const registerToReadResult = (register: TaggedRegister): ReadResult => ({
  type: 'values',
  values: [registerToVersionedValue(register)],
  committed: true,
  at: NO_VERSION,
})

export const tagToWriteResult = (tag: LogicalTimestampTag): WriteResult => ({
  type: 'written',
  version: versionOfTag(tag),
  number: null,
})

// The store knows only keys and values. So a stored value is the client's value with a trailer: the counter,
// the incarnation, the member, and flags.

const NUMBER_BYTES = 6
const TRAILER_BYTES = 2 * NUMBER_BYTES + 2
const IS_TOMBSTONE = 1
const IS_RMW = 2

export function encodeStoredRegister({ tag, value, isRmw }: TaggedRegister): Uint8Array {
  const offset = value?.length ?? 0
  const bytes = allocate(offset + TRAILER_BYTES)
  if (value !== null) bytes.set(value)
  writeUint48(bytes, offset, tag.counter)
  writeUint48(bytes, offset + NUMBER_BYTES, tag.incarnation)
  bytes[bytes.length - 2] = tag.member
  bytes[bytes.length - 1] = (value === null ? IS_TOMBSTONE : 0) | (isRmw ? IS_RMW : 0)
  return bytes
}

/** Decodes a stored value. The register's value is a view of `bytes`, not a copy. */
export function decodeStoredRegister(bytes: Uint8Array): TaggedRegister {
  const offset = bytes.length - TRAILER_BYTES
  const flags = bytes[bytes.length - 1] ?? 0
  return {
    tag: {
      counter: readUint48(bytes, offset),
      incarnation: readUint48(bytes, offset + NUMBER_BYTES),
      member: bytes[bytes.length - 2] ?? 0,
    },
    value: flags & IS_TOMBSTONE ? null : bytes.subarray(0, offset),
    isRmw: (flags & IS_RMW) !== 0,
  }
}

/** A number is stored as two halves of 24 bits, because JavaScript shifts only 32 bits. */
const UINT24_RANGE = 2 ** 24

function writeUint48(bytes: Uint8Array, offset: number, number: number): void {
  const low = number % UINT24_RANGE
  const high = (number - low) / UINT24_RANGE
  for (let i = 0; i < 3; i++) {
    bytes[offset + i] = low >> (8 * i)
    bytes[offset + 3 + i] = high >> (8 * i)
  }
}

const readUint24 = (bytes: Uint8Array, offset: number): number =>
  (bytes[offset] ?? 0) | ((bytes[offset + 1] ?? 0) << 8) | ((bytes[offset + 2] ?? 0) << 16)

function readUint48(bytes: Uint8Array, offset: number): number {
  const high = readUint24(bytes, offset + 3)
  return high === 0 ? readUint24(bytes, offset) : high * UINT24_RANGE + readUint24(bytes, offset)
}

const SLAB_BYTES = 8192
const SMALL_VALUE_BYTES_MAX = SLAB_BYTES / 4
let slab = new ArrayBuffer(SLAB_BYTES)
let slabUsed = 0

/** Small values share one buffer, because an ArrayBuffer for each costs more than the rest of a write. */
function allocate(length: number): Uint8Array {
  if (length > SMALL_VALUE_BYTES_MAX) return new Uint8Array(length)
  if (slabUsed + length > SLAB_BYTES) {
    slab = new ArrayBuffer(SLAB_BYTES)
    slabUsed = 0
  }
  slabUsed += length
  return new Uint8Array(slab, slabUsed - length, length)
}
