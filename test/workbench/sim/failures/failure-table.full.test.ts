/**
 * Crosses each kind of lasting fault with each position in a chain (docs/internals/health.md). The chain
 * must recover by itself and in time: a spare replaces the faulty member, and no other member leaves.
 * All times count from the fault, so a negative time lies before it.
 */
import { describe, expect, test } from 'vitest'
import type { Fault, FaultTargetSelector } from '../../../../workbench/sim/faults/plan.ts'
import { Bench, FOR_EVER, POSITIONS } from './bench.ts'

type FaultOfTarget = (target: FaultTargetSelector) => Fault

const forMs = FOR_EVER
/** A write counts as quick below this latency. In a healthy chain, it takes a few milliseconds. */
const QUICK_MS = 50

const crash = (...targets: FaultTargetSelector[]): Fault => ({
  type: 'crash',
  targets,
  downMs: targets.map(() => forMs),
})
const cut = (target: FaultTargetSelector, mute: 'out' | 'in' | 'both'): Fault => ({
  type: 'server-cut',
  target,
  mute,
  forMs,
})

/** Faults that stop all writes, and the time within which writes must go on. */
const STALLS: readonly (readonly [title: string, withinMs: number, fault: FaultOfTarget])[] = [
  ['is killed', 380, (target) => crash(target)],
  ['freezes', 900, (target) => ({ type: 'pause', target, forMs })],
  ['vanishes', 900, (target) => ({ type: 'vanish', target, forMs })],
  ['is suspended', 900, (target) => ({ type: 'suspend', target, forMs })],
  ["is killed with the coordinators' leader", 1_000, (target) => crash(target, { role: 'leader' })],
  ['has a hung disk', 5_000, (target) => ({ type: 'hung-disk', target, forMs })],
  ['loses its links to the other servers', 3_000, (target) => cut(target, 'both')],
  ['cannot send to the other servers', 3_000, (target) => cut(target, 'out')],
  ['cannot hear the other servers', 3_000, (target) => cut(target, 'in')],
]

/** Faults that make every write slow. */
const SLOWDOWNS: readonly (readonly [title: string, fault: FaultOfTarget])[] = [
  ['needs 200 ms more for each sync', (target) => ({ type: 'slow-sync', target, extraMs: 200, forMs })],
  ['needs 100 ms more on its links', (target) => ({ type: 'distance', target, extraMs: 100, forMs })],
]

/** The latency of the slowest write that was called at `fromMs` or later. */
const slowestWriteMs = (bench: Bench, { fromMs }: { fromMs: number }) =>
  bench.latenciesMs('write', fromMs).at(-1)

/** Checks that the spare has replaced this server, that no other has left, and that the history is valid. */
async function expectReplaced(bench: Bench, name: string): Promise<void> {
  const { cluster } = bench
  expect(await cluster.until(() => cluster.isWhole, /* seconds */ 5)).toBe(true)
  expect(bench.dropped).toEqual([name])
  expect(cluster.members().map((member) => member.name)).not.toContain(name)
  await bench.check()
}

describe.each(POSITIONS)('the %s', (position) => {
  test.each(STALLS)('%s: writes go on within %d ms', async (_, withinMs, fault) => {
    const bench = await Bench.begin()
    const victim = bench.at(position)
    bench.inject(fault(victim))
    await bench.runForSeconds(withinMs / 1000 + 1)
    expect(bench.longestStallMs).toBeLessThan(withinMs)
    await expectReplaced(bench, victim.name)
  })

  test('runs for 10 ms of every 200: 60 % of the write rate is back from the fifth second on', async () => {
    const bench = await Bench.begin()
    const victim = bench.at(position)
    bench.inject({ type: 'throttle', target: victim, runMs: 10, everyMs: 200, forMs })
    await bench.runForSeconds(7)
    const rateBeforeFault = bench.writeRate(-2_000, 0)
    const fromMs = 4_000
    expect(bench.writeRate(fromMs)).toBeGreaterThan(0.6 * rateBeforeFault)
    expect(slowestWriteMs(bench, { fromMs })).toBeLessThan(5 * QUICK_MS)
    await expectReplaced(bench, victim.name)
  })

  test.each(SLOWDOWNS)('%s: after 10 s, nine of ten writes are quick again', async (_, fault) => {
    const bench = await Bench.begin()
    const victim = bench.at(position)
    bench.inject(fault(victim))
    await bench.runForSeconds(11)
    const latencies = bench.latenciesMs('write', /* fromMs */ 10_000) // shortest first
    expect(latencies[Math.floor(0.9 * latencies.length)]).toBeLessThan(QUICK_MS)
    await expectReplaced(bench, victim.name)
  })
})

