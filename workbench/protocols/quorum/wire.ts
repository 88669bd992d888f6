/**
 * Encodes Raft's messages. Appends, their successful replies and the messages about read leases have fixed
 * fields. Any other message is converted to an array, in which each value is encoded with a tag byte.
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
import { CodecError, FieldReader, throwUnknownKind } from '../../../protocol/codec/field-reader.ts'
import { beginPayload, type FieldWriter } from '../../../protocol/codec/field-writer.ts'
import { createMessageCodec } from '../../../server/data/hosting/base-host.ts'
import { decodeRaftEntryBatch, encodeRaftEntryBatch } from './entry-batch.ts'
import type { ReadLeaseGrant, ReadLeaseRequest } from './read-lease.ts'

/** A message of Raft or about a read lease. Only a leader's appends and snapshots set the other fields. */
export interface QuorumMessage {
  readonly message: RaftMessage | ReadLeaseRequest | ReadLeaseGrant
  /** The follower must not vote for this many milliseconds, because the leader's lease rests on that. */
  readonly promiseMs: number
  /** Whether the leader is idle, so that its next heartbeats may be four times rarer. */
  readonly isIdle: boolean
}

/** The byte that says how a message is encoded. `matched` is a successful reply to an append. */
const KIND = { other: 0, append: 1, matched: 2, leaseRequest: 3, leaseGrant: 4 } as const
/** The byte before each value in a message of the kind `other`. */
const TAG = { null: 0, false: 1, true: 2, count: 3, bytes: 4, list: 5 } as const

export const QUORUM_CODEC = createMessageCodec(encodeQuorumMessage, decodeQuorumMessage)

export function encodeQuorumMessage({ message, promiseMs, isIdle }: QuorumMessage): Uint8Array {
  const writer = beginPayload()
  writer.count(promiseMs)
  writer.flag(isIdle)
  if (message.type === 'append-entries') {
    writer.byte(KIND.append)
    writer.count(message.term)
    writer.count(message.round)
    writer.count(message.prevIndex)
    writer.count(message.prevTerm)
    writer.count(message.commit)
    writer.bytes(encodeRaftEntryBatch(message.entries))
  } else if (message.type === 'append-reply' && message.outcome.type === 'matched') {
    writer.byte(KIND.matched)
    writer.count(message.term)
    writer.count(message.round)
    writer.count(message.outcome.index)
  } else if (message.type === 'read-lease-request') {
    writer.byte(KIND.leaseRequest)
    writer.count(message.incarnation)
    writer.millis(message.askedAtMs)
    writer.count(message.wantedMs)
  } else if (message.type === 'read-lease-grant') {
    writer.byte(KIND.leaseGrant)
    writer.count(message.incarnation)
    writer.millis(message.askedAtMs)
    writer.count(message.leaseMs)
    writer.count(message.lastIndex)
    writer.count(message.lastTerm)
  } else {
    writer.byte(KIND.other)
    writeValue(writer, raftMessageToArray(message))
  }
  return writer.end()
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

/** Returns null if the fields do not form a valid message. */
function readMessage(reader: FieldReader): QuorumMessage['message'] | null {
  const kind = reader.byte()
  switch (kind) {
    case KIND.append:
      return readAppend(reader)
    case KIND.matched:
      return readMatched(reader)
    case KIND.leaseRequest:
      return readLeaseRequest(reader)
    case KIND.leaseGrant:
      return readLeaseGrant(reader)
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
    entries: decodeRaftEntryBatch(readBytesWithoutCopy(reader)),
  }
  return hasConsecutiveEntries(message) ? message : null
}

/** Reads bytes without copying them. The payload was copied out of the socket's buffer before. */
function readBytesWithoutCopy(reader: FieldReader): Uint8Array {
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

const readLeaseRequest = (reader: FieldReader): ReadLeaseRequest => ({
  type: 'read-lease-request',
  incarnation: reader.count(),
  askedAtMs: reader.millis(),
  wantedMs: reader.count(),
})

const readLeaseGrant = (reader: FieldReader): ReadLeaseGrant => ({
  type: 'read-lease-grant',
  incarnation: reader.count(),
  askedAtMs: reader.millis(),
  leaseMs: reader.count(),
  lastIndex: asLogIndex(reader.count()),
  lastTerm: asTerm(reader.count()),
})

function writeValue(writer: FieldWriter, value: unknown): void {
  if (typeof value === 'number') {
    writer.byte(TAG.count)
    writer.count(value)
  } else if (value instanceof Uint8Array) {
    writer.byte(TAG.bytes)
    writer.bytes(value)
  } else if (Array.isArray(value)) {
    writer.byte(TAG.list)
    writer.list(value, writeValue)
  } else if (value === null) writer.byte(TAG.null)
  else if (typeof value === 'boolean') writer.byte(value ? TAG.true : TAG.false)
  else throw new RangeError(`cannot encode a value of type ${typeof value}`)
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
