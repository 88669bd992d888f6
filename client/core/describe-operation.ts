import { keysOfCommand } from '../../protocol/command-keys.ts'
import type { Key } from '../../protocol/ids.ts'
import { unreachable } from '../../protocol/invariants.ts'
import type { SubmittedOperation } from './events.ts'

const SHOWN_KEY_LENGTH_MAX = 60

/** Names an operation for error messages: `put "user:42"`. */
export function describeOperationForError(operation: SubmittedOperation): string {
  switch (operation.type) {
    case 'status':
      return `status of ${operation.server}`
    case 'read': {
      const { command } = operation
      if (operation.mirror !== undefined && command.type !== 'get')
        return `mirror ${quote(operation.mirror.prefix)}`
      if (command.type === 'changes') return `watch ${quote(command.prefix)}`
      return command.type === 'scan' ? `scan ${quote(command.prefix)}` : `get ${describeKeys(command.keys)}`
    }
    case 'write': {
      const { command } = operation
      if (command.type === 'open-session') return 'open-session'
      return `${command.type} ${command.type === 'transaction' ? 'on ' : ''}${describeKeys(keysOfCommand(command))}`
    }
    default:
      return unreachable(operation)
  }
}

function describeKeys(keys: readonly Key[]): string {
  const [first] = keys
  if (first === undefined) return 'no keys'
  return keys.length === 1 ? quote(first) : `${quote(first)} and ${keys.length - 1} more`
}

const quote = (key: Key) =>
  JSON.stringify(key.length > SHOWN_KEY_LENGTH_MAX ? `${key.slice(0, SHOWN_KEY_LENGTH_MAX)}...` : key)
