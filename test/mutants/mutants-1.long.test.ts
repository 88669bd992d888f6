/**
 * Tests one half of the mutants (builds with a deliberate bug). The other half has its own file, so that both
 * run in parallel.
 */
import { everyOtherIsKilled } from './killed.ts'

everyOtherIsKilled(0)
