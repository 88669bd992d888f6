/** Encodes the messages of Hermes. */
import { beginPayload, type FieldWriter } from '../../../protocol/codec/field-writer.ts'
import { CodecError, FieldReader, throwUnknownKind } from '../../../protocol/codec/fields.ts'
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
    if (message.type !== 'encoded') throw new CodecError(`${message.type} is a message of chains`)
    const reader = new FieldReader(message.payload)
    const decoded = readMessage(reader)
    reader.end()
    return decoded
  },
}

function encode(message: OwnMessage): Uint8Array {
  const to = beginPayload()
  to.byte(KIND[message.type])
  to.count(message.epoch)
  switch (message.type) {
    case 'batch':
      to.list(message.vals, writeVal)
      to.list(message.invs, writeInv)
      to.list(message.acks, writeNumber)
      to.list(message.overtaken, writeNumber)
      to.count(message.oldestOpen)
      to.count(message.probe)
      to.count(message.echo)
      break
    case 'copy-request':
      writeCursor(to, message.after)
      break
    case 'copy-page':
      writeCursor(to, message.after)
      to.list(message.items, writeCopied)
      writeCursor(to, message.next)
      break
    default:
      unreachable(message)
  }
  return to.end()
}

function readMessage(from: FieldReader): OwnMessage {
  const kind = from.byte()
  const epoch = asEpoch(from.count())
  switch (kind) {
    case KIND.batch:
      return {
        type: 'batch',
        epoch,
        vals: from.list(readVal),
        invs: from.list(readInv),
        acks: from.list(readNumber),
        overtaken: from.list(readNumber),
        oldestOpen: from.count(),
        probe: from.count(),
        echo: from.count(),
      }
    case KIND['copy-request']:
      return { type: 'copy-request', epoch, after: readCursor(from) }
    case KIND['copy-page']:
      return {
        type: 'copy-page',
        epoch,
        after: readCursor(from),
        items: from.list(readCopied),
        next: readCursor(from),
      }
    default:
      return throwUnknownKind('message of Hermes', kind)
  }
}

const writeNumber = (to: FieldWriter, number: number): void => to.count(number)
const readNumber = (from: FieldReader): number => from.count()

function writeVal(to: FieldWriter, { key, tag }: Validation): void {
  to.key(key)
  encodeTagFields(to, tag)
}

const readVal = (from: FieldReader): Validation => ({ key: from.key(), tag: decodeTagFields(from) })

function writeInv(to: FieldWriter, { number, key, register }: Invalidation): void {
  to.count(number)
  to.key(key)
  encodeRegisterFields(to, register)
}

const readInv = (from: FieldReader): Invalidation => ({
  number: from.count(),
  key: from.key(),
  register: decodeRegisterFields(from),
})

function writeCopied(to: FieldWriter, { key, register, isValid }: StoreCopyItem): void {
  to.key(key)
  encodeRegisterFields(to, register)
  to.flag(isValid)
}

const readCopied = (from: FieldReader): StoreCopyItem => ({
  key: from.key(),
  register: decodeRegisterFields(from),
  isValid: from.flag(),
})

function writeCursor(to: FieldWriter, key: Key | null): void {
  to.flag(key !== null)
  if (key !== null) to.key(key)
}

const readCursor = (from: FieldReader): Key | null => (from.flag() ? from.key() : null)
