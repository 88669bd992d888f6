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
import { COORDINATOR_CLIENT_LISTENER_NAME } from '../../../sim/control/session-environment.ts'
import { RAFT_PEER_LISTENER_NAME } from '../../../sim/coordinator/sim-coordinator.ts'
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
  /** True for a message that carries no news, such as a heartbeat. */
  readonly routine: boolean
}

const LABELS_PER_BATCH_MAX = 3

const COORDINATOR_MESSAGE_LOOK: MessageLook = { tone: 'lease', sign: '' }
/**
 * The messages whose look does not depend on their content. A message without any look is a grey dot. In
 * all looks, the sign `∅` stands for no value, and `≡` for data that is not one plain value.
 */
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
  readonly #lastContentBySubject = new Map<string, string>()
  /** The clients whose mirrors have been sent a notice, and have not confirmed it. */
  readonly #clientsWithUnconfirmedNotice = new Set<string>()

  /** Must be called once for each message, in the order of sending. */
  describe(inFlight: InFlightMessageView): MessageDescription {
    const { from, to, listener, payload } = inFlight
    if (listener === COORDINATOR_CLIENT_LISTENER_NAME)
      return { plane: 'zookeeper', ...describeZooKeeperMessage(inFlight), ...COORDINATOR_MESSAGE_LOOK }
    if (listener === RAFT_PEER_LISTENER_NAME) {
      const parts = (payload as CoordinatorMessageBatch).messages.map((message) =>
        this.#describeCoordinatorMessage(`${from}>${to}`, message),
      )
      return { ...describeBatch('raft', parts), ...COORDINATOR_MESSAGE_LOOK }
    }
    const batch = payload as MessageBatch
    if (batch.type === 'chain') {
      const parts = batch.items.flatMap(({ chain, message }): PartialDescription[] => {
        if (isHealthProbeOrReply(message)) return [{ kind: message.type, label: message.type, routine: true }]
        if (message.type === 'encoded') return [describeAbdMessage(decodeAbdMessage(message.payload))]
        return isChainMessage(message) ? [this.#describeChainMessage(`${from}>${to}/${chain}`, message)] : []
      })
      return describeBatch('chain', parts)
    }
    return describeBatch(
      'client',
      batch.messages.map(
        (message) => this.#describeMirrorMessage(from, to, message) ?? describeClientMessage(message),
      ),
    )
  }

  /**
   * Remembers the content of a message, and returns whether it differs from the previous one.
   * @param subject - names the link and the kind of message whose contents are compared.
   */
  #recordContent(subject: string, content: string): boolean {
    if (this.#lastContentBySubject.get(subject) === content) return false
    this.#lastContentBySubject.set(subject, content)
    return true
  }

  /** A mirror always has a `changes` request at the head. The first request after a notice confirms it. */
  #describeMirrorMessage(
    from: string,
    to: string,
    message: ClientToServerMessage | ServerToClientMessage,
  ): PartialDescription | null {
    const { type } = message
    if (type === 'changes') {
      const confirms = this.#clientsWithUnconfirmedNotice.delete(from)
      return confirms ? { ...significant(type, 'confirms'), tone: 'query', sign: '✓' } : routine(type)
    }
    if (type !== 'changes-reply') return null
    const change = message.result.changes.at(-1)
    if (change)
      return {
        ...significant(type, `change of ${change.key}`),
        tone: 'ack',
        sign: bytesToDisplayText(change.value) ?? '∅',
      }
    const [dirtyKey] = message.result.mirror?.delegation?.dirty ?? []
    if (dirtyKey === undefined) return routine(type)
    this.#clientsWithUnconfirmedNotice.add(to)
    return { ...significant(type, `notice of ${dirtyKey}`), tone: 'query', sign: '!' }
  }

  #describeChainMessage(link: string, message: ChainMessage): PartialDescription {
    const { type } = message
    if (type === 'append') {
      const hasChanged = this.#recordContent(`${link} append`, `${message.upstreamDurable} ${message.commit}`)
      const entries = [...message.entries]
      const first = entries[0]?.seq
      const last = entries.at(-1)?.seq
      const write = entries.flatMap(({ writes }) => writes).at(-1)
      const sign =
        write === undefined || isReservedKey(write.key) ? '≡' : (bytesToDisplayText(write.value) ?? '∅')
      if (first !== undefined)
        return {
          ...significant(type, `append ${first === last ? first : `${first}..${last}`}`),
          tone: 'write',
          sign,
        }
      return { kind: type, label: `append, on disk ${message.upstreamDurable}`, routine: !hasChanged }
    }
    if (type === 'ack') {
      const hasChanged = this.#recordContent(`${link} ack`, `${message.commit} ${message.received}`)
      // An ack that reports no new commit only says what has arrived.
      const hasNewCommit = this.#recordContent(`${link} commit`, `${message.commit}`) && message.commit > 0
      return {
        kind: type,
        label: `ack ${message.commit}`,
        routine: !hasChanged,
        ...(hasNewCommit && { tone: 'ack', sign: '✓' }),
      }
    }
    if (type === 'version-reply') return significant(type, `version-reply ${message.commit ?? 'none'}`)
    if (type === 'slots-page' && message.isLast) return significant(type, 'last page')
    if (type === 'config') return significant(type, `config ${message.config.epoch}`)
    return significant(type, type)
  }

  #describeCoordinatorMessage(link: string, message: CoordinatorMessage): PartialDescription {
    if (message.type === 'heard' || message.type === 'address')
      return { kind: message.type, label: message.type, routine: true }
    if (message.type === 'forward')
      return significant('forward', `forward ${describeRaftCommand(message.command)}`)
    if (message.type === 'rejected') return significant('rejected', 'rejected')
    return this.#describeRaftMessage(link, message.message)
  }

  #describeRaftMessage(link: string, message: RaftMessage): PartialDescription {
    const { type, term } = message
    switch (type) {
      case 'append-entries': {
        const first = message.entries[0]?.index
        const last = message.entries.at(-1)?.index
        const hasChanged = this.#recordContent(`${link} append`, `${term} ${message.commit}`)
        if (first !== undefined)
          return significant(type, `append ${first === last ? first : `${first}..${last}`} term ${term}`)
        return { kind: type, label: `heartbeat commit ${message.commit}`, routine: !hasChanged }
      }
      case 'append-reply': {
        const { outcome } = message
        if (outcome.type === 'conflict') return significant(type, `conflict at ${outcome.prevIndex}`)
        const hasChanged = this.#recordContent(`${link} reply`, `${term} ${outcome.index}`)
        return { kind: type, label: `matched ${outcome.index}`, routine: !hasChanged }
      }
      case 'vote-reply':
      case 'pre-vote-reply':
        return significant(type, `${type} ${message.granted ? 'yes' : 'no'}`)
      case 'snapshot-chunk':
        return significant(type, `snapshot up to ${message.meta.lastIndex}`)
      default:
        return significant(type, `${type} term ${term}`)
    }
  }
}

