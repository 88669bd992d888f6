import { afterAll, describe, expect, test } from 'vitest'
import { hunt } from './hunt.ts'
import { MUTANTS } from './mutants.ts'
import { Workshop } from './workshop.ts'

/** A mutant whose seed has shifted may need some hundreds of seeds. */
const PATIENCE_MS = 30 * 60_000

/**
 * The simulator must notice every rule that is left out: a simulator that finds nothing proves nothing.
 * Tries every other mutant, beginning with number `from`.
 */
export function everyOtherIsKilled(from: 0 | 1): void {
  describe('the simulator or the exploration kills', () => {
    const workshop = new Workshop(process.cwd()) // vitest runs in the checkout, and may load this file from dist/
    afterAll(() => workshop.close())

    const chosen = MUTANTS.filter((_, index) => index % 2 === from)
    test.each(chosen.map((mutant) => [mutant.name, mutant] as const))(
      '%s',
      async (_, mutant) => {
        const kill = await hunt(workshop.build(mutant), mutant)
        expect(kill, `nobody noticed that this was left out: ${mutant.rule}`).not.toBeNull()
      },
      PATIENCE_MS,
    )
  })
}
