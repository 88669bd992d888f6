/**
 * Tests how free disk space decides which servers leave and join a chain.
 *
 * - `config(epoch, members, joiner)` lists the members from head to tail.
 * - `planOnce` returns `<step>: <new members>` or `nothing: <reason>`.
 * - `planUntilStep` plans for up to 12 s, and also returns the delay: `500 ms, <step>: ...`.
 * - Among the members, `n1-` is leaving, and `+n1` is joining.
 * - The time is 100,000 ms unless `nowMs` is given.
 */
import { describe, expect, test } from 'vitest'
import { newPlannerState } from '../../../coordinator/manager/planner-state.ts'
import type { ServerRegistration } from '../../../protocol/cluster.ts'
import { asServerId } from '../../../protocol/ids.ts'
import type { SpaceLevel } from '../../../protocol/space.ts'
import { C0, config, planOnce, planUntilStep, server } from './sketch.ts'

/**
 * A server with `roomBytes` of room and a reserve of 100 bytes. One with `storedBytes` has been a member.
 * The members in these tests store 1000 bytes, so a joiner needs room for what it lacks of those.
 */
function withSpace(
  id: string,
  level: SpaceLevel,
  { roomBytes, storedBytes = 0 }: { roomBytes: number; storedBytes?: number },
): ServerRegistration {
  return {
    ...server(id, { holds: storedBytes > 0 ? { c0: { epoch: 4, last: 9 } } : {} }),
    bytes: { [C0]: storedBytes },
    space: { reserveBytes: 100, roomBytes, chains: storedBytes > 0 ? { [C0]: { level, roomBytes } } : {} },
  }
}
const ample = (id: string) => withSpace(id, 'ample', { roomBytes: 5000, storedBytes: 1000 })
const full = (id: string) => withSpace(id, 'full', { roomBytes: -5, storedBytes: 1000 })
const joinDecision = (...servers: ServerRegistration[]) => planOnce({ servers, chain: config(5, 'n1 n2') })
const NO_CHANGE = /^nothing/
const JOINS = 'join: n1 n2 +n3'
const STAYS_OUT = expect.stringMatching(/^nothing.*n3 has (no|hardly any) room on its disk/)

test('a member that is low on space leaves only if two others have ample room', () => {
  const chain = config(5, 'n1 n2 n3')
  const low = withSpace('n2', 'low', { roomBytes: 20, storedBytes: 1000 })
  // The planner waits 750 ms, in case the others are about to report low space too.
  expect(planUntilStep({ servers: [ample('n1'), low, ample('n3')], chain })).toBe('750 ms, demote: n1 n2- n3')
  expect(
    planUntilStep({
      servers: [ample('n1'), low, withSpace('n3', 'enough', { roomBytes: 90, storedBytes: 1000 })],
      chain,
    }),
  ).toMatch(NO_CHANGE)
  expect(planUntilStep({ servers: [full('n1'), full('n2'), full('n3')], chain })).toMatch(NO_CHANGE)
})

test('a join that replaces a member goes on while that member alternates between low and enough space', () => {
  const state = newPlannerState()
  const chain = config(5, 'n1 n2', 'n3')
  // The level of n1 changes every 4 s, for a minute.
  for (let second = 0; second < 60; second += 4) {
    const n1 = withSpace('n1', second % 8 === 0 ? 'low' : 'enough', { roomBytes: 25, storedBytes: 1000 })
    const sketch = {
      servers: [n1, ample('n2'), ample('n3')],
      chain,
      factor: 2,
      nowMs: 100_000 + 1000 * second,
    }
    expect(planOnce(sketch, state)).toMatch(NO_CHANGE)
  }
})

test.each([
  // A server returns if half of its reserve, 50 bytes, is free after the copy.
  { roomBytes: 30, storedBytes: 1000, decision: STAYS_OUT },
  { roomBytes: 60, storedBytes: 1000, decision: JOINS },
  // These two lack 400 and 1000 bytes of the chain, which is more than their room.
  { roomBytes: 300, storedBytes: 600, level: 'ample' as const, decision: STAYS_OUT },
  { roomBytes: 900, storedBytes: 0, level: 'ample' as const, decision: STAYS_OUT },
])(
  'a server joins only if enough room is left after the copy: $roomBytes bytes free, $storedBytes stored',
  ({ level, decision, ...disk }) => {
    expect(joinDecision(ample('n1'), ample('n2'), withSpace('n3', level ?? 'enough', disk))).toEqual(decision)
  },
)

test('a full member returns if the chain has shrunk, although its old copy still fills its disk', () => {
  const decisionWithOldCopy = (storedBytes: number) =>
    joinDecision(ample('n1'), ample('n2'), withSpace('n3', 'full', { roomBytes: -5, storedBytes }))
  // The planner allows the new copy twice the chain's size, 2000 bytes. Only a larger old copy frees space.
  expect(decisionWithOldCopy(1500)).toEqual(STAYS_OUT)
  expect(decisionWithOldCopy(3000)).toEqual(JOINS)
})

describe('a chain whose members are all full', () => {
  const decisionWith = (n3: ServerRegistration) => joinDecision(full('n1'), full('n2'), n3)

  test('takes back a member with an exhausted disk only if little must be copied', () => {
    expect(decisionWith(withSpace('n3', 'exhausted', { roomBytes: -60, storedBytes: 1000 }))).toEqual(JOINS)
    expect(decisionWith(withSpace('n3', 'exhausted', { roomBytes: -60, storedBytes: 500 }))).toEqual(
      STAYS_OUT,
    )
  })

  test('takes a new member only if its disk is about as large as theirs', () => {
    // After the copy, 995 bytes of room become -5, as at the full members.
    expect(decisionWith(withSpace('n3', 'ample', { roomBytes: 995 }))).toEqual(JOINS)
    expect(decisionWith(withSpace('n3', 'ample', { roomBytes: 500 }))).toEqual(STAYS_OUT)
  })
})

test('a chain that was down takes its second member back, even if that member’s disk is exhausted', () => {
  const chain = { ...config(5, 'n1'), lastMembers: ['n1', 'n2'].map(asServerId) }
  const servers = [full('n1'), withSpace('n2', 'exhausted', { roomBytes: -60, storedBytes: 500 })]
  expect(planOnce({ servers, chain })).toBe('join: n1 +n2')
})
