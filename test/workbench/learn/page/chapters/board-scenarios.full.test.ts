/**
 * Runs each scenario of the guide that has a board (a simulated cluster), and checks what its chapter says.
 * The chain usually begins as n1 > n2 > n3, and the clients write x = A, then x = B, and sometimes x = C.
 */
import { describe, expect, test } from 'vitest'
import { Board } from '../../../../../workbench/learn/page/board/board.ts'
import type {
  ClientOperationView,
  SimulatedClusterView,
} from '../../../../../workbench/learn/page/board/view.ts'
import { SCENARIO_START_MS } from '../../../../../workbench/learn/page/chapters/actions.ts'
import type { BoardScenario } from '../../../../../workbench/learn/page/chapters/chapter.ts'
import { CHAPTERS } from '../../../../../workbench/learn/page/chapters/chapters.ts'

/** A write is answered with its version. A read is answered with the value first, as in `B ...`. */
const ACKNOWLEDGED = /^version/

/** The outcome of a scenario, as the reader sees it. */
interface ScenarioOutcome {
  readonly board: Board
  readonly view: SimulatedClusterView
  /** The operations in the order of their calls. */
  readonly operations: readonly ClientOperationView[]
  /**
   * Returns the answers of the operations with this text. For an unanswered operation it returns the state.
   */
  answersTo(text: string): readonly string[]
  /** Returns the first of those answers. */
  answerTo(text: string): string | undefined
  /** Returns the durations of the operations with this text. An unanswered one has an infinite duration. */
  tookMs(text: string): readonly number[]
  /** Returns the view `ms` milliseconds after the start of the scenario. */
  viewAt(ms: number): SimulatedClusterView
  replica(
    server: string,
    view?: SimulatedClusterView,
  ): { epoch: number; role: string; last: number; commit: number }
  /** The text of each reconfiguration. `n1 > n2` lists the members from head to tail. */
  readonly reconfigurations: readonly string[]
}

function scenarioOf(chapter: number, id: string): BoardScenario {
  const scenario = CHAPTERS[chapter - 1]?.scenarios.find((each) => each.id === id)
  if (scenario?.kind !== 'board') throw new Error(`no board ${id} in chapter ${chapter}`)
  return scenario
}

/** Caches the runs: each scenario runs once, and several tests read its outcome. */
const outcomes = new Map<BoardScenario, Promise<ScenarioOutcome>>()

function cachedOutcome(scenario: BoardScenario): Promise<ScenarioOutcome> {
  const outcome = outcomes.get(scenario) ?? simulate(scenario)
  outcomes.set(scenario, outcome)
  return outcome
}

async function simulate({ options, actions, untilMs }: BoardScenario): Promise<ScenarioOutcome> {
  const board = await Board.open(options, actions, { untilMs })
  const { view } = board
  // Calls at the same time are ordered by id. The id of a weak read is negative.
  const operations = view.clients
    .flatMap((client) => client.operations)
    .sort((a, b) => a.calledMs - b.calledMs || Math.abs(a.id) - Math.abs(b.id))
  const operationsWithText = (text: string) => operations.filter((each) => each.text === text)
  const answersTo = (text: string) =>
    operationsWithText(text).map(({ answer, state }) => (state === 'ok' ? (answer ?? '') : state))
  return {
    board,
    view,
    operations,
    answersTo,
    answerTo: (text) => answersTo(text)[0],
    tookMs: (text) =>
      operationsWithText(text).map(({ calledMs, returnedMs }) => (returnedMs ?? Infinity) - calledMs),
    viewAt(ms) {
      board.seek(SCENARIO_START_MS + ms)
      const shown = board.view
      board.seek(Number.POSITIVE_INFINITY)
      return shown
    },
    replica(server, shown = view) {
      const replica = shown.servers.find(({ name }) => name === server)?.replicas[0]
      if (replica === undefined) throw new Error(`no replica at ${server}`)
      return replica
    },
    reconfigurations: board.timeline.marks
      .filter(({ kind }) => kind === 'reconfiguration')
      .map(({ text }) => text),
  }
}

