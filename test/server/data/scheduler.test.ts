/** Tests how `ClientWorkScheduler` shares the event loop between the queues of connections. */
import { expect, test } from 'vitest'
import type { Port } from '../../../server/data/scheduler.ts'
import { handScheduler } from '../../support/scheduler.ts'

/** The time that client work may take in one iteration, and the time slice of one queue. */
const BUDGET_MS = 20
const SLICE_MS = 5

/**
 * Creates a scheduler with fake connections. A *piece* is a unit of work that cannot be interrupted. Each
 * piece that runs advances the clock, and adds the name of its connection to `ran`.
 */
function createScheduler() {
  const { scheduler, clock, accepted, iterate } = handScheduler()
  const ran: string[] = []
  const connection = (name: string, { pieceMs, port }: { pieceMs: number; port?: Port }) => {
    let piecesLeft = 0
    const queue = scheduler.queue(() => {
      do {
        piecesLeft--
        clock.ms += pieceMs
        ran.push(name)
      } while (piecesLeft > 0 && !queue.isOver)
      if (piecesLeft > 0) queue.wake()
    }, port)
    /** Asks for this many pieces. The queue runs at once if the scheduler allows that. */
    const askForPieces = (count: number) => {
      piecesLeft += count
      queue.run()
    }
    return { queue, askForPieces }
  }
  /** Ends an iteration, and returns the names of the pieces that have run since the last one. */
  const nextIteration = () => {
    iterate()
    return ran.splice(0)
  }
  return { scheduler, clock, accepted, ran, connection, nextIteration }
}

test('a request runs at once if nobody waits', () => {
  const { connection, ran } = createScheduler()
  connection('a', { pieceMs: 1 }).askForPieces(2)
  expect(ran).toEqual(['a', 'a'])
})

test('hundreds of connections share one budget in each iteration, and all get time', () => {
  const { connection, nextIteration } = createScheduler()
  for (let i = 0; i < 300; i++) connection(`c${i}`, { pieceMs: 1 }).askForPieces(100)
  const iterations = Array.from({ length: 100 }, nextIteration)
  const busyMs = iterations.map((pieces) => pieces.length) // each piece takes 1 ms
  expect(Math.max(...busyMs)).toBe(BUDGET_MS)
  expect(new Set(iterations.flat()).size, 'the connections that have run').toBe(300)
})

test('a long piece has an iteration to itself, and a short request goes before all long ones', () => {
  const { connection, nextIteration } = createScheduler()
  const light = connection('light', { pieceMs: 0.01 })
  for (let i = 0; i < 50; i++) connection('heavy', { pieceMs: 90 }).askForPieces(10)
  for (let i = 0; i < 60; i++) expect(nextIteration()).toEqual(['heavy'])

  // All heavy connections still have work. The light one always runs in the very next iteration.
  for (let i = 0; i < 100; i++) {
    light.askForPieces(1)
    expect(nextIteration()).toEqual(['light'])
    expect(nextIteration()).toEqual(['heavy'])
  }
})

test('connections get equal time, whatever their pieces cost', () => {
  const { connection, nextIteration } = createScheduler()
  connection('long', { pieceMs: 50 }).askForPieces(1000)
  connection('short', { pieceMs: 1 }).askForPieces(100_000)
  for (let i = 0; i < 10; i++) nextIteration() // warm up, because the second connection started later
  const ran = Array.from({ length: 200 }, nextIteration).flat()
  const count = (name: string) => ran.filter((each) => each === name).length
  expect(count('long')).toBeGreaterThan(0)
  // Both connections must get the same run time, within 60 ms. The difference can come from one long piece of
  // work (50 ms), and from time that a connection was granted earlier but has not used.
  const [longMs, shortMs] = [50 * count('long'), count('short')]
  expect(Math.abs(longMs - shortMs)).toBeLessThanOrEqual(60)
})

test('a stream of new connections does not starve a busy one', () => {
  const { connection, nextIteration } = createScheduler()
  connection('busy', { pieceMs: 90 }).askForPieces(3)
  const ran = Array.from({ length: 200 }, () => {
    for (let i = 0; i < 3; i++) connection('new', { pieceMs: 5 }).askForPieces(1)
    return nextIteration()
  })
  expect(ran.flat().filter((name) => name === 'busy')).toHaveLength(3)
})

test('pieces that were added to a queue run in their order, and before the input that waited', () => {
  const { connection, nextIteration, ran } = createScheduler()
  const { queue, askForPieces } = connection('input', { pieceMs: 30 })
  // The first piece of input uses up the budget, so the second one waits.
  askForPieces(2)
  nextIteration()
  for (const name of ['first', 'second']) queue.add(() => ran.push(name))
  expect(nextIteration()).toEqual(['first', 'second', 'input'])
})

test('bytes that a piece leaves to be written at the end of the iteration are charged as time', () => {
  const { scheduler, nextIteration, ran } = createScheduler()
  const queue = scheduler.queue()
  // 8 MiB are charged as 32 ms. That exceeds the budget, so only one of the three pieces runs.
  for (let i = 0; i < 3; i++)
    queue.add(() => {
      scheduler.spendBytes(8 * 1024 * 1024)
      ran.push('large')
    })
  expect(nextIteration()).toEqual(['large'])
})

