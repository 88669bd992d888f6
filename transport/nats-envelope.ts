/**
 * The envelope that the nats transport puts around a payload. Unlike TCP, a broker has no connection
 * between two peers, and does not report lost messages. So each message carries three things: its sender, a
 * random id of the sender's current stream to this peer, and its number in that stream.
 * With these, the receiver detects a loss and drops late messages.
 *
 * The layout never changes, so that any two releases can exchange their protocol versions.
 */

import { FrameError } from '../protocol/frame.ts'
import type { ProtocolVersionRange } from '../protocol/versions.ts'

export interface Envelope {
  readonly from: string
  /**
   * The protocol versions that the sender supports. Every message carries them, because nats has no handshake
   * in which they could be sent once.
   */
  readonly versions: ProtocolVersionRange
  /**
   * The random id of the sender's stream to this peer. After a loss, the sender starts a new stream.
   */
  readonly streamId: number
  /** The number of the message in the sender's current stream, from 0. */
  readonly messageNumber: number
  /** The index of this fragment, from 0. `count` is the number of fragments of the message. */
  readonly index: number
  readonly count: number
  /** Whether the sender is shutting down. Its peers then need not wait for a timeout. */
  readonly bye: boolean
  readonly fragment: Uint8Array
}

/** The fields that all fragments of a message have in common. */
type MessageHeader = Pick<Envelope, 'from' | 'versions' | 'streamId' | 'messageNumber'>

/** The offsets of the fixed fields, which are big-endian. The sender's name and the fragment follow them. */
const OFFSETS = {
  newestVersion: 0,
  bye: 1,
  fromLength: 2,
  streamId: 3,
  messageNumber: 11,
  index: 19,
  count: 23,
  oldestVersion: 27,
} as const
const FIXED_BYTES = 28
/**
 * A message with more fragments is invalid. Only a broker with a message limit below 1 KiB would need more.
 */
const FRAGMENTS_MAX = 65_536
const NO_BYTES = new Uint8Array(0)

/** Splits a payload into envelopes of at most `envelopeBytesMax` bytes each, header included. */
export function splitIntoEnvelopes(
  header: MessageHeader,
  payload: Uint8Array,
  envelopeBytesMax: number,
): Uint8Array[] {
  const room = Math.max(1, envelopeBytesMax - FIXED_BYTES - header.from.length)
  const count = Math.max(1, Math.ceil(payload.length / room))
  const envelopes: Uint8Array[] = []
  for (let index = 0; index < count; index++) {
    const fragment = payload.subarray(index * room, (index + 1) * room)
    envelopes.push(encodeEnvelope({ index, count, bye: false, fragment, ...header }))
  }
  return envelopes
}

export const encodeByeEnvelope = (header: MessageHeader) =>
  encodeEnvelope({ ...header, index: 0, count: 1, bye: true, fragment: NO_BYTES })

function encodeEnvelope(envelope: Envelope): Uint8Array {
  const { from, fragment } = envelope
  const start = FIXED_BYTES + from.length
  const bytes = new Uint8Array(start + fragment.length)
  const view = new DataView(bytes.buffer)
  bytes[OFFSETS.newestVersion] = envelope.versions.newest
  bytes[OFFSETS.bye] = envelope.bye ? 1 : 0
  bytes[OFFSETS.fromLength] = from.length
  view.setFloat64(OFFSETS.streamId, envelope.streamId)
  view.setFloat64(OFFSETS.messageNumber, envelope.messageNumber)
  view.setUint32(OFFSETS.index, envelope.index)
  view.setUint32(OFFSETS.count, envelope.count)
  bytes[OFFSETS.oldestVersion] = envelope.versions.oldest
  for (let at = 0; at < from.length; at++) bytes[FIXED_BYTES + at] = from.charCodeAt(at)
  bytes.set(fragment, start)
  return bytes
}

/** @throws {FrameError} the bytes are not an envelope. */
export function decodeEnvelope(bytes: Uint8Array): Envelope {
  const start = FIXED_BYTES + (bytes[OFFSETS.fromLength] ?? 0)
  const versions = { oldest: bytes[OFFSETS.oldestVersion] ?? 0, newest: bytes[OFFSETS.newestVersion] ?? 0 }
  if (bytes.length < start || versions.oldest > versions.newest)
    throw new FrameError('not a Catenary message')
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const streamId = view.getFloat64(OFFSETS.streamId)
  const messageNumber = view.getFloat64(OFFSETS.messageNumber)
  const index = view.getUint32(OFFSETS.index)
  const count = view.getUint32(OFFSETS.count)
  if (!Number.isSafeInteger(streamId)) throw new FrameError('bad stream id')
  if (!Number.isSafeInteger(messageNumber) || messageNumber < 0) throw new FrameError('bad message number')
  if (index >= count || count > FRAGMENTS_MAX) throw new FrameError(`bad fragment ${index} of ${count}`)
  const from = String.fromCharCode(...bytes.subarray(FIXED_BYTES, start))
  return {
    from,
    versions,
    streamId,
    messageNumber,
    index,
    count,
    bye: bytes[OFFSETS.bye] === 1,
    fragment: bytes.subarray(start),
  }
}
