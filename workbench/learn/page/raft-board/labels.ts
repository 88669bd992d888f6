/** The label, the look and the tooltip with which a Raft message is drawn. */
import type { RaftMessage } from '../../../../coordinator/raft/messages.ts'
import { unreachable } from '../../../../protocol/invariants.ts'
import type { MessageLook } from '../drawing/picture.ts'

/** Returns the text on the arrow of a message. */
export function raftMessageLabel(message: RaftMessage): string {
  switch (message.type) {
    case 'pre-vote-request':
      return 'would you vote for me?'
    case 'pre-vote-reply':
      return message.granted ? 'I would' : 'I would not'
    case 'vote-request':
      return `RequestVote, term ${message.term}`
    case 'vote-reply':
      return message.granted ? 'yes' : 'no'
    case 'append-entries':
      return message.entries.length === 0
        ? 'AppendEntries (heartbeat)'
        : `AppendEntries [${message.entries.map(({ term }) => term).join(' ')}]`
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

/** The names of the two requests in the paper (Raft, Figure 2). */
export const RAFT_RPC_NAMES: Partial<Record<RaftMessage['type'], string>> = {
  'vote-request': 'RequestVote',
  'append-entries': 'AppendEntries',
}

export function raftMessageLook(message: RaftMessage): MessageLook {
  if (message.type === 'vote-request' || message.type === 'pre-vote-request')
    return { tone: 'query', sign: '?' }
  if ('granted' in message) return { tone: 'query', sign: message.granted ? '✓' : '✕' }
  if (message.type === 'snapshot-chunk') return { tone: 'write', sign: '≡' }
  if (message.type === 'append-entries') {
    const last = message.entries.at(-1)
    return last === undefined ? { tone: 'other', sign: '♥' } : { tone: 'write', sign: String(last.term) }
  }
  const isConflict = message.type === 'append-reply' && message.outcome.type !== 'matched'
  return { tone: 'ack', sign: isConflict ? '✕' : '✓' }
}

/** Returns the tooltip of a message: its fields with their values, except those that are too long to show. */
export function raftMessageTooltipLines(message: RaftMessage): readonly string[] {
  const fields: string[] = []
  for (const [name, value] of Object.entries(message)) {
    if (name === 'type' || name === 'bytes' || name === 'membership') continue
    if (name === 'entries' && Array.isArray(value)) fields.push(`entries: ${value.length}`)
    else if ((name === 'outcome' || name === 'meta') && typeof value === 'object' && value !== null)
      fields.push(...Object.entries(value).map(([part, partValue]) => `${part}: ${partValue}`))
    else fields.push(`${name}: ${value}`)
  }
  return fields
}
