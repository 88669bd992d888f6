/**
 * Tests how the planner moves hash slots from c0, the *old chain*, to c1, the *new chain*. Both begin in
 * epoch 5, with the members n1 and n2. `c0@6 0-8191 moving` is c0 in epoch 6, with these slots, during a
 * move. A move has these steps: `begin-move` starts the copy, `hand-over` tells the old chain to give the
 * slots up, and `end-move` or `cancel-move` finishes it. Unless a test says otherwise, `ORDER` is pending.
 */
import { describe, expect, test } from 'vitest'
import { checkConfigProposalSafety } from '../../../coordinator/manager/assertions.ts'
import { DEFAULT_PLANNER_LIMITS } from '../../../coordinator/manager/limits.ts'
import { planClusterChanges } from '../../../coordinator/manager/planner.ts'
import { newPlannerState } from '../../../coordinator/manager/planner-state.ts'
import { planSlotMoves } from '../../../coordinator/manager/slots/slot-moves.ts'
import {
  type ChainConfigProposal,
  type ChainView,
  type ManagerClusterView,
  NO_OPERATOR_ORDERS,
} from '../../../coordinator/manager/view.ts'
import type { ChainConfig, SlotMove } from '../../../protocol/chain-config.ts'
import type { ReplicaReport } from '../../../protocol/cluster.ts'
import {
  asChainId,
  asEpoch,
  asIncarnation,
  asMillis,
  asServerId,
  type ChainId,
} from '../../../protocol/ids.ts'
import type { SlotMoveOrder } from '../../../protocol/orders.ts'
import { formatSlotRanges, type SlotRange } from '../../../protocol/slots.ts'

const [C0, C1] = [asChainId('c0'), asChainId('c1')]
const LOW: SlotRange = [0, 8191]
const HIGH: SlotRange = [8192, 16383]
/** The dataVersion of each configuration's znode. */
const DATA_VERSION = 7
/** The move that carries out `ORDER`. Moves are numbered from 1. */
const MOVE: SlotMove = { number: 1, from: C0, to: C1, slots: [[0, 99]] }
/** An operator's order to move the slots 0 to 99 to c1. */
const ORDER: SlotMoveOrder = { name: 'order-1', to: C1, slots: [[0, 99]] }

const chain = (id: ChainId, slots: readonly SlotRange[], more: Partial<ChainConfig> = {}): ChainConfig => ({
  chain: id,
  epoch: asEpoch(5),
  joining: null,
  slots,
  members: ['n1', 'n2'].map((server) => ({
    server: asServerId(server),
    incarnation: asIncarnation(1),
    serving: true,
    leaving: false,
  })),
  ...more,
})

/** A report that says only that a member has seen the current configuration, that of epoch 5. */
const memberReport = (server: string): ReplicaReport => ({
  server: asServerId(server),
  incarnation: asIncarnation(1),
  epoch: asEpoch(5),
  state: 'member',
  suspects: null,
})

/** A member's report that its disk has the handover of move 1, made in this epoch of the old chain. */
const storedHandover = (server: string, { epoch }: { epoch: number }): ReplicaReport => ({
  ...memberReport(server),
  took: { move: 1, epoch: asEpoch(epoch) },
})
const STORED_BY_ALL = [storedHandover('n1', { epoch: 5 }), storedHandover('n2', { epoch: 5 })]

/** Builds the planner's input. `reports` come from both chains, unless `oldChainReports` is given for c0. */
function viewOf(
  configs: readonly ChainConfig[],
  {
    orders = [ORDER],
    reports = [],
    oldChainReports = reports,
  }: {
    orders?: readonly SlotMoveOrder[]
    reports?: readonly ReplicaReport[]
    oldChainReports?: readonly ReplicaReport[]
  } = {},
): ManagerClusterView {
  const server = (id: string) => ({
    server: asServerId(id),
    incarnation: asIncarnation(1),
    host: 'h',
    port: 1,
    httpPort: 1,
    zone: '',
    dataId: id,
    holds: {},
    draining: false,
  })
  return {
    nowMs: asMillis(100_000),
    electedAtMs: asMillis(0),
    drains: new Map(),
    orders: NO_OPERATOR_ORDERS,
    // Every lease is over, so that a chain can be removed at once.
    fences: new Map(
      configs.flatMap(({ members }) =>
        members.map(({ server }) => [server, { isRaised: true, version: 1, leaseMs: 0 }]),
      ),
    ),
    options: {
      clusterId: 'x',
      chainCount: 2,
      replicationFactor: 2,
      durability: 'sync',
      replication: 'craq',
      sessionTimeoutMs: 2000,
    },
    servers: new Map(['n1', 'n2'].map((id) => [asServerId(id), server(id)])),
    chains: new Map(
      configs.map((config): [ChainId, ChainView] => [
        config.chain,
        {
          config,
          dataVersion: DATA_VERSION,
          reports: config.chain === C1 ? reports : oldChainReports,
          reset: null,
        },
      ]),
    ),
    slotOrders: orders,
  }
}

