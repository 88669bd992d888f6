/**
 * Tests which member the planner removes when servers report each other as unreachable.
 *
 * - `config(epoch, members, joiner)` lists the members from head to tail.
 * - `planOnce` returns `<step>: <new members>` or `nothing: <reason>`.
 * - `planUntilStep` plans for up to 12 s, and also returns the delay: `500 ms, <step>: ...`.
 * - Among the members, `n1-` is leaving, `n1*` does not serve yet, and `+n1` is joining.
 * - `health('n1', { n2: 'silent' })` is n1's report that n2 does not answer. A dead server `refuses`.
 * - `report('n1', 5, 'member', 'n2')` is the report of n1's replica in epoch 5, which suspects n2.
 * - The option `unreported` lists the members that have not reported in the chain's epoch.
 * - The time is 100,000 ms unless `nowMs` is given.
 * - A chain wants three members, unless the replication `factor` is given.
 */
import { describe, expect, test } from 'vitest'
import { newPlannerState } from '../../../coordinator/manager/planner-state.ts'
import { asIncarnation } from '../../../protocol/ids.ts'
import { config, FOUR_SERVERS, health, planOnce, planUntilStep, report, THREE_SERVERS } from './sketch.ts'

const IDS = ['n1', 'n2', 'n3']
const chain = config(5, 'n1 n2 n3')
const chainOfTwo = config(5, 'n1 n2')
const leaveDecision = (id: string) => `leave: ${IDS.map((one) => (one === id ? `${id}-` : one)).join(' ')}`
/** A server's report that its own disk hangs. */
const hungDisk = (id: string) => health(id, {}, { isDiskHung: true, syncMs: 2_000 })

// The planner waits 500 ms if further reports could change its choice, and 3000 ms if the evidence is weak.
describe.each(IDS)('the member %s in a chain of three', (id) => {
  const others = IDS.filter((other) => other !== id)
  const accusations = others.map((other) => health(other, { [id]: 'silent' }))

  test('leaves at the first report that it is dead, even just after an election', () => {
    const reports = others.slice(0, 1).map((other) => health(other, { [id]: 'refuses' }))
    expect(planOnce({ servers: THREE_SERVERS, chain, health: reports, electedAtMs: 100_000 })).toBe(
      leaveDecision(id),
    )
  })

  test('leaves as soon as both others find it silent, although its last report says that all is well', () => {
    expect(planOnce({ servers: THREE_SERVERS, chain, health: [health(id), ...accusations] })).toBe(
      leaveDecision(id),
    )
  })

  test('is the only one to leave if it is cut off, for ten different orders of the reports', () => {
    const [a = '', b = ''] = others
    const accusesA = health(id, { [a]: 'silent' })
    const accusesBoth = health(id, { [a]: 'silent', [b]: 'silent' })
    const accusedByA = health(a, { [id]: 'silent' })
    const accusedByB = health(b, { [id]: 'silent' })
    const orders = [
      [accusesA, accusesBoth, accusedByA, accusedByB],
      [accusesA, accusedByA, accusesBoth, accusedByB],
      [accusesA, accusedByA, accusedByB, accusesBoth],
      [accusedByA, accusesA, accusesBoth, accusedByB],
      [accusedByB, accusesA, accusesBoth, accusedByA],
      [accusesBoth, accusedByA, accusedByB],
      [accusesBoth, accusedByB, accusedByA],
      [accusedByA, accusesBoth, accusedByB],
      [accusedByB, accusesBoth, accusedByA],
      [accusedByB, accusedByA],
    ]
    for (const [index, order] of orders.entries()) {
      const state = newPlannerState()
      // The reports arrive 150 ms apart, and the planner runs after each. A server's later report replaces
      // its earlier one.
      const decisions = order.map((_, i) => {
        const arrived = order.slice(0, i + 1)
        return planOnce({ servers: THREE_SERVERS, chain, health: arrived, nowMs: 100_000 + 150 * i }, state)
      })
      expect(
        decisions.find((one) => !one.startsWith('nothing')),
        `order ${index}`,
      ).toBe(leaveDecision(id))
    }
  })

  test('leaves if its disk hangs', () => {
    expect(planUntilStep({ servers: THREE_SERVERS, chain, health: [hungDisk(id)] })).toBe(
      `500 ms, ${leaveDecision(id)}`,
    )
  })
})

