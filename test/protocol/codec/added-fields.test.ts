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
  asStamp,
  asVersion,
} from '../../../protocol/ids.ts'
import { NO_CHAIN_ID } from '../../../protocol/peer-messages.ts'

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
 * Encodes these fields. Each value is so long that its length needs more than one byte, and nearly all of its
 * bytes are above 127.
 */
function encodeFields(...fields: AddedMessageField<string>[]): Uint8Array {
  const to = beginPayload()
  for (const field of fields) writeAddedField(to, field, valueFor(field))
  return to.end()
}

const valueFor = ({ tag }: AddedMessageField<string>) => `${tag} ${'ÿ'.repeat(100)}`

const chain = asChainId('c0')

// Every added field begins with the byte 0xff. The number 255 puts that byte into the fixed fields of each
// message, where a reader must not take it for an added field.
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
  // The reader knows the tags 3, 4 and 6. The writer sends 1, 3, 6 and 9.
  const [required, absent, optional] = [requiredField(3), requiredField(4), optionalField(6)]
  const reader = new FieldReader(encodeFields(optionalField(1), required, optional, optionalField(9)))
  expect(readAddedField(reader, required)).toBe(valueFor(required))
  expect(readAddedField(reader, absent)).toBeUndefined()
  expect(readAddedField(reader, optional)).toBe(valueFor(optional))
  skipUnknownFields(reader)
  expect(reader.done).toBe(true)
})

test('a known field with a wrong length is refused', () => {
  const reader = new FieldReader(encodeFields(optionalField(1)))
  // This field reads only the first byte of its value.
  const shorter = { ...optionalField(1), read: () => String(reader.byte()) }
  expect(() => readAddedField(reader, shorter)).toThrow(/wrong length/)
})

// The remaining tests make round trips with real added fields. The values in them are arbitrary.

test('the reply to a probe may carry a clock', () => {
  const plain = {
    type: 'probe-reply',
    sentAt: asMillis(5),
    wasQueued: false,
    incarnation: asIncarnation(1),
  } as const
  const clock = { wallMs: asMillis(1_700_000_000_000), trustedMs: asMillis(0.5) }
  const items = [{ ...plain, clock }, plain].map((message) => ({ chain: NO_CHAIN_ID, message }))
  expect(decodePeerBatch(encodePeerBatch(items))).toEqual(items)
})

test('a work-sign message may say that its sender is responsive', () => {
  const plain = { type: 'work-sign', server: asServerId('n1'), incarnation: asIncarnation(1) } as const
  const items = [{ ...plain, isResponsive: true } as const, plain].map((message) => ({
    chain: NO_CHAIN_ID,
    message,
  }))
  expect(decodePeerBatch(encodePeerBatch(items))).toEqual(items)
})

test('the reply to a read may name a replica at which its key is clean', () => {
  const plain = { type: 'values', values: [null], committed: true, at: asSeq(7) } as const
  const messages = [{ ...plain, cleanAt: asServerId('n3') }, plain].map(
    (result, call) => ({ type: 'read-reply', call, result }) as const,
  )
  expect(decodeMessageBatch(encodeServerToClientBatch(messages))).toEqual({ type: 'server', messages })
})

const key = asKey('f:k')
const position = { stamp: asStamp(1), version: asVersion(7) }

test('a request may have the added fields `mirror`, `delegate` and `seen`', () => {
  const changes = {
    type: 'changes',
    prefix: key,
    after: position,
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
    { type: 'changes', call: 4, chain, command: { ...changes, seen: [position, position] } },
  ]
  expect(decodeClientBatch(encodeClientBatch(requests))).toEqual(requests)
})

test('a reply may have the added fields `mirror`, `cacheRefusal`, `paceMs` and `stamp`', () => {
  const page = { type: 'changes', changes: [], next: position } as const
  const wallMs = asMillis(5)
  const move = { chain, upTo: null }
  const value = { type: 'values', values: [null], committed: true, at: position.version } as const
  const messages: ServerToClientMessage[] = [
    {
      type: 'changes-reply',
      call: 1,
      result: { ...page, mirror: { wallMs, delegation: { ms: 9, dirty: [key] } } },
    },
    {
      type: 'changes-reply',
      call: 2,
      result: { ...page, move, mirror: { wallMs }, cacheRefusal: 'crowd', paceMs: 1500 },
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
