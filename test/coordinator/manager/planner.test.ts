/**
 * Tests the planner's basic steps: it creates chains, adds and removes members, and restores chains.
 *
 * - `config(epoch, members, joiner)` lists the members from head to tail.
 * - `planOnce` returns `<step>: <new members>` or `nothing: <reason>`.
 * - `planUntilStep` plans for up to 12 s, and also returns the delay: `500 ms, <step>: ...`.
 * - Among the members, `n1-` is leaving, `n1*` does not serve yet, `+n1` is joining, and `n1@2` is in its
 *   second incarnation. A *newcomer* is a member that does not serve yet.
 * - The option `unreported` lists the members that have not reported in the chain's epoch.
 * - `fenced` gives the remaining lease, in ms, of each server that may not renew it.
 * - The time is 100,000 ms unless `nowMs` is given.
 * - A chain wants three members, unless the replication `factor` is given.
 * - `report(server, epoch, state)` is what a replica has told the manager.
 * - A server `holds` data of the chain c0: the `epoch` in which it was a member, and its `last` seq.
 */
import { describe, expect, test } from 'vitest'
import { checkConfigProposalSafety } from '../../../coordinator/manager/assertions.ts'
import { planClusterChanges } from '../../../coordinator/manager/planner.ts'
import { newPlannerState, type PlannerState } from '../../../coordinator/manager/planner-state.ts'
import { canManagerSleep } from '../../../coordinator/manager/planner-timers.ts'
import type { ChainConfigProposal } from '../../../coordinator/manager/view.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { asEpoch, asIncarnation, asServerId } from '../../../protocol/ids.ts'
import { InvariantViolation } from '../../../protocol/invariants.ts'
import { SLOT_COUNT } from '../../../protocol/slots.ts'
import {
  C0,
  config,
  planOnce,
  planUntilStep,
  report,
  server,
  THREE_SERVERS,
  type ViewSketch,
  view,
} from './sketch.ts'

/**
 * Returns the plan that creates the chains. The planner first waits until no server has registered for two
 * seconds, the *quiet time*. So it is called twice: before and after that wait.
 */
function planCreation(sketch: ViewSketch) {
  const state = newPlannerState()
  expect(planClusterChanges(view(sketch), state).proposals).toEqual([])
  return planClusterChanges(view({ ...sketch, nowMs: 102_000 }), state)
}

