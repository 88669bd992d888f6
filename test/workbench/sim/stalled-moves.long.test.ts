/**
 * Tests moves of slots between the chains c0 and c1, during which the coordinators, a head or a link fail,
 * or the operator cancels. Each attempt of a move has a number, from 1. `moved` names the last that ended.
 */
import { describe, expect, test } from 'vitest'
import { newestSlotHandover } from '../../../chain/extensions/slots/slot-owner.ts'
import type { SlotRange } from '../../../protocol/slots.ts'
import { SimCluster } from '../../../workbench/sim/cluster.ts'
import { checkKvClientHistory, stopClientsAndRunFinalChecks } from '../../../workbench/sim/finish.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { checkLiveness } from '../../../workbench/sim/liveness.ts'

/** The slots with which the two chains begin. */
const SLOTS_OF_C0: SlotRange = [0, 8191]
const SLOTS_OF_C1: SlotRange = [8192, 16_383]

async function startCluster({ coordinators = 1 } = {}) {
  const cluster = new SimCluster({
    rng: new Rng(1),
    shape: { coordinators, servers: 4, chains: 2, replicationFactor: 2, clients: 2, thinkMs: [50, 200] },
    slotsStay: false,
  })
  await cluster.begin()
  await cluster.runForSeconds(3)
  const headOf = (chain: string) => cluster.config(chain)?.members[0]?.server ?? ''
  const headReplicaOf = (chain: string) =>
    [...(cluster.server(headOf(chain)).replicas?.values() ?? [])].find((one) => one.chain === chain)
  const leadingManager = () =>
    [...cluster.managers.values()].map((one) => one.status()).find(({ leads }) => leads)
  /** Whether c0 has handed its slots over, so that it no longer serves them. */
  const isHandedOver = () => {
    const head = headReplicaOf('c0')
    return head !== undefined && newestSlotHandover(head) !== null
  }
  /** The stages of a move in their order, each with the test of whether it has been reached. */
  const stages = {
    'the copy begins': () => cluster.config('c0')?.moving !== undefined,
    'the copy has caught up': () => headReplicaOf('c0')?.slots.caughtUp != null,
    'the handover is ordered': () => cluster.config('c0')?.moving?.handover === true,
    'the slots are handed over': isHandedOver,
    'the copy is complete': () => headReplicaOf('c1')?.slots.completeMove != null,
  }
  return {
    cluster,
    headOf,
    headReplicaOf,
    leadingManager,
    isHandedOver,
    /** Orders the move of all slots of c0 to c1. */
    orderMove: () => cluster.operator.moveSlots('c1', [SLOTS_OF_C0]),
    hasMoved: () => cluster.config('c0')?.slots.length === 0,
    /** Runs until the very event with which the move reaches this stage. */
    async reach(stage: keyof typeof stages) {
      await cluster.scheduler.runUntil(cluster.scheduler.nowUs + 30e6, stages[stage])
      expect(stages[stage]()).toBe(true)
    },
    /** Waits until no slots move, and checks the invariants and the clients' history. */
    async finishAndCheck() {
      expect(await cluster.until(() => cluster.areSlotMovesDone)).toBe(true)
      await stopClientsAndRunFinalChecks(cluster)
      checkKvClientHistory(cluster)
      expect(cluster.failure).toBeNull()
    },
  }
}

test('HandoverOnOrder: c0 keeps its slots while the coordinators are down during the copy', async () => {
  const { cluster, headReplicaOf, orderMove, reach, isHandedOver, hasMoved, finishAndCheck } =
    await startCluster()
  orderMove()
  await reach('the copy has caught up')
  cluster.process('coordinator-1')?.crash()
  const commitPointOfC1 = () => headReplicaOf('c1')?.log.commit.seq ?? 0
  const before = commitPointOfC1()
  expect(await cluster.until(isHandedOver, /* seconds */ 8)).toBe(false)
  // The clients write little, so more entries would mean that the heads copy in a tight loop.
  expect(commitPointOfC1() - before).toBeLessThan(200)
  cluster.start('coordinator-1')
  await finishAndCheck()
  expect(hasMoved()).toBe(true)
  expect(cluster.config('c0')?.moved?.number, 'the first attempt has moved the slots').toBe(1)
})

