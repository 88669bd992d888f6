/**
 * Tests that the planner avoids a head whose clock is wrong.
 *
 * - `config(epoch, members, joiner)` lists the members from head to tail.
 * - `planOnce` returns `<step>: <new members>` or `nothing: <reason>`.
 * - `planUntilStep` plans for up to 12 s, and also returns the delay: `500 ms, <step>: ...`.
 * - Among the members, `+n1` is joining, and `yielding` means that the head is about to become the tail.
 * - The time is 100,000 ms unless `nowMs` is given.
 * - A chain wants three members, unless the replication `factor` is given.
 * - `report(server, epoch, state)` is what a replica has told the manager.
 */
import { expect, test } from 'vitest'
import { predictBalancingMoves } from '../../../coordinator/manager/choose/balance.ts'
import { newPlannerState } from '../../../coordinator/manager/planner-state.ts'
import { asChainId } from '../../../protocol/ids.ts'
import {
  C0,
  config,
  FOUR_SERVERS,
  health,
  planOnce,
  planUntilStep,
  report,
  THREE_SERVERS,
  view,
} from './sketch.ts'

/** Builds the health reports in which these servers say that their clocks are wrong. */
const wrongClocks = (...ids: string[]) => ids.map((id) => health(id, {}, { isClockWrong: true }))

test('a new chain does not begin with a head whose clock is wrong', () => {
  expect(planUntilStep({ servers: THREE_SERVERS })).toMatch(/create: n1 /)
  expect(planUntilStep({ servers: THREE_SERVERS, health: wrongClocks('n1') })).toMatch(/create: n[23] /)
})

test('a head whose clock is wrong begins to yield', () => {
  expect(planOnce({ servers: THREE_SERVERS, chain: config(5, 'n1 n2 n3'), health: wrongClocks('n1') })).toBe(
    'yield: n1 n2 n3 yielding',
  )
})

test('the head stays if no other clock is better, or while a server joins', () => {
  expect(
    planOnce({ servers: THREE_SERVERS, chain: config(5, 'n1 n2 n3'), health: wrongClocks('n1', 'n2', 'n3') }),
  ).toMatch(/^nothing/)
  expect(
    planOnce({ servers: THREE_SERVERS, chain: config(5, 'n1 n2', 'n3'), health: wrongClocks('n1') }),
  ).toMatch(/^nothing/)
})

test('a join waits while the head yields, and begins when the rotation has timed out', () => {
  // The chain lacks a member, and n3 is a spare.
  const sketch = { servers: FOUR_SERVERS, health: wrongClocks('n1') }
  const state = newPlannerState()
  expect(planOnce({ ...sketch, chain: config(5, 'n1 n2') }, state)).toBe('yield: n1 n2 yielding')
  const chain = { ...config(6, 'n1 n2'), yielding: true as const }
  // n1 never reports that it has yielded, so the step `stay` aborts the rotation after 5 s.
  expect(planUntilStep({ ...sketch, chain }, state)).toBe('5000 ms, stay: n1 n2')
  expect(planOnce({ ...sketch, chain: config(7, 'n1 n2'), nowMs: 105_100 }, state)).toBe('join: n1 n2 +n3')
})

test('each of two rotations in a row has its own timeout', () => {
  // Only n3 has a good clock, and it takes two rotations to make it the head.
  const sketch = { servers: THREE_SERVERS, health: wrongClocks('n1', 'n2') }
  const state = newPlannerState()
  const chain = { ...config(6, 'n1 n2 n3'), yielding: true as const }
  const reports = [report('n1', 6, 'yielded'), report('n2', 6, 'member'), report('n3', 6, 'member')]
  // The first rotation takes 4 s of its 5 s. The second one must still get all 5 s.
  planOnce({ ...sketch, chain, nowMs: 96_000 }, state)
  expect(planOnce({ ...sketch, chain, reports }, state)).toBe('rotate: n2 n3 n1 yielding')
  expect(planUntilStep({ ...sketch, chain: { ...config(7, 'n2 n3 n1'), yielding: true } }, state)).toMatch(
    /^5000 ms, stay/,
  )
})

test('balancing moves no head to a server whose clock is wrong', () => {
  // n1 is the head of both chains, so balancing wants to move one head to n2.
  const predictedMoves = ({ wrongClocksAt }: { wrongClocksAt: string[] }) => {
    const chain = config(5, 'n1 n2')
    const oneChainView = view({
      servers: THREE_SERVERS.slice(0, 2),
      chain,
      factor: 2,
      chainCount: 2,
      health: wrongClocks(...wrongClocksAt),
    })
    const chains = [C0, asChainId('c1')].map(
      (id) => [id, { config: { ...chain, chain: id }, dataVersion: 1, reports: [], reset: null }] as const,
    )
    return predictBalancingMoves({ ...oneChainView, chains: new Map(chains) })
  }
  expect(predictedMoves({ wrongClocksAt: [] })).toMatchObject([{ head: 'n2' }])
  expect(predictedMoves({ wrongClocksAt: ['n2'] })).toEqual([])
})
