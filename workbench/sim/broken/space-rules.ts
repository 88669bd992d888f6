/** The rules that keep disks from running full (docs/internals/storage.md), and how to disable each. */
import type { BreakableRule } from './rule.ts'

export const BREAKABLE_SPACE_RULES = {
  'full-disk-takes-writes': {
    rule: 'the head refuses a write that grows the store while the disk of a member is full',
    mutant: { change: () => true, noticed: { profile: 'damage' } },
  },
  'full-member-keeps-silent': {
    rule: 'an ack tells the head of every full disk further down the chain',
    mutant: { change: withoutLimits, noticed: { story: 'full-disk:' } },
  },
  'full-member-stays': {
    rule: 'a member whose disk is nearly full leaves if two others have ample room',
    mutant: { change: () => () => null, noticed: { story: 'a full member of a chain of two' } },
  },
  'full-disk-ends-process': {
    rule: 'a server that cannot store a new incarnation treats the error as a disk failure, not as a bug',
    mutant: { change: rethrow, noticed: { story: 'a server loses its session' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>

function rethrow(_real: unknown, error: unknown): never {
  throw error
}

/** Returns the ack without the space limits that the real code adds. */
function withoutLimits(_real: unknown, _replica: unknown, ack: unknown): unknown {
  return ack
}
