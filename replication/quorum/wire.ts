/**
 * Encodes Raft's messages. The core represents a message as an array of numbers, booleans, nulls, bytes and
 * arrays. Each value is encoded as a tag byte and then its content.
 */

import { fromWire, type RaftMessage, toWire } from '../../coordinator/raft/messages.ts'
import { beginPayload, type FieldWriter } from '../../protocol/codec/field-writer.ts'
import { CodecError, FieldReader, unknownKind } from '../../protocol/codec/fields.ts'
import { encodedMessages } from '../base-host.ts'

const TAG = { null: 0, false: 1, true: 2, count: 3, bytes: 4, list: 5 } as const

export const RAFT_MESSAGES = encodedMessages(encodeRaftMessage, decodeRaftMessage)

export function encodeRaftMessage(message: RaftMessage): Uint8Array {
  const to = beginPayload()
  writeValue(to, toWire(message))
  return to.end()
}

/** @throws {CodecError} the bytes do not come from `encodeRaftMessage`. */
export function decodeRaftMessage(payload: Uint8Array): RaftMessage {
  const reader = new FieldReader(payload)
  const message = fromWire(readValue(reader))
  reader.end()
  if (message === null) throw new CodecError('not a message of Raft')
  return message
}

function writeValue(to: FieldWriter, value: unknown): void {
  if (typeof value === 'number') {
    to.byte(TAG.count)
    to.count(value)
  } else if (value instanceof Uint8Array) {
    to.byte(TAG.bytes)
    to.bytes(value)
  } else if (Array.isArray(value)) {
    to.byte(TAG.list)
    to.list(value, writeValue)
  } else if (value === null) to.byte(TAG.null)
  else if (typeof value === 'boolean') to.byte(value ? TAG.true : TAG.false)
  else throw new RangeError(`${typeof value} is not of the wire`)
}

function readValue(reader: FieldReader): unknown {
  const tag = reader.byte()
  switch (tag) {
    case TAG.null:
      return null
    case TAG.false:
      return false
    case TAG.true:
      return true
    case TAG.count:
      return reader.count()
    case TAG.bytes:
      return reader.bytes()
    case TAG.list:
      return reader.list(readValue)
    default:
      return unknownKind('value', tag)
  }
}
