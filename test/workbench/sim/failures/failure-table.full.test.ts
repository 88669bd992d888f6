/**
 * The table of failures (docs/internals/health.md) in virtual time. Each fault lasts for ever, and the
 * chain must recover by itself, and in time. Only the faulty member may leave.
 */
import { describe, expect, test } from 'vitest'
import type { Fault, FaultTargetSelector } from '../../../../workbench/sim/faults/plan.ts'
import { Bench, FOR_EVER, POSITIONS } from './bench.ts'

const forMs = FOR_EVER
/** A write of the healthy chain takes a few milliseconds. */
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
const STALLS: readonly (readonly [string, number, (target: FaultTargetSelector) => Fault])[] = [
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
const SLOWDOWNS: readonly (readonly [string, (target: FaultTargetSelector) => Fault])[] = [
  ['needs 200 ms more for each sync', (target) => ({ type: 'slow-sync', target, extraMs: 200, forMs })],
  ['needs 100 ms more on its links', (target) => ({ type: 'distance', target, extraMs: 100, forMs })],
]

/** Checks that the spare has replaced this server, that no other has left, and that the history is valid. */
async function expectReplaced(bench: Bench, name: string): Promise<void> {
  const { cluster } = bench
  expect(await cluster.until(() => cluster.isWhole, 5)).toBe(true)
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
    // Times are milliseconds since the fault, so negative ones lie before it. Latencies are sorted, slowest
    // last.
    expect(bench.writeRate(4_000)).toBeGreaterThan(0.6 * bench.writeRate(-2_000, 0))
    expect(bench.latenciesMs('write', 4_000).at(-1)).toBeLessThan(5 * QUICK_MS)
    await expectReplaced(bench, victim.name)
  })

  test.each(SLOWDOWNS)('%s: writes are quick again within 10 s', async (_, fault) => {
    const bench = await Bench.begin()
    const victim = bench.at(position)
    bench.inject(fault(victim))
    await bench.runForSeconds(11)
    const latencies = bench.latenciesMs('write', 10_000)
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

describe('nobody is demoted', () => {
  async function expectNoDemotion(bench: Bench): Promise<void> {
    await bench.runForSeconds(15)
    expect(bench.dropped).toEqual([])
    expect(bench.writeRate(10_000)).toBeGreaterThan(0)
    await bench.check()
  }

  test('if all disks are slow', async () => {
    const bench = await Bench.begin()
    for (const { name } of bench.cluster.servers)
      bench.inject({ type: 'slow-sync', target: { role: 'process', name }, extraMs: 200, forMs })
    await expectNoDemotion(bench)
  })

  test('if the head is overloaded', async () => {
    const bench = await Bench.begin({ shape: { clients: 8 } })
    bench.inject({ type: 'slow-process', target: bench.at('head'), costUs: 10_000, forMs })
    await expectNoDemotion(bench)
    expect(bench.latenciesMs('write', 10_000).at(-1)).toBeGreaterThan(2 * QUICK_MS)
  })

  test('if a site is far', async () => {
    const sites = {
      homes: ['a', 'a', 'b', 'a'],
      distanceUs: 200_000,
      placement: [
        { site: 'a', members: 2 },
        { site: 'b', members: 1 },
      ],
    }
    const bench = await Bench.begin({ shape: { sites } })
    await expectNoDemotion(bench)
    expect(bench.latenciesMs('write', 5_000).at(-1)).toBeGreaterThan(400)
  })

  test('if a client that caches is slow', async () => {
    const bench = await Bench.begin({ shape: { cachingClients: 1, trustedCaches: true } })
    bench.inject({ type: 'throttle', target: { role: 'client', index: 0 }, runMs: 10, everyMs: 800, forMs })
    await expectNoDemotion(bench)
    expect(bench.latenciesMs('write', 0).at(-1)).toBeGreaterThan(10 * QUICK_MS)
  })
})