test.each(['the copy begins', 'the handover is ordered'] as const)(
  'if the heads are cut apart when %s, the manager undoes the move, and repeats it later',
  async (stage) => {
    const { cluster, headOf, leadingManager, orderMove, reach, isHandedOver, hasMoved, finishAndCheck } =
      await startCluster()
    orderMove()
    await reach(stage)
    cluster.cut(headOf('c0'), headOf('c1'))
    await cluster.runForSeconds(1)
    // After one second, the manager sees no problem yet. An ordered handover happens despite the cut.
    expect(leadingManager()).toMatchObject({ waiting: [], move: { isStalled: false } })
    expect(isHandedOver()).toBe(stage === 'the handover is ordered')

    // At its deadline, the move is undone. The manager reports that, and c0 serves its slots.
    expect(await cluster.until(() => cluster.config('c0')?.moving === undefined, /* seconds */ 6)).toBe(true)
    await cluster.runForSeconds(0.5)
    expect(isHandedOver()).toBe(false)
    expect(hasMoved()).toBe(false)
    expect(leadingManager()?.waiting).toMatchObject([{ reason: expect.stringContaining('was undone') }])
    cluster.heal()
    await finishAndCheck()
    expect(hasMoved()).toBe(true)
  },
)

test('a move needs only one attempt if the link between the heads is a thousand times slower', async () => {
  const { cluster, headOf, orderMove, finishAndCheck } = await startCluster()
  const latencyFactor = 1000 // a message usually takes a fraction of a millisecond
  cluster.network.slow(headOf('c0'), headOf('c1'), latencyFactor)
  cluster.network.slow(headOf('c1'), headOf('c0'), latencyFactor)
  orderMove()
  await cluster.runForSeconds(1)
  await finishAndCheck()
  expect(cluster.config('c0')).toMatchObject({ slots: [], moved: { number: 1 } })
})

describe.each([
  'the copy begins',
  'the copy has caught up',
  'the handover is ordered',
  'the slots are handed over',
  'the copy is complete',
] as const)('OneOwner: when %s', (stage) => {
  test.each(['c0', 'c1'])('the head of %s dies, and the slots still move', async (chain) => {
    const { cluster, headOf, orderMove, reach, hasMoved, finishAndCheck } = await startCluster()
    orderMove()
    await reach(stage)
    cluster.server(headOf(chain)).crash()
    await finishAndCheck()
    expect(hasMoved()).toBe(true)
  })

  test('the manager dies, and the slots still move', async () => {
    const { cluster, leadingManager, orderMove, reach, hasMoved, finishAndCheck } = await startCluster({
      coordinators: 3,
    })
    orderMove()
    await reach(stage)
    cluster.process(leadingManager()?.name ?? '')?.crash()
    await finishAndCheck()
    expect(hasMoved()).toBe(true)
  })

  test('the operator cancels, and c0 keeps its slots', async () => {
    const { cluster, headOf, orderMove, reach, hasMoved, isHandedOver, finishAndCheck } = await startCluster()
    orderMove()
    await reach(stage)
    // Cut two links to hold the move in its stage, or it would end before the operator's request arrives.
    const links = [
      [headOf('c0'), headOf('c1')],
      ['coordinator-1', headOf('c1')],
    ] as const
    for (const [a, b] of links) cluster.cut(a, b)
    cluster.operator.cancelSlots()
    await cluster.runForSeconds(0.2)
    cluster.heal()
    await finishAndCheck()
    expect(hasMoved()).toBe(false)
    expect(isHandedOver()).toBe(false)
  })
})

test('a chain that was to be removed stays with its slots if their move is cancelled', async () => {
  const { cluster, headOf, finishAndCheck } = await startCluster()
  cluster.cut(headOf('c0'), headOf('c1')) // so that the move cannot end
  cluster.operator.scaleChains(1) // this begins to move the slots of c1 to c0
  await cluster.runForSeconds(1)
  cluster.operator.cancelSlots()
  await finishAndCheck()
  expect(cluster.chains).toEqual(['c0', 'c1'])
  expect(cluster.config('c0')?.slots).toEqual([SLOTS_OF_C0])
  expect(cluster.config('c1')?.slots).toEqual([SLOTS_OF_C1])
})

test.each([
  { hasManager: true, expectedFailure: undefined },
  { hasManager: false, expectedFailure: expect.stringMatching(/c0 can go on with n/) },
])(
  'the liveness check fails on a stalled handover only if no manager runs (hasManager: $hasManager)',
  async ({ hasManager, expectedFailure }) => {
    const { cluster, headOf, orderMove, reach } = await startCluster()
    orderMove()
    await reach('the slots are handed over')
    cluster.cut(headOf('c0'), headOf('c1'))
    if (!hasManager) for (const manager of cluster.managers.values()) manager.stop()
    await checkLiveness(cluster)
    expect(cluster.failure?.what).toEqual(expectedFailure)
  },
)
