/**
 * Tests probation: the time for which a demoted server may not join its chain again.
 *
 * - `config(epoch, members, joiner)` lists the members from head to tail.
 * - `planOnce` returns `<step>: <new members>` or `nothing: <reason>`.
 * - `planUntilStep` plans for up to 12 s, and also returns the delay: `500 ms, <step>: ...`.
 * - Among the members, `n1-` is leaving, and `+n1` is joining.
 * - `health('n1', { n2: 'silent' })` is n1's report that n2 does not answer. A dead server `refuses`.
 * - The time is 100,000 ms unless `nowMs` is given.
 * - A chain wants three members. Unless a test passes a state, the planner is that of a new manager.
 */
import { describe, expect, test } from 'vitest'
import { beginProbation, updateProbations } from '../../../coordinator/manager/assess/probation.ts'
import { planClusterChanges } from '../../../coordinator/manager/planner.ts'
import { newPlannerState, type PlannerState } from '../../../coordinator/manager/planner-state.ts'
import { asChainId, asServerId } from '../../../protocol/ids.ts'
import type { DemotionCause } from '../../../protocol/probation.ts'
import {
  parseOperatorOrders,
  serverProbationsFromJson,
  serverProbationsToJson,
} from '../../../runtime/cluster-znodes.ts'
import { config, FOUR_SERVERS, health, planOnce, planUntilStep, THREE_SERVERS, view } from './sketch.ts'

const fullChain = { servers: THREE_SERVERS, chain: config(5, 'n1 n2 n3') }
const withoutN3 = { servers: THREE_SERVERS, chain: config(7, 'n1 n2') }
const N3_SILENT = [health('n1', { n3: 'silent' }), health('n2', { n3: 'silent' })]
/** n3 reports that a sync of its disk takes 300 ms. */
const N3_SLOW = [health('n3', {}, { syncMs: 300 })]

/** Returns the state of a manager that has demoted n3 for its slow disk, at 100,000 ms. */
function afterSlowness(): PlannerState {
  const state = newPlannerState()
  expect(planUntilStep({ ...fullChain, health: N3_SLOW, nowMs: 98_000 }, state)).toBe(
    '2000 ms, demote: n1 n2 n3-',
  )
  return state
}

