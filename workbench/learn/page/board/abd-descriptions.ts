import { unreachable } from '../../../../protocol/invariants.ts'
import type { AbdMessage } from '../../../protocols/abd/core/messages.ts'
import type { MessageLook } from '../drawing/picture.ts'
import { bytesToDisplayText } from './value-text.ts'

/** Returns the label and the look of a message of ABD. Round 0 is a routine probe of a link. */
export function describeAbdMessage(
  message: AbdMessage,
): MessageLook & { readonly kind: string; readonly label: string; readonly routine: boolean } {
  const common = { kind: `abd-${message.type}`, routine: message.header.round === 0 }
  switch (message.type) {
    case 'query':
      return { ...common, label: 'your tag?', tone: 'query', sign: '?' }
    case 'answer':
      return { ...common, label: `tag ${message.registers[0]?.tag.counter}`, tone: 'query', sign: '!' }
    case 'store': {
      const value = bytesToDisplayText(message.items[0]?.register.value ?? null) ?? '∅'
      return { ...common, label: `store ${value}`, tone: 'write', sign: value }
    }
    case 'ack':
      return { ...common, label: 'stored', tone: 'ack', sign: '✓' }
    default:
      return unreachable(message)
  }
}
