/**
 * A newer release may append tagged fields to a message. An older reader skips the optional ones, and refuses
 * the required ones.
 */
import { describe, expect, test } from 'vitest'
import type { ClientToServerMessage, ServerToClientMessage } from '../../../protocol/client-messages.ts'
import {
  type AddedMessageField,
  readAddedField,
  skipUnknownFields,
  writeAddedField,
} from '../../../protocol/codec/added-fields.ts'
import { decodeMessageBatch } from '../../../protocol/codec/batch.ts'
import {
  decodeClientBatch,
  encodeClientBatch,
  encodeServerToClientBatch,
} from '../../../protocol/codec/client-codec.ts'
import { CodecError, FieldReader } from '../../../protocol/codec/field-reader.ts'
import { beginPayload } from '../../../protocol/codec/field-writer.ts'
import { decodePeerBatch, encodePeerBatch } from '../../../protocol/codec/peer-codec.ts'
import { STRONG_READ_OPTIONS } from '../../../protocol/commands.ts'
import {
  asChainId,
  asEpoch,
  asIncarnation,
  asKey,
  asMillis,
  asSeq,
  asServerId,
} from '../../../protocol/ids.ts'

const optionalField = (tag: number): AddedMessageField<string> => ({
  tag,
  isRequired: false,
  write: (to, value) => to.text(value),
  read: (reader) => reader.text(),
})
const requiredField = (tag: number): AddedMessageField<string> => ({
  ...optionalField(tag),
  isRequired: true,
})

/**
 * Encodes these fields. Each value is so long that its length needs more than one byte, and it consists of
 * bytes above 127.
 */
function encodeFields(...fields: AddedMessageField<string>[]): Uint8Array {
  const to = beginPayload()
  for (const field of fields) writeAddedField(to, field, valueFor(field))
  return to.end()
}

const valueFor = ({ tag }: AddedMessageField<string>) => `${tag} ${'ÿ'.repeat(100)}`

const chain = asChainId('c0')

describe.each([
  ['a client', encodeClientBatch([{ type: 'map-request', call: 255 }])],
  ['a server', encodeServerToClientBatch([{ type: 'status-reply', call: 255, json: '{}' }])],
  ['a chain', encodePeerBatch([{ chain, message: { type: 'config-request', epoch: asEpoch(255) } }])],
])('messages of %s from a newer release', (_, payload) => {
  /** Decodes a batch with two copies of the message, each followed by `added`. Byte 0 is the batch's kind. */
  const decodeWith = (added: Uint8Array) =>
    decodeMessageBatch(Buffer.concat([payload, added, payload.subarray(1), added]))

  test('optional fields are skipped', () => {
    expect(decodeWith(encodeFields(optionalField(0), optionalField(5), optionalField(127)))).toEqual(
      decodeWith(encodeFields()),
    )
  })

  test('a required field is refused', () => {
    expect(() => decodeWith(encodeFields(optionalField(0), requiredField(5)))).toThrow(
      /required field 5 is unknown/,
    )
  })

  test('fields that are cut short, repeated or out of order are refused', () => {
    const whole = encodeFields(optionalField(1))
    for (let bytes = 1; bytes < whole.length; bytes++)
      expect(() => decodeMessageBatch(Buffer.concat([payload, whole.subarray(0, bytes)]))).toThrow(CodecError)
    expect(() => decodeWith(encodeFields(optionalField(1), optionalField(1)))).toThrow(CodecError)
    expect(() => decodeWith(encodeFields(optionalField(2), optionalField(1)))).toThrow(CodecError)
  })
})

test('a reader finds its known fields among unknown ones, and reads an absent field as undefined', () => {
  const reader = new FieldReader(
    encodeFields(optionalField(1), requiredField(3), optionalField(6), optionalField(9)),
  )
  const known = [requiredField(3), requiredField(4), optionalField(6)]
  expect(known.map((field) => readAddedField(reader, field))).toEqual([
    valueFor(optionalField(3)),
    undefined,
    valueFor(optionalField(6)),
  ])
  skipUnknownFields(reader)
  expect(reader.done).toBe(true)
})