describe('probation', () => {
  test('does not apply to a killed server', () => {
    const state = newPlannerState()
    expect(planOnce({ ...fullChain, health: [health('n1', { n3: 'refuses' })] }, state)).toBe(
      'leave: n1 n2 n3-',
    )
    expect(planOnce(withoutN3, state)).toBe('join: n1 n2 +n3')
  })

  test('doubles with each demotion, and is forgotten after half an hour without one', () => {
    const state = newPlannerState()
    /** Demotes n3 at this time, and returns how long it must wait until it joins again. */
    const demoteAndWait = (nowMs: number) => {
      planOnce({ ...fullChain, health: N3_SILENT, nowMs }, state)
      // The planner repeats a proposal that was not written. That must not count as a second demotion.
      planOnce({ ...fullChain, health: N3_SILENT, nowMs }, state)
      return planUntilStep({ ...withoutN3, nowMs }, state)
    }
    expect(demoteAndWait(100_000)).toBe('1000 ms, join: n1 n2 +n3')
    expect(demoteAndWait(200_000)).toBe('2000 ms, join: n1 n2 +n3')
    expect(demoteAndWait(300_000)).toBe('4000 ms, join: n1 n2 +n3')
    expect(demoteAndWait(300_000 + 32 * 60_000)).toBe('1000 ms, join: n1 n2 +n3')
  })

  test('ends only after good probes', () => {
    const state = afterSlowness()
    // The probation is 10 s long, but n3 is still slow after 12 s.
    expect(planUntilStep({ ...withoutN3, health: N3_SLOW }, state)).toMatch(/n3 is on probation/)
    // The probes must be good for a quarter of the probation of 10 s.
    expect(planUntilStep({ ...withoutN3, nowMs: 200_000 }, state)).toBe('2500 ms, join: n1 n2 +n3')
  })

  test('is reported with the measured delay and the length of the probation', () => {
    const { demoted } = planClusterChanges(view(withoutN3), afterSlowness())
    expect(demoted[0]?.reason).toMatch(/^n3 was demoted from c0, because it is slow \(sync 300 ms.* 10 s/)
  })

  test('survives a change of the manager', () => {
    const { probations } = planClusterChanges(view(withoutN3), afterSlowness())
    const stored = serverProbationsFromJson(serverProbationsToJson(probations))
    expect(serverProbationsToJson(stored)).toBe(serverProbationsToJson(probations))
    // A new manager reads the stored record, and lets the probation of 10 s run from its start.
    expect(planUntilStep({ ...withoutN3, probations: stored })).toBe('10000 ms, join: n1 n2 +n3')
  })

  test('limits the reason and the length that it reads from the znode', () => {
    const stored = serverProbationsFromJson(
      JSON.stringify([
        { chain: 'c0', server: 'n3', cause: 'slow', why: 'x'.repeat(5_000), lengthMs: 1e15, isOver: false },
      ]),
    )
    const { probations } = planClusterChanges(view({ ...withoutN3, probations: stored }))
    // The reason is cut to 400 characters, and the length to half an hour.
    expect(probations).toMatchObject([{ why: 'x'.repeat(400), lengthMs: 1_800_000 }])
  })

  /** The stored record of a probation of half an hour for n3. */
  const LONGEST_PROBATION = serverProbationsFromJson(
    JSON.stringify([
      { chain: 'c0', server: 'n3', cause: 'unreachable', why: 'x', lengthMs: 1_800_000, isOver: false },
    ]),
  )

  test('is cut to 10 s while no spare replaces the server', () => {
    expect(planUntilStep({ ...withoutN3, probations: LONGEST_PROBATION })).toBe('10000 ms, join: n1 n2 +n3')
  })

  test('does not keep a server with good probes from a chain that has one copy', () => {
    const alone = {
      servers: THREE_SERVERS.filter(({ server }) => server !== 'n2'),
      chain: config(7, 'n1'),
      probations: LONGEST_PROBATION,
    }
    expect(planOnce(alone)).toBe('join: n1 +n3')
    expect(planOnce({ ...alone, health: [health('n1', { n3: 'silent' })] })).toMatch(/^nothing/)
  })

  test('is lifted by an order, which stays until the stored record is gone', () => {
    // An operator orders this by creating a znode with the name `lift-<server>`.
    const orders = parseOperatorOrders(new Map([['lift-n3', '']]))
    const plan = planClusterChanges({ ...view({ ...withoutN3, probations: LONGEST_PROBATION }), orders })
    // `lifted` names the servers whose orders are complete, and can be deleted.
    expect(plan).toMatchObject({ proposals: [{ step: 'join' }], probations: [], lifted: [] })
    const withoutRecord = view(withoutN3)
    expect(planClusterChanges({ ...withoutRecord, orders }).lifted).toEqual(['n3'])
  })

  test('does not apply while the disks of all members hang', () => {
    const hung = ['n1', 'n2'].map((id) => health(id, {}, { isDiskHung: true, syncMs: 2_000 }))
    // The planner waits 500 ms for further reports before it acts on a hung disk.
    expect(planUntilStep({ ...withoutN3, health: hung }, afterSlowness())).toBe('500 ms, join: n1 n2 +n3')
  })

  test('after replacements that gained nothing, does not delay the second copy beside a hung disk', () => {
    const streak = { isOver: true, streak: 2, longestHangMs: 3000 }
    const probations = LONGEST_PROBATION.map((record) => ({ ...record, ...streak }))
    const hung = (id: string) => health(id, {}, { isDiskHung: true, syncMs: 2_000 })
    const servers = THREE_SERVERS.filter(({ server }) => server !== 'n2')
    expect(planUntilStep({ servers, chain: config(7, 'n1'), health: [hung('n1')], probations })).toBe(
      '500 ms, join: n1 +n3',
    )
    const withJoiner = { servers: FOUR_SERVERS, chain: config(7, 'n1', 'n2'), health: [hung('n2')] }
    expect(planUntilStep({ ...withJoiner, probations })).toBe('500 ms, cancel-join: n1')
    // A member that can be replaced gets the time of the longest hang.
    expect(planUntilStep({ ...fullChain, health: [hung('n1')], probations })).toMatch(/^3500 ms, /)
  })

  test('for slowness does not apply while one member serves alone, or if demotions are turned off', () => {
    const servers = THREE_SERVERS.filter(({ server }) => server !== 'n2')
    expect(planOnce({ servers, chain: config(7, 'n1'), health: N3_SLOW }, afterSlowness())).toBe(
      'join: n1 +n3',
    )
    expect(planOnce({ ...withoutN3, health: N3_SLOW, demoteSlow: false }, afterSlowness())).toBe(
      'join: n1 n2 +n3',
    )
  })
})

describe('the demotion of two slow members', () => {
  /** The members n2 and n3 have slow disks, and the spare n4 has a quick one. */
  const healthWith = ({ n1SyncMs }: { n1SyncMs: number }) => [
    health('n1', { n2: 'answers', n3: 'answers', n4: 'answers' }, { syncMs: n1SyncMs }),
    health('n2', {}, { syncMs: 400 }),
    health('n3', {}, { syncMs: 150 }),
    health('n4'),
  ]

  test('begins with the slower one, if a quick spare can replace it', () => {
    expect(planUntilStep({ ...fullChain, servers: FOUR_SERVERS, health: healthWith({ n1SyncMs: 1 }) })).toBe(
      '2000 ms, demote: n1 n2- n3',
    )
  })

  test.each([
    ['there is no spare', { servers: THREE_SERVERS, n1SyncMs: 1 }],
    ['only the idle spare is quick', { servers: FOUR_SERVERS, n1SyncMs: 150 }],
  ])('does not happen if %s', (_, { servers, n1SyncMs }) => {
    expect(planUntilStep({ ...fullChain, servers, health: healthWith({ n1SyncMs }) })).toMatch(/^nothing/)
  })
})

test('a probation for a full disk doubles only after another one for a full disk', () => {
  const FIRST_LENGTH_MS = 1000
  const EARLIER_LENGTH_MS = 256_000
  /** Demotes n3 for a full disk after a probation with this cause, and returns the length of each record. */
  const lengthsAfter = (cause: DemotionCause) => {
    const state = newPlannerState()
    const demotion = { chain: asChainId('c0'), server: asServerId('n3'), why: '' }
    const probations = [{ ...demotion, cause, lengthMs: EARLIER_LENGTH_MS, isOver: true }]
    const clusterView = view({ ...withoutN3, probations })
    updateProbations(clusterView, state)
    beginProbation(clusterView, state, { ...demotion, cause: 'full' })
    return [...state.probations.values()].map(({ record }) => record.lengthMs)
  }
  expect(lengthsAfter('unreachable')).toEqual([FIRST_LENGTH_MS])
  expect(lengthsAfter('full')).toEqual([2 * EARLIER_LENGTH_MS])
})