/** Prints a chain's id, epoch and slots, whether a move is under way, and its last finished move. */
function showChain({ chain: id, epoch, slots, moving, moved }: ChainConfig): string {
  const words = [`${id}@${epoch}`, formatSlotRanges(slots)]
  if (moving) words.push('moving')
  if (moved?.number) words.push(`after move ${moved.number}`)
  return words.join(' ')
}

function showProposal({ config, pair, step }: ChainConfigProposal): string {
  const configs = pair ? [config, pair.config] : [config]
  return `${step}: ${configs.map(showChain).join(', ')}`
}

const planned = (view: ManagerClusterView) => planClusterChanges(view).proposals.map(showProposal)
const WITH_MOVE = { moving: MOVE }

describe('moves of slots', () => {
  test('an order begins a move in the configurations of both chains', () => {
    expect(planned(viewOf([chain(C0, [LOW]), chain(C1, [HIGH])]))).toEqual([
      'begin-move: c0@6 0-8191 moving, c1@6 8192-16383 moving',
    ])
  })

  test('a move ends once every member has stored the handover of the old chain’s current epoch', () => {
    const configs = [chain(C0, [LOW], WITH_MOVE), chain(C1, [HIGH], WITH_MOVE)]
    const withReports = (...reports: ReplicaReport[]) => planned(viewOf(configs, { reports }))
    const fromN1 = storedHandover('n1', { epoch: 5 })
    expect(withReports(fromN1), 'n2 has not reported').toEqual([])
    expect(withReports(fromN1, storedHandover('n2', { epoch: 4 })), 'n2 has an old handover').toEqual([])
    expect(withReports(...STORED_BY_ALL)).toEqual([
      'end-move: c0@6 100-8191 after move 1, c1@6 0-99 8192-16383 after move 1',
    ])
  })

  test('a move does not end before the members of the old chain have stored the handover, too', () => {
    const configs = [chain(C0, [LOW], WITH_MOVE), chain(C1, [HIGH], WITH_MOVE)]
    const onlyFromN1 = [storedHandover('n1', { epoch: 5 })]
    expect(planned(viewOf(configs, { reports: STORED_BY_ALL, oldChainReports: onlyFromN1 }))).toEqual([])
  })

  test('AckOnTwoDisks: a move does not end while one member serves a new chain that needs two copies', () => {
    const target = chain(C1, [HIGH], { ...WITH_MOVE, needsTwoCopies: true })
    const source = chain(C0, [LOW], { ...WITH_MOVE, needsTwoCopies: true })
    const planWith = (members: ChainConfig['members']) => {
      const view = viewOf([source, { ...target, members }], { reports: STORED_BY_ALL })
      return planSlotMoves({ ...view, options: { ...view.options, replicationFactor: 3 } }, false)
    }
    expect(planWith(target.members).proposal?.step).toBe('end-move')
    expect(planWith(target.members.slice(1))).toMatchObject({
      proposal: null,
      waiting: { reason: expect.stringContaining('waits until two members serve c1') },
    })
  })

  test('without its order, a move is cancelled, and the old chain keeps the slots', () => {
    const configs = [chain(C0, [LOW], WITH_MOVE), chain(C1, [HIGH], WITH_MOVE)]
    expect(planned(viewOf(configs, { orders: [], reports: STORED_BY_ALL }))).toEqual([
      'cancel-move: c0@6 0-8191 after move 1, c1@6 8192-16383 after move 1',
    ])
  })

  test('the next order begins when the previous one is complete', () => {
    const next = { name: 'order-2', to: C0, slots: [HIGH] }
    // c1 has the slots of `ORDER` since move 4, so the next move gets the number 5.
    const moved = { moved: { number: 4, with: C0 } }
    const planWith = (...reports: ReplicaReport[]) =>
      planClusterChanges(
        viewOf([chain(C0, [[100, 8191]]), chain(C1, [[0, 99], HIGH], moved)], {
          orders: [ORDER, next],
          reports,
        }),
      )
    // Any report in the current epoch shows that its member has seen the end of move 4.
    const { proposals, doneSlotOrders } = planWith(memberReport('n1'), memberReport('n2'))
    expect(doneSlotOrders).toEqual([ORDER])
    expect(proposals[0]?.config.moving).toEqual({ number: 5, from: C1, to: C0, slots: [HIGH] })
    const withoutN2 = planWith(memberReport('n1'))
    expect(withoutN2.proposals).toEqual([])
    expect(withoutN2.waiting[0]?.reason).toBe('n2 has not seen the end of move 4 yet')
  })

  test('the next move begins 200 ms after the last one has ended', () => {
    const state = newPlannerState()
    const moving = [chain(C0, [LOW], WITH_MOVE), chain(C1, [HIGH], WITH_MOVE)]
    // This plan ends a move. The next view has an order that is still to be carried out.
    planClusterChanges(viewOf(moving, { reports: STORED_BY_ALL }), state)
    const view = viewOf([chain(C0, [LOW]), chain(C1, [HIGH])])
    const stepsAfter = (ms: number) =>
      planClusterChanges({ ...view, nowMs: asMillis(view.nowMs + ms) }, state).proposals.map(
        ({ step }) => step,
      )
    expect(stepsAfter(199)).toEqual([])
    expect(stepsAfter(200)).toEqual(['begin-move'])
  })

  test('if a recovery finds a move finished in only one chain, it finishes in the same way in both', () => {
    // A recovery from the servers may find a newer configuration for one chain than for the other.
    const finished = { moved: { number: 1, with: C1 } }
    const endedInOldChain = [chain(C0, [[100, 8191]], finished), chain(C1, [HIGH], WITH_MOVE)]
    expect(planned(viewOf(endedInOldChain))).toEqual([
      'end-move: c0@6 100-8191 after move 1, c1@6 0-99 8192-16383 after move 1',
    ])
    const endedInNewChain = [
      chain(C0, [LOW], WITH_MOVE),
      chain(C1, [[0, 99], HIGH], { moved: { number: 1, with: C0 } }),
    ]
    expect(planned(viewOf(endedInNewChain))).toEqual([
      'end-move: c0@6 100-8191 after move 1, c1@6 0-99 8192-16383 after move 1',
    ])
    const cancelledInOldChain = [chain(C0, [LOW], finished), chain(C1, [HIGH], WITH_MOVE)]
    expect(planned(viewOf(cancelledInOldChain))).toEqual([
      'cancel-move: c0@6 0-8191 after move 1, c1@6 8192-16383 after move 1',
    ])
  })

  test('a chain that is added later begins without slots', () => {
    // The cluster wants two chains, and only c0 exists. The planner is told not to wait for more servers.
    const view = viewOf([chain(C0, [[0, 16383]])], { orders: [] })
    const { proposals } = planClusterChanges(view, newPlannerState({ gatherMs: 0, quietMs: 0 }))
    expect(proposals).toMatchObject([{ chain: C1, config: { slots: [] } }])
  })

  test('OneOwner: the assertions refuse slots that are lost, doubled, or change alone', () => {
    const configs = [chain(C0, [LOW], WITH_MOVE), chain(C1, [HIGH], WITH_MOVE)] as const
    const view = viewOf(configs)
    const write = (config: ChainConfig, slots: readonly SlotRange[]) => ({
      chain: config.chain,
      expectedVersion: DATA_VERSION,
      config: { ...config, epoch: asEpoch(6), slots },
    })
    /** Checks a proposal that gives the chains these slots. Without `c1`, it writes only c0. */
    const checkProposal = (slots: { c0: readonly SlotRange[]; c1?: readonly SlotRange[] }) => () =>
      checkConfigProposalSafety(view, {
        ...write(configs[0], slots.c0),
        ...(slots.c1 !== undefined && { pair: write(configs[1], slots.c1) }),
        step: 'end-move',
        reason: 'a test',
      })
    expect(checkProposal({ c0: [[100, 8191]], c1: [HIGH] }), '0-99 are lost').toThrow('OneOwner')
    expect(checkProposal({ c0: [LOW], c1: [[0, 99], HIGH] }), 'both have 0-99').toThrow('OneOwner')
    expect(checkProposal({ c0: [[100, 8191]] }), 'only c0 changes').toThrow('OneOwner')
    expect(checkProposal({ c0: [[100, 8191]], c1: [[0, 99], HIGH] })).not.toThrow()
  })
})

