/** Creates the label of a message in flight, and describes its content. */

import type {
  CoordinatorMessage,
  CoordinatorMessageBatch,
} from '../../../../coordinator/process/peer-messages.ts'
import type { RaftMessage } from '../../../../coordinator/raft/messages.ts'
import { decodeZnodeCommand } from '../../../../coordinator/znodes/command.ts'
import type { ChainMessage } from '../../../../protocol/chain-messages.ts'
import type { ClientToServerMessage, ServerToClientMessage } from '../../../../protocol/client-messages.ts'
import type { MessageBatch } from '../../../../protocol/codec/batch.ts'
import { isReservedKey } from '../../../../protocol/collections.ts'
import { isChainMessage, isHealthProbeOrReply } from '../../../../protocol/peer-messages.ts'
import { decodeAbdMessage } from '../../../protocols/abd/wire.ts'
import type { InFlightMessageView } from '../../../sim/kernel/in-flight-message.ts'
import type { MessageLook } from '../drawing/picture.ts'
import { describeAbdMessage } from './abd-descriptions.ts'
import { bytesToDisplayText, describeChainLogEntry, formatOnOneLine } from './value-text.ts'
import type { DisplayedMessagePlane, MessageFieldView } from './view.ts'
import { describeZooKeeperMessage, zookeeperMessageFields } from './zookeeper-descriptions.ts'

/** A short description of a message. */
export interface MessageDescription extends MessageLook {
  readonly plane: DisplayedMessagePlane
  readonly kind: string
  readonly label: string
  readonly routine: boolean
}

const NAMES_MAX = 3

const OF_COORDINATORS: MessageLook = { tone: 'lease', sign: '' }
/** The messages whose look does not depend on their content. All that are not listed are grey dots. */
const LOOKS: Readonly<Record<string, MessageLook>> = {
  'write-reply': { tone: 'ack', sign: '✓' },
  'early-answer': { tone: 'ack', sign: '✓' },
  read: { tone: 'read', sign: '?' },
  failed: { tone: 'bad', sign: '✕' },
  'version-query': { tone: 'query', sign: '?' },
  'version-reply': { tone: 'query', sign: '!' },
  barrier: { tone: 'query', sign: '?' },
  'barrier-reply': { tone: 'query', sign: '!' },
  'snapshot-page': { tone: 'write', sign: '≡' },
  'slots-page': { tone: 'write', sign: '≡' },
}

/**
 * Describes messages as they are sent. A message that repeats the previous one on its link is classified as
 * routine, like a heartbeat. The page hides routine messages by default.
 */
export class MessageDescriber {
  readonly #said = new Map<string, string>()
  /** The clients whose mirrors have been sent a notice, and have not confirmed it. */
  readonly #noticed = new Set<string>()

