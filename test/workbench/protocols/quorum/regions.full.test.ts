/** Tests that Raft's leases have no gaps at the distances of real cloud regions. */
import { describe, expect, test } from 'vitest'
import type { LeaseHolders } from '../../../../workbench/protocols/quorum/limits.ts'
import { groupWithKey } from './lease-stories.ts'
import { get, put, type QuorumWorld } from './quorum-world.ts'

/** Round trips in ms: from the leader to each follower, and between the followers. */
const ROUND_TRIPS = [
  [1, 1, 1],
  [60, 70, 130],
  [60, 400, 380],
  [215, 329, 115],
  [383, 413, 128],
] as const

async function groupInRegions(leases: LeaseHolders, roundTripsMs: readonly [number, number, number]) {
  const group = await groupWithKey(leases)
  const { world, leader, first, second } = group
  const links = [
    [leader, first, roundTripsMs[0]],
    [leader, second, roundTripsMs[1]],
    [first, second, roundTripsMs[2]],
  ] as const
  for (const [a, b, ms] of links) {
    world.network.delay(a.name, b.name, 500 * ms)
    world.network.delay(b.name, a.name, 500 * ms)
  }
  return group
}

/** Repeats a piece of work for some virtual seconds. */
async function repeat(world: QuorumWorld, seconds: number, work: () => Promise<unknown>): Promise<void> {
  const untilUs = world.scheduler.nowUs + seconds * 1e6
  while (world.scheduler.nowUs < untilUs) await work()
}

describe.each(ROUND_TRIPS)('with round trips of %i, %i and %i ms', (...roundTripsMs) => {
  test.each(['leader', 'quorum'] as const)(
    'the leader stays, and all reads of an unwritten key are local (leases: %s)',
    async (leases) => {
      const { world, leader, first, second } = await groupInRegions(leases, roundTripsMs)
      const term = leader.host.raft?.term
      const readers = leases === 'leader' ? [leader] : [leader, first, second]
      const work = async (check: (value: unknown) => void) => {
        await put(world, leader, 'other', 'x')
        for (const node of readers) check(await get(world, node, 'k'))
      }
      await repeat(world, 3, () => work(() => {}))
      const waited = () => readers.map(({ host }) => host.status.counters.versionQueryReads)
      const before = waited()
      await repeat(world, 20, () => work((value) => expect(value).toBe('one')))
      expect(waited()).toEqual(before)
      await world.pass(10_000) // an idle leader stays, too
      expect(leader.host.raft).toMatchObject({ term, role: { type: 'leader' } })
    },
  )

  test('a dead holder stops writes for about the length of its lease', async () => {
    const { world, leader, second } = await groupInRegions('quorum', roundTripsMs)
    await repeat(world, 4, () => get(world, second, 'k'))
    const leaseMs = 250 + 1.25 * roundTripsMs[1]
    world.server(second.name).crash()
    const diedAtUs = world.scheduler.nowUs
    await put(world, leader, 'k', 'two')
    for (let ms = 0; ms < 5_000 && leader.host.status.dirty !== 0; ms++) await world.pass(1)
    const stallMs = (world.scheduler.nowUs - diedAtUs) / 1000
    expect(stallMs).toBeGreaterThan(leaseMs - 105)
    // Its last request may be on its way, the leader allows for drift, and it notices the end at a tick.
    expect(stallMs).toBeLessThan(roundTripsMs[1] / 2 + leaseMs / 0.9 + 120)
  })
})
