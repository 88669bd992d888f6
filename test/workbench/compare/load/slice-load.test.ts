/**
 * Tests the load of a slice, which is one period of measurement, in virtual time. Unless a test says
 * otherwise, the load is a closed loop of 4 outstanding reads, measured for 200 ms after a lead-in of 50 ms.
 * A closed loop sends a new request when one ends. An open loop sends requests at a given rate, but holds
 * them back while `outstandingMax` are in flight.
 */
import { describe, expect, test } from 'vitest'
import { createPreciseHistogram, summarizeLatencies } from '../../../../workbench/compare/load/latencies.ts'
import type { LoadSpec } from '../../../../workbench/compare/load/load-spec.ts'
import { SliceLoadRunner } from '../../../../workbench/compare/load/slice-load.ts'
import type { LoadTarget, SingleRequestLoadOperation } from '../../../../workbench/compare/load/target.ts'
import { readWriteWorkload, ycsbWorkload } from '../../../../workbench/compare/workload/workloads.ts'
import { VirtualTimeScheduler } from '../../../../workbench/sim/kernel/scheduler.ts'
import { shortLoad } from './short-load.ts'

/** Returns the time of a request's answer, and its error if it fails. Returns null if no answer comes. */
type FakeStore = (
  operation: SingleRequestLoadOperation,
  nowMs: number,
) => { atMs: number; error?: string } | null

const answeringAfterMs =
  (ms: number): FakeStore =>
  (_, nowMs) => ({ atMs: nowMs + ms })
const openLoop = (perSecond: number, { outstandingMax = 1000 } = {}) =>
  ({ type: 'open', perSecond, outstandingMax }) as const
const halfWrites = readWriteWorkload(50, { valueBytes: 10, recordCount: 10 })

/** Runs the default load with `change` until it has ended. Returns its figures, and what each client sent. */
function run(change: Partial<LoadSpec>, store: FakeStore, { clientCount = 1 } = {}) {
  const scheduler = new VirtualTimeScheduler()
  const now = () => scheduler.nowUs / 1000
  const after = (ms: number, act: () => void) => void scheduler.after(Math.ceil(ms * 1000), act)

  const clients = Array.from({ length: clientCount }, () => ({
    sent: [] as SingleRequestLoadOperation[],
    inFlight: 0,
    inFlightMax: 0,
  }))
  const targets = clients.map(
    (client): LoadTarget => ({
      submit(operation, done) {
        client.sent.push(operation)
        client.inFlight++
        client.inFlightMax = Math.max(client.inFlightMax, client.inFlight)
        const answer = store(operation, now())
        if (answer === null) return
        after(answer.atMs - now(), () => {
          client.inFlight--
          done(answer.error ?? null)
        })
      },
      close: async () => {},
    }),
  )

  const load = new SliceLoadRunner(shortLoad(change), targets, { now, after })
  // Sends an open loop's requests when they are due. Each wait is at least 1 µs, so that time advances.
  const tick = () => {
    load.issueDue()
    if (Number.isFinite(load.nextDueMs)) after(Math.max(0.001, load.nextDueMs - now()), tick)
  }
  load.start()
  tick()
  while (!load.isDrained) {
    const hasStepped = scheduler.step()
    if (!hasStepped) throw new Error('the load is not drained, but no event is scheduled')
  }
  return { ...load.finish(), clients, endedMs: now(), firstError: load.firstError }
}

test('`startGapMs` spaces out the first requests of a closed loop, and later ones keep that gap', () => {
  const sentMs: number[] = []
  const store: FakeStore = (_, nowMs) => {
    sentMs.push(nowMs)
    return { atMs: nowMs + 20 }
  }
  run({ loop: { type: 'closed', outstanding: 4 }, startGapMs: 5 }, store, { clientCount: 2 })
  const firstRequestsMs = [0, 5, 10, 15]
  // Each answer comes after 20 ms, and causes the next request.
  const nextRequestsMs = firstRequestsMs.map((ms) => ms + 20)
  expect(sentMs.slice(0, 8)).toEqual([...firstRequestsMs, ...nextRequestsMs])
})

