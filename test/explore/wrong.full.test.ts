/** Shows that the model checker finds bugs: it runs on protocols in which one safety rule is broken. */
import { expect, test } from 'vitest'
import { ALL_BREAKABLE_RULES } from '../../workbench/sim/broken/rules.ts'
import { BROKEN_CHAIN_RULE_SCOPES, BROKEN_RAFT_RULE_SCOPES } from './broken-scopes.ts'
import { ChainModel } from './chain/model.ts'
import { explored, traceOf } from './explored.ts'
import { RaftModel } from './raft/model.ts'

/** Chain protocols with a deliberate bug, each with the violation that the model checker must find. */
const CHAIN_BUGS: readonly [name: keyof typeof BROKEN_CHAIN_RULE_SCOPES, message: RegExp][] = [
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

test.each(CHAIN_BUGS)('the search finds a violation in a chain with %s', (name, message) => {
  const search = explored(new ChainModel(BROKEN_CHAIN_RULE_SCOPES[name], ALL_BREAKABLE_RULES[name]), {
    statesMax: 2_000_000,
  })

  expect(search.violation?.message).toMatch(message)
  // A violation in the first two steps would point to a broken model, and not to the bug.
  expect(search.violation?.steps.length).toBeGreaterThan(2)
  expect(traceOf(search)).toMatch(/<=[\s\S]*->/) // the trace shows received and sent messages
})

const RAFT_BUGS: readonly [name: keyof typeof BROKEN_RAFT_RULE_SCOPES, message: RegExp][] = [
  ['votes-twice', /ElectionSafety/],
  ['vote-forgotten', /ElectionSafety/],
  ['acks-before-the-disk', /AckAfterDurable|ElectionSafety|LeaderCompleteness/],
  ['disk-lies', /AckAfterDurable/],
  ['counts-too-much', /LogMatching|AckAfterDurable|StateMachineSafety/],
]

test.each(RAFT_BUGS)('the search finds a violation in an ensemble with %s', (name, message) => {
  const search = explored(new RaftModel(BROKEN_RAFT_RULE_SCOPES[name], ALL_BREAKABLE_RULES[name]), {
    statesMax: 2_000_000,
  })

  expect(search.violation?.message).toMatch(message)
  // A violation in the first two steps would point to a broken model, and not to the bug.
  expect(search.violation?.steps.length).toBeGreaterThan(2)
  expect(traceOf(search)).toMatch(/<=[\s\S]*->/) // the trace shows received and sent messages
})
