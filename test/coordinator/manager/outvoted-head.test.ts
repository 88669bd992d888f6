/** Tests that the planner replaces a head that a scrub has outvoted. clocks.test.ts explains the helpers. */
import { expect, test } from 'vitest'
import { config, FOUR_SERVERS, planOnce, report, THREE_SERVERS } from './sketch.ts'

/** Builds the reports of epoch 4 in which these servers say that they are outvoted. */
const outvoted = (...ids: string[]) =>
  ids.map((id) => ({ ...report(id, 4, 'member'), isOutvoted: true }) as const)

test.each([
  ['a whole chain', config(5, 'n1 n2 n3'), 'yield: n1 n2 n3 yielding'],
  ['a chain with a joiner, whose join ends', config(5, 'n1 n2', 'n3'), 'yield: n1 n2 yielding'],
])('an outvoted head yields in %s', (_, chain, step) => {
  expect(planOnce({ servers: THREE_SERVERS, chain, reports: outvoted('n1') })).toBe(step)
})

test('if every member is outvoted in some key, the head stays, and no spare replaces a member', () => {
  const reports = outvoted('n1', 'n2', 'n3')
  expect(planOnce({ servers: FOUR_SERVERS, chain: config(5, 'n1 n2 n3'), reports })).toMatch(/^nothing/)
})