const boardScenarios = CHAPTERS.flatMap(({ id, scenarios }) =>
  scenarios.flatMap((scenario) =>
    scenario.kind === 'board' ? [{ name: `${id} ${scenario.id}`, scenario }] : [],
  ),
)

test.each(boardScenarios)(
  '$name: the verdict and the violated invariants are those that the chapter states',
  async ({ scenario }) => {
    const { board } = await cachedOutcome(scenario)
    expect(board.verdict.conclusion).toBe(scenario.expect.verdict)
    expect(board.verdict.violations.map(({ invariant }) => invariant)).toEqual(
      scenario.expect.violations ?? [],
    )
    expect(board.actions).toHaveLength(scenario.actions.length)
  },
)

describe('the boards show what their chapters say', () => {
  test('chapter 3: both writes are answered, and both readers find the last one', async () => {
    const { operations } = await cachedOutcome(scenarioOf(3, 'chain'))
    expect(operations.map(({ state }) => state)).toEqual(['ok', 'ok', 'ok', 'ok'])
    const reads = operations.filter(({ text }) => text === 'get x')
    const [first, second] = reads.map(({ answer }) => answer)
    // Entries 1 to 4 open the clients' sessions, so the two writes are 5 and 6.
    expect(first).toContain('version 6')
    expect(second).toBe(first)
  })

  test('chapter 4: if nobody reconfigures the chain, the write stays open', async () => {
    const { answerTo, answersTo, reconfigurations } = await cachedOutcome(scenarioOf(4, 'nobody-decides'))
    expect(answerTo('put x=A')).toMatch(ACKNOWLEDGED)
    expect(answersTo('put x=B')).toEqual(['open'])
    expect(reconfigurations).toEqual([])
  })

  test.each([
    // When the member dies, the servers in `holdingB` have the second write, x = B. Those in `sureOfB` also
    // know that it is committed.
    { role: 'head', holdingB: ['n1'], sureOfB: [], finalChain: 'n2 > n3' },
    { role: 'middle', holdingB: ['n1', 'n2'], sureOfB: [], finalChain: 'n1 > n3' },
    { role: 'tail', holdingB: ['n1', 'n2', 'n3'], sureOfB: ['n3'], finalChain: 'n1 > n2' },
  ])(
    'chapter 4: the $role dies during a write, is marked and dropped, and nothing is lost',
    async ({ role, holdingB, sureOfB, finalChain }) => {
      const scenario = scenarioOf(4, role)
      const { board, answerTo, tookMs, reconfigurations } = await cachedOutcome(scenario)
      expect(reconfigurations).toHaveLength(2)
      expect(reconfigurations[1]).toContain(`epoch 3: ${finalChain}`)
      expect(answerTo('put x=B')).toMatch(ACKNOWLEDGED)

      const reconfiguredAtMs =
        board.timeline.marks.findLast(({ kind }) => kind === 'reconfiguration')?.atMs ?? 0
      // The scenario calls this write 1000 ms after its start.
      const answeredAtMs = 1000 + SCENARIO_START_MS + (tookMs('put x=B')[0] ?? 0)
      // The tail answers the write before it dies. After any other death, the answer needs the new epoch.
      expect(answeredAtMs > reconfiguredAtMs).toBe(role !== 'tail')
      expect(answerTo('get x')).toMatch(/^B /)
      if (role === 'tail') expect(answerTo('get x at n3')).toMatch(/^B /)

      // Replay the run until just before the crash, to see how far the write had come.
      const crashIndex = scenario.actions.findIndex(({ action }) => action.type === 'crash')
      const untilMs = (scenario.actions[crashIndex]?.atMs ?? 0) - 0.01
      const beforeCrash = await simulate({
        ...scenario,
        actions: scenario.actions.slice(0, crashIndex),
        untilMs,
      })
      // Entries 1 to 4 open the clients' sessions.
      const [seqOfA, seqOfB] = [5, 6]
      const newestSeqAt = (server: string, serversWithB: readonly string[]) =>
        serversWithB.includes(server) ? seqOfB : seqOfA
      for (const server of ['n1', 'n2', 'n3'])
        expect(beforeCrash.replica(server), server).toMatchObject({
          last: newestSeqAt(server, holdingB),
          commit: newestSeqAt(server, sureOfB),
        })
    },
  )

  test('chapter 5: the head returns the uncommitted B, unless only the tail answers reads', async () => {
    const unsafe = await cachedOutcome(scenarioOf(5, 'newest'))
    expect(unsafe.answerTo('get x at n1')).toMatch(/^B .*uncommitted/)
    expect(unsafe.answerTo('get x at n3')).toMatch(/^A /)

    const safe = await cachedOutcome(scenarioOf(5, 'tail'))
    expect(safe.answersTo('get x at n1')).toEqual(['failed'])
    expect(safe.answerTo('get x at n3')).toMatch(/^A /)
  })

  test('chapter 6: the middle answers reads only in CRAQ, and only a dirty read asks the tail', async () => {
    const chain = await cachedOutcome(scenarioOf(6, 'refused'))
    expect(chain.answersTo('get y at n2')).toEqual(['failed'])

    const craq = await cachedOutcome(scenarioOf(6, 'craq'))
    expect(craq.answerTo('get y at n2')).toMatch(/^A /)
    // y is clean. x is dirty, because the write of B is in progress, so either value is right.
    expect(craq.answerTo('get x at n2')).toMatch(/^[AB] /)
    const [cleanMs = 0] = craq.tookMs('get y at n2')
    const [dirtyMs = 0] = craq.tookMs('get x at n2')
    expect(dirtyMs, 'a version query adds two messages of at least 10 ms').toBeGreaterThan(cleanMs + 20)
    expect(craq.board.timeline.marks.filter(({ kind }) => kind === 'dirty-read')).toHaveLength(1)
  })

  test('chapter 7: the head returns A after the tail has returned B, unless it asks the tail', async () => {
    const unsafe = await cachedOutcome(scenarioOf(7, 'old-clean'))
    expect(unsafe.answerTo('get x at n3')).toMatch(/^B /)
    expect(unsafe.answerTo('get x at n1')).toMatch(/^A /)
    expect(unsafe.board.verdict.culprits.length).toBeGreaterThanOrEqual(2)

    const safe = await cachedOutcome(scenarioOf(7, 'ask'))
    expect(safe.answerTo('get x at n3')).toMatch(/^B /)
    expect(safe.answerTo('get x at n1')).toMatch(/^B /)
  })

  test('chapter 8: a broken link removes a live member, and the write completes', async () => {
    const { answerTo, view, reconfigurations } = await cachedOutcome(scenarioOf(8, 'broken-link'))
    expect(answerTo('put x=B')).toMatch(ACKNOWLEDGED)
    expect(view.servers.every(({ state }) => state === 'up')).toBe(true)
    expect(reconfigurations.at(-1), 'a chain of two members').toMatch(/: n\d > n\d$/)
  })

  test('chapter 8: the dropped head cannot commit a write, and the new head completes it', async () => {
    const outcome = await cachedOutcome(scenarioOf(8, 'old-head'))
    // At this time, n1 has been dropped but does not know it yet.
    const before = outcome.viewAt(5900)
    expect(outcome.replica('n1', before)).toMatchObject({ epoch: 1, role: 'head' })
    expect(outcome.replica('n2', before)).toMatchObject({ epoch: 3, role: 'head' })
    expect(outcome.replica('n1')).toMatchObject({ epoch: 3, role: 'removed' })
    expect(outcome.replica('n1').last).toBeGreaterThan(outcome.replica('n1').commit)
    expect(outcome.answerTo('put x=B')).toMatch(ACKNOWLEDGED)
    expect(outcome.tookMs('put x=B')[0]).toBeLessThan(3000)
  })

  test('chapter 9: a read returns A after B was acknowledged, unless reads need a lease', async () => {
    const unsafe = await cachedOutcome(scenarioOf(9, 'no-lease'))
    expect(unsafe.answerTo('put x=B')).toMatch(ACKNOWLEDGED)
    expect(unsafe.answerTo('get x at n2')).toMatch(/^A /)
    expect(unsafe.replica('n2')).toMatchObject({ epoch: 1 })

    const safe = await cachedOutcome(scenarioOf(9, 'lease'))
    expect(safe.answersTo('get x at n2')).toEqual(['failed'])
    const leaseEndsMs =
      safe.viewAt(4000).servers.find(({ name }) => name === 'n2')?.lease?.untilMs ?? Number.POSITIVE_INFINITY
    const newEpochMs = safe.board.timeline.marks.findLast(({ kind }) => kind === 'reconfiguration')?.atMs ?? 0
    expect(leaseEndsMs).toBeLessThan(newEpochMs)
  })

  test('chapter 10: a new tail returns the stale B, unless it waits for the handoff', async () => {
    const unsafe = await cachedOutcome(scenarioOf(10, 'no-handoff'))
    expect(unsafe.answerTo('put x=C')).toMatch(ACKNOWLEDGED)
    expect(unsafe.answerTo('get x at n3')).toMatch(/^B /)

    const safe = await cachedOutcome(scenarioOf(10, 'handoff'))
    const [first, second] = safe.answersTo('get x at n3')
    expect(first).toBe('failed')
    expect(second).toMatch(/^C /)
    const lastThreeChains = safe.reconfigurations.slice(-3).map((text) => text.replace(/^.*?: /, ''))
    expect(lastThreeChains).toEqual(['n1 > n2, n3 joins', 'n1 > n2 > n3 (not yet serving)', 'n1 > n2 > n3'])
  })

  test('chapter 11: a power cut loses an acknowledged write, unless it is on the disks', async () => {
    const memory = await cachedOutcome(scenarioOf(11, 'memory'))
    expect(memory.answerTo('put x=B')).toMatch(ACKNOWLEDGED)
    expect(memory.answerTo('get x')).toMatch(/^A /)

    // This write is acknowledged before any disk has it. The test of the verdicts checks that violation.
    const early = await cachedOutcome(scenarioOf(11, 'before-disk'))
    expect(early.answerTo('put x=A')).toMatch(ACKNOWLEDGED)

    const disk = await cachedOutcome(scenarioOf(11, 'after-disk'))
    expect(disk.answerTo('put x=A')).toMatch(ACKNOWLEDGED)
    expect(disk.answersTo('put x=B')).toEqual(['unknown'])
    // The outcome of the write of B is unknown, so either value is right.
    expect(disk.answerTo('get x')).toMatch(/^[AB] /)
  })

  test('chapter 15: a slow member slows a write, and more members add hops', async () => {
    const [slowMemberMs = 0] = (await cachedOutcome(scenarioOf(15, 'slow-member'))).tookMs('put x=B')
    const [threeMembersMs = 0] = (await cachedOutcome(scenarioOf(15, 'three'))).tookMs('put x=B')
    const [fiveMembersMs = 0] = (await cachedOutcome(scenarioOf(15, 'five'))).tookMs('put x=B')
    // A message takes 10 to 30 ms. A write needs one message to each member and one to the client, which is
    // about 80 ms with three members, and about 120 ms with five.
    expect(threeMembersMs).toBeGreaterThan(60)
    expect(threeMembersMs).toBeLessThan(110)
    expect(fiveMembersMs).toBeGreaterThan(100)
    expect(fiveMembersMs).toBeLessThan(160)
    // The chapter says that this write takes longer than half a second. The slow member spends 40 ms on each
    // message, and so also on each probe that arrives meanwhile.
    expect(slowMemberMs).toBeGreaterThan(600)
    expect(slowMemberMs).toBeLessThan(1000)
  })
})