describe('one link is cut', () => {
  test.each([
    ['head', 'middle'],
    ['middle', 'tail'],
  ] as const)('between the %s and the %s: the successor leaves', async (from, to) => {
    const bench = await Bench.begin()
    const peer = bench.at(to)
    bench.inject({ type: 'server-cut', target: bench.at(from), peer, mute: 'both', forMs })
    await bench.runForSeconds(4)
    expect(bench.longestStallMs).toBeLessThan(3_000)
    await expectReplaced(bench, peer.name)
  })

  test('in a chain of two: writes go on within 5 s, and a spare joins', async () => {
    const bench = await Bench.begin({ shape: { servers: 3, replicationFactor: 2 } })
    const peer = bench.at('tail')
    bench.inject({ type: 'server-cut', target: bench.at('head'), peer, mute: 'both', forMs })
    await bench.runForSeconds(6)
    expect(bench.longestStallMs).toBeLessThan(5_000)
    await expectReplaced(bench, peer.name)
  })
})

describe('no member leaves', () => {
  async function expectNobodyLeaves(bench: Bench): Promise<void> {
    await bench.runForSeconds(15)
    expect(bench.dropped).toEqual([])
    expect(bench.writeRate(/* fromMs */ 10_000)).toBeGreaterThan(0)
    await bench.check()
  }

  test('if all disks are slow', async () => {
    const bench = await Bench.begin()
    for (const { name } of bench.cluster.servers)
      bench.inject({ type: 'slow-sync', target: { role: 'process', name }, extraMs: 200, forMs })
    await expectNobodyLeaves(bench)
  })

  test('if the head is overloaded', async () => {
    const bench = await Bench.begin({ shape: { clients: 8 } })
    bench.inject({ type: 'slow-process', target: bench.at('head'), costUs: 10_000, forMs })
    await expectNobodyLeaves(bench)
    expect(slowestWriteMs(bench, { fromMs: 10_000 })).toBeGreaterThan(2 * QUICK_MS)
  })

  test('if a site is far', async () => {
    const oneWayMs = 200
    const sites = {
      homes: ['a', 'a', 'b', 'a'], // the sites of the servers n1 to n4
      distanceUs: 1000 * oneWayMs,
      placement: [
        { site: 'a', members: 2 },
        { site: 'b', members: 1 },
      ],
    }
    const bench = await Bench.begin({ shape: { sites } })
    await expectNobodyLeaves(bench)
    expect(slowestWriteMs(bench, { fromMs: 5_000 })).toBeGreaterThan(2 * oneWayMs)
  })

  test('if a client that caches is slow', async () => {
    // `cachingClients` is a share, so all clients cache. A write waits for those that have cached its key.
    const bench = await Bench.begin({ shape: { cachingClients: 1, trustedCaches: true } })
    bench.inject({ type: 'throttle', target: { role: 'client', index: 0 }, runMs: 10, everyMs: 800, forMs })
    await expectNobodyLeaves(bench)
    expect(slowestWriteMs(bench, { fromMs: 0 })).toBeGreaterThan(10 * QUICK_MS)
  })
})