describe('creation', () => {
  const inA = ['n1', 'n2', 'n3'].map((id) => server(id, { zone: 'a' }))
  const withB = [...inA, server('n4', { zone: 'b' })]

  /** Returns the proposals for a cluster that wants six chains, and whose servers have no zones. */
  function planSixChains(
    { serverCount, nowMs }: { serverCount: number; nowMs: number },
    state: PlannerState,
  ) {
    const servers = Array.from({ length: serverCount }, (_, i) => server(`n${i + 1}`, { zone: '' }))
    return planClusterChanges(view({ servers, chainCount: 6, nowMs }), state).proposals
  }

  test('waits for further servers if they could matter, and starts the wait again with each new one', () => {
    const state = newPlannerState()
    expect(planOnce({ servers: inA }, state)).toMatch(/^nothing: c0 waits a moment for more servers/)
    // The quiet time is 2 s. It begins again when n4 registers, so it has not ended 3.7 s after the start.
    for (const nowMs of [101_900, 103_700])
      expect(planOnce({ servers: withB, nowMs }, state)).toMatch(/^nothing/)
    const all = [...withB, server('n5', { zone: 'c' })]
    // Servers of all three zones have registered, so the planner creates the chain without waiting for more.
    expect(planOnce({ servers: all, nowMs: 103_800 }, state)).toBe('create: n1 n4 n5')
  })

  test('uses two zones after the quiet time, if no server of a third zone has registered', () => {
    const [creation] = planCreation({ servers: withB }).proposals
    // n4 is the only server of zone b.
    expect(creation?.config.members.map((member) => member.server)).toContain('n4')
  })

  test('several chains wait for a quiet time, so that every server gets its share', () => {
    const state = newPlannerState()
    expect(planSixChains({ serverCount: 3, nowMs: 100_000 }, state)).toEqual([])
    expect(planSixChains({ serverCount: 5, nowMs: 101_500 }, state)).toEqual([])
    // The last server has registered at 101,500 ms, and the quiet time is 2 s.
    expect(planSixChains({ serverCount: 5, nowMs: 103_499 }, state)).toEqual([])
    const creations = planSixChains({ serverCount: 5, nowMs: 103_500 }, state)
    const members = creations.flatMap(({ config: chain }) => chain.members.map((member) => member.server))
    expect(new Set(members).size).toBe(5)
  })

  test('several chains wait ten seconds at most, even if servers keep arriving', () => {
    const state = newPlannerState()
    // A new server registers every 1900 ms, just before the quiet time of 2 s would end.
    for (let added = 0; added <= 5; added++)
      expect(planSixChains({ serverCount: 3 + added, nowMs: 100_000 + added * 1900 }, state)).toEqual([])
    expect(planSixChains({ serverCount: 9, nowMs: 110_000 }, state)).toHaveLength(6)
  })

  test('waits for as many servers as a chain needs, but for ten seconds at most', () => {
    const state = newPlannerState()
    expect(planOnce({ servers: [server('n1')] }, state)).toBe('nothing: c0 waits for 3 servers to register')
    expect(planOnce({ servers: [server('n1')], nowMs: 109_999 }, state)).toMatch(/^nothing/)
    expect(planOnce({ servers: [server('n1')], nowMs: 110_000 }, state)).toBe('create: n1')
    expect(planOnce({ servers: [] }, state), 'without any server').toMatch(/^nothing/)
  })

  test('does not wait if there are enough servers, each in its own zone', () => {
    expect(planOnce({ servers: THREE_SERVERS })).toBe('create: n1 n2 n3')
  })

  test('spreads zones first, then heads, tails and members', () => {
    const servers = Array.from({ length: 6 }, (_, i) => server(`n${i + 1}`, { zone: `z${i % 3}` }))
    const { proposals } = planCreation({ servers, chainCount: 12 })
    const countPerServer = (pick: (chain: ChainConfig) => (string | undefined)[]) => {
      const counts = new Map<string, number>()
      for (const { config: chain } of proposals)
        for (const id of pick(chain)) if (id) counts.set(id, (counts.get(id) ?? 0) + 1)
      return [...counts.values()]
    }
    const zoneOf = (id: string) => servers.find((one) => one.server === id)?.zone
    expect(proposals).toHaveLength(12)
    for (const { config: chain } of proposals)
      expect(chain.members.map((member) => zoneOf(member.server)).sort()).toEqual(['z0', 'z1', 'z2'])
    // Six servers share 12 heads, 12 tails and 36 members.
    expect(countPerServer((chain) => [chain.members[0]?.server])).toEqual([2, 2, 2, 2, 2, 2])
    expect(countPerServer((chain) => [chain.members.at(-1)?.server])).toEqual([2, 2, 2, 2, 2, 2])
    expect(countPerServer((chain) => chain.members.map((member) => member.server))).toEqual([
      6, 6, 6, 6, 6, 6,
    ])
  })

  test('gives the chains ranges that cover all slots without a gap', () => {
    const { proposals } = planCreation({ servers: THREE_SERVERS, chainCount: 12 })
    let nextSlot = 0
    for (const [from, to] of proposals.flatMap((proposal) => proposal.config.slots)) {
      expect(from).toBe(nextSlot)
      nextSlot = to + 1
    }
    expect(nextSlot).toBe(SLOT_COUNT)
  })

  test('creates no chain whose data a server holds, as after the coordinators have lost their znodes', () => {
    const servers = [...THREE_SERVERS, server('n4', { holds: { c0: { epoch: 3, last: 9 } } })]
    expect(planOnce({ servers })).toMatch(
      /^nothing: c0 has no configuration, but n4 holds data.*coordinator recover/,
    )
  })
})