describe.each([{ type: 'closed', outstanding: 1 } as const, openLoop(100)])(
  'a slice of a $type loop',
  (loop) => {
    const load = { workload: readWriteWorkload(90, { valueBytes: 10, recordCount: 10 }), loop }
    // The slice is extended until it has this many reads and writes. If it reaches `msMax`, it is *capped*.
    const enough = { reads: 20, writes: 20, msMax: 5000 }
    // Both loops make 100 requests a second, of which 10 are writes. So 20 writes take about 2 s.

    test('goes on until it has enough samples of both reads and writes, and keeps its rate', () => {
      const { writes, perSecond, isCapped, endedMs } = run({ ...load, enough }, answeringAfterMs(10))
      // One more write may be in flight when the twentieth ends.
      expect([20, 21]).toContain(writes?.count)
      expect(perSecond / 100).toBeCloseTo(1, 1)
      expect(isCapped).toBeUndefined()
      expect(endedMs).toBeLessThan(3000)
    })

    test('lasts its minimum time even if it has enough samples sooner', () => {
      const { all } = run({ ...load, measureMs: 4000, enough }, answeringAfterMs(10))
      // The minimum of 4 s has 400 requests.
      expect((all?.count ?? 0) / 400).toBeCloseTo(1, 1)
    })

    test('does not count failed requests as samples', () => {
      const failing: FakeStore = (_, nowMs) => ({ atMs: nowMs + 1, error: 'refused' })
      expect(run({ ...load, enough }, failing).isCapped).toBe(true)
    })

    test('ends at its cap, and says so', () => {
      const { writes, perSecond, isCapped } = run(
        { ...load, enough: { ...enough, msMax: 1000 } },
        answeringAfterMs(10),
      )
      expect(writes?.count).toBeLessThan(20)
      expect(perSecond / 100).toBeCloseTo(1, 1)
      expect(isCapped).toBe(true)
    })
  },
)

test('the percentiles of a slice’s histogram are right to 0.2 %', () => {
  const latencies = createPreciseHistogram()
  expect(summarizeLatencies(latencies)).toBeNull()
  // The latencies are 1, 2, ..., 10,000 µs. The histogram takes them in milliseconds.
  for (let i = 1; i <= 10_000; i++) latencies.add(i / 1000)
  const { count, p50Us = 0, p99Us = 0, maxUs } = summarizeLatencies(latencies) ?? {}
  expect({ count, maxUs }).toEqual({ count: 10_000, maxUs: 10_000 })
  expect(Math.abs(p50Us / 5000 - 1)).toBeLessThan(0.002)
  expect(Math.abs(p99Us / 9900 - 1)).toBeLessThan(0.002)
})

describe('a closed loop', () => {
  test('gives each client its share of the outstanding requests, and leaves none in flight', () => {
    const result = run({ loop: { type: 'closed', outstanding: 5 } }, answeringAfterMs(5), { clientCount: 2 })
    expect(result.clients).toMatchObject([
      { inFlightMax: 3, inFlight: 0 },
      { inFlightMax: 2, inFlight: 0 },
    ])
    // Five requests end every 5 ms, which makes 200 in the 200 ms.
    expect(result).toMatchObject({ perSecond: 1000, errors: 0, writes: null, timeline: null })
    expect(result.reads).toEqual({ count: 200, meanUs: 5000, p50Us: 5000, p99Us: 5000, maxUs: 5000 })
  })

  test.each([80, 160, 500])('measures the true rate if all its requests end together every %i ms', (ms) => {
    const outstanding = 4
    const result = run({ loop: { type: 'closed', outstanding } }, answeringAfterMs(ms))
    expect(result.perSecond).toBeCloseTo((outstanding * 1000) / ms, 1)
    expect(result.all?.p50Us).toBe(ms * 1000)
  })

  test('does not count the time in which a long queue fills', () => {
    let freeMs = 0
    const oneAtATime: FakeStore = (_, nowMs) => {
      freeMs = Math.max(freeMs, nowMs) + 10
      return { atMs: freeMs }
    }
    const result = run({ loop: { type: 'closed', outstanding: 64 } }, oneAtATime)
    expect(result.perSecond).toBeCloseTo(100, 0)
    // A request spends 64 × 10 ms in the queue.
    expect(result.all?.p50Us).toBe(640_000)
  })

  test('counts a read-modify-write as one write that lasts for both its requests', () => {
    const workload = {
      ...ycsbWorkload('F', { recordCount: 10, valueBytes: 10 }),
      shares: { 'read-modify-write': 1 },
    }
    const result = run({ workload, loop: { type: 'closed', outstanding: 1 } }, answeringAfterMs(5))
    const [read, update] = result.clients[0]?.sent ?? []
    expect(read?.type).toBe('read')
    expect(update?.type).toBe('update')
    expect(update?.key).toEqual(read?.key)
    expect(result).toMatchObject({ perSecond: 100, reads: null, writes: { p50Us: 10_000 } })
  })

  test('goes on after errors, without flooding a dead store', () => {
    const result = run({}, (_, nowMs) => ({ atMs: nowMs, error: 'it is dead' }))
    // The load pauses for 10 ms after an error, so each of the 4 outstanding requests fails 20 times.
    expect(result).toMatchObject({ perSecond: 0, errors: 80, firstError: 'it is dead', all: null })
  })

  test('ends although the store never answers', () => {
    expect(run({}, () => null).perSecond).toBe(0)
  })
})

