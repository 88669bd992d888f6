import type { BrokenRule, Mutation } from '../../sim/broken/rule.ts'
import { BROKEN_RULES } from '../../sim/broken/rules.ts'

/** A rule that can be left out of a build, so that the whole program runs without it. */
export interface Mutant extends Mutation {
  readonly name: string
  readonly rule: string
}

export const MUTANTS: readonly Mutant[] = Object.entries<BrokenRule>(BROKEN_RULES).flatMap(
  ([name, { rule, mutant }]) => (mutant === undefined ? [] : [{ name, rule, ...mutant }]),
)
