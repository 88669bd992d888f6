/** Tests that Raft's leases have no gaps at the distances of real cloud regions. */
import { describe, expect, test } from 'vitest'
import {
  CLOCK_DRIFT_BOUND,
  type LeaseHolders,
  QUORUM_TIMING,
} from '../../../../workbench/protocols/quorum/limits.ts'
import { groupWithKey } from './lease-stories.ts'
import { get, put, type QuorumWorld } from './quorum-world.ts'

/** The round trips from the leader to each of its two followers, and between the followers. */
interface RoundTrips {
  readonly toFirstMs: number
  readonly toSecondMs: number
  readonly betweenMs: number
}

const ROUND_TRIPS: readonly RoundTrips[] = [
  { toFirstMs: 1, toSecondMs: 1, betweenMs: 1 },
  { toFirstMs: 60, toSecondMs: 70, betweenMs: 130 },
  { toFirstMs: 60, toSecondMs: 400, betweenMs: 380 },
  { toFirstMs: 215, toSecondMs: 329, betweenMs: 115 },
  { toFirstMs: 383, toSecondMs: 413, betweenMs: 128 },
]
/** The period of a server's timer, at which followers renew their leases and the leader expires them. */
const TIMER_MS = QUORUM_TIMING.heartbeatMsMax + QUORUM_TIMING.timerSlackMs
/** An allowance for disk syncs and the network's own latency. */
const MARGIN_MS = 15

/** Starts a leader and two followers at these distances. The key `k` has the value `one`. */
async function groupInRegions(leases: LeaseHolders, roundTrips: RoundTrips) {
  const group = await groupWithKey(leases)
  const { world, leader, first, second } = group
  const links = [
    [leader, first, roundTrips.toFirstMs],
    [leader, second, roundTrips.toSecondMs],
    [first, second, roundTrips.betweenMs],
  ] as const
  for (const [a, b, roundTripMs] of links) {
    const oneWayUs = (1000 * roundTripMs) / 2
    world.network.delay(a.name, b.name, oneWayUs)
    world.network.delay(b.name, a.name, oneWayUs)
  }
  return group
}

/** Repeats a piece of work for some virtual seconds. */
async function repeat(world: QuorumWorld, { seconds }: { seconds: number }, work: () => Promise<unknown>) {
  const untilUs = world.scheduler.nowUs + seconds * 1e6
  while (world.scheduler.nowUs < untilUs) await work()
}

describe.each(ROUND_TRIPS)('with round trips of $toFirstMs, $toSecondMs and $betweenMs ms', (roundTrips) => {
  test.each(['leader', 'quorum'] as const)(
    'the leader stays, and reads stay local while another key is written (leases: %s)',
    async (leases) => {
      const { world, leader, first, second } = await groupInRegions(leases, roundTrips)
      const term = leader.host.raft?.term
      const readers = leases === 'leader' ? [leader] : [leader, first, second]
      const writeOtherKeyAndRead = async () => {
        await put(world, leader, 'other', 'x')
        const values: unknown[] = []
        for (const node of readers) values.push(await get(world, node, 'k'))
        return values
      }
      // A read without a lease must ask another member, and is counted as a version query.
      const remoteReadCounts = () => readers.map(({ host }) => host.status.counters.versionQueryReads)

      await repeat(world, { seconds: 3 }, writeOtherKeyAndRead) // the readers get their leases
      const before = remoteReadCounts()
      await repeat(world, { seconds: 20 }, async () =>
        expect(await writeOtherKeyAndRead()).toEqual(readers.map(() => 'one')),
      )
      expect(remoteReadCounts()).toEqual(before)
      await world.pass(10_000) // an idle leader stays, too
      expect(leader.host.raft).toMatchObject({ term, role: { type: 'leader' } })
    },
  )

  test('a dead lease holder stops writes for about the length of its lease', async () => {
    const { world, leader, second } = await groupInRegions('quorum', roundTrips)
    await repeat(world, { seconds: 4 }, () => get(world, second, 'k')) // the second follower gets a lease
    const leaseMs = QUORUM_TIMING.leaseMs + QUORUM_TIMING.leaseRoundTrips * roundTrips.toSecondMs
    world.server(second.name).crash()
    const diedAtUs = world.scheduler.nowUs
    await put(world, leader, 'k', 'two')
    // `put` waits only briefly, so wait for the commit here. `dirty` counts the leader's uncommitted entries.
    for (let ms = 0; ms < 5_000 && leader.host.status.dirty !== 0; ms++) await world.pass(1)
    const stallMs = (world.scheduler.nowUs - diedAtUs) / 1000
    // The holder may have died just before its next renewal.
    expect(stallMs).toBeGreaterThan(leaseMs - TIMER_MS)
    // The holder's last request may be in flight. The leader allows for drift, and notices the end at a tick.
    const requestInFlightMs = roundTrips.toSecondMs / 2
    const leaseWithDriftMs = leaseMs / (1 - CLOCK_DRIFT_BOUND)
    expect(stallMs).toBeLessThan(requestInFlightMs + leaseWithDriftMs + TIMER_MS + MARGIN_MS)
  })
})