describe('an open loop', () => {
  test('holds its rate and its shares, and ends with its last answer', () => {
    const result = run({ loop: openLoop(2000), workload: halfWrites }, answeringAfterMs(1))
    // 400 requests are due in the 200 ms. The last one is due before 250 ms, and takes 1 ms.
    expect(result.reads?.count).toBe(200)
    expect(result.writes?.count).toBe(200)
    expect(result.perSecond).toBeCloseTo(2000, -2)
    expect(result.endedMs).toBeLessThan(252)
  })

  test('counts a stall for every request that was due meanwhile, also for those that it held back', () => {
    const stall = { fromMs: 60, untilMs: 210 }
    const stalling: FakeStore = (_, nowMs) => ({
      atMs: nowMs >= stall.fromMs && nowMs < stall.untilMs ? stall.untilMs : nowMs + 0.01,
    })
    const result = run({ loop: openLoop(1000, { outstandingMax: 10 }) }, stalling)
    expect(result.clients[0]?.inFlightMax).toBe(10)
    expect(result.all?.count).toBe(200)
    // 150 of the 200 requests are due in the stall, and wait for 0 to 150 ms. So the median is near 50 ms.
    expect(result.all?.p50Us).toBeGreaterThan(45_000)
  })

  test('records the waiting time of a request that it could not send, and does not send it later', () => {
    const result = run({ loop: openLoop(20_000, { outstandingMax: 10 }) }, answeringAfterMs(20))
    // 4,000 requests are due in the 200 ms, but only 10 are answered every 20 ms. So most are never sent.
    expect(result).toMatchObject({ perSecond: 500, all: { count: 4000 } })
    // The load gives them up at 350 ms, 100 ms after the measurement. The median one was due at 150 ms.
    expect(result.all?.p50Us).toBeGreaterThan(190_000)
    expect(result.endedMs).toBeLessThan(400)
  })

  test('keeps reading while writes are blocked, and records each request at the time it was due', () => {
    const load = {
      loop: openLoop(2000, { outstandingMax: 10 }),
      workload: halfWrites,
      measureMs: 1000,
      hasTimeline: true,
    }
    const { timeline } = run(load, ({ type }, nowMs) =>
      type === 'read' || nowMs < 550 ? { atMs: nowMs + 1 } : null,
    )
    /** Returns the beginnings of the intervals whose requests took far longer than the usual 1 ms. */
    const slowIntervalsMs = (kind: 'reads' | 'writes') =>
      timeline?.filter((one) => (one[kind]?.p99Us ?? 0) > 2000).map(({ atMs }) => atMs)
    // Each interval of 250 ms has 500 requests. The writes are blocked from 550 ms, which is 500 ms after the
    // lead-in.
    expect(timeline).toMatchObject([0, 250, 500, 750].map((atMs) => ({ atMs, all: { count: 500 } })))
    expect(slowIntervalsMs('reads')).toEqual([])
    expect(slowIntervalsMs('writes')).toEqual([500, 750])
  })

  test('counts a failed request as an error and in the latencies', () => {
    const result = run({ loop: openLoop(1000) }, (_, nowMs) => ({
      atMs: nowMs + 30,
      error: 'unknown outcome',
    }))
    expect(result).toMatchObject({ perSecond: 0, errors: 200, all: { count: 200 } })
    expect(result.all?.p50Us).toBeCloseTo(30_000, -2)
  })
})
