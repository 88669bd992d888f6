/** The state of one key in a protocol without a leader, and its form in messages, replies and the store. */
import type { FieldWriter } from '../../../protocol/codec/field-writer.ts'
import type { FieldReader } from '../../../protocol/codec/fields.ts'
import type { ReadResult, VersionedValue, WriteResult } from '../../../protocol/commands.ts'
import { asMillis, NO_SEQ } from '../../../protocol/ids.ts'
import { decodeTagFields, encodeTagFields, type LogicalTimestampTag, NO_TAG, versionOfTag } from './tag.ts'

export interface TaggedRegister {
  readonly tag: LogicalTimestampTag
  /**
   * Null is a tombstone. It stays for ever, because a late write with a lower tag must not revive the key.
   */
  readonly value: Uint8Array | null
  /** Whether a read-modify-write made the value. Only Hermes has those. */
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

const NEVER = asMillis(0)

export const registerToVersionedValue = ({ tag, value }: TaggedRegister): VersionedValue | null =>
  value === null ? null : { value, version: versionOfTag(tag), expiresAtWallMs: NEVER }

/** Returns the answer to a `get`. It names no position in a log, because the members have no common one. */
export const registerToReadResult = (register: TaggedRegister): ReadResult => ({
  type: 'values',
  values: [registerToVersionedValue(register)],
  committed: true,
  at: NO_SEQ,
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
  const at = value?.length ?? 0
  const bytes = allocate(at + TRAILER_BYTES)
  if (value !== null) bytes.set(value)
  setNumber(bytes, at, tag.counter)
  setNumber(bytes, at + NUMBER_BYTES, tag.incarnation)
  bytes[bytes.length - 2] = tag.member
  bytes[bytes.length - 1] = (value === null ? IS_TOMBSTONE : 0) | (isRmw ? IS_RMW : 0)
  return bytes
}

/** Decodes a stored value. The register shares its bytes. */
export function decodeStoredRegister(bytes: Uint8Array): TaggedRegister {
  const at = bytes.length - TRAILER_BYTES
  const flags = bytes[bytes.length - 1] ?? 0
  return {
    tag: {
      counter: numberAt(bytes, at),
      incarnation: numberAt(bytes, at + NUMBER_BYTES),
      member: bytes[bytes.length - 2] ?? 0,
    },
    value: flags & IS_TOMBSTONE ? null : bytes.subarray(0, at),
    isRmw: (flags & IS_RMW) !== 0,
  }
}

/** A number is stored as two halves of 24 bits, because JavaScript shifts only 32 bits. */
const HALF = 2 ** 24

function setNumber(bytes: Uint8Array, at: number, number: number): void {
  const low = number % HALF
  const high = (number - low) / HALF
  for (let i = 0; i < 3; i++) {
    bytes[at + i] = low >> (8 * i)
    bytes[at + 3 + i] = high >> (8 * i)
  }
}

const halfAt = (bytes: Uint8Array, at: number): number =>
  (bytes[at] ?? 0) | ((bytes[at + 1] ?? 0) << 8) | ((bytes[at + 2] ?? 0) << 16)

function numberAt(bytes: Uint8Array, at: number): number {
  const high = halfAt(bytes, at + 3)
  return high === 0 ? halfAt(bytes, at) : high * HALF + halfAt(bytes, at)
}

const SLAB_BYTES = 8192
let slab = new ArrayBuffer(SLAB_BYTES)
let slabUsed = 0

/**
 * Small values share one buffer, because an ArrayBuffer for each would cost more than the rest of a write.
 */
function allocate(length: number): Uint8Array {
  if (length > SLAB_BYTES / 4) return new Uint8Array(length)
  if (slabUsed + length > SLAB_BYTES) {
    slab = new ArrayBuffer(SLAB_BYTES)
    slabUsed = 0
  }
  slabUsed += length
  return new Uint8Array(slab, slabUsed - length, length)
}