  /** Must be called once for each message, in the order of sending. */
  describe(inFlight: InFlightMessageView): MessageDescription {
    const { from, to, listener, payload } = inFlight
    if (listener === 'client')
      return { plane: 'zookeeper', ...describeZooKeeperMessage(inFlight), ...OF_COORDINATORS }
    if (listener === 'peer') {
      const words = (payload as CoordinatorMessageBatch).messages.map((message) =>
        this.#peerWords(`${from}>${to}`, message),
      )
      return { ...joined('raft', words), ...OF_COORDINATORS }
    }
    const batch = payload as MessageBatch
    if (batch.type === 'chain') {
      const words = batch.items.flatMap(({ chain, message }): PartialDescription[] => {
        if (isHealthProbeOrReply(message)) return [{ kind: message.type, label: message.type, routine: true }]
        if (message.type === 'encoded') return [describeAbdMessage(decodeAbdMessage(message.payload))]
        return isChainMessage(message) ? [this.#chainWords(`${from}>${to}/${chain}`, message)] : []
      })
      return joined('chain', words)
    }
    return joined(
      'client',
      batch.messages.map((message) => this.#mirrorWords(from, to, message) ?? clientWords(message)),
    )
  }

  #isNews(subject: string, what: string): boolean {
    if (this.#said.get(subject) === what) return false
    this.#said.set(subject, what)
    return true
  }

  /** A mirror always has a request at the head. The one that follows a notice confirms it. */
  #mirrorWords(
    from: string,
    to: string,
    message: ClientToServerMessage | ServerToClientMessage,
  ): PartialDescription | null {
    const { type } = message
    if (type === 'changes') {
      const confirms = this.#noticed.delete(from)
      return confirms ? { ...words(type, 'confirms'), tone: 'query', sign: '✓' } : routine(type)
    }
    if (type !== 'changes-reply') return null
    const change = message.result.changes.at(-1)
    if (change)
      return {
        ...words(type, `change of ${change.key}`),
        tone: 'ack',
        sign: bytesToDisplayText(change.value) ?? '∅',
      }
    const [dirty] = message.result.mirror?.delegation?.dirty ?? []
    if (dirty === undefined) return routine(type)
    this.#noticed.add(to)
    return { ...words(type, `notice of ${dirty}`), tone: 'query', sign: '!' }
  }

  #chainWords(subject: string, message: ChainMessage): PartialDescription {
    const { type } = message
    if (type === 'append') {
      const news = this.#isNews(`${subject} append`, `${message.upstreamDurable} ${message.commit}`)
      const entries = [...message.entries]
      const first = entries[0]?.seq
      const last = entries.at(-1)?.seq
      const write = entries.flatMap(({ writes }) => writes).at(-1)
      const sign =
        write === undefined || isReservedKey(write.key) ? '≡' : (bytesToDisplayText(write.value) ?? '∅')
      if (first !== undefined)
        return {
          ...words(type, `append ${first === last ? first : `${first}..${last}`}`),
          tone: 'write',
          sign,
        }
      return { kind: type, label: `append, on disk ${message.upstreamDurable}`, routine: !news }
    }
    if (type === 'ack') {
      const news = this.#isNews(`${subject} ack`, `${message.commit} ${message.received}`)
      // An ack that reports no new commit only says what has arrived.
      const commits = this.#isNews(`${subject} commit`, `${message.commit}`) && message.commit > 0
      return {
        kind: type,
        label: `ack ${message.commit}`,
        routine: !news,
        ...(commits && { tone: 'ack', sign: '✓' }),
      }
    }
    if (type === 'version-reply') return words(type, `version-reply ${message.commit ?? 'none'}`)
    if (type === 'slots-page' && message.isLast) return words(type, 'last page')
    if (type === 'config') return words(type, `config ${message.config.epoch}`)
    return words(type, type)
  }

  #peerWords(subject: string, message: CoordinatorMessage): PartialDescription {
    if (message.type === 'heard' || message.type === 'address')
      return { kind: message.type, label: message.type, routine: true }
    if (message.type === 'forward') return words('forward', `forward ${describeRaftCommand(message.command)}`)
    if (message.type === 'rejected') return words('rejected', 'rejected')
    return this.#raftWords(subject, message.message)
  }

  #raftWords(subject: string, message: RaftMessage): PartialDescription {
    const { type, term } = message
    switch (type) {
      case 'append-entries': {
        const first = message.entries[0]?.index
        const last = message.entries.at(-1)?.index
        const news = this.#isNews(`${subject} append`, `${term} ${message.commit}`)
        if (first !== undefined)
          return words(type, `append ${first === last ? first : `${first}..${last}`} term ${term}`)
        return { kind: type, label: `heartbeat commit ${message.commit}`, routine: !news }
      }
      case 'append-reply': {
        const { outcome } = message
        if (outcome.type === 'conflict') return words(type, `conflict at ${outcome.prevIndex}`)
        const news = this.#isNews(`${subject} reply`, `${term} ${outcome.index}`)
        return { kind: type, label: `matched ${outcome.index}`, routine: !news }
      }
      case 'vote-reply':
      case 'pre-vote-reply':
        return words(type, `${type} ${message.granted ? 'yes' : 'no'}`)
      case 'snapshot-chunk':
        return words(type, `snapshot up to ${message.meta.lastIndex}`)
      default:
        return words(type, `${type} term ${term}`)
    }
  }
}

