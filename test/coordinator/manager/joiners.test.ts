/**
 * Tests which server the planner lets join a chain, and when that server *displaces* the current joiner.
 *
 * - `config(epoch, members, joiner)` lists the members from head to tail.
 * - `planOnce` returns `<step>: <new members>` or `nothing: <reason>`.
 * - Among the members, `n1*` does not serve yet, and `+n1` is joining.
 * - The time is 100,000 ms unless `nowMs` is given.
 * - A chain wants three members, unless the replication `factor` is given.
 * - `report(server, epoch, state)` is what a replica has told the manager.
 */
import { describe, expect, test } from 'vitest'
import { planClusterChanges } from '../../../coordinator/manager/planner.ts'
import { newPlannerState } from '../../../coordinator/manager/planner-state.ts'
import { asServerId } from '../../../protocol/ids.ts'
import { C0, config, health, planOnce, report, server, type ViewSketch, view } from './sketch.ts'

const GB = 2 ** 30
const LAST_SEQ = 1e9

/**
 * A present or former member with a store of `gb` gigabytes, which lacks the last `missed` entries of the
 * log. By default, each server has its own zone, with the server's name.
 */
const withFullCopy = (id: string, { missed = 0, gb = 100, zone = id } = {}) => ({
  ...server(id, { zone, holds: { c0: { epoch: 1, last: LAST_SEQ - missed } } }),
  bytes: { [C0]: gb * GB },
})
/** A server with `gb` gigabytes of an unfinished copy. */
const withPartialCopy = (id: string, gb: number) => ({ ...server(id), bytes: { [C0]: gb * GB } })

const n1 = withFullCopy('n1')
const returned = withFullCopy('n2', { missed: 5_000 })
/** n1 serves alone. n3 is joining and has copied 40 of 100 GB, when n2 returns with nearly everything. */
const copying = { servers: [n1, returned, withPartialCopy('n3', 40)], chain: config(5, 'n1', 'n3') }
/** Returns what the planner tells operators about the running joins. */
const joinNotes = (sketch: ViewSketch, state = newPlannerState()) =>
  planClusterChanges(view(sketch), state).joins.map(({ reason }) => reason)

describe('a returning member, n2,', () => {
  test.each([
    ['is empty', server('n3')],
    ['is comparing an old store of the full size', withPartialCopy('n3', 100)],
    ['is replaying a long log', withFullCopy('n3', { missed: 1e6 })],
  ])('displaces a joiner that %s, even if its own store is more compact', (_, n3) => {
    const servers = [n1, withFullCopy('n2', { missed: 5_000, gb: 55 }), n3]
    expect(planOnce({ ...copying, servers })).toBe('join: n1 +n2')
  })

  test('does not displace a joiner that has caught up, or that is only slightly further behind', () => {
    expect(planOnce({ ...copying, reports: [report('n3', 5, 'synced')] })).toBe('append: n1 n3*')
    expect(planOnce({ ...copying, servers: [n1, returned, withFullCopy('n3', { missed: 5_100 })] })).toMatch(
      /^nothing/,
    )
  })

  test('is preferred to an empty spare in a better zone', () => {
    const servers = [n1, withFullCopy('n2', { zone: n1.zone }), server('n3')]
    expect(planOnce({ servers, chain: config(5, 'n1') })).toBe('join: n1 +n2')
  })

  test('waits for its probation only if the chain has two other members (RedundancyFirst)', () => {
    const probations = [
      {
        chain: C0,
        server: asServerId('n2'),
        cause: 'hung',
        why: '',
        lengthMs: 60_000,
        isOver: false,
      } as const,
    ]
    expect(planOnce({ ...copying, probations })).toBe('join: n1 +n2')
    const servers = [...copying.servers, withFullCopy('n4')]
    expect(planOnce({ servers, chain: config(5, 'n1 n4', 'n3'), probations })).toMatch(/^nothing/)
  })

  test('with a very old copy displaces the joiner only if the members have lost a row', () => {
    // n3 has less to copy. But without that row it could never finish, while n2 may still have the row.
    const servers = [n1, withFullCopy('n2', { missed: LAST_SEQ - 1 }), withPartialCopy('n3', 90)]
    expect(planOnce({ ...copying, servers })).toMatch(/^nothing/)
    const reports = [{ ...report('n1', 5, 'member'), hasLostRow: true } as const]
    expect(planOnce({ ...copying, servers, reports })).toBe('join: n1 +n2')
  })
})

