/** Tests payloads that lie about their size, or that would take a server too long to decode. */
import { describe, expect, test } from 'vitest'
import { decodeClientOrPeerBatch, decodeMessageBatch } from '../../../../protocol/codec/batch.ts'
import { encodeClientBatch, encodeClientPayloads } from '../../../../protocol/codec/client-codec.ts'
import { CodecError, FieldReader } from '../../../../protocol/codec/field-reader.ts'
import { beginPayload } from '../../../../protocol/codec/field-writer.ts'
import { STRONG_READ_OPTIONS } from '../../../../protocol/commands.ts'
import { asChainId, asKey } from '../../../../protocol/ids.ts'
import {
  CHAIN_CONFIG_JSON_BYTES_MAX,
  CLIENT_MESSAGES_PER_PAYLOAD_MAX,
  PAYLOAD_LIST_ITEMS_MAX,
} from '../../../../protocol/limits.ts'
import { ENDLESS_COUNT, rawPayload } from '../../../support/raw-payload.ts'

/** The codec's byte for each kind of batch, and below for each kind of message. */
const BATCH = { client: 1, server: 2, chain: 3 }
const KIND = { put: 1, getMany: 2, mapRequest: 5, mapReply: 6, config: 10 }
/** Any call number and any epoch would do. */
const CALL = 1
const EPOCH = 1
/** The two bytes that encode the options of a strong read. */
const STRONG_READ = [0, 0]
const NO_SESSION = 0
const GET_MANY_START = [BATCH.client, KIND.getMany, CALL, 'c0', ...STRONG_READ]
const PUT_START = [BATCH.client, KIND.put, CALL, 'c0', NO_SESSION]

/** Encodes a count, as the codec writes it before a list or a value. */
function varint(count: number): Uint8Array {
  const writer = beginPayload()
  writer.count(count)
  return writer.end()
}

describe('a long payload', () => {
  const MIB = 1024 * 1024
  /** Builds a payload of this header, in which each number is one byte, followed by 4 MiB of zeros. */
  const withHeader = (...header: readonly (number | string | Uint8Array)[]) => {
    const start = rawPayload(...header)
    const payload = new Uint8Array(start.length + 4 * MIB)
    payload.set(start)
    return payload
  }

  /** So many empty keys fit into the zeros, but are far more than a client may send. */
  const TOO_MANY_KEYS = varint(2 * MIB)
  const MORE_THAN_THE_PAYLOAD = varint(256 * MIB - 1)

  test.each([
    ['with a get of too many keys', withHeader(...GET_MANY_START, TOO_MANY_KEYS), /more than 65536 items/],
    [
      'with a list longer than itself',
      withHeader(...GET_MANY_START, MORE_THAN_THE_PAYLOAD),
      /a shorter list/,
    ],
    [
      'with a value longer than itself',
      withHeader(...PUT_START, 'k', MORE_THAN_THE_PAYLOAD),
      /expected \d+ bytes/,
    ],
    ['with a count that never ends', withHeader(BATCH.client, KIND.mapRequest, ENDLESS_COUNT), /a count/],
    ['with only zeros', withHeader(), /unknown batch kind 0/],
    [
      'with too many replies',
      // After the batch's first byte, the ones decode as one short reply after another.
      new Uint8Array(4 * MIB).fill(1).fill(BATCH.server, 0, 1),
      /more than 262144 messages/,
    ],
  ])('%s is refused', (_, payload, expectedError) => {
    expect(() => decodeMessageBatch(payload)).toThrow(CodecError)
    expect(() => decodeMessageBatch(payload)).toThrow(expectedError)
  })

  test('is refused if all its lists together have too many items', () => {
    const writer = beginPayload()
    // Each of the three lists has half of the allowed items, so the third exceeds the limit.
    const half = new Array<number>(PAYLOAD_LIST_ITEMS_MAX / 2).fill(1)
    for (let list = 0; list < 3; list++) writer.list(half, (item, n) => item.byte(n))
    const reader = new FieldReader(writer.end())
    const read = () => reader.list((item) => item.byte()).length
    expect([read(), read()]).toEqual([half.length, half.length])
    expect(read).toThrow(/more than 1048576 items/)
  })
})

test('a client payload with too many messages is refused', () => {
  const mapRequests = (count: number) => {
    const writer = beginPayload()
    writer.byte(BATCH.client)
    for (let call = 0; call < count; call++) {
      writer.byte(KIND.mapRequest)
      writer.count(call)
    }
    return writer.end()
  }
  const allowed = decodeMessageBatch(mapRequests(CLIENT_MESSAGES_PER_PAYLOAD_MAX))
  expect(allowed.type === 'client' && allowed.messages.length).toBe(CLIENT_MESSAGES_PER_PAYLOAD_MAX)
  expect(() => decodeMessageBatch(mapRequests(CLIENT_MESSAGES_PER_PAYLOAD_MAX + 1))).toThrow(
    /more than 16384 messages/,
  )
})

// In each case, two gets stay within the limits of one payload, and the third exceeds them.
test.each([
  ['many keys', Array(32_768).fill(asKey('k')), /more than 65536 items/],
  ['long keys', Array(1000).fill(asKey('k'.repeat(4096))), /bytes of keys/],
])('three gets with %s are refused in one payload, but pass in two', (_, keys, expectedError) => {
  const command = { type: 'get', keys } as const
  const messages = Array(3).fill({
    type: 'read',
    call: 1,
    chain: asChainId('c0'),
    command,
    options: STRONG_READ_OPTIONS,
  })
  expect(() => decodeMessageBatch(encodeClientBatch(messages))).toThrow(expectedError)
  // The encoder of a client splits the three commands into two payloads, and the decoder accepts both.
  expect(encodeClientPayloads(messages).map((payload) => decodeMessageBatch(payload).type)).toEqual([
    'client',
    'client',
  ])
})

test('a data server refuses a reply without parsing its JSON', () => {
  const invalidJson = '[[[[' // parsing it would give another error
  const reply = rawPayload(BATCH.server, KIND.mapReply, CALL, invalidJson)
  expect(() => decodeClientOrPeerBatch(reply)).toThrow(/got replies, expected requests/)
})

test('a data server refuses an oversized configuration without parsing its JSON', () => {
  const json = new TextEncoder().encode('['.repeat(CHAIN_CONFIG_JSON_BYTES_MAX + 1))
  const config = rawPayload(BATCH.chain, 'c0', KIND.config, EPOCH, varint(json.length), json)
  expect(() => decodeClientOrPeerBatch(config)).toThrow(/at most 524288 bytes/)
})