describe('OneCluster: servers with data of another cluster', () => {
  // The cluster of these tests has the id "x".
  const foreignServer = server('n4', { clusterId: 'y' })

  test('do not count towards the servers that a new chain waits for', () => {
    expect(planOnce({ servers: [server('n1'), server('n2'), foreignServer] })).toMatch(
      /^nothing: n4 holds data of cluster "y"/,
    )
    expect(planOnce({ servers: [...THREE_SERVERS, foreignServer], factor: 4 })).toMatch(
      /^nothing: n4 holds data/,
    )
  })

  test('count neither as spares nor as live members', () => {
    const servers = [server('n1'), server('n2'), foreignServer]
    expect(planOnce({ servers, chain: config(4, 'n1 n2') })).toMatch(/^nothing: n4 holds data/)
    expect(planOnce({ servers, chain: config(4, 'n1 n2 n4') })).toBe('leave: n1 n2 n4-')
  })

  test('do not include a server whose registration names no cluster', () => {
    const { clusterId: _, ...unnamed } = server('n3')
    expect(planOnce({ servers: [server('n1'), server('n2'), unnamed], chain: config(4, 'n1 n2') })).toBe(
      'join: n1 n2 +n3',
    )
  })
})

describe('a configuration that is older than one that servers have seen, as from an old backup', () => {
  const ahead = server('n3', { incarnation: 2, holds: { c0: { epoch: 7, last: 9 } } })

  test('lets no server join, return or be dropped, because that might overwrite the newest copy', () => {
    const behind = server('n1', { incarnation: 2, holds: { c0: { epoch: 3, last: 5 } } })
    // Each of these configurations has a dead member or too few members, and would otherwise change.
    for (const chain of [config(4, 'n1 n2'), config(4, 'n1@2 n2'), config(4, 'n2 n3')])
      expect(planOnce({ servers: [behind, server('n2'), ahead], chain })).toMatch(
        /^nothing: c0: n3 has seen a newer epoch.*coordinator recover/,
      )
  })

  test('is also noticed through a spare that has seen the newer epoch', () => {
    const spare = { ...server('n3'), seen: { c0: asEpoch(5) } }
    const back = server('n1', { incarnation: 2, holds: { c0: { epoch: 4, last: 9 } } })
    expect(planOnce({ servers: [back, spare], chain: config(4, 'n1 n2') })).toMatch(
      /^nothing: c0: n3 has seen a newer epoch/,
    )
  })
})

describe('chains that use fewer zones than they could', () => {
  const zoneByServer = { n1: 'a', n2: 'a', n3: 'a', n4: 'b', n5: 'c' }
  const servers = Object.entries(zoneByServer).map(([id, zone]) => server(id, { zone }))
  const zoneWarnings = (members: string, registered = servers, drains: string[] = []) =>
    planClusterChanges(view({ servers: registered, drains, chain: config(5, members) })).misplaced.map(
      ({ reason }) => reason,
    )

  test('are reported with a remedy for as long as that lasts', () => {
    expect(zoneWarnings('n1 n2 n3')).toEqual([
      'c0 has its members in 1 of 3 zones that it could use; catenary rebalance moves some of them',
    ])
    // If a member is drained, its replacement comes from an unused zone.
    expect(planOnce({ servers, drains: ['n2'], chain: config(5, 'n1 n2 n3') })).toBe('join: n1 n2 n3 +n4')
    expect(zoneWarnings('n1 n3 n4')).toEqual([expect.stringMatching(/2 of 3 zones/)])
    expect(zoneWarnings('n1 n4 n5')).toEqual([])
  })

  test('are not reported if there is no other zone, or the chain is short of members anyway', () => {
    expect(zoneWarnings('n1 n2 n3', servers.slice(0, 3)), 'only zone a has servers').toEqual([])
    expect(zoneWarnings('n1 n2 n3', servers, ['n4', 'n5']), 'the other zones are drained').toEqual([])
    expect(zoneWarnings('n1 n2'), 'a member is missing').toEqual([])
  })
})

