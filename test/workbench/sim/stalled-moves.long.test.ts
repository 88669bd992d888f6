/** Tests moves of slots from c0 to c1, during which the coordinators, a head or a link fail. */
import { describe, expect, test } from 'vitest'
import { newestSlotHandover } from '../../../chain/extensions/slots/slot-owner.ts'
import { SimCluster } from '../../../workbench/sim/cluster.ts'
import { checkKvClientHistory, stopClientsAndRunFinalChecks } from '../../../workbench/sim/finish.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { checkLiveness } from '../../../workbench/sim/liveness.ts'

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
  const manager = () => [...cluster.managers.values()].map((one) => one.status()).find(({ leads }) => leads)
  /** Whether c0 has handed its slots over, so that it no longer serves them. */
  const isHandedOver = () => {
    const head = headReplicaOf('c0')
    return head !== undefined && newestSlotHandover(head) !== null
  }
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
    manager,
    isHandedOver,
    /** Orders the move of all slots of c0, which are the first half of the 16,384. */
    orderMove: () => cluster.operator.moveSlots('c1', [[0, 8191]]),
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

test('HandoverOnOrder: if the coordinators die during the copy, the old chain goes on serving', async () => {
  const { cluster, headReplicaOf, orderMove, reach, isHandedOver, hasMoved, finishAndCheck } =
    await startCluster()
  orderMove()
  await reach('the copy has caught up')
  cluster.process('coordinator-1')?.crash()
  const committed = () => headReplicaOf('c1')?.log.commit.seq ?? 0
  const before = committed()
  expect(await cluster.until(isHandedOver, 8)).toBe(false)
  expect(committed() - before).toBeLessThan(200) // the heads do not copy in a tight loop
  cluster.start('coordinator-1')
  await finishAndCheck()
  expect(hasMoved()).toBe(true)
  expect(cluster.config('c0')?.moved?.number).toBe(1)
})

test.each(['the copy begins', 'the handover is ordered'] as const)(
  'a cut between the heads when %s stalls the move, and the manager undoes it',
  async (stage) => {
    const { cluster, headOf, manager, orderMove, reach, isHandedOver, hasMoved, finishAndCheck } =
      await startCluster()
    orderMove()
    await reach(stage)
    cluster.cut(headOf('c0'), headOf('c1'))
    await cluster.runForSeconds(1)
    expect(manager()).toMatchObject({ waiting: [], move: { isStalled: false } })
    expect(isHandedOver()).toBe(stage === 'the handover is ordered')
    expect(await cluster.until(() => cluster.config('c0')?.moving === undefined, 6)).toBe(true)
    await cluster.runForSeconds(0.5)
    expect(isHandedOver()).toBe(false)
    expect(hasMoved()).toBe(false)
    expect(manager()?.waiting).toMatchObject([{ reason: expect.stringContaining('was undone') }])
    cluster.heal()
    await finishAndCheck()
    expect(hasMoved()).toBe(true)
  },
)

test('a move ends at the first attempt if the link between the heads is a thousand times slower', async () => {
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
    const { cluster, manager, orderMove, reach, hasMoved, finishAndCheck } = await startCluster({
      coordinators: 3,
    })
    orderMove()
    await reach(stage)
    cluster.process(manager()?.name ?? '')?.crash()
    await finishAndCheck()
    expect(hasMoved()).toBe(true)
  })

  test('the operator cancels, and c0 keeps its slots', async () => {
    const { cluster, headOf, orderMove, reach, hasMoved, isHandedOver, finishAndCheck } = await startCluster()
    orderMove()
    await reach(stage)
    // Hold the move in its stage, or it would end before the operator's request arrives.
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
  cluster.cut(headOf('c0'), headOf('c1'))
  cluster.operator.scaleChains(1)
  await cluster.runForSeconds(1)
  cluster.operator.cancelSlots()
  await finishAndCheck()
  expect(cluster.chains.map((chain) => cluster.config(chain)?.slots)).toEqual([[[0, 8191]], [[8192, 16_383]]])
})

test.each([
  { hasManager: true, expectedFailure: undefined },
  { hasManager: false, expectedFailure: expect.stringMatching(/is a viable member of c0/) },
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
