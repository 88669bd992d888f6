/**
 * The model checker skips a state if a visited state allows all the same runs. These tests search with and
 * without this state reduction, to check that it hides no violation.
 */
import { expect, test } from 'vitest'
import { ALL_BREAKABLE_RULES } from '../../workbench/sim/broken/rules.ts'
import { BROKEN_CHAIN_RULE_SCOPES } from './broken-scopes.ts'
import { ChainModel } from './chain/model.ts'
import type { ChainScope } from './chain/scope.ts'
import { explored, violationsOf } from './explored.ts'
import type { ExplorableModel } from './search.ts'

/** Copies a model without its method `isCovered`, so that the search skips no state. */
const withoutReduction = (model: ExplorableModel): ExplorableModel => ({
  width: model.width,
  after: model.after,
  initial: () => model.initial(),
  actions: (state) => model.actions(state),
  act: (state, action, lines) => model.act(state, action, lines),
  check: (state) => model.check(state),
  titleOf: (action) => model.titleOf(action),
})

/**
 * Each row names a safety rule that is deliberately broken. Its scope makes the one in
 * `BROKEN_CHAIN_RULE_SCOPES` small enough to visit every state, but still large enough to show a violation.
 * `holds` is the number of components, such as links and disks, that the search may delay.
 */
const SMALL_CASES: readonly [name: keyof typeof BROKEN_CHAIN_RULE_SCOPES, scope: Partial<ChainScope>][] = [
  ['no-lease-check', { members: 2, holds: 1 }],
  ['session-before-lease', { members: 2, holds: 1 }],
  ['ack-before-durable', { members: 2, holds: 2 }],
  ['own-durable-only', { members: 2, holds: 2 }],
  ['forget-upstream', { members: 3, holds: 1 }],
  ['joiner-serves-at-once', { members: 2, holds: 1 }],
  ['last-one-dropped', { members: 1, holds: 1 }],
]

test.each(SMALL_CASES)('with the broken rule %s, both searches find the same violations', (name, scope) => {
  const model = () =>
    new ChainModel({ ...BROKEN_CHAIN_RULE_SCOPES[name], ...scope }, ALL_BREAKABLE_RULES[name])

  const [full, reduced] = [violationsOf(withoutReduction(model())), violationsOf(model())]

  expect([...reduced.messages].sort()).toEqual([...full.messages].sort())
  expect(full.messages.size).toBeGreaterThan(0)
  expect(reduced.states).toBeLessThanOrEqual(full.states)
})

/** These cases are too large to explore completely, so only the first violation is compared. */
const LARGE_CASES = ['tail-without-lease', 'handoff-to-commit', 'served-without-handoff'] as const
test.each(LARGE_CASES)('with the broken rule %s, both searches find the same first violation', (name) => {
  const model = () => new ChainModel(BROKEN_CHAIN_RULE_SCOPES[name], ALL_BREAKABLE_RULES[name])

  const [full, reduced] = [explored(withoutReduction(model())), explored(model())]

  expect(full.violation).not.toBeNull()
  expect(reduced.violation?.message).toBe(full.violation?.message)
})

/** The reduction must really skip states. These chains have no broken rule. */
test.each<[what: string, scope: Partial<ChainScope>]>([
  [
    'two reads and a join, with other events in a fixed order',
    { members: 2, writes: 0, reads: 2, crashes: 0, joins: 1, holds: 0 },
  ],
  [
    'a write and a join, with one component delayed',
    { members: 2, writes: 1, reads: 0, crashes: 0, joins: 1, holds: 1 },
  ],
  ['two writes and a read, in every order', { members: 2, writes: 2, reads: 1, crashes: 0, joins: 0 }],
])('%s: neither search finds a violation, and the reduced one visits fewer states', (_, scope) => {
  const [full, reduced] = [
    violationsOf(withoutReduction(new ChainModel(scope))),
    violationsOf(new ChainModel(scope)),
  ]

  expect([...full.messages, ...reduced.messages]).toEqual([])
  expect(reduced.states).toBeLessThan(full.states)
})