describe('members that are gone', () => {
  const chain = config(4, 'n1 n2 n3')
  const withN1Leaving = config(5, 'n1- n2 n3')
  const servers = [server('n2'), server('n3')]

  test('are marked as leaving together and then dropped together, also by a manager that was just elected', () => {
    const alone = { servers: [server('n2')], electedAtMs: 100_000 }
    expect(planOnce({ ...alone, chain })).toBe('leave: n1- n2 n3-')
    expect(planOnce({ ...alone, chain: config(5, 'n1- n2 n3-') })).toBe('drop-gone: n2')
  })

  test('include those that are registered in another incarnation, which may join again at once', () => {
    const state = newPlannerState()
    const all = [server('n1', { incarnation: 2 }), ...servers]
    expect(planOnce({ servers: all, chain }, state)).toBe('leave: n1- n2 n3')
    expect(planOnce({ servers: all, chain: withN1Leaving }, state)).toBe('drop-gone: n2 n3')
    expect(planOnce({ servers: all, chain: config(6, 'n2 n3') }, state)).toBe('join: n2 n3 +n1')
  })

  test('ReadUnderLease: are fenced, and dropped when the stated lease has run out; then the fence is lifted', () => {
    const state = newPlannerState()
    const planAt = (nowMs: number, more: Partial<ViewSketch>) =>
      planClusterChanges(view({ servers, nowMs, chain: withN1Leaving, fenced: { n1: 250 }, ...more }), state)
    // The fence's znode does not exist yet, so the write expects no version (-1).
    expect(planAt(100_000, { chain, fenced: {} }).fences).toEqual([
      { server: 'n1', isRaised: true, version: -1 },
    ])
    // The lease of 250 ms counts from the moment at which the planner first sees the fence.
    expect(planAt(100_010, {})).toMatchObject({ proposals: [], fences: [], wakeAtMs: 100_260 })
    expect(planAt(100_259, {}).proposals).toEqual([])
    // The drop is written only if the fence's znode still has the version that `view` gives it, which is 1.
    expect(planAt(100_260, {}).proposals).toMatchObject([
      { step: 'drop-gone', fenced: [{ server: 'n1', version: 1 }] },
    ])
    const lifted = [{ server: 'n1', isRaised: false, version: 1 }]
    expect(planAt(100_270, { chain: config(6, 'n2 n3') }).fences).toEqual(lifted)
  })

  test('ReadUnderLease: the wait begins anew if a deleted fence comes back with its old version', () => {
    const state = newPlannerState()
    const fenced = { servers, chain: withN1Leaving, fenced: { n1: 250 } }
    expect(planOnce({ ...fenced, nowMs: 100_000 }, state)).toMatch(/^nothing/)
    expect(planOnce({ ...fenced, nowMs: 100_100, fenced: {} }, state)).toMatch(/^nothing/)
    // The fence is back. The first wait of 250 ms would be over, but a new one begins here.
    expect(planOnce({ ...fenced, nowMs: 100_300 }, state)).toMatch(/^nothing/)
    expect(planOnce({ ...fenced, nowMs: 100_550 }, state)).toBe('drop-gone: n2 n3')
  })

  test('ReadUnderLease: a return and a reset wait for the leases of the former members, too', () => {
    const back = [server('n1', { incarnation: 2, holds: { c0: { epoch: 4, last: 9 } } })]
    for (const reset of [null, { server: asServerId('n1'), incarnation: null }]) {
      const state = newPlannerState()
      const down = { servers: back, chain, reset, aloneAfterMs: 0 }
      expect(planClusterChanges(view({ ...down, fenced: {} }), state)).toMatchObject({
        proposals: [],
        fences: [{ server: 'n1' }, { server: 'n2' }, { server: 'n3' }],
      })
      const fenced = { n1: 0, n2: 1_250, n3: 250 }
      expect(planOnce({ ...down, fenced }, state)).toMatch(/^nothing/)
      expect(planOnce({ ...down, fenced, nowMs: 101_250 }, state)).toBe(
        `${reset === null ? 'return' : 'reset'}: n1@2`,
      )
    }
  })

  test('are not dropped before the other members have reported, which may have died at the same moment', () => {
    const state = newPlannerState()
    const unheard = { servers, chain: withN1Leaving, unreported: ['n2', 'n3'] }
    expect(planOnce(unheard, state)).toMatch(/^nothing/)
    expect(planOnce({ ...unheard, nowMs: 100_500 }, state)).toMatch(
      /^nothing: c0 goes on without n1 once the manager has heard from n2, n3/,
    )
    // The sessions of n2 and n3 expire, too. Now any of the three servers may restore the chain, even n1,
    // which died first.
    const alone = [server('n1', { incarnation: 2, holds: { c0: { epoch: 4, last: 9 } } })]
    expect(planOnce({ servers: alone, chain: withN1Leaving, nowMs: 101_000, aloneAfterMs: 0 }, state)).toBe(
      'return: n1@2',
    )
    // If n2 and n3 report instead, n1 is dropped.
    expect(planOnce({ servers, chain: withN1Leaving, nowMs: 101_000 }, state)).toBe('drop-gone: n2 n3')
  })

  test('are dropped after twelve seconds, even if another member has not reported', () => {
    const state = newPlannerState()
    const stuck = { servers, chain: withN1Leaving, unreported: ['n2'] }
    expect(planOnce(stuck, state)).toMatch(/^nothing/)
    expect(planOnce({ ...stuck, nowMs: 111_999 }, state)).toMatch(/^nothing/)
    expect(planOnce({ ...stuck, nowMs: 112_000 }, state)).toBe('drop-gone: n2 n3')
  })

  test('make the last live member stay, although it was asked to leave', () => {
    expect(planOnce({ servers: [server('n2')], chain: config(4, 'n1- n2-') })).toBe('stay: n1- n2')
  })
})

