import type { RaftMessage } from '../../../../coordinator/raft/messages.ts'
import { unreachable } from '../../../../protocol/invariants.ts'
import type { MessageLook } from '../drawing/picture.ts'

/** A message in flight, which is drawn as an arrow. */
export interface RaftMessageInFlight {
  readonly from: string
  readonly to: string
  readonly message: RaftMessage
}

/** Returns the text on the arrow of a message. */
export function raftMessageLabel(message: RaftMessage): string {
  switch (message.type) {
    case 'pre-vote-request':
      return 'would you vote for me?'
    case 'pre-vote-reply':
      return message.granted ? 'I would' : 'I would not'
    case 'vote-request':
      return `vote for me in ${message.term}`
    case 'vote-reply':
      return message.granted ? 'yes' : 'no'
    case 'append-entries':
      return message.entries.length === 0
        ? 'heartbeat'
        : `append ${message.entries.map(({ term }) => term).join(' ')}`
    case 'append-reply':
      return message.outcome.type === 'matched' ? `have ${message.outcome.index}` : 'does not fit'
    case 'snapshot-chunk':
      return `snapshot up to ${message.meta.lastIndex}`
    case 'snapshot-reply':
      return `have ${message.lastIndex}`
    case 'read-index-request':
    case 'read-index-reply':
    case 'timeout-now':
      return message.type
    default:
      return unreachable(message)
  }
}

export function raftMessageLook(message: RaftMessage): MessageLook {
  if (message.type.endsWith('vote-request')) return { tone: 'query', sign: '?' }
  if ('granted' in message) return { tone: 'query', sign: message.granted ? '✓' : '✕' }
  if (message.type === 'snapshot-chunk') return { tone: 'write', sign: '≡' }
  if (message.type === 'append-entries') {
    const last = message.entries.at(-1)
    return last === undefined ? { tone: 'other', sign: '♥' } : { tone: 'write', sign: String(last.term) }
  }
  const fits = message.type !== 'append-reply' || message.outcome.type === 'matched'
  return { tone: 'ack', sign: fits ? '✓' : '✕' }
}

/** Returns the tooltip of a message: its fields with their values, except those that are too long to show. */
export function raftMessageTooltipLines(message: RaftMessage): readonly string[] {
  const fields: string[] = []
  for (const [name, value] of Object.entries(message)) {
    if (name === 'type') continue
    if (name === 'outcome' || name === 'meta')
      fields.push(...Object.entries(value as object).map(([part, partValue]) => `${part}: ${partValue}`))
    else if (name === 'entries') fields.push(`entries: ${(value as readonly unknown[]).length}`)
    else if (name !== 'bytes' && name !== 'membership') fields.push(`${name}: ${value}`)
  }
  return fields
}
