/** The rules that keep every acknowledged write on two disks (docs/internals/failover.md#a-lone-member). */
import type { BreakableRule } from './rule.ts'

export const BREAKABLE_LONE_MEMBER_RULES = {
  'lone-member-takes-writes': {
    rule: 'a lone member refuses the writes of clients',
    mutant: { change: () => null, noticed: { profile: 'lone' } },
  },
  'lone-member-acknowledges': {
    rule: 'a lone member does not acknowledge the writes that were under way',
    mutant: { change: 'remove', noticed: { story: 'a lone member acknowledges no write' } },
  },
  'lone-member-keeps-damage': {
    rule: 'a lone member takes a write that replaces a damaged key',
    mutant: { change: () => false, noticed: { story: 'lone-member' } },
  },
  'lone-disk-trusted': {
    rule: 'a lone member that has restarted waits for one of the servers that served with it last',
    mutant: { change: () => false, noticed: { story: 'a lone member that returns with old files' } },
  },
  'partners-outvote-lone-member': {
    rule: 'a chain that was down waits for its lone member',
    mutant: { change: () => false, noticed: { story: 'two partners wait for the lone member' } },
  },
  'dropped-partner-counts-as-back': {
    rule: 'a dropped partner counts as back only when its registration describes its whole log',
    mutant: { change: () => false, noticed: { story: 'a crashed partner does not count as back' } },
  },
  'partner-reuses-versions': {
    rule: 'the floor of versions rises if the entries of a lone member may be lost',
    mutant: { change: () => false, noticed: { story: 'a lone member that returns with old files' } },
  },
  'slots-move-to-one-disk': {
    rule: 'no slots move to a chain that needs two copies and has one',
    mutant: { change: () => false, noticed: { story: 'no slots move to a lone member' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>