describe('ServingNeverEmpty: all serving members are gone', () => {
  const chain = config(4, 'n1 n2 n3*')

  test('nothing changes until a member returns', () => {
    expect(planOnce({ servers: [], chain })).toBe(
      'nothing: c0 is down: it waits for n1 or n2 to return with its data',
    )
    expect(planOnce({ servers: [server('n3'), server('n4')], chain })).toMatch(/^nothing: c0 is down/)
  })

  test('the one that returns with its data goes on alone; a living newcomer stays behind it', () => {
    const back = server('n2', { incarnation: 2, holds: { c0: { epoch: 4, last: 8 } } })
    expect(planOnce({ servers: [back, server('n3')], chain, aloneAfterMs: 0 })).toBe('return: n2@2 n3*')
    expect(planOnce({ servers: [back], chain, aloneAfterMs: 0 })).toBe('return: n2@2')
  })

  test('of several returning members, the one whose log ends in the newest epoch is chosen', () => {
    const returned = [
      server('n1', { incarnation: 2, holds: { c0: { epoch: 3, last: 99 } } }),
      server('n2', { incarnation: 2, holds: { c0: { epoch: 4, last: 8 } } }),
    ]
    expect(planOnce({ servers: returned, chain })).toBe('return: n2@2')
  })

  test.each([
    ['is wiped', {}, 'is back, but without the data'],
    ['has no epoch of membership', { c0: { epoch: 0, last: 5 } }, 'is back, but without the data'],
    ['has a future epoch', { c0: { epoch: 9, last: 5 } }, 'has seen a newer epoch'],
  ])('a server is not chosen if its directory %s', (_, holds, reason) => {
    expect(planOnce({ servers: [server('n1', { incarnation: 2, holds })], chain })).toMatch(
      new RegExp(`^nothing: c0.*n1 ${reason}`),
    )
  })

  test('a server that cannot read its log is not chosen', () => {
    const back = server('n1', { incarnation: 2, holds: { c0: { epoch: 4, last: 8, unreadable: 7 } } })
    expect(planOnce({ servers: [back], chain })).toMatch(/n1 is back, but cannot read entry 7 of its log/)
  })

  test('a new manager waits before it chooses among several members, but not if there is only one', () => {
    // The manager was elected 1 s ago. It gives the other members one session timeout of 6 s to register.
    const back = server('n1', { incarnation: 2, holds: { c0: { epoch: 4, last: 8 } } })
    expect(planOnce({ servers: [back], chain, electedAtMs: 99_000, aloneAfterMs: 0 })).toMatch(
      /^nothing: c0 is down: n1 may return/,
    )
    expect(planOnce({ servers: [back], chain: config(4, 'n1'), electedAtMs: 99_000 })).toBe('return: n1@2')
  })

  test('a newcomer that has received the handoff is first marked as serving, and then continues the chain', () => {
    const state = newPlannerState()
    expect(planOnce({ servers: [server('n3')], chain, reports: [report('n3', 4, 'serving')] }, state)).toBe(
      'serve: n1 n2 n3',
    )
    expect(planOnce({ servers: [server('n3')], chain: config(5, 'n1 n2 n3') }, state)).toBe(
      'leave: n1- n2- n3',
    )
  })
})

