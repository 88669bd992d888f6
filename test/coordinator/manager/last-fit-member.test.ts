/**
 * Tests that the planner keeps or takes back a leaving member if it is the last one that is *fit*: the chain
 * can commit with it. The step `stay` keeps it and lets the others leave. The step `return` restores the
 * chain from it after it has restarted.
 *
 * - `config(epoch, members, joiner)` lists the members from head to tail.
 * - `planOnce` returns `<step>: <new members>` or `nothing: <reason>`.
 * - `planUntilStep` plans for up to 12 s, and also returns the delay: `500 ms, <step>: ...`.
 * - Among the members, `n1-` is leaving, and `n1@2` is in its second incarnation.
 * - `health('n1', { n2: 'silent' })` is n1's report that n2 does not answer. A dead server `refuses`.
 * - The option `unreported` lists the members that have not reported in the chain's epoch.
 * - `fenced` gives the remaining lease, in ms, of each server whose fence is raised, so that it may not renew
 *   the lease. By default, each leaving member is fenced, and its lease is over.
 * - The time is 100,000 ms unless `nowMs` is given.
 */
import { describe, expect, test } from 'vitest'
import { planClusterChanges } from '../../../coordinator/manager/planner.ts'
import { newPlannerState } from '../../../coordinator/manager/planner-state.ts'
import { config, health, planOnce, planUntilStep, report, server, THREE_SERVERS, view } from './sketch.ts'

/** A server's report that its own disk hangs. */
const hungDisk = (id: string, links = {}) => health(id, links, { isDiskHung: true, syncMs: 2_000 })
const chainWithN1Leaving = config(6, 'n1- n2')

// The planner waits 500 ms for further reports before it acts on a hung disk or a silent server.
describe('a leaving member', () => {
  // n1 has reported in the current epoch that it has stopped serving. n2 has not reported in that epoch.
  const reports = [report('n1', 6, 'left')]
  const sketch = {
    servers: THREE_SERVERS.slice(0, 2),
    chain: chainWithN1Leaving,
    reports,
    unreported: ['n2'],
  }

  test.each([
    ['has a hung disk', hungDisk('n2'), 500],
    ['is frozen', health('n1', { n2: 'silent' }), 500],
    ['is dead', health('n1', { n2: 'refuses' }), 0],
  ])('stays if the only other one %s', (_, evidence, delayMs) => {
    expect(planUntilStep({ ...sketch, health: [evidence] })).toBe(`${delayMs} ms, stay: n1 n2-`)
  })

  test('stays if the disk of the other member hangs after that member has reported in the current epoch', () => {
    expect(planUntilStep({ ...sketch, unreported: [], health: [hungDisk('n2')] })).toBe(
      '500 ms, stay: n1 n2-',
    )
  })

  test('stays only if none of the others can serve the chain', () => {
    const longer = { ...sketch, servers: THREE_SERVERS, chain: config(6, 'n1- n2 n3') }
    expect(planUntilStep({ ...longer, health: [hungDisk('n2'), hungDisk('n3')] })).toBe(
      '500 ms, stay: n1 n2- n3-',
    )
    expect(planUntilStep({ ...longer, health: [hungDisk('n2')] })).toBe('500 ms, leave: n1- n2- n3')
  })

  test('leaves if the only evidence is that both members report each other as silent', () => {
    const cut = [health('n1', { n2: 'silent' }), health('n2', { n1: 'silent' })]
    // The planner waits two session timeouts of 6 s for a report from n2.
    expect(planUntilStep({ ...sketch, health: cut })).toBe('12000 ms, drop-left: n2')
  })

  test('is neither kept nor dropped if it has not reported, or if its own disk hangs too', () => {
    expect(planUntilStep({ ...sketch, reports: [], health: [hungDisk('n2')] })).toMatch(/^nothing/)
    expect(planUntilStep({ ...sketch, health: [hungDisk('n1'), hungDisk('n2')] })).toMatch(/^nothing/)
  })

  test('has its fence lifted while it cannot be dropped, so that it has a lease in its other chains', () => {
    const { fences } = planClusterChanges(view({ ...sketch, reports: [], health: [hungDisk('n2')] }))
    expect(fences).toMatchObject([{ server: 'n1', isRaised: false }])
  })

  test('gets no time to finish its writes if it dies during its drain', () => {
    const drained = { servers: THREE_SERVERS, chain: config(6, 'n1- n2 n3'), drains: ['n1'] }
    // A live member gets 2 s to finish its writes.
    expect(planUntilStep(drained)).toBe('2000 ms, drop-left: n2 n3')
    expect(planOnce({ ...drained, health: [health('n2', { n1: 'refuses' })] })).toBe('drop-left: n2 n3')
  })
})

describe('a restarted member in a chain whose serving member has a hung disk', () => {
  const restarted = server('n1', { incarnation: 2, holds: { c0: { epoch: 5, last: 9 } } })
  const sketch = {
    servers: [restarted, server('n2')],
    chain: chainWithN1Leaving,
    health: [hungDisk('n2')],
    unreported: ['n2'],
    fenced: { n1: 0, n2: 0 },
    // This is how long a returning member waits for a second one before it serves alone.
    aloneAfterMs: 0,
  }

  test('waits like any member that returns alone, because the hung one cannot give it a second copy', () => {
    // The 500 ms for further reports begin when the wait of 3 s is over.
    expect(planUntilStep({ ...sketch, aloneAfterMs: 3_000 })).toBe('3500 ms, return: n1@2')
  })

  test('takes over when the lease of the hung one is over', () => {
    expect(planUntilStep(sketch)).toBe('500 ms, return: n1@2')
    expect(planUntilStep({ ...sketch, fenced: { n1: 0, n2: 1_000 } })).toBe('1000 ms, return: n1@2')
  })

  test('does not wait for a second member to return if a damaged third member is present', () => {
    // The damaged n3 counts as the second member, so the 300 s do not apply. Only its lease must end first.
    const withThird = {
      ...sketch,
      servers: [...sketch.servers, server('n3')],
      chain: config(6, 'n1- n2 n3-'),
      reports: [{ ...report('n3', 6, 'left'), damage: 'a bad row' }],
      fenced: { n1: 0, n2: 0, n3: 0 },
      aloneAfterMs: 300_000,
    }
    expect(planUntilStep(withThird)).toBe('500 ms, return: n1@2')
    expect(planUntilStep({ ...withThird, fenced: { n1: 0, n2: 0, n3: 1_000 } })).toBe('1000 ms, return: n1@2')
  })

  test('must stay registered for two session timeouts first, if the hung member cannot reach it', () => {
    const unreachable = { ...sketch, health: [hungDisk('n2', { n1: { state: 'silent', incarnation: 2 } })] }
    const state = newPlannerState()
    expect(planUntilStep(unreachable, state)).toMatch(/^nothing/)
    // Two session timeouts of 6 s have passed, and the 500 ms for further reports.
    expect(planOnce({ ...unreachable, nowMs: 112_500 }, state)).toBe('return: n1@2')
  })

  test('does not take over without its data, or if a power cut may have cost it writes', () => {
    const wiped = server('n1', { incarnation: 2 })
    expect(planUntilStep({ ...sketch, servers: [wiped, server('n2')] })).toMatch(/^nothing/)
    // With this durability, a write is acknowledged before it is on the disks.
    expect(planUntilStep({ ...sketch, durability: 'interval' })).toMatch(/^nothing/)
  })
})
