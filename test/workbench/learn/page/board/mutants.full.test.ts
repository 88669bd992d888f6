import { describe, expect, test } from 'vitest'
import type { VisitorAction } from '../../../../../workbench/learn/page/board/action.ts'
import { Board } from '../../../../../workbench/learn/page/board/board.ts'
import type { DemonstratedMutantName } from '../../../../../workbench/learn/page/board/mutants.ts'
import { DEMONSTRATED_MUTANT_NAMES } from '../../../../../workbench/learn/page/board/mutants.ts'
import type { BoardOptions } from '../../../../../workbench/learn/page/board/options.ts'

const COORDINATORS = ['coordinator-1', 'coordinator-2', 'coordinator-3']

/**
 * Wraps a board (the teaching page's simulated cluster, driven by hand) with helper methods for the scenarios
 * below.
 */
class Stage {
  readonly board: Board

  constructor(board: Board) {
    this.board = board
  }

  do(action: VisitorAction): void {
    expect(this.board.act(action), JSON.stringify(action)).toBeNull()
  }

  put(value: string): void {
    this.do({ type: 'client', client: 'client-1', op: { type: 'put', key: 'x', value } })
  }

  async get(at?: string): Promise<void> {
    const op = { type: 'get', key: 'x', ...(at === undefined ? {} : { at }) } as const
    this.do({ type: 'client', client: 'client-2', op })
    await this.board.runUntil('answer', 11_000)
  }

  cutFrom(node: string, others: readonly string[]): void {
    for (const other of others) this.do({ type: 'cut', from: node, to: other, both: true })
  }

  async until(holds: () => boolean, stepMs = 5): Promise<void> {
    for (let i = 0; i < 2_000 && !holds(); i++) await this.board.runFor(stepMs)
    expect(holds()).toBe(true)
  }

  /** Runs until a member was marked as leaving, and then dropped. */
  async untilDropped(): Promise<void> {
    for (let i = 0; i < 2; i++) await this.board.runUntil('reconfiguration', 30_000)
  }

  /** Holds back the next message of this kind to this server. */
  async hold(kind: string, to: string, label: string): Promise<number> {
    const found = () =>
      this.board.view.messages.find((one) => one.to === to && one.kind === kind && one.label === label)
    for (let i = 0; i < 300 && found() === undefined; i++) await this.board.step({ everything: true })
    const id = found()?.id ?? 0
    this.do({ type: 'message', id, do: 'hold' })
    return id
  }

  get leader(): string {
    const leaders = this.board.view.coordinators.filter(({ raft }) => raft?.role === 'leader')
    return leaders.sort((a, b) => (b.raft?.term ?? 0) - (a.raft?.term ?? 0))[0]?.name ?? ''
  }
}

interface Story {
  readonly options?: Partial<BoardOptions>
  /** The expected failure: a history that is not linearizable, or the name of a violated invariant. */
  readonly shows: 'not-linearizable' | string
  run(stage: Stage): Promise<void>
}

