/**
 * Tests joiners that are "outrun": the chain writes faster than they can catch up.
 *
 * - `config(epoch, members, joiner)` lists the members from head to tail.
 * - `planOnce` returns `<step>: <new members>` or `nothing: <reason>`.
 * - Among the members, `+n1` is joining.
 * - The time is 100,000 ms unless `nowMs` is given.
 * - A chain wants three members. `report(server, epoch, state)` is what a replica has told the manager.
 */
import { expect, test } from 'vitest'
import { newPlannerState } from '../../../coordinator/manager/planner-state.ts'
import { config, health, planOnce, report, server } from './sketch.ts'

const withCopy = (id: string) => server(id, { holds: { c0: { epoch: 1, last: 9 } } })
/** n1 and n2 are the members. Of the two spares, n3 has a copy of the chain, and n4 is empty. */
const servers = [withCopy('n1'), withCopy('n2'), withCopy('n3'), server('n4')]
/** Builds the state in which the tail n2, which sends the data, reports that this joiner is outrun. */
const outrun = (epoch: number, joiner: string) => ({
  servers,
  chain: config(epoch, 'n1 n2', joiner),
  reports: [{ ...report('n2', epoch, 'member'), outrunsJoiner: true } as const],
})
const TEN_MINUTES_LATER_MS = 100_000 + 10 * 60_000

/** Returns the planner's state after n3 was outrun, and n4 has replaced it as the joiner. */
function afterN3WasOutrun() {
  const state = newPlannerState()
  expect(planOnce(outrun(5, 'n3'), state)).toBe('join: n1 n2 +n4')
  return state
}

test('an outrun server does not displace the next joiner for ten minutes, although it has more data', () => {
  const state = afterN3WasOutrun()
  const chain = config(6, 'n1 n2', 'n4')
  expect(planOnce({ servers, chain }, state)).toMatch(/^nothing: n3 cannot catch up.*n4 is tried instead/)
  expect(planOnce({ servers, chain, nowMs: TEN_MINUTES_LATER_MS - 1_000 }, state)).toMatch(/^nothing/)
  expect(planOnce({ servers, chain, nowMs: TEN_MINUTES_LATER_MS }, state)).toBe('join: n1 n2 +n3')
})

test('two outrun servers do not take turns, and a third one is tried', () => {
  const state = afterN3WasOutrun()
  expect(planOnce(outrun(6, 'n4'), state)).toMatch(/^nothing: n4 cannot catch up.*n3 was too slow, too/)
  expect(planOnce({ ...outrun(6, 'n4'), servers: [...servers, server('n5')] }, state)).toBe('join: n1 n2 +n5')
})

test('an outrun server with more data displaces the joiner at once if the chain has only one copy', () => {
  // n1 is gone, so n2 serves alone.
  const sketch = { servers: servers.slice(1), chain: config(8, 'n2', 'n4') }
  expect(planOnce(sketch, afterN3WasOutrun())).toBe('join: n2 +n3')
})

test('a spare that is known to be slow is not tried', () => {
  const slowDiskAtN4 = health('n4', {}, { syncMs: 300 })
  const sketch = { ...outrun(5, 'n3'), health: [slowDiskAtN4] }
  expect(planOnce(sketch)).toMatch(/It goes on trying; n4 is slow/)
})

test('a joiner that thinks it has caught up is appended only if the tail does not say it is behind', () => {
  const chain = config(5, 'n1 n2', 'n3')
  const synced = report('n3', 5, 'synced')
  const behind = { ...report('n2', 5, 'member'), isJoinerBehind: true } as const
  expect(planOnce({ servers, chain, reports: [synced, behind] })).toMatch(/^nothing/)
  expect(planOnce({ servers, chain, reports: [synced] })).toMatch(/^append/)
})
