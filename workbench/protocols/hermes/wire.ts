/** Encodes the messages of Hermes. */

import { CodecError, FieldReader, throwUnknownKind } from '../../../protocol/codec/field-reader.ts'
import { beginPayload, type FieldWriter } from '../../../protocol/codec/field-writer.ts'
import { asEpoch, type Key } from '../../../protocol/ids.ts'
import { unreachable } from '../../../protocol/invariants.ts'
import type { MessageCodec } from '../../../server/data/hosting/base-host.ts'
import { decodeRegisterFields, encodeRegisterFields } from '../leaderless/register.ts'
import { decodeTagFields, encodeTagFields } from '../leaderless/tag.ts'
import type {
  ConfigMessage,
  HermesMessage,
  Invalidation,
  StoreCopyItem,
  Validation,
} from './core/messages.ts'

type OwnMessage = Exclude<HermesMessage, ConfigMessage>

const KIND = { batch: 1, 'copy-request': 2, 'copy-page': 3 } as const

export const HERMES_CODEC: MessageCodec<HermesMessage> = {
  pack: (message) => (message.type === 'config' ? message : { type: 'encoded', payload: encode(message) }),
  unpack: (message) => {
    if (message.type === 'config') return message
    if (message.type !== 'encoded') throw new CodecError(`${message.type} belongs to chain replication`)
    const reader = new FieldReader(message.payload)
    const decoded = readMessage(reader)
    reader.end()
    return decoded
  },
}

function encode(message: OwnMessage): Uint8Array {
  const writer = beginPayload()
  writer.byte(KIND[message.type])
  writer.count(message.epoch)
  switch (message.type) {
    case 'batch':
      writer.list(message.vals, writeVal)
      writer.list(message.invs, writeInv)
      writer.list(message.acks, writeNumber)
      writer.list(message.overtaken, writeNumber)
      writer.count(message.oldestOpen)
      writer.count(message.probe)
      writer.count(message.echo)
      break
    case 'copy-request':
      writeCursor(writer, message.after)
      break
    case 'copy-page':
      writeCursor(writer, message.after)
      writer.list(message.items, writeCopyItem)
      writeCursor(writer, message.next)
      break
    default:
      unreachable(message)
  }
  return writer.end()
}

function readMessage(reader: FieldReader): OwnMessage {
  const kind = reader.byte()
  const epoch = asEpoch(reader.count())
  switch (kind) {
    case KIND.batch:
      return {
        type: 'batch',
        epoch,
        vals: reader.list(readVal),
        invs: reader.list(readInv),
        acks: reader.list(readNumber),
        overtaken: reader.list(readNumber),
        oldestOpen: reader.count(),
        probe: reader.count(),
        echo: reader.count(),
      }
    case KIND['copy-request']:
      return { type: 'copy-request', epoch, after: readCursor(reader) }
    case KIND['copy-page']:
      return {
        type: 'copy-page',
        epoch,
        after: readCursor(reader),
        items: reader.list(readCopyItem),
        next: readCursor(reader),
      }
    default:
      return throwUnknownKind('message of Hermes', kind)
  }
}

const writeNumber = (writer: FieldWriter, number: number): void => writer.count(number)
const readNumber = (reader: FieldReader): number => reader.count()

function writeVal(writer: FieldWriter, { key, tag }: Validation): void {
  writer.key(key)
  encodeTagFields(writer, tag)
}

const readVal = (reader: FieldReader): Validation => ({ key: reader.key(), tag: decodeTagFields(reader) })

function writeInv(writer: FieldWriter, { number, key, register }: Invalidation): void {
  writer.count(number)
  writer.key(key)
  encodeRegisterFields(writer, register)
}

const readInv = (reader: FieldReader): Invalidation => ({
  number: reader.count(),
  key: reader.key(),
  register: decodeRegisterFields(reader),
})

function writeCopyItem(writer: FieldWriter, { key, register, isValid }: StoreCopyItem): void {
  writer.key(key)
  encodeRegisterFields(writer, register)
  writer.flag(isValid)
}

const readCopyItem = (reader: FieldReader): StoreCopyItem => ({
  key: reader.key(),
  register: decodeRegisterFields(reader),
  isValid: reader.flag(),
})

function writeCursor(writer: FieldWriter, key: Key | null): void {
  writer.flag(key !== null)
  if (key !== null) writer.key(key)
}

const readCursor = (reader: FieldReader): Key | null => (reader.flag() ? reader.key() : null)
