/** Describes the visitor's actions in words, for the timeline and for buttons. */
import { unreachable } from '../../../../protocol/invariants.ts'
import {
  type ClientOperation,
  DEFAULT_MESSAGE_DELAY_MS,
  type MessageName,
  type VisitorAction,
  type ZnodeOperation,
} from './action.ts'

export const formatMessageName = ({ from, to, kind, ordinal }: MessageName): string =>
  `${kind} #${ordinal} from ${from} to ${to}`

export function describeClientOperation(operation: ClientOperation): string {
  const { type, key } = operation
  switch (operation.type) {
    case 'put':
    case 'append':
      return `${type} ${key}=${operation.value}`
    case 'increment':
      return `increment ${key} by ${operation.by}`
    case 'cas':
      return `cas ${key} ${operation.expect ?? 'absent'} to ${operation.value}`
    case 'delete':
      return `delete ${key}`
    case 'get': {
      const { at, consistency = 'strong', bound } = operation
      const read = at === undefined ? `get ${key}` : `get ${key} at ${at}`
      if (consistency === 'strong') return read
      return bound === undefined ? `${read} ${consistency}` : `${read} ${consistency} ${bound}`
    }
    default:
      return unreachable(operation)
  }
}

function describeZnodeOperation(operation: ZnodeOperation): string {
  const { type, path } = operation
  if (operation.type === 'create') {
    const kind = `${operation.ephemeral === true ? ' ephemeral' : ''}${operation.sequential === true ? ' sequential' : ''}`
    return `create${kind} ${path}=${operation.data}`
  }
  if (operation.type === 'set') return `set ${path}=${operation.data}`
  return operation.type === 'get' && operation.watch === true ? `get ${path} and watch` : `${type} ${path}`
}

export function describeVisitorAction(action: VisitorAction): string {
  switch (action.type) {
    case 'client':
      return `${action.client}: ${describeClientOperation(action.op)}`
    case 'znode':
      return `visitor: ${describeZnodeOperation(action.op)}`
    case 'slow':
      return action.costMs === 0
        ? `${action.node} is fast again`
        : `slow ${action.node}: ${action.costMs} ms for everything`
    case 'skew':
      return `clock of ${action.node} at ${action.rate}`
    case 'cut':
    case 'heal':
      return `${action.type} ${action.from} ${action.both ? 'and' : 'to'} ${action.to}`
    case 'slow-link':
      return `slow ${action.from} to ${action.to}: ${action.factor} times`
    case 'message':
      return `${action.do} ${formatMessageName(action.message)}${action.do === 'delay' ? ` by ${action.byMs ?? DEFAULT_MESSAGE_DELAY_MS} ms` : ''}`
    case 'blackout':
      return 'power cut of everything'
    case 'heal-all':
      return 'repair every link'
    case 'move-slot':
      return `move the slot of ${action.key}`
    case 'add-server':
      return 'add a server'
    default:
      // The other actions, such as `crash`, only name a process.
      return `${action.type} ${action.node}`
  }
}
