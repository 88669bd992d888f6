/** Payloads that lie about their size, or would take a server too long. */
import { describe, expect, test } from 'vitest'
import { decodeClientOrPeerBatch, decodeMessageBatch } from '../../../../protocol/codec/batch.ts'
import { encodeClientBatch, encodeClientPayloads } from '../../../../protocol/codec/client-codec.ts'
import { beginPayload } from '../../../../protocol/codec/field-writer.ts'
import { CodecError, FieldReader } from '../../../../protocol/codec/fields.ts'
import { STRONG_READ_OPTIONS } from '../../../../protocol/commands.ts'
import { asChainId, asKey } from '../../../../protocol/ids.ts'
import {
  CHAIN_CONFIG_JSON_BYTES_MAX,
  CLIENT_MESSAGES_PER_PAYLOAD_MAX,
  PAYLOAD_LIST_ITEMS_MAX,
} from '../../../../protocol/limits.ts'
import { ENDLESS_COUNT, rawPayload } from '../../../support/raw-payload.ts'

describe('a long payload', () => {
  const MIB = 1024 * 1024
  // Builds a header and 4 MiB of zeros. In the header, a number is one byte. It has the batch kind (1 for
  // requests, 2 for replies), the message kind and the first fields, and ends with an excessive varint.
  const withHeader = (...header: readonly (number | string | Uint8Array)[]) => {
    const start = rawPayload(...header)
    const payload = new Uint8Array(start.length + 4 * MIB)
    payload.set(start)
    return payload
  }

  test.each([
    [
      'of a get of very many keys',
      withHeader(1, 2, 1, 'c0', 0, 0, 0x80, 0x80, 0x80, 1),
      /more than 65536 items/,
    ],
    [
      'of a list longer than itself',
      withHeader(1, 2, 1, 'c0', 0, 0, 0xff, 0xff, 0xff, 0x7f),
      /a shorter list/,
    ],
    ['of a value longer than itself', withHeader(1, 1, 1, 'c0', 0, 'k', 0xff, 0xff, 0xff, 0x7f), /bytes/],
    ['of a count that never ends', withHeader(1, 5, ENDLESS_COUNT), /a count/],
    ['of nothing', withHeader(), /unknown batch kind 0/],
    ['of replies without end', new Uint8Array(4 * MIB).fill(1).fill(2, 0, 1), /more than 262144 messages/],
  ])('%s is refused', (_, payload, expectedError) => {
    expect(() => decodeMessageBatch(payload)).toThrow(CodecError)
    expect(() => decodeMessageBatch(payload)).toThrow(expectedError)
  })

  test('is refused if all its lists together have too many items', () => {
    const to = beginPayload()
    const half = new Array<number>(PAYLOAD_LIST_ITEMS_MAX / 2).fill(1)
    for (let list = 0; list < 3; list++) to.list(half, (item, n) => item.byte(n))
    const reader = new FieldReader(to.end())
    const read = () => reader.list((item) => item.byte()).length
    expect([read(), read()]).toEqual([half.length, half.length])
    expect(read).toThrow(/more than 1048576 items/)
  })
})

test('a client payload with too many messages is refused', () => {
  const mapRequests = (count: number) => {
    const to = beginPayload()
    to.byte(1) // the batch kind of clients
    for (let call = 0; call < count; call++) {
      to.byte(5) // the message kind of a map request
      to.count(call)
    }
    return to.end()
  }
  const allowed = decodeMessageBatch(mapRequests(CLIENT_MESSAGES_PER_PAYLOAD_MAX))
  expect(allowed.type === 'client' && allowed.messages.length).toBe(CLIENT_MESSAGES_PER_PAYLOAD_MAX)
  expect(() => decodeMessageBatch(mapRequests(CLIENT_MESSAGES_PER_PAYLOAD_MAX + 1))).toThrow(
    /more than 16384 messages/,
  )
})

test.each([
  ['many keys', Array(32_768).fill(asKey('k')), /more than 65536 items/],
  ['long keys', Array(1000).fill(asKey('k'.repeat(4096))), /bytes of keys/],
])('the largest commands with %s pass, but not many in one payload', (_, keys, expectedError) => {
  const command = { type: 'get', keys } as const
  const messages = Array(3).fill({
    type: 'read',
    call: 1,
    chain: asChainId('c0'),
    command,
    options: STRONG_READ_OPTIONS,
  })
  expect(() => decodeMessageBatch(encodeClientBatch(messages))).toThrow(expectedError)
  expect(encodeClientPayloads(messages).map((payload) => decodeMessageBatch(payload).type)).toEqual([
    'client',
    'client',
  ])
})

test('a data server does not look at replies, nor at a long text that claims to be a configuration', () => {
  // The first payload is a reply with a cluster map, and the second a chain message with a configuration. The
  // JSON of both has only opening brackets (0x5b).
  const reply = rawPayload(2, 6, 1, '[[[[')
  expect(() => decodeClientOrPeerBatch(reply)).toThrow(/got replies, expected requests/)
  const length = Uint8Array.of(0x81, 0x80, 0x20) // CHAIN_CONFIG_JSON_BYTES_MAX + 1
  const config = rawPayload(
    3,
    'c0',
    10,
    1,
    length,
    new Uint8Array(CHAIN_CONFIG_JSON_BYTES_MAX + 1).fill(0x5b),
  )
  expect(() => decodeClientOrPeerBatch(config)).toThrow(/at most 524288 bytes/)
})
