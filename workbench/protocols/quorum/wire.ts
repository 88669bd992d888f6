/**
 * Encodes Raft's messages. The two that every write causes have fixed fields. The core represents each other
 * one as an array of numbers, booleans, nulls, bytes and arrays, whose values are encoded with a tag byte.
 */

import { asLogIndex, asTerm } from '../../../coordinator/raft/ids.ts'
import {
  type AppendEntries,
  type AppendReply,
  hasConsecutiveEntries,
  type RaftMessage,
  raftMessageFromArray,
  raftMessageToArray,
} from '../../../coordinator/raft/messages.ts'
import { beginPayload, type FieldWriter } from '../../../protocol/codec/field-writer.ts'
import { CodecError, FieldReader, throwUnknownKind } from '../../../protocol/codec/fields.ts'
import { createMessageCodec } from '../../../server/data/hosting/base-host.ts'
import { decodeRaftEntryBatch, encodeRaftEntryBatch } from './entry-batch.ts'

/** A message of Raft, with what a leader adds to its entries, heartbeats and snapshots. */
export interface QuorumMessage {
  readonly message: RaftMessage
  /** The follower must not vote for this many milliseconds, because the leader's lease rests on that. */
  readonly promiseMs: number
  /** Whether the leader is idle, so that its next heartbeats may be four times rarer. */
  readonly isIdle: boolean
}

const KIND = { other: 0, append: 1, matched: 2 } as const
const TAG = { null: 0, false: 1, true: 2, count: 3, bytes: 4, list: 5 } as const

export const QUORUM_CODEC = createMessageCodec(encodeQuorumMessage, decodeQuorumMessage)

export function encodeQuorumMessage({ message, promiseMs, isIdle }: QuorumMessage): Uint8Array {
  const to = beginPayload()
  to.count(promiseMs)
  to.flag(isIdle)
  if (message.type === 'append-entries') {
    to.byte(KIND.append)
    to.count(message.term)
    to.count(message.round)
    to.count(message.prevIndex)
    to.count(message.prevTerm)
    to.count(message.commit)
    to.bytes(encodeRaftEntryBatch(message.entries))
  } else if (message.type === 'append-reply' && message.outcome.type === 'matched') {
    to.byte(KIND.matched)
    to.count(message.term)
    to.count(message.round)
    to.count(message.outcome.index)
  } else {
    to.byte(KIND.other)
    writeValue(to, raftMessageToArray(message))
  }
  return to.end()
}

/** @throws {CodecError} the bytes do not come from `encodeQuorumMessage`. */
export function decodeQuorumMessage(payload: Uint8Array): QuorumMessage {
  const reader = new FieldReader(payload)
  const promiseMs = reader.count()
  const isIdle = reader.flag()
  const message = readMessage(reader)
  reader.end()
  if (message === null) throw new CodecError('not a message of Raft')
  return { message, promiseMs, isIdle }
}

function readMessage(reader: FieldReader): RaftMessage | null {
  const kind = reader.byte()
  switch (kind) {
    case KIND.append:
      return readAppend(reader)
    case KIND.matched:
      return readMatched(reader)
    case KIND.other:
      return raftMessageFromArray(readValue(reader))
    default:
      return throwUnknownKind('message', kind)
  }
}

function readAppend(reader: FieldReader): AppendEntries | null {
  const message: AppendEntries = {
    type: 'append-entries',
    term: asTerm(reader.count()),
    round: reader.count(),
    prevIndex: asLogIndex(reader.count()),
    prevTerm: asTerm(reader.count()),
    commit: asLogIndex(reader.count()),
    entries: decodeRaftEntryBatch(sharedBytes(reader)),
  }
  return hasConsecutiveEntries(message) ? message : null
}

/** Reads bytes without copying them. The payload was copied out of the socket's buffer before. */
function sharedBytes(reader: FieldReader): Uint8Array {
  const length = reader.count()
  const { at } = reader
  reader.skip(length)
  return reader.since(at)
}

const readMatched = (reader: FieldReader): AppendReply => ({
  type: 'append-reply',
  term: asTerm(reader.count()),
  round: reader.count(),
  outcome: { type: 'matched', index: asLogIndex(reader.count()) },
})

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
      return throwUnknownKind('value', tag)
  }
}