test('a known field with a wrong length is refused', () => {
  const reader = new FieldReader(encodeFields(optionalField(1)))
  const shorter = { ...optionalField(1), read: () => String(reader.byte()) }
  expect(() => readAddedField(reader, shorter)).toThrow(/wrong length/)
})

test('the reply to a probe may carry a clock', () => {
  const plain = {
    type: 'probe-reply',
    sentAt: asMillis(5),
    wasQueued: false,
    incarnation: asIncarnation(1),
  } as const
  const clock = { wallMs: asMillis(1_700_000_000_000), trustedMs: asMillis(0.5) }
  const items = [{ ...plain, clock }, plain].map((message) => ({ chain: asChainId(''), message }))
  expect(decodePeerBatch(encodePeerBatch(items))).toEqual(items)
})

test('a work-sign message may say that its sender is responsive', () => {
  const plain = { type: 'work-sign', server: asServerId('n1'), incarnation: asIncarnation(1) } as const
  const items = [{ ...plain, isResponsive: true } as const, plain].map((message) => ({
    chain: asChainId(''),
    message,
  }))
  expect(decodePeerBatch(encodePeerBatch(items))).toEqual(items)
})

test('the reply to a read may name a replica at which its key is clean', () => {
  const clean = { type: 'values', values: [null], committed: true, at: asSeq(7) } as const
  const messages = [{ ...clean, cleanAt: asServerId('n3') }, clean].map(
    (result, call) => ({ type: 'read-reply', call, result }) as const,
  )
  expect(decodeMessageBatch(encodeServerToClientBatch(messages))).toEqual({ type: 'server', messages })
})

const key = asKey('f:k')
const next = { epoch: asEpoch(1), seq: asSeq(7) }

test('the added fields of caches and mirrors survive a round trip in requests', () => {
  const changes = {
    type: 'changes',
    prefix: key,
    after: next,
    limit: 1,
    waitMs: asMillis(0),
    lastMove: 0,
  } as const
  const program = { type: 'call', keys: [key], payload: Uint8Array.of(1) } as const
  const requests: ClientToServerMessage[] = [
    {
      type: 'changes',
      call: 1,
      chain,
      command: { ...changes, mirror: { id: 2 ** 48, round: 3, returnsBelow: 2 } },
    },
    { type: 'read', call: 2, chain, command: program, options: STRONG_READ_OPTIONS, delegate: true },
    { type: 'changes', call: 3, chain, command: changes },
    { type: 'changes', call: 4, chain, command: { ...changes, seen: [next, next] } },
  ]
  expect(decodeClientBatch(encodeClientBatch(requests))).toEqual(requests)
})

test('the added fields of caches and mirrors survive a round trip in replies', () => {
  const page = { type: 'changes', changes: [], next } as const
  const wallMs = asMillis(5)
  const move = { chain, upTo: null }
  const value = { type: 'values', values: [null], committed: true, at: next.seq } as const
  const messages: ServerToClientMessage[] = [
    {
      type: 'changes-reply',
      call: 1,
      result: { ...page, mirror: { wallMs, delegation: { ms: 9, dirty: [key] } } },
    },
    {
      type: 'changes-reply',
      call: 2,
      result: { ...page, move, mirror: { wallMs }, cacheRefusal: 'late-user' },
    },
    { type: 'read-reply', call: 3, result: { ...value, cacheRefusal: 'no-grant' } },
    {
      type: 'read-reply',
      call: 4,
      result: { ...value, type: 'page', keys: [], values: [], more: false, stamp: asEpoch(2 ** 52) },
    },
  ]
  expect(decodeMessageBatch(encodeServerToClientBatch(messages))).toEqual({ type: 'server', messages })
})
