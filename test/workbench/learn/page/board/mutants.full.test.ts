/**
 * A mutant leaves out one safety rule. For each mutant that the teaching page offers, a scenario shows that a
 * visitor can cause a failure. Unless a scenario has other options, the chain is n1 -> n2 -> n3.
 */
import { describe, expect, test } from 'vitest'
import type { VisitorAction } from '../../../../../workbench/learn/page/board/action.ts'
import { Board } from '../../../../../workbench/learn/page/board/board.ts'
import type { DemonstratedMutantName } from '../../../../../workbench/learn/page/board/mutants.ts'
import { DEMONSTRATED_MUTANT_NAMES } from '../../../../../workbench/learn/page/board/mutants.ts'
import type { BoardOptions } from '../../../../../workbench/learn/page/board/options.ts'

const COORDINATORS = ['coordinator-1', 'coordinator-2', 'coordinator-3']

/** Enough simulated time for the messages in flight to arrive and be answered. */
const DELIVERY_MS = 500
const READ_TIMEOUT_MS = 11_000
const RECONFIGURATION_TIMEOUT_MS = 30_000
const POLLS_MAX = 2_000
const STEPS_UNTIL_MESSAGE_MAX = 300

/** Wraps a board (the teaching page's simulated cluster) with helper methods for the scenarios below. */
class BoardDriver {
  readonly board: Board

  constructor(board: Board) {
    this.board = board
  }

  act(action: VisitorAction): void {
    expect(this.board.act(action), JSON.stringify(action)).toBeNull()
  }

  put(value: string): void {
    this.act({ type: 'client', client: 'client-1', op: { type: 'put', key: 'x', value } })
  }

  /** Writes x = 1 as entry 1, and lets it become clean at every replica. */
  async writeFirstValue(): Promise<void> {
    this.put('1')
    await this.board.runFor(DELIVERY_MS)
  }

  /** Reads x at the server `at`, or at one that the client chooses, and waits for the answer. */
  async get(at?: string): Promise<void> {
    const op = { type: 'get', key: 'x', ...(at === undefined ? {} : { at }) } as const
    this.act({ type: 'client', client: 'client-2', op })
    await this.board.runUntil('answer', READ_TIMEOUT_MS)
  }

  cutFrom(node: string, others: readonly string[]): void {
    for (const other of others) this.act({ type: 'cut', from: node, to: other, both: true })
  }

  async until(isReached: () => boolean, { stepMs = 5 } = {}): Promise<void> {
    for (let i = 0; i < POLLS_MAX && !isReached(); i++) await this.board.runFor(stepMs)
    expect(isReached()).toBe(true)
  }

  async untilReconfigured(): Promise<void> {
    await this.board.runUntil('reconfiguration', RECONFIGURATION_TIMEOUT_MS)
  }

  async untilDropped(): Promise<void> {
    await this.untilReconfigured() // the member is marked as leaving
    await this.untilReconfigured() // the member is dropped
  }

  /** Holds back the next message of this kind and seq to the server `to`, and returns its id. */
  async hold({ kind, seq, to }: { kind: string; seq: number; to: string }): Promise<number> {
    const label = `${kind} ${seq}`
    const findMessage = () =>
      this.board.view.messages.find((one) => one.to === to && one.kind === kind && one.label === label)
    for (let i = 0; i < STEPS_UNTIL_MESSAGE_MAX && findMessage() === undefined; i++)
      await this.board.step({ everything: true })
    const { id } = findMessage() ?? expect.fail(`"${label}" was not sent to ${to}`)
    this.act({ type: 'message', id, do: 'hold' })
    return id
  }

  replicaAt(server: string) {
    return this.board.view.servers.find(({ name }) => name === server)?.replicas[0]
  }

  /** Whether a joining server has told the coordinators that it has caught up in this epoch. */
  hasSynced(server: string, { epoch }: { epoch: number }): boolean {
    return this.board.view.znodes.some(
      ({ path, data }) => path.endsWith(`/synced/${server}`) && data.includes(`"epoch":${epoch}`),
    )
  }

  /** The coordinator that leads the highest term. */
  get leader(): string {
    const leaders = this.board.view.coordinators.filter(({ raft }) => raft?.role === 'leader')
    const [newest] = leaders.sort((a, b) => (b.raft?.term ?? 0) - (a.raft?.term ?? 0))
    return newest?.name ?? expect.fail('no coordinator leads')
  }
}

