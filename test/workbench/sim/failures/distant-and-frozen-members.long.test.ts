/**
 * Tests what a client notices of a distant tail (CRAQ §3) and of a frozen or dead member, and that slow links
 * alone drop no member. All times are virtual.
 */
import { expect, test } from 'vitest'
import type { ReadPolicy } from '../../../../client/core/read-policy.ts'
import { asKey, NEVER_EXPIRES } from '../../../../protocol/ids.ts'
import { slotOfKey } from '../../../../protocol/slots.ts'
import { SimCluster } from '../../../../workbench/sim/cluster.ts'
import { FAULT_FREE_ENVIRONMENT } from '../../../../workbench/sim/cluster-shape.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'
import { Bench, FOR_EVER, POSITIONS } from './bench.ts'

/** A key that the bench's own clients do not use. */
const KEY = asKey('timed')
const REQUEST_OPTIONS = {
  destination: { type: 'slot', slot: slotOfKey(KEY) },
  timeoutMs: 10_000,
  bytes: 1,
} as const
const read = (policy: ReadPolicy) =>
  ({ type: 'read', command: { type: 'get', keys: [KEY] }, consistency: { type: 'strong' }, policy }) as const
const WRITE = {
  type: 'write',
  command: {
    type: 'put',
    key: KEY,
    value: Uint8Array.of(1),
    expiry: { type: 'set', atWallMs: NEVER_EXPIRES },
    condition: null,
  },
} as const

interface Span {
  readonly fromMs: number
  toMs: number
}

/**
 * Makes the first client repeat an operation with pauses. `spans` records the times of each call. A call that
 * fails ends the series, and counts as still waiting.
 */
function repeat(
  { cluster }: Bench,
  operation: ReturnType<typeof read> | typeof WRITE,
  { pauseMs }: { pauseMs: number },
) {
  const client = cluster.clients[0] ?? expect.fail('no client')
  const spans: Span[] = []
  const nowMs = () => cluster.scheduler.nowUs / 1000
  const next = () =>
    client.process.timers.after(pauseMs, () => {
      const span = { fromMs: nowMs(), toMs: Infinity }
      spans.push(span)
      const done = () => {
        span.toMs = nowMs()
        next()
      }
      client.submit({ ...REQUEST_OPTIONS, ...operation }, { done, failed: () => {} })
    })
  next()
  /** Returns the latency that this share of the operations has not exceeded. */
  const latencyQuantileMs = (share: number) => {
    const sorted = spans.map(({ fromMs, toMs }) => Math.min(toMs, nowMs()) - fromMs).sort((a, b) => a - b)
    return sorted[Math.ceil(sorted.length * share) - 1]
  }
  return { spans, latencyQuantileMs }
}

test.each([80, 400])(
  'a tail with a round trip of %i ms: a write and a dirty read each take at most about one round trip',
  async (roundTripMs) => {
    // The client, the head and the middle are in site a. The tail is in site b.
    const placement = [
      { site: 'a', members: 2 },
      { site: 'b', members: 1 },
    ]
    const sites = { homes: ['a', 'a', 'b'], placement, distanceUs: (1000 * roundTripMs) / 2 }
    const bench = await Bench.begin({ shape: { coordinators: 1, servers: 3, clients: 1, sites } })
    await bench.runForSeconds(5)
    // The writes keep the key dirty at the head nearly all the time.
    const writes = repeat(bench, WRITE, { pauseMs: 1 })
    const reads = repeat(bench, read('head'), { pauseMs: 7 })
    await bench.runForSeconds(5)
    // The simulated network delays a few messages, so the slowest tenth is ignored.
    expect(writes.latencyQuantileMs(0.9)).toBeGreaterThan(roundTripMs)
    expect(writes.latencyQuantileMs(0.9)).toBeLessThan(roundTripMs * 1.25)
    // A read may end before its version reply, when the ack of the write arrives.
    expect(reads.latencyQuantileMs(0.9)).toBeGreaterThan(roundTripMs / 2)
    expect(reads.latencyQuantileMs(0.9)).toBeLessThan(roundTripMs * 1.1)
    expect(bench.dropped).toEqual([])
  },
)

test.each(POSITIONS)('a frozen %s: no read of a clean key takes 100 ms', async (position) => {
  const bench = await Bench.begin({ shape: { clients: 1 } })
  const reads = repeat(bench, read('spread'), { pauseMs: 5 })
  await bench.runForSeconds(1)
  bench.inject({ type: 'pause', target: bench.at(position), forMs: FOR_EVER })
  await bench.runForSeconds(4)
  const slowestReadMs = reads.latencyQuantileMs(1)
  expect(slowestReadMs, 'a read has met the frozen member').toBeGreaterThan(20)
  expect(slowestReadMs).toBeLessThan(100)
})

test.each(['pause', 'crash'] as const)(
  '%s of the head: a write that began over 100 ms before it was dropped ends at most 50 ms after that',
  async (type) => {
    const bench = await Bench.begin({ shape: { clients: 1 } })
    const { cluster } = bench
    const writes = repeat(bench, WRITE, { pauseMs: 5 })
    await bench.runForSeconds(1)
    const target = bench.at('head')
    bench.inject(
      type === 'crash' ? { type, targets: [target], downMs: [FOR_EVER] } : { type, target, forMs: FOR_EVER },
    )
    // Wait for at most 5 s until the head is dropped.
    for (let i = 0; i < 1_000 && bench.dropped.length === 0; i++) await bench.runForSeconds(0.005)
    const droppedAtMs = cluster.scheduler.nowUs / 1000
    // The writes run one at a time, so only the last of those early writes can still be waiting.
    const lastEarlyWrite = writes.spans.findLast(({ fromMs }) => fromMs < droppedAtMs - 100)
    await bench.runForSeconds(1)
    expect(bench.dropped).toEqual([target.name])
    const endedAtMs = lastEarlyWrite?.toMs ?? Infinity
    expect(endedAtMs, 'the write has waited for the failover').toBeGreaterThan(droppedAtMs - 50)
    expect(endedAtMs).toBeLessThan(droppedAtMs + 50)
  },
)

test('jitter that all links share makes no member leave in 30 minutes', { timeout: 600_000 }, async () => {
  const cluster = new SimCluster({
    rng: new Rng(1),
    environment: { ...FAULT_FREE_ENVIRONMENT, latencyUs: [15_000, 57_000], slowMessageShare: 0.1 },
    shape: {
      coordinators: 3,
      servers: 4,
      clients: 2,
      thinkMs: [200, 600],
      sessionTimeoutMs: 4000,
    },
  })
  expect(await cluster.begin()).toBe(true)
  await cluster.runForSeconds(30 * 60)
  expect(cluster.failure).toBeNull()
  expect(cluster.config('c0')?.epoch, 'the chain still has its first configuration').toBe(1)
})