const STORIES: Record<DemonstratedMutantName, Story> = {
  'no-lease-check': {
    shows: 'not-linearizable',
    async run(stage) {
      const { board } = stage
      stage.put('1')
      await board.runFor(500)
      stage.do({ type: 'isolate', node: 'n2' })
      await stage.untilDropped()
      await board.runFor(500)
      stage.put('2')
      await board.runUntil('answer', 15_000)
      await stage.get('n2')
    },
  },
  'tail-without-lease': {
    // No read is stale here. For that, n1 would have to miss the epoch in which n3 is marked as leaving.
    shows: 'ReadUnderLease',
    async run(stage) {
      const { board } = stage
      stage.put('1')
      await board.runFor(500)
      stage.cutFrom('n3', COORDINATORS)
      await board.runFor(1_900)
      stage.put('2')
      await stage.hold('ack', 'n1', 'ack 2')
      await stage.get('n1')
    },
  },
  'dirty-reads': {
    shows: 'not-linearizable',
    async run(stage) {
      stage.put('1')
      await stage.board.runFor(500)
      stage.put('2')
      await stage.hold('append', 'n3', 'append 2')
      await stage.get('n2')
      await stage.get('n3')
    },
  },
  'old-clean-value': {
    shows: 'not-linearizable',
    async run(stage) {
      stage.put('1')
      await stage.board.runFor(500)
      stage.put('2')
      await stage.hold('ack', 'n1', 'ack 2')
      await stage.get('n3')
      await stage.get('n1')
    },
  },
  'no-fence': {
    shows: 'EpochFence',
    async run(stage) {
      const { board } = stage
      stage.put('1')
      await board.runFor(500)
      stage.put('2')
      const id = await stage.hold('ack', 'n1', 'ack 2')
      stage.do({ type: 'crash', node: 'n3' })
      await stage.until(() => board.view.servers[0]?.replicas[0]?.epoch === 2, 50)
      stage.do({ type: 'message', id, do: 'deliver' })
      await board.runFor(500)
    },
  },
  'ack-before-durable': {
    options: { fsyncMs: 400 },
    shows: 'AckAfterDurable',
    async run(stage) {
      const { board } = stage
      stage.put('1')
      await board.runUntil('answer', 3_000)
      stage.do({ type: 'blackout' })
      await board.runFor(100)
    },
  },
  'no-handoff': {
    options: { replicationFactor: 2 },
    shows: 'not-linearizable',
    async run(stage) {
      const { board } = stage
      stage.put('1')
      await board.runFor(500)
      stage.do({ type: 'power-cut', node: 'n2' })
      await stage.untilDropped()
      await board.runUntil('reconfiguration', 30_000)
      await stage.until(() =>
        board.view.znodes.some(({ path, data }) => path.endsWith('/synced/n3') && data.includes('"epoch":4')),
      )
      stage.do({ type: 'cut', from: 'n1', to: 'n3', both: false })
      stage.put('2')
      await board.runUntil('answer', 3_000)
      await stage.until(() => board.view.servers[2]?.replicas[0]?.role === 'tail')
      await board.runFor(20)
      await stage.get('n3')
    },
  },
  'writes-after-giving-up': {
    options: { servers: 4, chains: 2, replicationFactor: 2 },
    shows: 'not-linearizable',
    async run(stage) {
      const { board } = stage
      stage.put('1')
      await board.runFor(500)
      stage.do({ type: 'slow-link', from: 'n4', to: 'n3', factor: 50 })
      stage.do({ type: 'move-slot', key: 'x' })
      await stage.until(() => board.view.servers[2]?.replicas[0]?.keys[0]?.slot === 'given up')
      stage.put('2')
      await board.runFor(4_000)
      await stage.get()
    },
  },
  'votes-twice': {
    shows: 'ElectionSafety',
    async run(stage) {
      const { board, leader } = stage
      const [one = '', other = ''] = COORDINATORS.filter((name) => name !== leader)
      stage.do({ type: 'pause', node: leader }) // after a crash, the followers would campaign one by one
      await board.runFor(200)
      stage.do({ type: 'slow-link', from: one, to: other, factor: 20 })
      stage.do({ type: 'slow-link', from: other, to: one, factor: 20 })
      await board.runFor(6_000)
    },
  },
  'longest-log': {
    // This scenario shows the bug only with a seed in which the page's own client session is connected to the
    // Raft leader.
    shows: 'LeaderCompleteness',
    async run(stage) {
      const { board } = stage
      const create = (path: string) => stage.do({ type: 'znode', op: { type: 'create', path, data: 'x' } })
      const old = stage.leader
      create('/a')
      await board.runFor(500)
      stage.cutFrom(
        old,
        COORDINATORS.filter((name) => name !== old),
      )
      for (let i = 0; i < 40; i++) create(`/a${i}`)
      await board.runFor(200)
      stage.do({ type: 'pause', node: old })
      await board.runUntil('election', 10_000)
      await board.runFor(400)
      stage.do({ type: 'crash', node: stage.leader })
      stage.do({ type: 'resume', node: old })
      stage.do({ type: 'heal-all' })
      await board.runFor(3_000)
    },
  },
}

/** Number of seeds to try. A scenario does not work with every seed, but it works with one of these. */
const SEEDS = 12

/** Tries seeds until the scenario of this mutant (a removed safety rule) shows its expected failure. */
async function findFailingRun(
  name: DemonstratedMutantName,
): Promise<{ readonly seed: number; readonly board: Board }> {
  const { options, shows, run } = STORIES[name]
  for (let seed = 1; seed <= SEEDS; seed++) {
    const stage = new Stage(await Board.open({ ...options, seed, mutant: name }))
    const ranToEnd = await run(stage).then(
      () => true,
      () => false,
    )
    const { conclusion, violations } = stage.board.verdict
    if (ranToEnd && [conclusion, violations[0]?.invariant].includes(shows))
      return { seed, board: stage.board }
  }
  throw new Error(`${shows} is not seen with any seed up to ${SEEDS}`)
}

describe('a rule that is left out', () => {
  for (const name of DEMONSTRATED_MUTANT_NAMES)
    test(`${name} causes a visible failure`, async () => {
      const { seed, board } = await findFailingRun(name)
      const { options, shows, run } = STORIES[name]
      if (shows === 'not-linearizable') {
        expect(board.verdict.culprits.length).toBeGreaterThan(1)
        expect(board.verdict.reason).toMatch(/^get x \(client-2, \d+ to \d+ ms\) found/)
        expect(board.history.marks.some(({ kind }) => kind === 'not-linearizable')).toBe(true)
      }
      // For these four mutants, also check that the scenario passes when the safety rule is in place. For the
      // other rules, the simulator checks that.
      if (!['no-lease-check', 'tail-without-lease', 'no-fence', 'no-handoff'].includes(name)) return
      const unmutated = new Stage(await Board.open({ ...options, seed }))
      await run(unmutated)
      expect(unmutated.board.verdict).toMatchObject({ conclusion: 'linearizable', violations: [] })
    })
})
