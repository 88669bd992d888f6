/**
 * Tests how free disk space decides which servers leave and join a chain. A server's *room* is its free space
 * beyond a reserve, so the room is negative once a part of the reserve is used.
 *
 * - `config(epoch, members, joiner)` lists the members from head to tail.
 * - `planOnce` returns `<step>: <new members>` or `nothing: <reason>`.
 * - `planUntilStep` plans for up to 12 s, and also returns the delay: `500 ms, <step>: ...`.
 * - Among the members, `n1-` is leaving, and `+n1` is joining.
 * - The time is 100,000 ms unless `nowMs` is given.
 * - A chain wants three members, unless the replication `factor` is given.
 */
import { describe, expect, test } from 'vitest'
import { newPlannerState } from '../../../coordinator/manager/planner-state.ts'
import type { ServerRegistration } from '../../../protocol/cluster.ts'
import { asEpoch, asServerId } from '../../../protocol/ids.ts'
import type { SpaceLevel } from '../../../protocol/space.ts'
import { C0, config, planOnce, planUntilStep, server } from './sketch.ts'

/**
 * A server with `roomBytes` of room and a reserve of 100 bytes. One with `storedBytes` is or was a member.
 * The members in these tests store 1000 bytes, so a joiner needs room for what it lacks of those.
 *
 * @param level - how the server rates its room: `ample` from 100 bytes, `enough` from 25, `low` below that,
 * `full` if there is none, and `exhausted` if half of the reserve is used, too.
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
/** Plans for the chain n1, n2, which lacks a member. n3 is the only spare. */
const joinDecision = (...servers: ServerRegistration[]) => planOnce({ servers, chain: config(5, 'n1 n2') })
const NO_CHANGE = /^nothing/
const JOINS = 'join: n1 n2 +n3'
/** n3 cannot join at all. */
const NO_ROOM = expect.stringMatching(/^nothing.*n3 has no room on its disk/)
/** n3 could try to join, but the chain is better off without it. */
const LITTLE_ROOM = expect.stringMatching(/^nothing.*n3 has hardly any room on its disk/)

test('a member that is low on space leaves only if two others have ample room', () => {
  const chain = config(5, 'n1 n2 n3')
  const low = withSpace('n2', 'low', { roomBytes: 20, storedBytes: 1000 })
  // The planner waits 750 ms, in case the others are about to report low space too.
  expect(planUntilStep({ servers: [ample('n1'), low, ample('n3')], chain })).toBe('750 ms, demote: n1 n2- n3')
  const notAmple = withSpace('n3', 'enough', { roomBytes: 90, storedBytes: 1000 })
  expect(planUntilStep({ servers: [ample('n1'), low, notAmple], chain })).toMatch(NO_CHANGE)
  expect(planUntilStep({ servers: [full('n1'), full('n2'), full('n3')], chain })).toMatch(NO_CHANGE)
})

test('a join that replaces a member goes on while that member alternates between low and enough space', () => {
  const state = newPlannerState()
  const chain = config(5, 'n1 n2', 'n3')
  // The level of n1 changes every 4 s, for a minute. A join that is needless for 10 s would be cancelled.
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

test('a former member joins only if its room after the copy is at least half of its reserve', () => {
  const decisionWithRoom = (roomBytes: number) =>
    joinDecision(ample('n1'), ample('n2'), withSpace('n3', 'enough', { roomBytes, storedBytes: 1000 }))
  expect(decisionWithRoom(30)).toEqual(LITTLE_ROOM)
  expect(decisionWithRoom(60)).toEqual(JOINS)
})

test('a server that lacks more than its room does not join, and only a former member could even try', () => {
  // Each of the two lacks 100 bytes more of the chain than it has room for.
  const formerMember = withSpace('n3', 'ample', { roomBytes: 300, storedBytes: 600 })
  const emptyServer = withSpace('n3', 'ample', { roomBytes: 900 })
  expect(joinDecision(ample('n1'), ample('n2'), formerMember)).toEqual(LITTLE_ROOM)
  expect(joinDecision(ample('n1'), ample('n2'), emptyServer)).toEqual(NO_ROOM)
})

test('a full former member joins if the chain has shrunk, although its old copy still fills its disk', () => {
  const decisionWithOldCopy = (storedBytes: number) =>
    joinDecision(ample('n1'), ample('n2'), withSpace('n3', 'full', { roomBytes: -5, storedBytes }))
  // The planner allows the new copy twice the chain's size, 2000 bytes. Only a larger old copy frees space.
  expect(decisionWithOldCopy(1500)).toEqual(LITTLE_ROOM)
  expect(decisionWithOldCopy(3000)).toEqual(JOINS)
})

describe('a chain whose members are all full', () => {
  const decisionWith = (n3: ServerRegistration) => joinDecision(full('n1'), full('n2'), n3)

  test('takes back a member with an exhausted disk only if little must be copied', () => {
    // The first has the whole chain, and the second lacks half of it.
    expect(decisionWith(withSpace('n3', 'exhausted', { roomBytes: -60, storedBytes: 1000 }))).toEqual(JOINS)
    expect(decisionWith(withSpace('n3', 'exhausted', { roomBytes: -60, storedBytes: 500 }))).toEqual(NO_ROOM)
  })

  test('takes a new member only if its disk is about as large as theirs', () => {
    // After the copy, 995 bytes of room become -5, as at the full members.
    expect(decisionWith(withSpace('n3', 'ample', { roomBytes: 995 }))).toEqual(JOINS)
    expect(decisionWith(withSpace('n3', 'ample', { roomBytes: 500 }))).toEqual(NO_ROOM)
  })
})

test('a chain that was down takes its second member back, even if that member’s disk is exhausted', () => {
  // n1 has restored the chain, which takes no writes until a second member serves. Not even deletions work.
  const chain = { ...config(5, 'n1'), lastMembers: ['n1', 'n2'].map(asServerId) }
  const servers = [full('n1'), withSpace('n2', 'exhausted', { roomBytes: -60, storedBytes: 500 })]
  expect(planOnce({ servers, chain })).toBe('join: n1 +n2')
})

test('a lone member takes its partner back, even if that partner’s disk is exhausted', () => {
  const lone = { server: asServerId('n1'), since: asEpoch(5), partners: [asServerId('n2')] }
  const chain = { ...config(5, 'n1'), needsTwoCopies: true as const, lone }
  const servers = [full('n1'), withSpace('n2', 'exhausted', { roomBytes: -60, storedBytes: 500 })]
  expect(planOnce({ servers, chain })).toBe('join: n1 +n2')
})