describe('joining', () => {
  const servers = [...THREE_SERVERS, server('n4')]

  test('a spare joins, is appended when synced, and serves after the handoff (HandoffBeforeServing)', () => {
    expect(planOnce({ servers, chain: config(4, 'n1 n2') })).toBe('join: n1 n2 +n3')
    const joining = config(5, 'n1 n2', 'n3')
    expect(planOnce({ servers, chain: joining })).toMatch(/^nothing/)
    expect(planOnce({ servers, chain: joining, reports: [report('n3', 5, 'synced')] })).toBe(
      'append: n1 n2 n3*',
    )
    const appended = config(6, 'n1 n2 n3*')
    expect(planOnce({ servers, chain: appended, reports: [report('n3', 6, 'serving')] })).toBe(
      'serve: n1 n2 n3',
    )
  })

  test('a report of another epoch, or of another incarnation, is ignored', () => {
    expect(
      planOnce({ servers, chain: config(5, 'n1 n2', 'n3'), reports: [report('n3', 4, 'synced')] }),
    ).toMatch(/^nothing/)
    const appended = config(6, 'n1 n2 n3*')
    expect(planOnce({ servers, chain: appended, reports: [report('n3', 5, 'serving')] })).toMatch(/^nothing/)
    const other = { ...report('n3', 6, 'serving'), incarnation: asIncarnation(3) }
    expect(planOnce({ servers, chain: appended, reports: [other] })).toMatch(/^nothing/)
  })

  test('a joiner that failed is dropped, and another one is tried before it', () => {
    const state = newPlannerState()
    const chain = config(5, 'n1 n2', 'n3')
    expect(planOnce({ servers, chain, reports: [report('n3', 5, 'failed')] }, state)).toBe(
      'cancel-join: n1 n2',
    )
    expect(planOnce({ servers, chain: config(6, 'n1 n2') }, state)).toBe('join: n1 n2 +n4')
    expect(planOnce({ servers: THREE_SERVERS, chain: config(6, 'n1 n2') }, state)).toMatch(
      /n3 could not join/,
    )
    // A server may try again 5 s after a failed join.
    expect(planOnce({ servers: THREE_SERVERS, chain: config(6, 'n1 n2'), nowMs: 105_001 }, state)).toBe(
      'join: n1 n2 +n3',
    )
  })

  test('a newcomer that fails before it serves is asked to leave', () => {
    const appended = config(6, 'n1 n2 n3*')
    expect(planOnce({ servers, chain: appended, reports: [report('n3', 6, 'failed')] })).toBe(
      'leave: n1 n2 n3*-',
    )
  })

  test('a server without room on its disk is not a spare', () => {
    const servers = [server('n1'), server('n2'), server('n4', { full: true })]
    expect(planOnce({ servers, chain: config(5, 'n1 n2') })).toContain('n4 has no room on its disk')
    const roomy = [...servers, server('n5')]
    expect(planOnce({ servers: roomy, chain: config(5, 'n1 n2') })).toBe('join: n1 n2 +n5')
  })

  test('a server with a full disk gets back the chain that it holds', () => {
    const n3 = server('n3', { full: true, holds: { c0: { epoch: 4, last: 9 } } })
    expect(planOnce({ servers: [server('n1'), server('n2'), n3], chain: config(5, 'n1 n2') })).toBe(
      'join: n1 n2 +n3',
    )
  })

  test('a joiner that is gone, drained, or no longer needed is dropped', () => {
    expect(planOnce({ servers: THREE_SERVERS, chain: config(5, 'n1 n2', 'n4') })).toBe('cancel-join: n1 n2')
    expect(planOnce({ servers, chain: config(5, 'n1 n2', 'n4'), drains: ['n4'] })).toBe('cancel-join: n1 n2')
    // A join that is no longer needed is cancelled after 10 s.
    expect(planUntilStep({ servers, chain: config(5, 'n1 n2 n3', 'n4') })).toBe(
      '10000 ms, cancel-join: n1 n2 n3',
    )
  })

  test('a spare in an unused zone is preferred, and among those one that holds data of the chain', () => {
    const spares = [
      server('n1', { zone: 'a' }),
      server('n2', { zone: 'b' }),
      server('n3', { zone: 'a' }),
      server('n4', { zone: 'c' }),
      server('n5', { zone: 'c', holds: { c0: { epoch: 2, last: 5 } } }),
    ]
    expect(planOnce({ servers: spares, chain: config(5, 'n1 n2') })).toBe('join: n1 n2 +n5')
  })
})

