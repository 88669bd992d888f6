/** Encodes ABD's messages. */

import { FieldReader, throwUnknownKind } from '../../../protocol/codec/field-reader.ts'
import { beginPayload, type FieldWriter } from '../../../protocol/codec/field-writer.ts'
import { decodeRegisterFields, encodeRegisterFields } from '../leaderless/register.ts'
import type { KeyedRegister } from '../leaderless/register-store.ts'
import { decodeTagFields, encodeTagFields } from '../leaderless/tag.ts'
import type { AbdMessage, RegisterQuery } from './core/messages.ts'

const KIND = { query: 0, store: 1, answer: 2, ack: 3 } as const

export function encodeAbdMessage(message: AbdMessage): Uint8Array {
  const writer = beginPayload()
  const { incarnation, round, serial, sentAtMs } = message.header
  writer.byte(KIND[message.type])
  writer.count(incarnation)
  writer.count(round)
  writer.count(serial)
  writer.millis(sentAtMs)
  if (message.type === 'query') writer.list(message.items, writeRegisterQuery)
  else if (message.type === 'store') writer.list(message.items, writeKeyedRegister)
  else writer.flag(message.isInOrder)
  if (message.type === 'answer') writer.list(message.registers, encodeRegisterFields)
  return writer.end()
}

/** @throws {CodecError} the bytes do not come from `encodeAbdMessage`. */
export function decodeAbdMessage(payload: Uint8Array): AbdMessage {
  const reader = new FieldReader(payload)
  const message = readMessage(reader)
  reader.end()
  return message
}

function readMessage(reader: FieldReader): AbdMessage {
  const kind = reader.byte()
  const header = {
    incarnation: reader.count(),
    round: reader.count(),
    serial: reader.count(),
    sentAtMs: reader.millis(),
  }
  switch (kind) {
    case KIND.query:
      return { type: 'query', header, items: reader.list(readRegisterQuery) }
    case KIND.store:
      return { type: 'store', header, items: reader.list(readKeyedRegister) }
    case KIND.answer:
      return {
        type: 'answer',
        header,
        isInOrder: reader.flag(),
        registers: reader.list(decodeRegisterFields),
      }
    case KIND.ack:
      return { type: 'ack', header, isInOrder: reader.flag() }
    default:
      return throwUnknownKind('message', kind)
  }
}

function writeRegisterQuery(writer: FieldWriter, { key, knownTag }: RegisterQuery): void {
  writer.key(key)
  writer.flag(knownTag !== null)
  if (knownTag !== null) encodeTagFields(writer, knownTag)
}

const readRegisterQuery = (reader: FieldReader): RegisterQuery => ({
  key: reader.key(),
  knownTag: reader.flag() ? decodeTagFields(reader) : null,
})

function writeKeyedRegister(writer: FieldWriter, { key, register }: KeyedRegister): void {
  writer.key(key)
  encodeRegisterFields(writer, register)
}

const readKeyedRegister = (reader: FieldReader): KeyedRegister => ({
  key: reader.key(),
  register: decodeRegisterFields(reader),
})
