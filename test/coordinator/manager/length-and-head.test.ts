/**
 * Tests how the planner changes the length of a chain, and moves its head.
 *
 * - `config(epoch, members, joiner)` lists the members from head to tail.
 * - `planOnce` returns `<step>: <new members>` or `nothing: <reason>`.
 * - Among the members, `n1-` is leaving, `n1*` does not serve yet, `+n1` is joining, and `yielding` means
 *   that the head is about to become the tail.
 * - `fenced` gives the remaining lease, in ms, of each server that may not renew it.
 * - The time is 100,000 ms unless `nowMs` is given.
 * - A chain wants three members, unless the replication `factor` is given.
 * - `report(server, epoch, state)` is what a replica has told the manager.
 * - The option `head` is an operator's order to make that member the head.
 */
import { describe, expect, test } from 'vitest'
import { planClusterChanges } from '../../../coordinator/manager/planner.ts'
import { newPlannerState } from '../../../coordinator/manager/planner-state.ts'
import { asChainId } from '../../../protocol/ids.ts'
import { C0, config, planOnce, report, server, THREE_SERVERS, view } from './sketch.ts'

describe('more or fewer members', () => {
  const fiveServers = ['n1', 'n2', 'n3', 'n4', 'n5'].map((id) => server(id))

  test('spare servers join one at a time', () => {
    expect(planOnce({ servers: fiveServers, factor: 5, chain: config(9, 'n1 n2 n3') })).toBe(
      'join: n1 n2 n3 +n4',
    )
    // n5 waits until n4 serves.
    expect(planOnce({ servers: fiveServers, factor: 5, chain: config(9, 'n1 n2 n3 n4*') })).toBe('nothing: ')
    expect(planOnce({ servers: fiveServers, factor: 5, chain: config(9, 'n1 n2 n3 n4') })).toBe(
      'join: n1 n2 n3 n4 +n5',
    )
  })

  test('the planner says how many members are missing if there is no spare', () => {
    expect(planOnce({ servers: THREE_SERVERS, factor: 5, chain: config(9, 'n1 n2 n3') })).toBe(
      'nothing: c0 is 2 short of 5 members; there is no spare server',
    )
    const short = view({ servers: THREE_SERVERS, factor: 5, chain: config(9, 'n1 n2 n3') })
    expect(planClusterChanges(short, newPlannerState()).waiting).toMatchObject([
      { isShortage: true, needsServers: true },
    ])
  })

  test('surplus members leave one at a time, and only while enough others serve', () => {
    const chain = config(9, 'n1 n2 n3 n4 n5')
    expect(planOnce({ servers: fiveServers, chain })).toBe('leave: n1 n2 n3 n4 n5-')
    // n5 is not fenced yet, so it cannot be dropped. Meanwhile n4 waits.
    expect(planOnce({ servers: fiveServers, fenced: {}, chain: config(9, 'n1 n2 n3 n4 n5-') })).toBe(
      'nothing: ',
    )
    // A member that does not serve yet is not counted. Three serving members are no surplus, but four are.
    expect(planOnce({ servers: fiveServers, chain: config(9, 'n1 n2 n3 n4*') })).toBe('nothing: ')
    expect(planOnce({ servers: fiveServers, chain: config(9, 'n1 n2 n3 n4 n5*') })).toBe(
      'leave: n1 n2 n3 n4- n5*',
    )
    expect(planOnce({ servers: fiveServers, chain: config(9, 'n1 n2 n3 n4') })).toBe('leave: n1 n2 n3 n4-')
    expect(planOnce({ servers: fiveServers, chain: config(9, 'n1 n2 n3') })).toBe('nothing: ')
  })

  test('of surplus members, one that is being drained leaves first', () => {
    const chain = config(9, 'n1 n2 n3 n4 n5')
    expect(planOnce({ servers: fiveServers, chain, drains: ['n2'] })).toBe('leave: n1 n2- n3 n4 n5')
  })

  test('the members that cover the most zones stay', () => {
    // n2 and n3 share a zone, so one of them leaves, and not the tail.
    const servers = ['a', 'b', 'b', 'c'].map((zone, i) => server(`n${i + 1}`, { zone }))
    expect(planOnce({ servers, chain: config(9, 'n1 n2 n3 n4') })).toBe('leave: n1 n2 n3- n4')
  })

  test('a member that left as surplus may come back at once', () => {
    const state = newPlannerState()
    expect(planOnce({ servers: fiveServers, chain: config(9, 'n1 n2 n3 n4') }, state)).toBe(
      'leave: n1 n2 n3 n4-',
    )
    const left = {
      servers: fiveServers,
      chain: config(10, 'n1 n2 n3 n4-'),
      reports: [report('n4', 10, 'left')],
    }
    expect(planOnce(left, state)).toBe('drop-left: n1 n2 n3')
    // The operator now wants four members again.
    const fourServers = [...THREE_SERVERS, server('n4')]
    expect(planOnce({ servers: fourServers, factor: 4, chain: config(11, 'n1 n2 n3') }, state)).toBe(
      'join: n1 n2 n3 +n4',
    )
  })

  test('one chain can have its own replication factor', () => {
    const baseView = view({ servers: fiveServers, chain: config(9, 'n1 n2 n3') })
    const options = { ...baseView.options, chainReplicas: { [C0]: 4 } }
    expect(planClusterChanges({ ...baseView, options }).proposals[0]?.step).toBe('join')
  })
})