describe('the handover', () => {
  /** The report of c0's head that the copy of move 1 has caught up. It has stored no handover yet. */
  const caughtUp = { ...memberReport('n1'), caughtUp: MOVE.number }
  const [oldChain, newChain] = [chain(C0, [LOW], WITH_MOVE), chain(C1, [HIGH], WITH_MOVE)]

  test('HandoverOnOrder: it is ordered when the old chain’s head says that the copy has caught up', () => {
    expect(planned(viewOf([oldChain, newChain]))).toEqual([])
    expect(
      planClusterChanges(viewOf([oldChain, newChain], { oldChainReports: [caughtUp] })).proposals,
    ).toMatchObject([
      { step: 'hand-over', expectedVersion: DATA_VERSION, config: { chain: C0, moving: { handover: true } } },
    ])
  })

  test('it is not ordered while a member of the new chain does not serve yet', () => {
    const members = newChain.members.map((member, i) => ({ ...member, serving: i === 0 }))
    expect(planned(viewOf([oldChain, { ...newChain, members }], { oldChainReports: [caughtUp] }))).toEqual([])
  })
})

describe('a move that makes no progress', () => {
  const stalledSeconds = DEFAULT_PLANNER_LIMITS.moveStalledMs / 1000
  const copyDeadlineSeconds = DEFAULT_PLANNER_LIMITS.copyDeadlineMs / 1000
  const handoverDeadlineSeconds = DEFAULT_PLANNER_LIMITS.handoverDeadlineMs / 1000
  const backoffSeconds = DEFAULT_PLANNER_LIMITS.moveBackoffMs / 1000
  const moving = [chain(C0, [LOW], WITH_MOVE), chain(C1, [HIGH], WITH_MOVE)]
  /** A view in which no move is under way, and the order is pending. */
  const idle = viewOf([chain(C0, [LOW]), chain(C1, [HIGH])])
  /** A view in which c1's head reports how far its copy has come. Any change of `steps` is progress. */
  const copied = (steps: number) =>
    viewOf(moving, { reports: [{ ...memberReport('n1'), copied: { move: 1, steps, bytes: 4096 } }] })

  function newPlanner() {
    const state = newPlannerState()
    let nowMs = 100_000
    /** Lets time pass, and plans once. */
    const next = (view: ManagerClusterView, afterMs = 1000) => {
      nowMs += afterMs
      return planClusterChanges({ ...view, nowMs: asMillis(nowMs) }, state)
    }
    /** Plans once a second. Returns the seconds until the first proposal, and its step. */
    const untilProposal = (view: ManagerClusterView) => {
      for (let seconds = 0; seconds < 1000; seconds++) {
        const [proposal] = next(view).proposals
        if (proposal !== undefined) return { seconds, step: proposal.step }
      }
      throw new Error('the planner proposes nothing')
    }
    return { next, untilProposal }
  }

  test('is distinguished from a move that only takes long', () => {
    const { next } = newPlanner()
    // The copy advances every second, for much longer than its deadline of 60 s.
    for (let steps = 1; steps < 200; steps++)
      expect(next(copied(steps))).toMatchObject({
        proposals: [],
        waiting: [],
        move: { copiedBytes: 4096 },
      })

    // From now on, the copy makes no progress. After `stalledSeconds`, a note in `waiting` tells operators.
    for (let second = 1; second < stalledSeconds; second++) expect(next(copied(199)).waiting).toEqual([])
    expect(next(copied(199)).waiting).toMatchObject([{ reason: expect.stringContaining('it has stalled') }])
  })

  test('is cancelled, and each further attempt gets twice the deadline and backoff', () => {
    const { untilProposal } = newPlanner()
    expect([viewOf(moving), idle, viewOf(moving), idle].map(untilProposal)).toEqual([
      { seconds: copyDeadlineSeconds, step: 'cancel-move' },
      { seconds: backoffSeconds, step: 'begin-move' },
      { seconds: 2 * copyDeadlineSeconds, step: 'cancel-move' },
      { seconds: 2 * backoffSeconds, step: 'begin-move' },
    ])
  })

  test('is cancelled sooner during the handover, because writes wait for it', () => {
    const oldChain = chain(C0, [LOW], { moving: { ...MOVE, handover: true } })
    expect(newPlanner().untilProposal(viewOf([chain(C1, [HIGH], WITH_MOVE), oldChain]))).toEqual({
      seconds: handoverDeadlineSeconds,
      step: 'cancel-move',
    })
  })

  test('does not delay an order that is given after a cancel', () => {
    const { next, untilProposal } = newPlanner()
    // The planner cancels the stalled move. The operator withdraws the order, and then gives it again.
    untilProposal(viewOf(moving))
    expect(next({ ...idle, slotOrders: [] })).toMatchObject({ waiting: [], move: null })
    expect(untilProposal(idle)).toEqual({ seconds: 0, step: 'begin-move' })
  })

  test('is not cancelled because the manager itself has paused for ten minutes', () => {
    const { next } = newPlanner()
    next(viewOf(moving))
    expect(next(viewOf(moving), 600_000)).toMatchObject({ proposals: [], waiting: [] })
  })
})

