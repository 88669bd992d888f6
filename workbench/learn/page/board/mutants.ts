import { BREAKABLE_CHAIN_RULES } from '../../../sim/broken/chain-rules.ts'
import { BREAKABLE_RAFT_RULES } from '../../../sim/broken/raft-rules.ts'
import { BREAKABLE_SLOT_MOVE_RULES } from '../../../sim/broken/slot-rules.ts'

/** The rules that the page can switch off. Other rules are not imported, to keep the page small. */
export const PAGE_RULES = { ...BREAKABLE_CHAIN_RULES, ...BREAKABLE_SLOT_MOVE_RULES, ...BREAKABLE_RAFT_RULES }

/** The rules of a chain and its coordinators that a visitor can switch off. rules.ts describes them. */
export const DEMONSTRATED_MUTANT_NAMES = [
  'dirty-reads',
  'old-clean-value',
  'no-lease-check',
  'tail-without-lease',
  'no-fence',
  'ack-before-durable',
  'no-handoff',
  'writes-after-giving-up',
  'votes-twice',
  'longest-log',
] as const satisfies readonly (keyof typeof PAGE_RULES)[]

export type DemonstratedMutantName = (typeof DEMONSTRATED_MUTANT_NAMES)[number]
