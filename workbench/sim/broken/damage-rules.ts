/** The rules about damaged rows (docs/internals/damage.md), and how to disable each. */
import type { BreakableRule } from './rule.ts'

export const BREAKABLE_DAMAGE_RULES = {
  'damaged-rows-read': {
    rule: 'a row is checked before a read returns it or a write uses it',
    mutant: { change: 'remove', noticed: { profile: 'damage' } },
  },
  'damaged-rows-copied': {
    rule: 'a row is checked before a join or a slot move copies it',
    mutant: { change: () => false, noticed: { story: 'DamageStaysLocal: a join' } },
  },
  'late-row-installed': {
    rule: 'a copied row repairs a damaged one only after the later entries have been applied to the copy',
    mutant: { change: 'remove', noticed: { story: 'RepairMatchesLog: a late row' } },
  },
  'early-row-installed': {
    rule: 'a copied row repairs a damaged one only after its position has committed',
    mutant: { change: () => false, noticed: { story: 'RepairMatchesLog: an early row' } },
  },
  'joins-unchecked': {
    rule: 'a joiner compares its number of rows with that of the sender',
    mutant: { change: () => true, noticed: { story: 'a join that lacks a row' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>
