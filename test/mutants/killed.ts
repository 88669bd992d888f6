import { afterAll, describe, expect, test } from 'vitest'
import { hunt } from './hunt.ts'
import { MUTANTS } from './mutants.ts'
import { Workshop } from './workshop.ts'

/**
 * The timeout for the test of one mutant (a deliberate bug). After a code change, the seed that used to
 * expose the bug may no longer do so, and finding another seed can take hundreds of simulations.
 */
const PATIENCE_MS = 30 * 60_000

/** The mutants are spread over this many test files, so that each file takes only a few minutes. */
const PARTS = 4

/**
 * Defines a test for each mutant of one part, counted from 1. A mutant is a build without one safety rule,
 * and the simulator must find a failure in it. This shows that the simulator can detect real bugs.
 */
export function testMutants(part: 1 | 2 | 3 | 4): void {
  describe('the simulator or the exploration kills', () => {
    const workshop = new Workshop(process.cwd()) // vitest runs in the checkout, and may load this file from dist/
    afterAll(() => workshop.close())

    const chosen = MUTANTS.filter((_, index) => index % PARTS === part - 1)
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