interface Scenario {
  readonly options?: Partial<BoardOptions>
  /** The expected failure: the conclusion `not-linearizable`, or the name of a violated invariant. */
  readonly failure: string
  /** Whether to also run the scenario with the rule in place, and to check that it then passes. */
  readonly hasControlRun?: boolean
  run(driver: BoardDriver): Promise<void>
}

const SCENARIOS: Record<DemonstratedMutantName, Scenario> = {
  'no-lease-check': {
    hasControlRun: true,
    failure: 'not-linearizable',
    async run(driver) {
      const { board } = driver
      await driver.writeFirstValue()

      // n2 does not learn that it was dropped, and still answers with the first value.
      driver.act({ type: 'isolate', node: 'n2' })
      await driver.untilDropped()
      await board.runFor(DELIVERY_MS)
      driver.put('2')
      await board.runUntil('answer', 15_000)
      await driver.get('n2')
    },
  },
  'tail-without-lease': {
    hasControlRun: true,
    // No read is stale here. A stale read would need n1 to miss the epoch that marks n3 as leaving.
    failure: 'ReadUnderLease',
    async run(driver) {
      const { board } = driver
      await driver.writeFirstValue()

      // The tail's lease expires, because it cannot be renewed. The tail then gets a version query from n1.
      driver.cutFrom('n3', COORDINATORS)
      await board.runFor(1_900) // nearly the 2,000 ms that a fresh lease lasts
      driver.put('2')
      await driver.hold({ kind: 'ack', seq: 2, to: 'n1' })
      await driver.get('n1')
    },
  },
  'dirty-reads': {
    failure: 'not-linearizable',
    async run(driver) {
      await driver.writeFirstValue()

      // n2 answers with the uncommitted second value, and the tail then answers with the first.
      driver.put('2')
      await driver.hold({ kind: 'append', seq: 2, to: 'n3' })
      await driver.get('n2')
      await driver.get('n3')
    },
  },
  'old-clean-value': {
    failure: 'not-linearizable',
    async run(driver) {
      await driver.writeFirstValue()

      // The tail answers with the second value. n1 lacks the ack, and then answers with the first.
      driver.put('2')
      await driver.hold({ kind: 'ack', seq: 2, to: 'n1' })
      await driver.get('n3')
      await driver.get('n1')
    },
  },
  'no-fence': {
    hasControlRun: true,
    failure: 'EpochFence',
    async run(driver) {
      const { board } = driver
      await driver.writeFirstValue()

      // An ack of epoch 1 reaches n1 after n1 has moved on to epoch 2.
      driver.put('2')
      const id = await driver.hold({ kind: 'ack', seq: 2, to: 'n1' })
      driver.act({ type: 'crash', node: 'n3' })
      await driver.until(() => driver.replicaAt('n1')?.epoch === 2, { stepMs: 50 })
      driver.act({ type: 'message', id, do: 'deliver' })
      await board.runFor(DELIVERY_MS)
    },
  },
  'ack-before-durable': {
    options: { fsyncMs: 400 },
    failure: 'AckAfterDurable',
    async run(driver) {
      const { board } = driver
      // The write is answered long before the slow disks have it. All machines then lose power.
      driver.put('1')
      await board.runUntil('answer', 3_000)
      driver.act({ type: 'blackout' })
      await board.runFor(100)
    },
  },
  'no-handoff': {
    hasControlRun: true,
    options: { replicationFactor: 2 },
    failure: 'not-linearizable',
    async run(driver) {
      const { board } = driver
      await driver.writeFirstValue()

      // The chain is n1 -> n2, and the spare n3 replaces n2.
      driver.act({ type: 'power-cut', node: 'n2' })
      await driver.untilDropped()
      await driver.untilReconfigured() // n3 begins to join, in epoch 4
      await driver.until(() => driver.hasSynced('n3', { epoch: 4 }))

      // n3 misses the second write, becomes the tail, and answers with the first value.
      driver.act({ type: 'cut', from: 'n1', to: 'n3', both: false })
      driver.put('2')
      await board.runUntil('answer', 3_000)
      await driver.until(() => driver.replicaAt('n3')?.role === 'tail')
      await board.runFor(20)
      await driver.get('n3')
    },
  },
  'writes-after-giving-up': {
    options: { servers: 4, chains: 2, replicationFactor: 2 },
    failure: 'not-linearizable',
    async run(driver) {
      const { board } = driver
      await driver.writeFirstValue()

      // The slow link prolongs the move, so the second write reaches the slot's old chain.
      driver.act({ type: 'slow-link', from: 'n4', to: 'n3', factor: 50 })
      driver.act({ type: 'move-slot', key: 'x' })
      await driver.until(() => driver.replicaAt('n3')?.keys[0]?.slot === 'given up')
      driver.put('2')
      await board.runFor(4_000)
      await driver.get()
    },
  },
  'votes-twice': {
    failure: 'ElectionSafety',
    async run(driver) {
      const { board, leader } = driver
      const [one = '', other = ''] = COORDINATORS.filter((name) => name !== leader)
      driver.act({ type: 'pause', node: leader }) // after a crash, the followers would campaign one by one
      await board.runFor(200)
      // Over the slow link, each follower becomes a candidate before it hears from the other.
      driver.act({ type: 'slow-link', from: one, to: other, factor: 20 })
      driver.act({ type: 'slow-link', from: other, to: one, factor: 20 })
      await board.runFor(6_000)
    },
  },
  'longest-log': {
    // This scenario shows the bug only with a seed in which the page's own client session is connected to the
    // Raft leader.
    failure: 'LeaderCompleteness',
    async run(driver) {
      const { board } = driver
      const create = (path: string) => driver.act({ type: 'znode', op: { type: 'create', path, data: 'x' } })
      const oldLeader = driver.leader
      create('/a')
      await board.runFor(DELIVERY_MS)

      // The isolated leader grows a long log that it cannot commit.
      driver.cutFrom(
        oldLeader,
        COORDINATORS.filter((name) => name !== oldLeader),
      )
      for (let i = 0; i < 40; i++) create(`/a${i}`)
      await board.runFor(200)

      // A new leader commits an entry and dies. The old one then wins with its longer log.
      driver.act({ type: 'pause', node: oldLeader })
      await board.runUntil('election', 10_000)
      await board.runFor(400)
      driver.act({ type: 'crash', node: driver.leader })
      driver.act({ type: 'resume', node: oldLeader })
      driver.act({ type: 'heal-all' })
      await board.runFor(3_000)
    },
  },
}

