/** The rules of expiry (docs/internals/extensions.md), and how to disable each. */

import type { Replica } from '../../../chain/state.ts'
import { isExpired, type VersionedValue } from '../../../protocol/commands.ts'
import type { BreakableRule } from './rule.ts'

export const BREAKABLE_KEY_EXPIRY_RULES = {
  'expired-key-shown': {
    rule: 'a replica that finds an expired key lets the head decide whether it has expired',
    mutant: { change: () => true, noticed: { profile: 'reads' } },
  },
  'expired-key-hidden': {
    rule: 'a replica never hides a key only because its own clock says that the key has expired',
    mutant: { change: hidingExpired, noticed: { story: 'expiry-clocks-differ' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>

function hidingExpired(read: () => (VersionedValue | null)[] | null, { wallMs }: Replica): unknown {
  return read()?.map((value) => (isExpired(value, wallMs) ? null : value)) ?? null
}
