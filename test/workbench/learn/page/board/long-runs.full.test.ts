import { expect, test } from 'vitest'
import { Board } from '../../../../../workbench/learn/page/board/board.ts'
import { TimeSliderFrameStore } from '../../../../../workbench/learn/page/board/frames.ts'
import {
  MESSAGES_SHOWN_MAX,
  type SimulatedClusterView,
} from '../../../../../workbench/learn/page/board/view.ts'

const HOUR_MS = 3_600_000

test('the time slider keeps under 8,000 frames for an hour, and finds one within 2 s of a given time', () => {
  const frames = new TimeSliderFrameStore()
  for (let ms = 0; ms < HOUR_MS; ms += 20)
    if (frames.isDue(ms)) frames.add({ view: { atMs: ms } as SimulatedClusterView, verdict: null })
  const keptFrames = new Set(Array.from({ length: HOUR_MS / 100 }, (_, i) => frames.at(i * 100)))
  expect(keptFrames.size).toBeLessThan(8_000)
  for (const ms of [0, 1, 99, 1_234_567, HOUR_MS - 1]) {
    const foundMs = frames.at(ms)?.view.atMs ?? expect.fail(`no frame at ${ms} ms`)
    expect(foundMs).toBeLessThanOrEqual(ms)
    expect(ms - foundMs).toBeLessThan(2_000)
  }
})

test('a seek takes less than 200 ms of CPU time in a run with five servers', async () => {
  const board = await Board.open({ seed: 4, servers: 5, replicationFactor: 5, clients: 6 })
  const runMs = 8_000
  await board.runFor(runMs)

  const sharesOfRun = [0.1, 0.9, 0.5, 0.3]
  const cpuBefore = process.cpuUsage()
  for (const share of sharesOfRun) {
    // A seek shows a recorded frame from shortly before the given time.
    board.seek(runMs * share)
    expect(board.view.atMs).toBeLessThanOrEqual(runMs * share)
    expect(board.view.atMs).toBeGreaterThan(runMs * share - 500)
  }
  // CPU time leaves out the time in which other programs run.
  const seekMs = process.cpuUsage(cpuBefore).user / 1000 / sharesOfRun.length
  expect(seekMs).toBeLessThan(200)
})

test('with 1,900 reads in flight, the view shows only some messages, and counts the rest', async () => {
  const board = await Board.open({ seed: 4 })
  // The reads stay in flight, because the link to their server is cut.
  expect(await board.act({ type: 'cut', from: 'client-1', to: 'n2', both: false })).toBeNull()
  const readCount = 1_900
  const op = { type: 'get', key: 'x', at: 'n2' } as const
  for (let i = 0; i < readCount; i++) await board.act({ type: 'client', client: 'client-1', op })

  await board.runFor(50)
  expect(board.view.messages.length).toBeLessThanOrEqual(MESSAGES_SHOWN_MAX)
  expect(board.view.messages.length + board.view.messagesHidden).toBeGreaterThanOrEqual(readCount)
  // The view shows that the cut holds messages back, either on a connection or while one is being opened.
  expect(board.view.messages.some(({ held }) => held === 'connecting' || held === 'cut')).toBe(true)

  // The reads time out after 10 seconds.
  await board.runFor(12_000)
  expect(board.view.messagesHidden).toBe(0)
  expect(board.verdict.conclusion).toBe('linearizable')
})