describe('leaving', () => {
  const servers = [...THREE_SERVERS, server('n4')]

  test('a drained member stops serving and is dropped only after its replacement serves', () => {
    const drains = ['n2']
    expect(planOnce({ servers, drains, chain: config(5, 'n1 n2 n3') })).toBe('join: n1 n2 n3 +n4')
    expect(planOnce({ servers, drains, chain: config(6, 'n1 n2 n3', 'n4') })).toMatch(
      /n2 is being drained, and serves c0 until 3 others do; `catenary chain drain --force`/,
    )
    expect(planOnce({ servers, drains, chain: config(8, 'n1 n2 n3 n4') })).toBe('leave: n1 n2- n3 n4')
    const leaving = config(9, 'n1 n2- n3 n4')
    // n2 is not dropped at once, unless it reports in the current epoch that it has left.
    expect(planOnce({ servers, drains, chain: leaving })).toMatch(/^nothing/)
    expect(planOnce({ servers, drains, chain: leaving, reports: [report('n2', 8, 'left')] })).toMatch(
      /^nothing/,
    )
    expect(planOnce({ servers, drains, chain: leaving, reports: [report('n2', 9, 'left')] })).toBe(
      'drop-left: n1 n3 n4',
    )
  })

  test('without a spare, a drained member stays unless it is forced out', () => {
    const chain = config(5, 'n1 n2 n3')
    expect(planOnce({ servers: THREE_SERVERS, drains: ['n2'], chain })).toMatch(
      /^nothing.*there is no spare server.*until 3 others do/,
    )
    // `!` marks a forced drain.
    expect(planOnce({ servers: THREE_SERVERS, drains: ['n2!'], chain })).toBe('leave: n1 n2- n3')
    expect(planOnce({ servers: THREE_SERVERS, drains: ['n1', 'n2!'], chain })).toBe('leave: n1 n2- n3')
  })

  test('a member whose registration asks for a drain is replaced by a spare, and stays if there is none', () => {
    const chain = config(5, 'n1 n2 n3')
    const stopping = [server('n1'), server('n2', { draining: true }), server('n3')]
    expect(planOnce({ servers: [...stopping, server('n4')], chain })).toBe('join: n1 n2 n3 +n4')
    expect(planOnce({ servers: stopping, chain })).toMatch(/^nothing/)
  })

  test('a drained member stays if its only replacement fails to join, and that one is tried again later', () => {
    const state = newPlannerState()
    const drains = ['n2']
    const reports = [report('n4', 6, 'failed')]
    expect(planOnce({ servers, drains, reports, chain: config(6, 'n1 n2 n3', 'n4') }, state)).toBe(
      'cancel-join: n1 n2 n3',
    )
    const chain = config(7, 'n1 n2 n3')
    expect(planOnce({ servers, drains, chain }, state)).toMatch(
      /^nothing.*n4 could not join.*will be tried again/,
    )
    expect(planOnce({ servers, drains, chain, nowMs: 105_000 }, state)).toBe('join: n1 n2 n3 +n4')
  })

  test('the last serving member stays', () => {
    expect(planOnce({ servers: [server('n1')], drains: ['n1'], chain: config(5, 'n1') })).toMatch(/^nothing/)
    // n2 was leaving, but n1 is gone, so n2 is the last member that can serve.
    const chain = config(6, 'n1 n2-')
    const gone = { servers: [server('n2')], chain, electedAtMs: 99_000, reports: [report('n2', 6, 'left')] }
    expect(planOnce(gone)).toBe('stay: n1- n2')
  })

  test('a serving member that fails is first marked as leaving, and then dropped', () => {
    const chain = config(5, 'n1 n2 n3')
    expect(planOnce({ servers: THREE_SERVERS, chain, reports: [report('n3', 5, 'failed')] })).toBe(
      'leave: n1 n2 n3-',
    )
    expect(
      planOnce({
        servers: THREE_SERVERS,
        chain: config(6, 'n1 n2 n3-'),
        reports: [report('n3', 6, 'failed')],
      }),
    ).toBe('drop-left: n1 n2')
  })
})

