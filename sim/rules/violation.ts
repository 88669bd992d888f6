import { INVARIANTS, type InvariantName, InvariantViolation } from '../../protocol/invariants.ts'

/**
 * A promise that was broken, as an observer of all processes saw it. It ends the run. Only the runner catches
 * it.
 */
export class Violation extends InvariantViolation {
  /** @param who - the process that broke it, with the chain where that matters. */
  constructor(invariant: InvariantName, who: string, words: string) {
    super(invariant, `${INVARIANTS[invariant]}: ${who}: ${words}`)
    this.name = 'Violation'
  }
}

/**
 * A rule was broken that a section of docs/ARCHITECTURE.md states, and that is not an invariant with a name
 * of its own. An observer saw it, and it ends the run.
 */
export class RuleViolation extends Error {
  constructor({ rule, section }: { readonly rule: string; readonly section: string }, words: string) {
    super(`${rule} (ARCHITECTURE §${section}): ${words}`)
    this.name = 'RuleViolation'
  }
}

/**
 * Throws a `Violation` unless `holds`. `words` is a function, because a check that holds must not cost string
 * building.
 */
export function must(
  invariant: InvariantName,
  holds: boolean,
  who: string,
  words: () => string,
): asserts holds {
  if (!holds) throw new Violation(invariant, who, words())
}
