import { expect, test } from 'vitest'
import type { ClientToServerMessage, ServerToClientMessage } from '../../../protocol/client-messages.ts'
import {
  decodeClientBatch,
  decodeServerToClientBatch,
  encodeClientPayloads,
  encodeServerToClientPayloads,
} from '../../../protocol/codec/client-codec.ts'
import { decodePeerBatch, encodePeerPayloads } from '../../../protocol/codec/peer-codec.ts'
import { asChainId, asEpoch, asKey, asMillis, asSeq } from '../../../protocol/ids.ts'
import {
  CLIENT_MESSAGES_PER_PAYLOAD_MAX,
  PEER_MESSAGES_PER_PAYLOAD_MAX,
  VALUE_BYTES_MAX,
} from '../../../protocol/limits.ts'
import { serverToClientMessageBytes } from '../../../protocol/message-bytes.ts'
import { TRANSPORT_LIMITS } from '../../../protocol/transport.ts'

const chain = asChainId('c0')
const keys = Array.from({ length: 1024 }, (_, i) => asKey(`k${i}`))
/** This many transactions together have more keys than the 1024 × 1024 that any payload may list. */
const TRANSACTION_COUNT = 1030

/** Builds transactions that read many keys. */
const transactions = (count: number): ClientToServerMessage[] =>
  Array.from({ length: count }, (_, call) => {
    const command = { type: 'transaction', compares: [], reads: keys, writes: [] } as const
    return { type: 'write', call, chain, identity: null, command }
  })

test('many large transactions are split into valid payloads, in order', () => {
  const payloads = encodeClientPayloads(transactions(TRANSACTION_COUNT))
  expect(payloads.length).toBeGreaterThan(1)
  const calls = payloads.flatMap((payload) => decodeClientBatch(payload).map(({ call }) => call))
  expect(calls).toEqual(Array.from({ length: TRANSACTION_COUNT }, (_, call) => call))
})

test('the replies to many large transactions are split into payloads, too', () => {
  const result = { type: 'read-back', applied: true, version: asSeq(1), reads: keys.map(() => null) } as const
  const replies = Array.from(
    { length: TRANSACTION_COUNT },
    (_, call): ServerToClientMessage => ({ type: 'write-reply', call, result }),
  )
  const payloads = encodeServerToClientPayloads(replies)
  expect(payloads.length).toBeGreaterThan(1)
  expect(payloads.flatMap((payload) => decodeServerToClientBatch(payload))).toEqual(replies)
})

test('large replies get one buffer of the estimated size, and a wrong estimate changes no byte', () => {
  const values = [{ value: new Uint8Array(16_000).fill(7), version: asSeq(1), expiresAtWallMs: asMillis(0) }]
  const result = { type: 'values', values, committed: true, at: asSeq(1) } as const
  const reply = { type: 'read-reply', call: 1, result } as const
  const replies = Array.from({ length: 64 }, () => reply)
  const estimatedBytes = replies.length * serverToClientMessageBytes(reply)
  const payloads = encodeServerToClientPayloads(replies, estimatedBytes)
  expect(payloads.map(({ buffer }) => buffer.byteLength)).toEqual([estimatedBytes])
  for (const wrongBytes of [0, 70_000, 2 * estimatedBytes])
    expect(
      Buffer.concat(encodeServerToClientPayloads(replies, wrongBytes)).equals(Buffer.concat(payloads)),
    ).toBe(true)
})

test('a new payload begins when one has reached its limit of messages', () => {
  const requests = Array.from(
    { length: 2 * CLIENT_MESSAGES_PER_PAYLOAD_MAX + 1 },
    (_, call) => ({ type: 'map-request', call }) as const,
  )
  expect(encodeClientPayloads(requests).map((payload) => decodeClientBatch(payload).length)).toEqual([
    CLIENT_MESSAGES_PER_PAYLOAD_MAX,
    CLIENT_MESSAGES_PER_PAYLOAD_MAX,
    1,
  ])
  const message = { type: 'version-query', epoch: asEpoch(1), query: 1 } as const
  const items = Array.from({ length: PEER_MESSAGES_PER_PAYLOAD_MAX + 1 }, () => ({ chain, message }))
  expect(encodePeerPayloads(items).map((payload) => decodePeerBatch(payload).length)).toEqual([
    PEER_MESSAGES_PER_PAYLOAD_MAX,
    1,
  ])
})

test('replies with the largest values are split so that each payload fits into a frame', () => {
  const value = { value: new Uint8Array(VALUE_BYTES_MAX), version: asSeq(1), expiresAtWallMs: asMillis(0) }
  const result = { type: 'values', values: [value], committed: true, at: asSeq(1) } as const
  const replies = Array.from(
    { length: 12 },
    (_, call): ServerToClientMessage => ({ type: 'read-reply', call, result }),
  )
  const payloads = encodeServerToClientPayloads(replies)
  expect(replies.length * VALUE_BYTES_MAX).toBeGreaterThan(TRANSPORT_LIMITS.frameBytesMax)
  expect(Math.max(...payloads.map(({ length }) => length))).toBeLessThan(TRANSPORT_LIMITS.frameBytesMax)
  expect(payloads.flatMap((payload) => decodeServerToClientBatch(payload)).map(({ call }) => call)).toEqual(
    replies.map(({ call }) => call),
  )
})
