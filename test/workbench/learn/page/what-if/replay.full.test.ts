/** Tests that a switched rule replays the same actions, and that the page explains wrong tries. */
import { expect, test } from 'vitest'
import type { VisitorAction } from '../../../../../workbench/learn/page/board/action.ts'
import { Board } from '../../../../../workbench/learn/page/board/board.ts'
import { CHAPTERS } from '../../../../../workbench/learn/page/chapters/chapters.ts'
import { CHALLENGES, checkChallenge } from '../../../../../workbench/learn/page/touch/challenges.ts'
import { initialRun } from '../../../../../workbench/learn/page/touch/initial-run.ts'
import { SimulationPlayer } from '../../../../../workbench/learn/page/ui/run/simulation-player.ts'
import { compareRuns } from '../../../../../workbench/learn/page/what-if/comparison.ts'

const put = (value: string): VisitorAction => ({
  type: 'client',
  client: 'client-1',
  op: { type: 'put', key: 'x', value },
})
const get = (at: string): VisitorAction => ({
  type: 'client',
  client: 'client-2',
  op: { type: 'get', key: 'x', at },
})

/** Steps until such a message is on its way, and returns its name. */
async function untilSent(board: Board | null, wanted: string) {
  for (let i = 0; i < 200 && board !== null; i++) {
    const found = board.view.messages.find(
      ({ from, to, kind, tone, routine }) =>
        !routine && tone !== 'other' && `${kind} ${from}>${to}` === wanted,
    )
    if (found !== undefined) return found.name
    await board.step()
  }
  return expect.fail(`${wanted} was not sent`)
}

test('a missing message changes neither the names nor the delays of the others, and its action is skipped', async () => {
  const { options, actions, untilMs } = initialRun()
  const kept = await Board.open(options, actions, { untilMs })
  await kept.act(put('B'))
  const ack = await untilSent(kept, 'ack n2>n1')
  await kept.act({ type: 'message', message: ack, do: 'hold' })
  await kept.runUntil('answer', 100)
  await kept.act(get('n1'))
  await kept.act({ type: 'message', message: await untilSent(kept, 'version-query n1>n3'), do: 'delay' })
  await kept.runFor(300)
  await kept.act({ type: 'message', message: ack, do: 'deliver' })
  await kept.runFor(300)
  await kept.act(put('C'))
  const lastWriteMs = kept.view.atMs
  await kept.act({ type: 'message', message: await untilSent(kept, 'append n1>n2'), do: 'delay' })
  await kept.runFor(500)

  const missing = await Board.open({ ...options, mutant: 'old-clean-value' }, kept.actions, {
    untilMs: kept.view.atMs,
  })
  expect(missing.verdict.conclusion).toBe('not-linearizable')
  expect(missing.timeline.marks.filter(({ kind }) => kind === 'skipped').map(({ text }) => text)).toEqual([
    'delay version-query #1 from n1 to n3 by 100 ms: that message is not on its way',
  ])
  const lastWrite = (board: Board) =>
    board
      .arrows(lastWriteMs, Infinity)
      .filter(({ tone }) => tone === 'write')
      .map(({ id: _, ...arrow }) => arrow)
  expect(lastWrite(kept)).toHaveLength(3)
  expect(lastWrite(missing)).toEqual(lastWrite(kept))

  const keptAgain = await Board.open(options, missing.actions, { untilMs: kept.view.atMs })
  expect(keptAgain.hash, 'the skipped action applies again').toBe(kept.hash)
})

test('runs in which the rule plays no part do not differ', async () => {
  const run = initialRun()
  const { difference } = await compareRuns(
    { ...run, actions: [...run.actions, { atMs: 600, action: get('n1') }] },
    'dirty-reads',
  )
  expect(difference).toBeNull()
})

test('a changed run of a chapter keeps its script, its actions and its moment when a rule is switched', async () => {
  const scenario = CHAPTERS[6]?.scenarios.find(({ id }) => id === 'ask')
  if (scenario?.kind !== 'board') throw new Error('chapter 7 has changed')
  const player = new SimulationPlayer()
  await player.loadGuidedRun(scenario, 1)
  await player.act(get('n2'))
  await player.goTo(4000)
  await player.goTo(3300)
  const { run } = player
  expect(run).toMatchObject({ actions: [{ action: get('n2') }], atMs: 3300, untilMs: 4000 })
  const hash = player.board?.hash

  await player.switchRule('old-clean-value')
  expect(player.run).toEqual({
    ...run,
    options: { ...run?.options, mutant: 'old-clean-value' },
    comparedRule: 'old-clean-value',
  })
  await player.goTo(4000)
  expect(player.board?.verdict.conclusion).toBe('not-linearizable')
  await player.switchRule(null)
  expect(player.board?.hash).toBe(hash)

  // An action in the past replaces the visitor's later ones, but not those of the script.
  await player.goTo(2900)
  await player.act(get('n3'))
  expect(player.run?.actions).toEqual([{ atMs: 2900, action: get('n3') }])
  expect(player.board?.scheduledActions).toEqual(scenario.actions.filter(({ atMs }) => atMs > 2900))
})

/** Opens a challenge. `attempt` performs an action, lets time pass, and returns why it is still unsolved. */
async function openChallenge(id: string) {
  const challenge = CHALLENGES.find((each) => each.id === id) ?? expect.fail(id)
  const { options, actions, untilMs } = initialRun({ mutant: challenge.mutant })
  const board = await Board.open(options, actions, { untilMs })
  expect(checkChallenge(challenge, board)).toEqual({ isSolved: false, whyUnsolved: null })
  const attempt = async (action: VisitorAction, waitMs = 200) => {
    expect(await board.act(action)).toBeNull()
    await board.runFor(waitMs)
    const { isSolved, whyUnsolved } = checkChallenge(challenge, board)
    return isSolved ? 'solved' : whyUnsolved
  }
  return { board, attempt }
}

test('"Go back in time" explains each wrong try', async () => {
  const { board, attempt } = await openChallenge('back-in-time')
  expect(await attempt(put('B'))).toMatch(/^B has reached every server/)
  expect(await attempt(get('n1'))).toMatch(/got B, which was the newest value\. No write is on its way/)
  await board.act(put('C'))
  await board.act({ type: 'message', message: await untilSent(board, 'append n2>n3'), do: 'hold' })
  expect(await attempt(get('n3'))).toMatch(/got B\. That is correct.* must first get C/)
  expect(await attempt(get('n1'))).toMatch(/Now read at a server that does not have C/)
  expect(await attempt(get('n3'))).toBe('solved')
})

test('"Ask a removed server" explains each wrong try', async () => {
  const { attempt } = await openChallenge('removed-server')
  expect(await attempt(get('n2'))).toMatch(/A member of the chain has every write/)
  await attempt({ type: 'isolate', node: 'n2' }, 7000)
  expect(await attempt(get('n2'))).toMatch(/Finish a write without n2/)
  await attempt(put('B'), 1000)
  expect(await attempt(get('n2'))).toBe('solved')
})

test('"Replace a server" explains each wrong try', async () => {
  const { attempt } = await openChallenge('replace')
  expect(await attempt(get('n2'))).toMatch(/no fourth server/)
  expect(await attempt({ type: 'add-server' }, 1000)).toMatch(/n4 is only a spare/)
  expect(await attempt({ type: 'crash', node: 'n1' }, 10_000)).toMatch(/n4 is in the chain/)
  expect(await attempt(get('n4'))).toBe('solved')
})