describe('the operator’s reset', () => {
  const chain = config(4, 'n1 n2')
  // The operator orders a reset to n3, in whichever incarnation it runs.
  const reset = { server: asServerId('n3'), incarnation: null }

  test('restarts a chain whose members are all lost', () => {
    expect(planOnce({ servers: [server('n3')], chain, reset })).toBe('reset: n3')
    const { proposals } = planClusterChanges(view({ servers: [server('n3')], chain, reset }))
    expect(proposals[0]?.reason).toMatch(/^OPERATOR RESET of c0: it restarts from n3, which has NO DATA/)
  })

  test('is refused if a member is alive, or if the chosen server is absent or has restarted', () => {
    expect(planOnce({ servers: THREE_SERVERS, chain, reset })).toMatch(/member n1 is alive/)
    expect(planOnce({ servers: [server('n4')], chain, reset })).toMatch(/n3 is not registered/)
    const stale = { server: asServerId('n3'), incarnation: asIncarnation(9) }
    expect(planOnce({ servers: [server('n3')], chain, reset: stale })).toMatch(/has restarted since/)
  })

  test('goes beyond every epoch that the chosen server has seen', () => {
    const servers = [server('n3', { holds: { c0: { epoch: 9, last: 5 } } })]
    const { proposals } = planClusterChanges(view({ servers, chain, reset }))
    expect(proposals[0]?.config.epoch).toBe(10)
  })
})

describe('production assertions', () => {
  const check = (before: ChainConfig, after: ChainConfig, step: ChainConfigProposal['step'] = 'serve') =>
    checkConfigProposalSafety(view({ servers: THREE_SERVERS, chain: before }), {
      chain: C0,
      config: after,
      // This is the dataVersion that `view` gives to the znode of the configuration.
      expectedVersion: 7,
      step,
      reason: 'wrong',
    })
  const violation = (name: string) => expect.objectContaining({ name: 'InvariantViolation', invariant: name })

  test.each([
    ['HandoffBeforeServing', 'a newcomer serves without a handoff', config(4, 'n1 n2*'), config(5, 'n1 n2')],
    ['ServingNeverEmpty', 'no member serves', config(4, 'n1 n2*'), config(5, 'n2*')],
    ['ServingNeverEmpty', 'the only member leaves', config(4, 'n1'), config(5, 'n1-')],
    ['ReadUnderLease', 'a live member is dropped at once', config(4, 'n1 n2'), config(5, 'n1')],
    ['UpdatePropagation', 'the order changes without yielding', config(4, 'n1 n2'), config(5, 'n2 n1')],
    ['EpochFence', 'an epoch is skipped', config(4, 'n1 n2'), config(6, 'n1 n2')],
  ] as const)('a proposal violates %s if %s', (name, _, before, after) => {
    expect(() => check(before, after)).toThrow(InvariantViolation)
    expect(() => check(before, after)).toThrow(violation(name))
  })
})

describe('the manager sleeps if only a change of a znode can change the next plan', () => {
  const canSleep = (sketch: ViewSketch, state = newPlannerState()) => {
    const seen = view(sketch)
    return canManagerSleep(seen, state, planClusterChanges(seen, state))
  }
  const whole = { servers: THREE_SERVERS, chain: config(4, 'n1 n2 n3') }

  test('it sleeps if the chain is whole', () => {
    expect(canSleep(whole)).toBe(true)
  })

  test('it stays awake in the grace period after an election', () => {
    // The grace period is one session timeout of 6 s.
    expect(canSleep({ ...whole, nowMs: 7_000, electedAtMs: 2_000 })).toBe(false)
  })

  test('it stays awake while a member is suspected', () => {
    const n1SuspectsN2 = report('n1', 4, 'serving', 'n2')
    expect(canSleep({ ...whole, reports: [n1SuspectsN2] })).toBe(false)
  })

  test('it stays awake while a server waits to join again', () => {
    const state = newPlannerState()
    // n4 may not try to join c0 before 100,001 ms.
    state.joinBackoffs.set('c0/n4', 100_001)
    expect(canSleep(whole, state)).toBe(false)
  })

  test('it stays awake while a new chain waits for servers', () => {
    expect(canSleep({ servers: [server('n1')] })).toBe(false)
  })

  test('it stays awake while a member is gone', () => {
    expect(canSleep({ ...whole, servers: THREE_SERVERS.slice(1) })).toBe(false)
  })
})
