/**
 * Estimates the sizes of messages. Senders use these estimates to limit the bytes in flight, and to cut large
 * batches into parts. Even an empty item of a list counts as some bytes, because receivers also limit the
 * number of items.
 */

import type { ClientToServerMessage, ServerToClientMessage } from './client-messages.ts'
import { clusterMapToJson } from './codec/cluster-map.ts'
import type {
  ChangefeedCommand,
  ChangefeedPage,
  ReadCommand,
  ReadResult,
  VersionedValue,
  WriteCommand,
  WriteCondition,
  WriteResult,
} from './commands.ts'
import { bytesOfWriteResult, type EntryOriginRequest } from './entry.ts'
import type { Key } from './ids.ts'
import type { PeerMessage } from './peer-messages.ts'

/** Size of a message without its lists. */
const MESSAGE_BYTES = 64
/** Size of one item of a list without its key and value. */
const ITEM_BYTES = 32
/** Size of a message that carries the cluster map, without the map. */
const MAP_MESSAGE_BYTES = 1024

/** Returns the size of a key with its value in a page of a snapshot or a scan. */
const itemBytes = ({ key, value }: { readonly key: Key; readonly value: Uint8Array | null }): number =>
  ITEM_BYTES + key.length + (value?.length ?? 0)

/**
 * Returns the approximate size of a write's result, which the chain stores so that it can answer a retry of
 * the write.
 */
export const entryOriginBytes = ({ result }: EntryOriginRequest): number =>
  ITEM_BYTES + bytesOfWriteResult(result)

export function peerMessageBytes(message: PeerMessage): number {
  let bytes = MESSAGE_BYTES
  if (message.type === 'append') bytes += message.entries.size
  if (message.type === 'encoded' || message.type === 'pubsub') bytes += message.payload.length
  if (message.type === 'expiry-query') for (const key of message.keys) bytes += ITEM_BYTES + key.length
  if (message.type === 'row-reply' && message.copy !== null && 'key' in message.copy)
    bytes += itemBytes(message.copy)
  if (message.type === 'slots-page') for (const item of message.items) bytes += itemBytes(item)
  if (message.type === 'snapshot-range') bytes += message.fingerprints.length
  if (message.type === 'snapshot-page') {
    bytes += message.rows.bytes.length
    for (const { origins } of message.sessions) {
      bytes += ITEM_BYTES
      for (const { origin } of origins) bytes += entryOriginBytes(origin)
    }
  }
  return bytes
}

export function serverToClientMessageBytes(message: ServerToClientMessage): number {
  if (message.type === 'read-reply' || message.type === 'write-reply' || message.type === 'early-answer')
    return MESSAGE_BYTES + resultBytes(message.result)
  if (message.type === 'changes-reply') return MESSAGE_BYTES + changesBytes(message.result)
  if (message.type === 'status-reply') return MESSAGE_BYTES + message.json.length
  if (message.type === 'held') return MESSAGE_BYTES
  if (message.type === 'recall') return MESSAGE_BYTES + message.key.length
  const { map } = message
  return MAP_MESSAGE_BYTES + (map === null ? 0 : clusterMapToJson(map).length)
}

function changesBytes({ changes }: ChangefeedPage): number {
  let bytes = 0
  for (const change of changes) bytes += itemBytes(change)
  return bytes
}

function resultBytes(result: ReadResult | WriteResult): number {
  if (result.type === 'values') return valuesBytes(result.values)
  if (result.type !== 'page') return bytesOfWriteResult(result)
  let bytes = valuesBytes(result.values)
  for (const key of result.keys) bytes += key.length
  return bytes
}

function valuesBytes(values: readonly (VersionedValue | null)[]): number {
  let bytes = 0
  for (const value of values) bytes += ITEM_BYTES + (value?.value.length ?? 0)
  return bytes
}

/** Returns the size of a command's keys and values. */
export function commandBytes(command: WriteCommand | ReadCommand | ChangefeedCommand): number {
  switch (command.type) {
    case 'get':
      return keysBytes(command.keys)
    case 'call':
      return keysBytes(command.keys) + command.payload.length
    case 'changes':
      return command.prefix.length
    case 'scan':
      return command.prefix.length + (command.after?.length ?? 0)
    case 'transaction':
      return transactionBytes(command)
    case 'open-session':
    case 'settle':
      return 0
    default:
      return (
        command.key.length +
        ('value' in command ? (command.value?.length ?? 0) : 0) +
        conditionBytes('condition' in command ? command.condition : null)
      )
  }
}

function keysBytes(keys: readonly Key[]): number {
  let bytes = 0
  for (const key of keys) bytes += key.length
  return bytes
}

function conditionBytes(condition: WriteCondition | null): number {
  return condition?.type === 'value' ? condition.value.length : 0
}

function transactionBytes({ compares, reads, writes }: WriteCommand & { type: 'transaction' }): number {
  let bytes = keysBytes(reads)
  for (const { key, condition } of compares) bytes += key.length + conditionBytes(condition)
  for (const write of writes) bytes += write.key.length + (write.type === 'put' ? write.value.length : 0)
  return bytes
}

/**
 * A batch is cut into parts of about this size. A receiver can use only a whole payload, so on slow links
 * one large batch would keep only one link of the chain busy at a time.
 */
export const BATCH_PART_BYTES = 64 * 1024

/** Cuts a batch into parts. A part ends as soon as its size reaches `BATCH_PART_BYTES`. */
export function splitBatch<Message>(
  messages: readonly Message[],
  messageBytes: (message: Message) => number,
): (readonly Message[])[] {
  const parts: (readonly Message[])[] = []
  let start = 0
  let bytes = 0
  for (let end = 1; end < messages.length; end++) {
    bytes += messageBytes(messages[end - 1] as Message)
    if (bytes < BATCH_PART_BYTES) continue
    parts.push(messages.slice(start, end))
    start = end
    bytes = 0
  }
  parts.push(start === 0 ? messages : messages.slice(start))
  return parts
}

/** Cuts a client's batch into parts. Only its writes count towards their size. */
export const splitClientBatch = (messages: readonly ClientToServerMessage[]) =>
  splitBatch(messages, (message) => (message.type === 'write' ? commandBytes(message.command) : 0))