describe('a chain that is not wanted', () => {
  const ALL: SlotRange = [0, 16383]
  const withUnwanted = (unwanted: ChainId, view: ManagerClusterView): ManagerClusterView => ({
    ...view,
    options: { ...view.options, unwantedChains: [unwanted] },
  })
  /** c0 has given all its slots to c1. */
  const emptied = [
    chain(C0, [], { moved: { number: 1, with: C1 } }),
    chain(C1, [ALL], { moved: { number: 1, with: C0 } }),
  ]
  const seenByAll = [memberReport('n1'), memberReport('n2')]
  /** Returns the steps that are planned now, and those after the wait before a removal (`lingerMs`). */
  function stepsFor(view: ManagerClusterView) {
    const state = newPlannerState()
    const stepsAfter = (ms: number) =>
      planClusterChanges({ ...view, nowMs: asMillis(view.nowMs + ms) }, state).proposals.map(
        ({ step }) => step,
      )
    return { now: stepsAfter(0), later: stepsAfter(state.limits.lingerMs) }
  }

  test('gives its slots away, also if the orders were lost', () => {
    const view = withUnwanted(C0, viewOf([chain(C0, [LOW]), chain(C1, [HIGH])], { orders: [] }))
    expect(planClusterChanges(view).proposals[0]?.config.moving).toEqual({ ...MOVE, slots: [LOW] })
  })

  test('gets no slots: an order for it counts as done', () => {
    const view = withUnwanted(C1, viewOf([chain(C0, [ALL]), chain(C1, [])]))
    expect(planClusterChanges(view).doneSlotOrders).toEqual([ORDER])
  })

  test('gets no slots: a move to it is cancelled, even if it could end', () => {
    const moving = viewOf([chain(C0, [ALL], WITH_MOVE), chain(C1, [], WITH_MOVE)], { reports: STORED_BY_ALL })
    expect(stepsFor(withUnwanted(C1, moving))).toEqual({ now: ['cancel-move'], later: ['cancel-move'] })
  })

  test('is removed after a while, if all members of the new chain have seen the end of the move', () => {
    const view = viewOf(emptied, { reports: seenByAll })
    expect(stepsFor(withUnwanted(C0, view))).toEqual({ now: [], later: ['remove'] })
    const withoutN1 = viewOf(emptied, { reports: [memberReport('n2')] })
    expect(stepsFor(withUnwanted(C0, withoutN1))).toEqual({ now: [], later: [] })
    expect(stepsFor(view), 'an empty chain that is wanted').toEqual({ now: [], later: [] })
  })

  test('stays if a server has seen a newer configuration than the coordinators', () => {
    const view = withUnwanted(C0, viewOf(emptied, { reports: seenByAll }))
    const servers = new Map(
      [...view.servers].map(([id, one]) => [id, { ...one, seen: { [C1]: asEpoch(9) } }]),
    )
    expect(stepsFor({ ...view, servers })).toEqual({ now: [], later: [] })
  })
})

test('an order whose ranges overlap moves each slot once', () => {
  const orders = [
    {
      ...ORDER,
      slots: [
        [0, 60],
        [10, 20],
        [40, 99],
      ] as const,
    },
  ]
  const [begun] = planClusterChanges(viewOf([chain(C0, [LOW]), chain(C1, [HIGH])], { orders })).proposals
  expect(begun?.config.moving).toEqual(MOVE)
})
