import { INVARIANTS, type InvariantName, InvariantViolation } from '../../../protocol/invariants.ts'

/** An invariant violation that an observer has detected. It ends the run. Only the runner catches it. */
export class Violation extends InvariantViolation {
  /** @param who - the process that violated the invariant, and the chain if that matters. */
  constructor(invariant: InvariantName, who: string, detail: string) {
    super(invariant, `${INVARIANTS[invariant]}: ${who}: ${detail}`)
    this.name = 'Violation'
  }
}

/**
 * A violation of a rule that is not a named invariant. An observer has detected it, and it ends the run.
 * `page` is the file of the docs that states the rule.
 */
export class RuleViolation extends Error {
  constructor({ rule, page }: { readonly rule: string; readonly page: string }, detail: string) {
    super(`${rule} (${page}): ${detail}`)
    this.name = 'RuleViolation'
  }
}

/** Throws a `Violation` unless `holds`. `detail` is a function, so that a passing check builds no string. */
export function assertInvariant(
  invariant: InvariantName,
  holds: boolean,
  who: string,
  detail: () => string,
): asserts holds {
  if (!holds) throw new Violation(invariant, who, detail())
}