describe('moving a head', () => {
  const order = { servers: THREE_SERVERS, head: 'n3' }
  /** The head n1 has been asked to yield. */
  const chain = { ...config(10, 'n1 n2 n3'), yielding: true } as const
  /** n1 has stopped taking writes, and the others have seen the epoch, so the chain may rotate. */
  const reports = [report('n1', 10, 'yielded'), report('n2', 10, 'member'), report('n3', 10, 'member')]

  test('the head yields and becomes the tail, until the right member is the head', () => {
    expect(planOnce({ ...order, chain: config(9, 'n1 n2 n3') })).toBe('yield: n1 n2 n3 yielding')
    expect(planOnce({ ...order, chain, reports })).toBe('rotate: n2 n3 n1')
    expect(planOnce({ ...order, chain: config(11, 'n2 n3 n1') })).toBe('yield: n2 n3 n1 yielding')
    // After the second rotation, the order is complete.
    expect(planOnce({ ...order, chain: config(13, 'n3 n1 n2') })).toBe('nothing: n3 is the head of c0')
  })

  test('the chain rotates only when the head has yielded and all members have reported, and gives up after 5 s', () => {
    const state = newPlannerState()
    const beforeN1Yields = [report('n1', 10, 'member'), ...reports.slice(1)]
    const withoutN3 = reports.filter(({ server: id }) => id !== 'n3')
    for (const replicaReports of [beforeN1Yields, withoutN3])
      expect(planOnce({ ...order, chain, reports: replicaReports }, state)).toMatch(
        /^nothing: c0 rotates when n1/,
      )
    const overdue = { ...order, chain, reports: beforeN1Yields, nowMs: 105_000 }
    expect(planOnce(overdue, state)).toBe('stay: n1 n2 n3')
  })

  test('a chain that has failed to rotate waits before it tries again, for an order and for balance', () => {
    const state = newPlannerState()
    planOnce({ ...order, chain }, state)
    expect(planOnce({ ...order, chain, nowMs: 105_000 }, state)).toBe('stay: n1 n2 n3')
    // The rotation was aborted after its timeout of 5 s. The next one may begin 30 s later, at 135,000 ms.
    const stable = { servers: THREE_SERVERS, chain: config(11, 'n1 n2 n3'), nowMs: 134_000 }
    expect(planOnce({ ...stable, head: 'n3' }, state)).toMatch(/^nothing: c0 did not rotate in time/)

    // n1 is the head of both chains. c1 has one member, so only c0 can rotate.
    const planWithBalanceOrder = (nowMs: number) => {
      const baseView = view({ ...stable, nowMs, chainCount: 2 })
      const c1 = asChainId('c1')
      const single = { config: { ...config(1, 'n1'), chain: c1, slots: [] }, dataVersion: 0 }
      const chains = new Map(baseView.chains).set(c1, { ...single, reports: [], reset: null })
      const options = { ...baseView.options, chainReplicas: { [c1]: 1 } }
      return planClusterChanges(
        { ...baseView, options, chains, orders: { ...baseView.orders, balance: true } },
        state,
      )
    }
    const waiting = [{ chain: C0, reason: expect.stringContaining('did not rotate in time') }]
    expect(planWithBalanceOrder(134_000)).toMatchObject({ proposals: [], waiting, isBalanced: false })
    expect(planWithBalanceOrder(135_000).proposals).toMatchObject([{ chain: C0, step: 'yield' }])
    expect(planOnce({ ...stable, head: 'n3', nowMs: 135_000 }, state)).toBe('yield: n1 n2 n3 yielding')
  })

  test('the loss of a member ends the yielding', () => {
    // n3 is no longer registered. The new configuration is not `yielding`.
    expect(planOnce({ ...order, servers: THREE_SERVERS.slice(0, 2), chain, reports })).toBe(
      'leave: n1 n2 n3-',
    )
  })

  test('a former head that fails as the tail leaves, and joins again at once, although there is a spare', () => {
    const state = newPlannerState()
    // The spare n0 is empty, while n1 still holds its copy of the chain.
    const holds = { c0: { epoch: 10, last: 8 } }
    const servers = [server('n0'), server('n1', { holds }), ...THREE_SERVERS.slice(1)]
    const step = (members: string, ...replicaReports: typeof reports) =>
      planOnce({ servers, chain: config(11, members), reports: replicaReports }, state)
    expect(step('n2 n3 n1', report('n1', 11, 'failed'))).toBe('leave: n2 n3 n1-')
    expect(step('n2 n3 n1-')).toBe('nothing: ')
    expect(step('n2 n3 n1-', report('n1', 11, 'left'))).toBe('drop-left: n2 n3')
    expect(step('n2 n3')).toBe('join: n2 n3 +n1')
  })

  test('an order to make a non-member the head is refused with a reason', () => {
    const stable = { ...order, chain: config(9, 'n1 n2 n3') }
    expect(planOnce({ ...stable, head: 'n4' })).toBe(
      'nothing: n4 does not serve c0, so it cannot be its head',
    )
  })
})
