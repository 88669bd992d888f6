import { expect, test } from 'vitest'
import { handScheduler } from '../../support/scheduler.ts'

/**
 * Creates a scheduler with fake connections. Each piece of work takes a given time, and is recorded by its
 * connection's name.
 */
function createScheduler() {
  const { scheduler, clock, iterate } = handScheduler()
  const ran: string[] = []
  const connection = (name: string, ms: number) => {
    let piecesLeft = 0
    const queue = scheduler.queue(() => {
      do {
        piecesLeft--
        clock.ms += ms
        ran.push(name)
      } while (piecesLeft > 0 && !queue.isOver)
      if (piecesLeft > 0) queue.wake()
    })
    const send = (count: number) => {
      piecesLeft += count
      queue.run()
    }
    return { queue, send }
  }
  const nextIteration = () => {
    iterate()
    return ran.splice(0)
  }
  return { scheduler, ran, connection, nextIteration }
}

test('a request runs at once if nobody waits', () => {
  const { connection, ran } = createScheduler()
  connection('a', 1).send(2)
  expect(ran).toEqual(['a', 'a'])
})

test('hundreds of connections share one budget in each iteration, and all get time', () => {
  const { connection, nextIteration } = createScheduler()
  for (let i = 0; i < 300; i++) connection(`c${i}`, 1).send(100)
  const iterations = Array.from({ length: 100 }, nextIteration)
  expect(Math.max(...iterations.map(({ length }) => length))).toBe(20) // the budget is 20 ms
  expect(new Set(iterations.flat()).size).toBe(300)
})

test('a long piece has an iteration to itself, and a short request goes before all long ones', () => {
  const { connection, nextIteration } = createScheduler()
  const light = connection('light', 0.01)
  for (let i = 0; i < 50; i++) connection('heavy', 90).send(10)
  for (let i = 0; i < 60; i++) expect(nextIteration()).toEqual(['heavy'])
  for (let i = 0; i < 100; i++) {
    light.send(1)
    expect([nextIteration(), nextIteration()]).toEqual([['light'], ['heavy']])
  }
})

test('connections get equal time, whatever their pieces cost', () => {
  const { connection, nextIteration } = createScheduler()
  connection('long', 50).send(1000)
  connection('short', 1).send(100_000)
  for (let i = 0; i < 10; i++) nextIteration() // warm up, because the second connection started later
  const ran = Array.from({ length: 200 }, nextIteration).flat()
  const count = (name: string) => ran.filter((each) => each === name).length
  expect(count('long')).toBeGreaterThan(0)
  // Both connections must get the same run time, within 60 ms. The difference can come from one long piece of
  // work (50 ms), and from time that a connection was granted earlier but has not used.
  expect(Math.abs(50 * count('long') - count('short'))).toBeLessThanOrEqual(60)
})

test('a stream of new connections does not starve a busy one', () => {
  const { connection, nextIteration } = createScheduler()
  connection('busy', 90).send(3)
  const ran = Array.from({ length: 200 }, () => {
    for (let i = 0; i < 3; i++) connection('new', 5).send(1)
    return nextIteration()
  })
  expect(ran.flat().filter((name) => name === 'busy')).toHaveLength(3)
})

test('pieces that were added to a queue run in their order, and before the input that waited', () => {
  const { connection, nextIteration, ran } = createScheduler()
  const { queue, send } = connection('input', 30)
  send(2)
  nextIteration()
  for (const name of ['first', 'second']) queue.add(() => ran.push(name))
  expect(nextIteration()).toEqual(['first', 'second', 'input'])
})

test('bytes that a piece leaves to be written at the end of the iteration are charged as time', () => {
  const { scheduler, nextIteration, ran } = createScheduler()
  const queue = scheduler.queue()
  // 8 MiB are charged as 32 ms, which is more than the budget of one iteration.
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
  expect(resumed).toBe(4) // each is charged 5 ms of the budget of 20 ms
})

test('when hundreds of connections begin long pieces together, short requests do not wait for all', () => {
  const { connection, nextIteration } = createScheduler()
  const light = connection('light', 0.5)
  light.send(1)
  nextIteration()
  for (let i = 0; i < 200; i++) connection('heavy', 90).send(1)
  for (let i = 0; i < 50; i++) {
    const client = i % 2 === 0 ? light : connection('light', 0.5)
    client.send(1)
    expect([nextIteration(), nextIteration(), nextIteration()].flat()).toContain('light')
  }
})

test('one slow run does not put a client with short requests behind all others', () => {
  const { scheduler, clock, iterate } = handScheduler()
  const SHORT_MS = 0.1
  const RUNS_UNTIL_TRUSTED = 8
  let runCount = 0
  let costMs = SHORT_MS
  const light = scheduler.queue(() => {
    clock.ms += costMs
    runCount++
  })
  const request = (ms: number) => {
    costMs = ms
    light.run()
    iterate()
  }
  const runLongPiece = () => {
    clock.ms += 90
  }

  // The client earns its priority with short runs. Then one run is slow, and 200 busy clients arrive.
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
