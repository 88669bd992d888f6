/** Tests the board: the teaching page's simulated cluster. By default, its chain is n1 -> n2 -> n3. */
import { readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import type { VisitorAction } from '../../../../../workbench/learn/page/board/action.ts'
import { Board } from '../../../../../workbench/learn/page/board/board.ts'
import {
  boardRunToRecord,
  createBoardRun,
  recordToBoardRun,
} from '../../../../../workbench/learn/page/board/board-run.ts'
import {
  MESSAGE_HANDLER_CAPTIONS,
  TIMER_AND_DISK_HANDLER_CAPTIONS,
} from '../../../../../workbench/learn/page/board/captions.ts'
import { formatRunRecord, parseRunRecord } from '../../../../../workbench/learn/page/board/run-record.ts'
import { remainingLeaseFraction } from '../../../../../workbench/learn/page/board/view.ts'
import { runScenario, unmetExpectations } from './run-scenario.ts'

const put = (key: string, value: string, client = 'client-1'): VisitorAction => ({
  type: 'client',
  client,
  op: { type: 'put', key, value },
})
const get = (key: string, at: string): VisitorAction => ({
  type: 'client',
  client: 'client-2',
  op: { type: 'get', key, at },
})

const expectAccepted = async (board: Board, action: VisitorAction) =>
  expect(await board.act(action)).toBeNull()

/** Returns the answers that each client received, in order. */
const clientAnswers = (board: Board) =>
  board.view.clients.flatMap(({ operations }) => operations.map(({ text, answer }) => `${text}: ${answer}`))

const isFirstOperationOpen = ({ view }: Board) => view.clients[0]?.operations[0]?.state === 'open'

const serverNamed = ({ view }: Board, server: string) => view.servers.find(({ name }) => name === server)

function isDirtyAtN2(board: Board): boolean {
  const onlyKey = serverNamed(board, 'n2')?.replicas[0]?.keys[0]
  return onlyKey?.versions[0]?.state === 'dirty'
}

/** Writes x = 5, crashes n2, and writes x = 6. After n2 was dropped, restarts it and reads x there. */
async function runCrashAndRestart(): Promise<Board> {
  const board = await Board.open({ seed: 7 })
  await expectAccepted(board, put('x', '5'))
  // A replay must also reproduce single steps, and a time that is not a whole millisecond.
  for (let i = 0; i < 12; i++) await board.step()
  await board.runFor(333.3)
  await expectAccepted(board, { type: 'crash', node: 'n2' })
  await expectAccepted(board, put('x', '6'))
  for (const change of ['n2 is marked as leaving', 'n2 is dropped'])
    expect(await board.runUntil('reconfiguration', 30_000), change).toBe(true)

  await expectAccepted(board, { type: 'restart', node: 'n2' })
  await board.runFor(4000)
  await expectAccepted(board, get('x', 'n2'))
  await board.runFor(500)
  return board
}

describe('a run', () => {
  test('shows the role of each server and coordinator, and a lease', async () => {
    const board = await Board.open({ seed: 1 })
    expect(board.view.servers.map(({ replicas }) => replicas[0]?.role)).toEqual(['head', 'middle', 'tail'])
    expect(board.view.coordinators.map(({ raft }) => raft?.role).sort()).toEqual([
      'follower',
      'follower',
      'leader',
    ])
    const lease = serverNamed(board, 'n1')?.lease ?? null
    expect(remainingLeaseFraction(lease, board.view.atMs)).toBeGreaterThan(0)
  })

  test('shows a write as dirty and then as clean, and keeps the unchanged parts of its view', async () => {
    const board = await Board.open({ seed: 1 })
    const before = board.view
    await expectAccepted(board, put('x', '5'))
    let wasDirtyAtN2 = false
    for (let i = 0; i < 60 && isFirstOperationOpen(board); i++) {
      await board.step()
      if (isDirtyAtN2(board)) wasDirtyAtN2 = true
    }
    expect(wasDirtyAtN2).toBe(true)

    expect(clientAnswers(board)[0]).toMatch(/^put x=5: version/)
    expect(serverNamed(board, 'n1')?.replicas[0]?.keys).toEqual([
      { key: 'x', versions: [expect.objectContaining({ value: '5', state: 'clean' })] },
    ])

    // The other panels have content too: the znodes, the caption and the diagram of messages.
    expect(board.view.znodes.some(({ path }) => path === '/catenary/chains/c0')).toBe(true)
    expect(board.view.caption?.file).toMatch(/\.ts$/)
    expect(board.arrows(0, board.view.atMs).some(({ label }) => label.startsWith('append'))).toBe(true)

    // An unchanged part of the view is still the same object.
    expect(board.view.configs).toBe(before.configs)
    expect(board.view, 'the getter does not build a new view each time').toBe(board.view)
  })

  test('is reproduced exactly from its share link, and from its exported scenario', async () => {
    const board = await runCrashAndRestart()
    expect(clientAnswers(board).at(-1)).toMatch(/^get x at n2: 6/)
    expect(board.verdict).toMatchObject({ conclusion: 'linearizable', violations: [] })

    const { options, actions, view } = board
    const initial = createBoardRun({})
    const query = formatRunRecord(
      boardRunToRecord(createBoardRun({ options, actions, atMs: view.atMs }), initial),
    )
    const linked = recordToBoardRun(parseRunRecord(query), initial)
    const replayed = await Board.open(linked.options, linked.actions, { untilMs: linked.untilMs })
    expect(replayed.hash).toBe(board.hash)
    expect(replayed.view).toEqual(board.view)

    const { failures } = await runScenario(board.toScenario())
    expect(failures).toEqual([])

    // A scenario that expects a violation must report that this run has none.
    const observed = { verdict: board.verdict, hash: board.hash }
    const expected = { conclusion: null, violations: ['ReadUnderLease'], hash: null }
    expect(unmetExpectations(expected, observed)).toEqual(['violated invariants: none, not ReadUnderLease'])
  })

  test('shows its past as it was', async () => {
    const board = await runCrashAndRestart()
    const { marks } = board.timeline
    expect(marks.map(({ kind }) => kind)).toEqual(
      expect.arrayContaining(['action', 'crash', 'reconfiguration']),
    )

    // A view of the past shows the crashed server, and the board then accepts no action.
    const crashedAtMs = marks.find(({ kind }) => kind === 'crash')?.atMs ?? 0
    board.seek(crashedAtMs + 1000)
    expect(board.isLive).toBe(false)
    expect(serverNamed(board, 'n2')?.state).toBe('crashed')
    expect(await board.act(put('x', '7'))).toMatch(/past/)

    // A frame of the past equals a run that has stopped there, and whose later actions are still to come.
    const stopped = await Board.open(board.options, board.actions, { untilMs: board.view.atMs })
    expect(stopped.view).toEqual(board.view)
    expect(stopped.scheduledActions.map(({ action }) => action.type)).toEqual(['restart', 'client'])

    // Time 0 is before the crash, and a time beyond the end selects the present.
    board.seek(0)
    expect(serverNamed(board, 'n2')?.state).toBe('up')
    board.seek(1e9)
    expect(board.isLive).toBe(true)
  })

  test('with automatic clients is checked while it runs', async () => {
    const board = await Board.open({ seed: 3, workload: true, clients: 3 })
    await board.runFor(4000)
    expect(board.view.clients).not.toEqual([])
    for (const { name, operations } of board.view.clients) expect(operations.length, name).toBeGreaterThan(2)
    expect(board.verdict.operations, 'more than two for each client').toBeGreaterThan(6)
    expect(board.verdict.conclusion).toBe('linearizable')
  })
})

const VALID_ACTIONS: VisitorAction[] = [
  put('x', '1'),
  { type: 'client', client: 'client-1', op: { type: 'increment', key: 'count', by: 2 } },
  { type: 'client', client: 'client-1', op: { type: 'cas', key: 'x', expect: '9', value: '2' } },
  { type: 'client', client: 'client-1', op: { type: 'append', key: 'y', value: '1' } },
  { type: 'client', client: 'client-1', op: { type: 'delete', key: 'z' } },
  { type: 'client', client: 'client-2', op: { type: 'get', key: 'x', consistency: 'eventual' } },
  { type: 'slow', node: 'n2', costMs: 3 },
  { type: 'skew', node: 'n3', rate: 1.05 },
  { type: 'slow-link', from: 'n1', to: 'n2', factor: 3 },
  { type: 'cut', from: 'n1', to: 'coordinator-1', both: true },
  { type: 'heal', from: 'n1', to: 'coordinator-1', both: true },
  { type: 'isolate', node: 'n4' },
  { type: 'rejoin', node: 'n4' },
  { type: 'pause', node: 'n3' },
  { type: 'resume', node: 'n3' },
  { type: 'heal-all' },
  { type: 'power-cut', node: 'n4' },
  { type: 'restart', node: 'n4' },
  { type: 'crash', node: 'client-2' },
  { type: 'restart', node: 'client-2' },
  { type: 'drain', node: 'n2' },
  { type: 'undrain', node: 'n2' },
  { type: 'add-server' },
  { type: 'znode', op: { type: 'create', path: '/app', data: 'here' } },
  { type: 'znode', op: { type: 'get', path: '/app', watch: true } },
  { type: 'znode', op: { type: 'set', path: '/app', data: 'there' } },
  { type: 'znode', op: { type: 'delete', path: '/nowhere' } },
  { type: 'znode', op: { type: 'sync', path: '/app' } },
]

const REFUSED_ACTIONS: [VisitorAction, RegExp][] = [
  [{ type: 'crash', node: 'n9' }, /no n9/],
  [{ type: 'restart', node: 'n1' }, /is up/],
  [
    { type: 'message', message: { from: 'n1', to: 'n2', kind: 'append', ordinal: 99 }, do: 'drop' },
    /not on its way/,
  ],
  [{ type: 'slow', node: 'n1', costMs: -1 }, /costMs must be/],
  [{ type: 'cut', from: 'n1', to: 'n1', both: true }, /itself/],
  [put('x', '1', 'client-7'), /no client-7/],
  [{ type: 'nonsense' } as unknown as VisitorAction, /type must be one of/],
]

describe('the actions of a visitor', () => {
  test('valid ones are accepted, and invalid ones are refused with a reason', async () => {
    // Each valid action is recorded. The effects of some are checked too.
    const board = await Board.open({ seed: 2, servers: 4 })
    for (const action of VALID_ACTIONS) {
      await expectAccepted(board, action)
      await board.runFor(40)
    }
    await board.runFor(3000)
    expect(board.actions).toHaveLength(VALID_ACTIONS.length)
    expect(board.view.servers, 'four servers and the added one').toHaveLength(5)
    expect(board.view.znodes.find(({ path }) => path === '/app')?.data).toBe('there')
    // These answer the create, the watch that the set has triggered, and the delete of /nowhere.
    expect(board.view.answers.map(({ answer }) => answer)).toEqual(
      expect.arrayContaining(['/app', 'data-changed /app', 'NO_NODE']),
    )
    // The compare-and-set has expected 9 and found 1.
    expect(clientAnswers(board)).toContain('cas x 9 to 2: no: it is 1')

    // A refused action is not recorded.
    for (const [action, reason] of REFUSED_ACTIONS) expect(await board.act(action)).toMatch(reason)
    expect(board.actions).toHaveLength(VALID_ACTIONS.length)

    // The blackout comes last, because it stops every server.
    await expectAccepted(board, { type: 'blackout' })
    expect(board.view.servers.every(({ state }) => state === 'crashed')).toBe(true)
    await board.runFor(100)
    expect(board.verdict.violations).toEqual([])
  })

  test('a message can be held, delayed, dropped and delivered', async () => {
    const board = await Board.open({ seed: 5 })
    // A routine append is a heartbeat.
    const findAppend = (to: string) =>
      board.view.messages.find((one) => one.to === to && one.kind === 'append' && !one.routine)
    const untilAppend = async (to: string) => {
      for (let i = 0; i < 100 && findAppend(to) === undefined; i++) await board.step({ everything: true })
      return findAppend(to)?.name ?? expect.fail(`no append was sent to ${to}`)
    }

    // A held append keeps the write open until it is delivered.
    await expectAccepted(board, put('x', '1'))
    const message = await untilAppend('n3')
    await expectAccepted(board, { type: 'message', message, do: 'hold' })
    expect(findAppend('n3')).toMatchObject({ held: 'visitor', dueMs: null })
    await board.runFor(300)
    expect(isDirtyAtN2(board)).toBe(true)
    expect(isFirstOperationOpen(board)).toBe(true)
    await expectAccepted(board, get('x', 'n2'))
    expect(await board.runUntil('dirty-read', 200)).toBe(true)
    await expectAccepted(board, { type: 'message', message, do: 'deliver' })
    await board.runFor(500)
    expect(clientAnswers(board)[0]).toMatch(/^put x=1: version/)

    // The write survives a dropped append.
    await expectAccepted(board, put('x', '2'))
    await expectAccepted(board, { type: 'message', message: await untilAppend('n2'), do: 'drop' })
    expect(await board.runUntil('answer', 5000)).toBe(true)

    // A delayed append delays the answer.
    await expectAccepted(board, put('x', '3'))
    await expectAccepted(board, { type: 'message', message: await untilAppend('n2'), do: 'delay', byMs: 700 })
    const { atMs } = board.view
    expect(await board.runUntil('answer', 5000)).toBe(true)
    expect(board.view.atMs - atMs).toBeGreaterThan(700)
    expect(board.verdict).toMatchObject({ conclusion: 'linearizable', violations: [] })

    // A replay repeats these actions on messages exactly.
    const replayed = await Board.open(board.options, board.actions, { untilMs: board.view.atMs })
    expect(replayed.hash).toBe(board.hash)
  })
})

/** A caption tells the visitor which handler has just run, and in which source file it is. */
const ALL_CAPTIONS = [
  ...Object.values(MESSAGE_HANDLER_CAPTIONS).flatMap((kinds) => Object.values(kinds)),
  ...Object.values(TIMER_AND_DISK_HANDLER_CAPTIONS),
]

test('the built page has the source of every caption about the chain, Raft or ABD', () => {
  const page = readFileSync(new URL('../../../../../dist/page/index.html', import.meta.url), 'utf8')
  const isProtocolFile = (file: string) => /^chain\/|\/raft\/|\/abd\//.test(file)
  const protocolFiles = ALL_CAPTIONS.map(({ file }) => file).filter(isProtocolFile)
  expect(protocolFiles).toContain('chain/commit.ts')
  // A bundled source is stored under a path that begins with `./`. A caption has the path without that.
  expect(protocolFiles.filter((file) => !page.includes(`./${file}`))).toEqual([])
})

test('every caption names a function that exists', () => {
  for (const { handler, file } of ALL_CAPTIONS) {
    const source = readFileSync(new URL(`../../../../../${file}`, import.meta.url), 'utf8')
    expect(source, `${handler} in ${file}`).toMatch(new RegExp(`(function |^  )${handler}\\(`, 'm'))
  }
})
