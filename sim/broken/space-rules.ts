/** The rules that keep disks from running full (docs/architecture/space.md), and how to disable each. */
import type { BreakableRule } from './rule.ts'

export const BREAKABLE_SPACE_RULES = {
  'full-disk-takes-writes': {
    rule: 'the head refuses a write that grows the store while the disk of a member is full',
    mutant: { change: () => true, noticed: { seed: 2, faults: 'filling-disk' } },
  },
  'full-member-keeps-silent': {
    rule: 'an ack tells the head of every full disk below it',
    mutant: { change: withoutLimits, noticed: { seed: 6, faults: 'filling-disk' } },
  },
  'full-member-stays': {
    rule: 'a member whose disk is nearly full leaves if two others have ample room',
    mutant: { change: () => null, noticed: { seed: 32, faults: 'filling-disk' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>

function withoutLimits(_real: unknown, _replica: unknown, ack: unknown): unknown {
  return ack
}
