/**
 * Shows that the model checker notices a wrong protocol, which is one with a deliberately broken safety rule.
 * workbench/sim/broken/ describes each rule.
 */
import { expect, test } from 'vitest'
import { ALL_BREAKABLE_RULES } from '../../workbench/sim/broken/rules.ts'
import { BROKEN_CHAIN_RULE_SCOPES, BROKEN_RAFT_RULE_SCOPES } from './broken-scopes.ts'
import { ChainModel } from './chain/model.ts'
import { explored, traceOf } from './explored.ts'
import { RaftModel } from './raft/model.ts'

/** Broken rules of the chain, each with the violation that the model checker must find. */
const CHAIN_CASES: readonly [name: keyof typeof BROKEN_CHAIN_RULE_SCOPES, message: RegExp][] = [
  ['no-lease-check', /not linearizable/],
  ['tail-without-lease', /not linearizable/],
  ['session-before-lease', /not linearizable/],
  ['ack-before-durable', /AckAfterDurable/],
  ['own-durable-only', /AckAfterDurable/],
  ['forget-upstream', /not linearizable/],
  ['handoff-to-commit', /not linearizable/],
  ['joiner-serves-at-once', /not linearizable/],
  ['served-without-handoff', /not linearizable/],
  ['last-one-dropped', /not linearizable/],
]

test.each(CHAIN_CASES)('the search finds a violation in a chain with the broken rule %s', (name, message) => {
  const search = explored(new ChainModel(BROKEN_CHAIN_RULE_SCOPES[name], ALL_BREAKABLE_RULES[name]), {
    statesMax: 2_000_000,
  })

  expect(search.violation?.message).toMatch(message)
  // A violation in the first two steps would come from a mistake in the model, not from the broken rule.
  expect(search.violation?.steps.length).toBeGreaterThan(2)
  expect(traceOf(search)).toMatch(/<=[\s\S]*->/) // the trace shows received and sent messages
})

/**
 * Broken rules of Raft, each with the violation that the model checker must find. Where one violates several
 * invariants, any of them will do: the search stops at the one with the shortest trace.
 */
const RAFT_CASES: readonly [name: keyof typeof BROKEN_RAFT_RULE_SCOPES, message: RegExp][] = [
  ['votes-twice', /ElectionSafety/],
  ['vote-forgotten', /ElectionSafety/],
  ['acks-before-the-disk', /AckAfterDurable|ElectionSafety|LeaderCompleteness/],
  ['disk-lies', /AckAfterDurable/],
  ['counts-too-much', /LogMatching|AckAfterDurable|StateMachineSafety/],
]

test.each(RAFT_CASES)('the search finds a violation in Raft with the broken rule %s', (name, message) => {
  const search = explored(new RaftModel(BROKEN_RAFT_RULE_SCOPES[name], ALL_BREAKABLE_RULES[name]), {
    statesMax: 2_000_000,
  })

  expect(search.violation?.message).toMatch(message)
  // A violation in the first two steps would come from a mistake in the model, not from the broken rule.
  expect(search.violation?.steps.length).toBeGreaterThan(2)
  expect(traceOf(search)).toMatch(/<=[\s\S]*->/) // the trace shows received and sent messages
})
