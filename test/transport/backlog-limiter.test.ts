/** Tests how a port that cannot empty the kernel's accept queue shortens it. */
import { connect, createServer } from 'node:net'
import { setImmediate } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { BACKLOG } from '../../transport/accept-queue.ts'
import { BACKLOG_LIMITS, BacklogLimiter } from '../../transport/backlog-limiter.ts'
import { listen } from '../../transport/listen.ts'
import { nodeTimers } from '../../transport/node-timers.ts'

const { measureMs, backlogMin } = BACKLOG_LIMITS

/** Returns a port with an event loop that the test runs by hand, and the lengths that its queue was given. */
function openFakePort() {
  const lengths: number[] = []
  const scheduled: (() => void)[] = []
  let nowMs = 0
  const limiter = new BacklogLimiter(
    { timers: { ...nodeTimers, nowMs: () => nowMs }, nextIteration: (run) => void scheduled.push(run) },
    (length) => void lengths.push(length),
  )
  function iterate({ count = 1, ms = 0, accepts = true }) {
    for (let i = 0; i < count; i++) {
      nowMs += ms
      if (accepts) limiter.onAccepted()
      for (const run of scheduled.splice(0)) run()
    }
  }
  return { lengths, iterate }
}

test('a queue that is never empty takes what the port accepts in a second, until it is empty again', () => {
  const { lengths, iterate } = openFakePort()
  iterate({ count: 101, ms: 10 })
  iterate({ count: 40, ms: 25 })
  iterate({ count: 2, ms: 500 })
  expect(lengths).toEqual([100, 40, backlogMin])
  iterate({ accepts: false })
  expect(lengths).toEqual([100, 40, backlogMin, BACKLOG])
})

test('a fast port keeps its whole queue although connections arrive without a break', () => {
  const { lengths, iterate } = openFakePort()
  iterate({ count: 20_000, ms: 0.25 })
  expect(lengths).toEqual([])
})

test('rare callers do not shorten the queue', () => {
  const { lengths, iterate } = openFakePort()
  for (let i = 0; i < 5; i++) {
    iterate({ ms: 2 * measureMs })
    iterate({ accepts: false })
  }
  expect(lengths).toEqual([])
})

test.runIf(process.platform === 'linux')(
  'a slow port spends nothing on the callers that have come and left behind its queue',
  async () => {
    // The clock makes each iteration that accepts a connection seem to take a fifth of a second.
    let acceptedCount = 0
    const clock = vi.spyOn(nodeTimers, 'nowMs').mockImplementation(() => 200 * acceptedCount)
    onTestFinished(() => clock.mockRestore())
    const server = createServer((socket) => {
      acceptedCount++
      socket.destroy()
    })
    onTestFinished(() => void server.close())
    const address = await listen(server, { host: '127.0.0.1', port: 0 }, () => {})
    const dial = (count: number) =>
      Array.from({ length: count }, () => connect(address).on('error', () => {}))
    const emptyQueue = async () => {
      for (let before = -1; before < acceptedCount; await setImmediate()) before = acceptedCount
      await setImmediate() // the port may notice it later in that iteration than we do
    }

    const waitingCount = 4 * backlogMin
    dial(waitingCount)
    while (acceptedCount < backlogMin) await setImmediate()
    const leaving = dial(100)
    await setImmediate()
    for (const socket of leaving) socket.destroy()
    await emptyQueue()
    expect(acceptedCount).toBe(waitingCount)

    // The empty queue has its whole length again.
    dial(100)
    await setImmediate()
    await emptyQueue()
    expect(acceptedCount).toBe(waitingCount + 100)
  },
)