describe('a cut between two members', () => {
  const cut = (a: string, b: string) => [health(a, { [b]: 'silent' }), health(b, { [a]: 'silent' })]

  test.each([
    ['n1', 'n2'],
    ['n2', 'n3'],
    ['n1', 'n3'],
  ])(
    'if %s and %s are cut off from each other but not from the third member, the one nearer the tail leaves',
    (a, b) => {
      expect(planUntilStep({ servers: THREE_SERVERS, chain, health: cut(a, b) })).toBe(
        `500 ms, ${leaveDecision(b)}`,
      )
    },
  )

  test('a member that cannot report leaves, and not the one that accuses it', () => {
    expect(planUntilStep({ servers: THREE_SERVERS, chain, health: [health('n2', { n1: 'silent' })] })).toBe(
      `500 ms, ${leaveDecision('n1')}`,
    )
  })

  test('without a spare, a chain of two keeps its head, unless only the tail reports', () => {
    const servers = THREE_SERVERS.slice(0, 2)
    // No third server could report, so there is nothing to wait for.
    expect(planUntilStep({ servers, chain: chainOfTwo, health: cut('n1', 'n2') })).toBe('0 ms, leave: n1 n2-')
    const onlyFromTail = [health('n2', { n1: 'silent' })]
    expect(planUntilStep({ servers, chain: chainOfTwo, health: onlyFromTail })).toBe('500 ms, leave: n1- n2')
  })

  test('in a chain of two, the report of a spare decides which member leaves', () => {
    const sketch = { servers: THREE_SERVERS, chain: chainOfTwo, factor: 2 }
    // The planner waits for a report of the spare n3. If none comes, the tail leaves.
    expect(planUntilStep({ ...sketch, health: cut('n1', 'n2') })).toBe('3000 ms, leave: n1 n2-')
    const fromSpare = health('n3', { n1: 'silent' })
    expect(planUntilStep({ ...sketch, health: [...cut('n1', 'n2'), fromSpare] })).toBe('0 ms, leave: n1- n2')
  })

  test('a firewall that refuses connections counts as a cut link, not as a dead server', () => {
    // n1 is behind the firewall. If each refusal meant a dead server, all three would count as dead.
    const reports = [
      health('n1', { n2: 'refuses', n3: 'refuses' }),
      health('n2', { n1: 'refuses' }),
      health('n3', { n1: 'refuses' }),
    ]
    expect(planOnce({ servers: THREE_SERVERS, chain, health: reports })).toBe(leaveDecision('n1'))
  })

  test('a withdrawn accusation restarts the wait for evidence', () => {
    const state = newPlannerState()
    const sketch = { servers: THREE_SERVERS, chain, health: cut('n1', 'n2') }
    planOnce(sketch, state)
    // 400 ms into the wait of 500 ms, the accusations are withdrawn. They return 50 ms later.
    planOnce({ servers: THREE_SERVERS, chain, nowMs: 100_400 }, state)
    expect(planUntilStep({ ...sketch, nowMs: 100_450 }, state)).toMatch(/^500 ms/)
  })

  test('the successor leaves if two replicas suspect each other, although their servers answer probes', () => {
    const reports = [report('n1', 5, 'member', 'n2'), report('n2', 5, 'member', 'n1')]
    expect(planUntilStep({ servers: THREE_SERVERS, chain, reports })).toBe(`3000 ms, ${leaveDecision('n2')}`)
  })
})