type PartialDescription = Omit<MessageDescription, 'plane' | keyof MessageLook> & Partial<MessageLook>

const words = (kind: string, label: string): PartialDescription => ({ kind, label, routine: false })
const routine = (kind: string): PartialDescription => ({ kind, label: kind, routine: true })

function clientWords(message: ClientToServerMessage | ServerToClientMessage): PartialDescription {
  const { type } = message
  if (type === 'write' || type === 'read') {
    const { command } = message
    const key = 'key' in command ? ` ${command.key}` : 'keys' in command ? ` ${command.keys.join(' ')}` : ''
    const described = words(type, `${command.type}${key}`)
    if (type === 'read') return described
    return {
      ...described,
      tone: 'write',
      sign: ('value' in command && bytesToDisplayText(command.value)) || '≡',
    }
  }
  if (type === 'read-reply') {
    const found = message.result.type === 'values' ? message.result.values[0] : null
    return { ...words(type, type), tone: 'read', sign: bytesToDisplayText(found?.value ?? null) || '∅' }
  }
  if (type === 'failed') return words(type, message.failure.code)
  if (type === 'early-answer') return words(type, 'answer of the tail')
  return ['map-request', 'map-reply', 'listen'].includes(type) ? routine(type) : words(type, type)
}

function joined(plane: DisplayedMessagePlane, all: readonly PartialDescription[]): MessageDescription {
  const telling = all.filter(({ routine }) => !routine)
  const shown = telling.length > 0 ? telling : all.slice(0, 1)
  const more = shown.length - NAMES_MAX
  const label = shown.slice(0, NAMES_MAX).map((one) => one.label)
  const looks = shown.flatMap(({ kind, tone, sign = '' }) => (tone ? { tone, sign } : (LOOKS[kind] ?? [])))
  return {
    ...(looks[0] ?? { tone: 'other', sign: '' }),
    plane,
    kind: shown[0]?.kind ?? 'empty',
    label: more > 0 ? `${label.join(', ')} and ${more} more` : label.join(', '),
    routine: telling.length === 0,
  }
}

export function describeRaftCommand(command: Uint8Array | null): string {
  if (command === null) return 'no-op'
  try {
    const { op } = decodeZnodeCommand(command)
    return 'path' in op ? `${op.type} ${op.path}` : op.type
  } catch {
    return 'members'
  }
}

// Returns the fields of a message for the inspector.

export function buildMessageFieldViews({
  listener,
  payload,
  ...inFlight
}: InFlightMessageView): readonly MessageFieldView[] {
  if (listener === 'client') return zookeeperMessageFields({ listener, payload, ...inFlight })
  const messages: readonly object[] =
    listener === 'peer'
      ? (payload as CoordinatorMessageBatch).messages.map((message) =>
          message.type === 'raft' ? message.message : message,
        )
      : (payload as MessageBatch).type === 'chain'
        ? (payload as Extract<MessageBatch, { type: 'chain' }>).items.map(({ chain, message }) => ({
            chain,
            ...(message.type === 'encoded' ? decodeAbdMessage(message.payload) : message),
          }))
        : (payload as Extract<MessageBatch, { type: 'client' | 'server' }>).messages
  return messages.flatMap((message, i) => fields(message, messages.length > 1 ? `${i + 1}. ` : ''))
}

const fields = (message: object, before: string): MessageFieldView[] =>
  Object.entries(message).map(([name, value]) => ({
    name: before + name,
    value:
      name === 'entries' && Array.isArray(value)
        ? value
            .map((entry) =>
              'seq' in entry ? describeChainLogEntry(entry) : describeRaftCommand(entry.command),
            )
            .join(', ')
        : formatOnOneLine(value),
  }))