test('only a few of many paused asynchronous tasks resume in one iteration', async () => {
  const { scheduler, nextIteration } = createScheduler()
  let resumed = 0
  for (let i = 0; i < 100; i++)
    void scheduler
      .queue()
      .pause()
      .then(() => resumed++)
  nextIteration()
  await new Promise((resolve) => setImmediate(resolve))
  expect(resumed).toBe(BUDGET_MS / SLICE_MS) // each task is charged a whole slice in advance
})

test('when hundreds of connections begin long pieces together, short requests do not wait for all', () => {
  const { connection, nextIteration } = createScheduler()
  const light = connection('light', { pieceMs: 0.5 })
  light.askForPieces(1)
  nextIteration()
  for (let i = 0; i < 200; i++) connection('heavy', { pieceMs: 90 }).askForPieces(1)
  for (let i = 0; i < 50; i++) {
    // A short request runs within three iterations, whether its connection is known or new.
    const sender = i % 2 === 0 ? light : connection('light', { pieceMs: 0.5 })
    sender.askForPieces(1)
    expect([nextIteration(), nextIteration(), nextIteration()].flat()).toContain('light')
  }
})

test('one slow run does not put a connection with short requests behind all others', () => {
  const { scheduler, clock, iterate } = handScheduler()
  const SHORT_MS = 0.1
  const RUNS_UNTIL_TRUSTED = 8
  let runCount = 0
  let costMs = SHORT_MS
  const light = scheduler.queue(() => {
    clock.ms += costMs
    runCount++
  })
  /** Sends a request that takes this long, and ends the iteration. */
  const request = (ms: number) => {
    costMs = ms
    light.run()
    iterate()
  }
  const runLongPiece = () => {
    clock.ms += 90
  }

  // The connection earns its priority with short runs. Then one run is slow, and 200 busy ones arrive.
  for (let i = 0; i < RUNS_UNTIL_TRUSTED; i++) request(SHORT_MS)
  request(300)
  for (let i = 0; i < 200; i++) scheduler.queue().add(runLongPiece)
  iterate()

  // Its next request still runs within two iterations.
  const runsBefore = runCount
  expect(runsBefore).toBe(RUNS_UNTIL_TRUSTED + 1)
  request(SHORT_MS)
  iterate()
  expect(runCount).toBe(runsBefore + 1)
})

test('ports get equal time, however many connections they have', () => {
  const { connection, nextIteration } = createScheduler()
  const counts = { native: 200, redis: 20, http: 1, forwarded: 2 } as const
  for (const port of Object.keys(counts) as Port[])
    for (let i = 0; i < counts[port]; i++) connection(port, { pieceMs: 1, port }).askForPieces(10_000)
  const ran = Array.from({ length: 200 }, nextIteration).flat()
  for (const port of Object.keys(counts))
    expect(ran.filter((name) => name === port).length / ran.length, port).toBeCloseTo(1 / 4, 1)
})

test('a connection that was charged for one stall does not wait until a crowd has used as much', () => {
  const { connection, nextIteration } = createScheduler()
  const stalled = connection('stalled', { pieceMs: 100 })
  stalled.askForPieces(1)
  for (let i = 0; i < 100; i++) connection('crowd', { pieceMs: 1 }).askForPieces(10_000)
  nextIteration()
  stalled.askForPieces(1)
  // By used time alone, it would wait for 10,000 pieces of the crowd.
  expect(Array.from({ length: 100 }, nextIteration).flat()).toContain('stalled')
})

test('a long piece whose turn has come is not put off by short requests in every iteration', () => {
  const { connection, nextIteration } = createScheduler()
  const light = connection('light', { pieceMs: 0.01 })
  connection('heavy', { pieceMs: 30 }).askForPieces(10)
  nextIteration()
  const ran = Array.from({ length: 20 }, () => {
    light.askForPieces(1)
    return nextIteration()
  })
  expect(ran.flat().filter((name) => name === 'heavy')).toHaveLength(9)
})

test.each([
  { outsideMs: 5, budgetMs: BUDGET_MS },
  { outsideMs: 60, budgetMs: 60 },
  { outsideMs: 5000, budgetMs: 100 },
])('after $outsideMs ms of reading sockets, waiting queues get $budgetMs ms', ({ outsideMs, budgetMs }) => {
  const { clock, connection, nextIteration } = createScheduler()
  for (let i = 0; i < 300; i++) connection('a', { pieceMs: 1 }).askForPieces(1)
  nextIteration()
  clock.ms += outsideMs
  expect(nextIteration()).toHaveLength(budgetMs)
})

test('waiting queues make way while connections are accepted, but not for ever', () => {
  const { clock, accepted, connection, nextIteration } = createScheduler()
  for (let i = 0; i < 500; i++) connection('a', { pieceMs: 1 }).askForPieces(1)
  nextIteration()
  const pieceCounts = Array.from({ length: 6 }, () => {
    accepted.count++
    clock.ms += 50
    return nextIteration().length
  })
  expect(pieceCounts).toEqual([0, 0, 0, 0, 100, 0])
  expect(nextIteration().length, 'no further connection has arrived').toBeGreaterThan(0)
})
