import type { BreakableRule, SourceMutation } from '../../workbench/sim/broken/rule.ts'
import { ALL_BREAKABLE_RULES } from '../../workbench/sim/broken/rules.ts'

/**
 * A deliberate bug for mutation testing: one safety rule that is removed from a build of the whole program.
 */
export interface Mutant extends SourceMutation {
  readonly name: string
  readonly rule: string
}

export const MUTANTS: readonly Mutant[] = Object.entries<BreakableRule>(ALL_BREAKABLE_RULES).flatMap(
  ([name, { rule, mutant }]) => (mutant === undefined ? [] : [{ name, rule, ...mutant }]),
)
