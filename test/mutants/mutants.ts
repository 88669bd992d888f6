import type { BrokenRule, SourceEdit } from '../../sim/broken/rule.ts'
import { BROKEN_RULES } from '../../sim/broken/rules.ts'

/** A rule that can be left out of the source, so that the whole program runs without it. */
export interface Mutant extends SourceEdit {
  readonly name: string
  readonly rule: string
}

export const MUTANTS: readonly Mutant[] = Object.entries<BrokenRule>(BROKEN_RULES).flatMap(
  ([name, { rule, source }]) => (source === undefined ? [] : [{ name, rule, ...source }]),
)
