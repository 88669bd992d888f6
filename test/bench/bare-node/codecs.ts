/**
 * The two encodings of the baseline servers: the store's own codec, and fields at fixed offsets, which is the
 * cheapest encoding in Node.js. Both use the frames of the native protocol. Each frame of requests is
 * answered by one frame of replies, in the same order.
 */
import type { ClientMessage, ServerMessage } from '../../../protocol/client-messages.ts'
import {
  decodeClientBatch,
  decodeServerBatch,
  encodeClientBatch,
  encodeServerBatch,
} from '../../../protocol/codec/client-codec.ts'
import { encodeFrame, FRAME_HEADER_BYTES, writeFrameHeader } from '../../../protocol/frame.ts'
import { asChainId, asKey, asMillis, asSeq, NO_SEQ } from '../../../protocol/ids.ts'

/** Gathers the requests or the replies of one frame. */
interface Writer {
  /** Adds a request or a reply. A reply has no key. A read and the reply to a write have no value. */
  put(key: string, value: Uint8Array | null): void
  /** @returns a frame with everything that was added since the last call. */
  take(): Uint8Array
}

interface Codec {
  requests(): Writer
  replies(): Writer
  readRequests(payload: Uint8Array, handle: (key: string, value: Uint8Array | null) => void): void
  readReplies(payload: Uint8Array, handle: () => void): void
}

const CHAIN = asChainId('c0')
const AT = asSeq(1)
const ZERO = asMillis(0)
const STRONG = { consistency: { type: 'strong' }, atLeast: NO_SEQ } as const

function requestOf(call: number, name: string, value: Uint8Array | null): ClientMessage {
  const key = asKey(name)
  if (value === null)
    return { type: 'read', call, chain: CHAIN, command: { type: 'get', keys: [key] }, options: STRONG }
  const expiry = { type: 'set', atWallMs: ZERO } as const
  const command = { type: 'put', key, value, expiry, condition: null } as const
  return { type: 'write', call, chain: CHAIN, identity: null, command }
}

function replyOf(call: number, _: string, value: Uint8Array | null): ServerMessage {
  if (value === null)
    return { type: 'write-reply', call, result: { type: 'written', version: AT, number: null } }
  const values = [{ value, version: AT, expiresAtWallMs: ZERO }]
  return { type: 'read-reply', call, result: { type: 'values', values, committed: true, at: AT } }
}

function batchWriter<Message>(
  messageOf: (call: number, key: string, value: Uint8Array | null) => Message,
  encode: (messages: readonly Message[]) => Uint8Array,
): Writer {
  const messages: Message[] = []
  return {
    put: (key, value) => void messages.push(messageOf(messages.length, key, value)),
    take: () => encodeFrame(encode(messages.splice(0))),
  }
}

const fields: Codec = {
  requests: () => batchWriter(requestOf, encodeClientBatch),
  replies: () => batchWriter(replyOf, encodeServerBatch),
  readRequests(payload, handle) {
    for (const message of decodeClientBatch(payload)) {
      if (message.type === 'read' && message.command.type === 'get')
        handle(message.command.keys[0] ?? '', null)
      if (message.type === 'write' && message.command.type === 'put')
        handle(message.command.key, message.command.value)
    }
  },
  readReplies(payload, handle) {
    for (const _ of decodeServerBatch(payload)) handle()
  },
}

/**
 * A message consists of the key's length, the value's length, the key and the value. The length -1 means no
 * value.
 */
const HEADER_BYTES = 8

class FixedWriter implements Writer {
  #bytes = Buffer.allocUnsafeSlow(64 * 1024)
  #length = FRAME_HEADER_BYTES

  put(key: string, value: Uint8Array | null): void {
    const valueBytes = value === null ? 0 : value.length
    const end = this.#length + HEADER_BYTES + key.length + valueBytes
    if (end > this.#bytes.length) this.#bytes = Buffer.concat([this.#bytes], 2 * end)
    const bytes = this.#bytes
    let at = this.#length
    putI32(bytes, at, key.length)
    putI32(bytes, at + 4, value === null ? -1 : valueBytes)
    at += HEADER_BYTES
    for (let i = 0; i < key.length; i++) bytes[at++] = key.charCodeAt(i)
    if (value !== null) bytes.set(value, at)
    this.#length = end
  }

  take(): Uint8Array {
    writeFrameHeader(this.#bytes, 0, this.#length - FRAME_HEADER_BYTES)
    const frame = Buffer.from(this.#bytes.subarray(0, this.#length))
    this.#length = FRAME_HEADER_BYTES
    return frame
  }
}

const fixed: Codec = {
  requests: () => new FixedWriter(),
  replies: () => new FixedWriter(),
  readRequests(payload, handle) {
    const bytes = Buffer.from(payload.buffer, payload.byteOffset, payload.length)
    for (let at = 0; at < bytes.length; ) {
      const keyAt = at + HEADER_BYTES
      const valueAt = keyAt + i32At(bytes, at)
      const valueBytes = i32At(bytes, at + 4)
      at = valueBytes < 0 ? valueAt : valueAt + valueBytes
      const key = bytes.toString('latin1', keyAt, valueAt)
      handle(key, valueBytes < 0 ? null : new Uint8Array(bytes.subarray(valueAt, at)))
    }
  },
  readReplies(payload, handle) {
    for (let at = 0; at < payload.length; at += HEADER_BYTES + Math.max(0, i32At(payload, at + 4))) handle()
  },
}

const i32At = (bytes: Uint8Array, at: number): number =>
  (bytes[at] as number) |
  ((bytes[at + 1] as number) << 8) |
  ((bytes[at + 2] as number) << 16) |
  ((bytes[at + 3] as number) << 24)

function putI32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value
  bytes[at + 1] = value >>> 8
  bytes[at + 2] = value >>> 16
  bytes[at + 3] = value >>> 24
}

export const CODECS = { fields, fixed } as const
export type CodecName = keyof typeof CODECS