describe('ServingNeverEmpty: several faults at once leave at least one serving member', () => {
  test('two dead members leave together, without a wait', () => {
    const reports = [health('n2', { n1: 'refuses', n3: 'refuses' })]
    expect(planOnce({ servers: THREE_SERVERS, chain, health: reports })).toBe('leave: n1- n2 n3-')
    // If n1 is already leaving, n3 does not wait until n1 is dropped.
    const withN1Leaving = {
      servers: THREE_SERVERS,
      chain: config(6, 'n1- n2 n3'),
      health: reports,
      unreported: ['n2', 'n3'],
    }
    expect(planOnce(withN1Leaving)).toBe('leave: n1- n2 n3-')
  })

  test('a member that accuses all others is believed only after a long wait', () => {
    // n1 may itself be cut off. After the wait, the accused member nearest to the tail leaves first.
    const reports = [health('n1', { n2: 'silent', n3: 'silent' })]
    expect(planUntilStep({ servers: THREE_SERVERS, chain, health: reports })).toBe(
      '3000 ms, leave: n1 n2 n3-',
    )
  })

  test('the last serving member stays, even if it is reported dead or its disk hangs', () => {
    const sketch = { servers: THREE_SERVERS.slice(0, 2), chain: config(5, 'n1 n2*') }
    expect(planUntilStep({ ...sketch, health: [health('n2', { n1: 'refuses' })] })).toMatch(/^nothing/)
    expect(planUntilStep({ ...sketch, health: [hungDisk('n1')] })).toMatch(
      /n1 has a hung disk, but no other member/,
    )
  })

  test('if all disks hang, all members stay', () => {
    expect(planUntilStep({ servers: THREE_SERVERS, chain, health: IDS.map(hungDisk) })).toMatch(/^nothing/)
  })
})

describe('evidence that does not count', () => {
  test('a report against an earlier incarnation is ignored', () => {
    // n3 is registered in incarnation 1.
    const oldLinks = { n3: { state: 'refuses', incarnation: asIncarnation(0) } } as const
    expect(planUntilStep({ servers: THREE_SERVERS, chain, health: [health('n1', oldLinks)] })).toMatch(
      /^nothing/,
    )
  })

  test('a report that only a spare makes is ignored', () => {
    const reports = [health('n4', { n1: 'refuses', n2: 'silent' })]
    expect(planUntilStep({ servers: FOUR_SERVERS, chain, health: reports })).toMatch(/^nothing/)
  })
})

describe('servers that do not serve the chain yet', () => {
  test('a joiner that is cut off from a member is dropped, whichever of them reports it', () => {
    const sketch = { servers: THREE_SERVERS, chain: config(5, 'n1 n2', 'n3') }
    expect(planUntilStep({ ...sketch, health: [health('n3', { n2: 'silent' })] })).toBe(
      '500 ms, cancel-join: n1 n2',
    )
    expect(planUntilStep({ ...sketch, health: [health('n2', { n3: 'refuses' })] })).toBe(
      '0 ms, cancel-join: n1 n2',
    )
  })

  test('a new member that stalls the chain is asked to leave, even if only one member is left', () => {
    const reports = [health('n1', { n2: 'silent' }), health('n2', { n1: 'silent' })]
    const sketch = { servers: THREE_SERVERS.slice(0, 2), chain: config(5, 'n1 n2*'), health: reports }
    expect(planOnce(sketch)).toBe('leave: n1 n2*-')
  })

  test.each([
    ['is cut off from n1', health('n3', { n1: 'silent' })],
    ['has a hung disk', hungDisk('n3')],
    ['is slow', health('n3', {}, { syncMs: 200 })],
  ])('a spare that %s is not chosen', (why, unhealthyReport) => {
    expect(planOnce({ servers: FOUR_SERVERS, chain: chainOfTwo, health: [unhealthyReport] })).toBe(
      'join: n1 n2 +n4',
    )
    // Without n4, nobody joins, and the planner says why.
    expect(planOnce({ servers: THREE_SERVERS, chain: chainOfTwo, health: [unhealthyReport] })).toContain(
      `n3 ${why}`,
    )
  })
})