describe('a server that has displaced a joiner twice', () => {
  /** Returns the planner's state after it has proposed, in each of these epochs, that n2 displaces n3. */
  function afterProposals({ epochs }: { epochs: number[] }) {
    const state = newPlannerState()
    for (const epoch of epochs)
      expect(planOnce({ ...copying, chain: config(epoch, 'n1', 'n3') }, state)).toBe('join: n1 +n2')
    return state
  }
  const afterTwoDisplacements = () => afterProposals({ epochs: [1, 3] })

  test('must run for 5 s before it does so again, and a proposal that was not written does not count', () => {
    // An epoch repeats when the proposal could not be written, so these are two displacements.
    const state = afterProposals({ epochs: [1, 1, 1, 3] })
    expect(joinNotes(copying, state)[0]).toMatch(/n2 has less to copy, but .* must first run for 5 s$/)
    expect(planOnce({ ...copying, nowMs: 105_000 }, state)).toBe('join: n1 +n2')
  })

  test('must run twice as long after the third time', () => {
    const state = afterTwoDisplacements()
    expect(planOnce(copying, state)).toMatch(/^nothing/)
    expect(planOnce({ ...copying, nowMs: 105_000 }, state)).toBe('join: n1 +n2')
    // That was the third time. The planner now sees n2 as the joiner, and so resets the timer of its wait.
    planOnce({ ...copying, chain: config(6, 'n1', 'n2'), nowMs: 105_000 }, state)

    // At 106,000 ms, n3 is the joiner again, and the wait of 10 s begins.
    const planAt = (nowMs: number) => planOnce({ ...copying, chain: config(8, 'n1', 'n3'), nowMs }, state)
    expect(planAt(106_000)).toBe('nothing: ')
    expect(planAt(115_000)).toBe('nothing: ')
    expect(planAt(116_000)).toBe('join: n1 +n2')
  })

  test('lets the other server join first, but does not wait if there is none', () => {
    const chain = config(5, 'n1')
    expect(planOnce({ ...copying, chain }, afterTwoDisplacements())).toBe('join: n1 +n3')
    expect(planOnce({ servers: [n1, returned], chain }, afterTwoDisplacements())).toBe('join: n1 +n2')
  })

  test('does not wait half an hour later', () => {
    const nowMs = 100_000 + 30 * 60_000
    expect(planOnce({ ...copying, nowMs }, afterTwoDisplacements())).toBe('join: n1 +n2')
  })
})

// The planner ranks possible chains by a list of named aims (coordinator/manager/choose/cost.ts).
test('the notes for operators name the aim that has decided for or against a join', () => {
  const servers = [n1, withFullCopy('n2'), server('n3')]
  const chain = config(5, 'n1 n2', 'n3')
  expect(joinNotes({ servers, chain: config(5, 'n1', 'n2') })).toEqual([
    'n2 joins c0 for the aim "two copies"',
  ])
  expect(joinNotes({ servers, chain })).toEqual(['n3 joins c0 for the aim "full length"'])
  expect(joinNotes({ servers, chain, factor: 2, drains: ['n2'] })).toEqual([
    'n3 joins c0 for the aim "no retiring member", to replace n2, which is being drained',
  ])
  const slowDiskAtN3 = health('n3', {}, { syncMs: 300 })
  expect(planOnce({ servers, chain: config(5, 'n1 n2'), health: [slowDiskAtN3] })).toBe(
    'nothing: c0 is 1 short of 3 members; n3 is slow (the aim "speed" decides)',
  )
})