/** Number of seeds to try. A scenario does not work with every seed, but it works with one of these. */
const SEED_COUNT = 12

/** Tries seeds until the scenario of this mutant shows its expected failure. */
async function findFailingRun(
  name: DemonstratedMutantName,
): Promise<{ readonly seed: number; readonly board: Board }> {
  const { options, failure, run } = SCENARIOS[name]
  let lastError: unknown
  for (let seed = 1; seed <= SEED_COUNT; seed++) {
    const board = await Board.open({ ...options, seed, mutant: name })
    try {
      await run(new BoardDriver(board))
    } catch (error) {
      // With this seed, the cluster did not reach a state that the scenario needs.
      lastError = error
      continue
    }
    const { conclusion, violations } = board.verdict
    if (conclusion === failure || violations[0]?.invariant === failure) return { seed, board }
  }
  throw new Error(`${failure} is not seen with any seed up to ${SEED_COUNT}`, { cause: lastError })
}

function expectWrongReadIsExplained({ verdict, timeline }: Board): void {
  expect(verdict.culprits.length).toBeGreaterThan(1)
  expect(verdict.reason).toMatch(/^get x \(client-2, \d+ to \d+ ms\) found/)
  expect(timeline.marks.map(({ kind }) => kind)).toContain('not-linearizable')
}

describe('the mutant', () => {
  test.each(DEMONSTRATED_MUTANT_NAMES)('%s causes a visible failure', async (name) => {
    const { options, failure, hasControlRun, run } = SCENARIOS[name]
    const { seed, board } = await findFailingRun(name)
    if (failure === 'not-linearizable') expectWrongReadIsExplained(board)

    if (hasControlRun) {
      const control = await Board.open({ ...options, seed })
      await run(new BoardDriver(control))
      expect(control.verdict).toMatchObject({ conclusion: 'linearizable', violations: [] })
    }
  })
})