type PartialDescription = Omit<MessageDescription, 'plane' | keyof MessageLook> & Partial<MessageLook>

const significant = (kind: string, label: string): PartialDescription => ({ kind, label, routine: false })
const routine = (kind: string): PartialDescription => ({ kind, label: kind, routine: true })

function describeClientMessage(message: ClientToServerMessage | ServerToClientMessage): PartialDescription {
  const { type } = message
  if (type === 'write' || type === 'read') {
    const { command } = message
    const words: string[] = [command.type]
    if ('key' in command) words.push(`${command.key}`)
    else if ('keys' in command) words.push(command.keys.join(' '))
    const described = significant(type, words.join(' '))
    if (type === 'read') return described
    return {
      ...described,
      tone: 'write',
      sign: ('value' in command && bytesToDisplayText(command.value)) || '≡',
    }
  }
  if (type === 'read-reply') {
    const found = message.result.type === 'values' ? message.result.values[0] : null
    return { ...significant(type, type), tone: 'read', sign: bytesToDisplayText(found?.value ?? null) || '∅' }
  }
  if (type === 'failed') return significant(type, message.failure.code)
  if (type === 'early-answer') return significant(type, 'answer of the tail')
  return ['map-request', 'map-reply', 'listen'].includes(type) ? routine(type) : significant(type, type)
}

function describeBatch(plane: DisplayedMessagePlane, all: readonly PartialDescription[]): MessageDescription {
  const nonRoutine = all.filter(({ routine }) => !routine)
  const shown = nonRoutine.length > 0 ? nonRoutine : all.slice(0, 1)
  const more = shown.length - LABELS_PER_BATCH_MAX
  const labels = shown.slice(0, LABELS_PER_BATCH_MAX).map((one) => one.label)
  const looks = shown.flatMap(({ kind, tone, sign = '' }) => (tone ? { tone, sign } : (LOOKS[kind] ?? [])))
  return {
    ...(looks[0] ?? { tone: 'other', sign: '' }),
    plane,
    kind: shown[0]?.kind ?? 'empty',
    label: more > 0 ? `${labels.join(', ')} and ${more} more` : labels.join(', '),
    routine: nonRoutine.length === 0,
  }
}

export function describeRaftCommand(command: Uint8Array | null): string {
  if (command === null) return 'no-op'
  try {
    const { op } = decodeZnodeCommand(command)
    return 'path' in op ? `${op.type} ${op.path}` : op.type
  } catch {
    // The only entries that are not znode commands change the ensemble's membership.
    return 'members'
  }
}

/** Returns the fields of a message for the inspector. */
export function buildMessageFieldViews({
  listener,
  payload,
  ...inFlight
}: InFlightMessageView): readonly MessageFieldView[] {
  if (listener === COORDINATOR_CLIENT_LISTENER_NAME)
    return zookeeperMessageFields({ listener, payload, ...inFlight })
  const messages: readonly object[] =
    listener === RAFT_PEER_LISTENER_NAME
      ? (payload as CoordinatorMessageBatch).messages.map((message) =>
          message.type === 'raft' ? message.message : message,
        )
      : decodedMessages(payload as MessageBatch)
  return messages.flatMap((message, i) => fieldViews(message, messages.length > 1 ? `${i + 1}. ` : ''))
}

function decodedMessages(batch: MessageBatch): readonly object[] {
  if (batch.type !== 'chain') return batch.messages
  return batch.items.map(({ chain, message }) => ({
    chain,
    ...(message.type === 'encoded' ? decodeAbdMessage(message.payload) : message),
  }))
}

const fieldViews = (message: object, namePrefix: string): MessageFieldView[] =>
  Object.entries(message).map(([name, value]) => ({
    name: namePrefix + name,
    value: fieldText(name, value),
  }))

function fieldText(name: string, value: unknown): string {
  if (name !== 'entries' || !Array.isArray(value)) return formatOnOneLine(value)
  return value
    .map((entry) => ('seq' in entry ? describeChainLogEntry(entry) : describeRaftCommand(entry.command)))
    .join(', ')
}
