/**
 * Tests the replacement of a failed leader in a simulated Raft group of three. `groupWithKey` returns a group
 * that has just written the key `k`. `world.pass` lets milliseconds pass, and `world.cutOnly` isolates one
 * member. `silenceMs` is the time after which a silent server counts as failed.
 */
import { describe, expect, test } from 'vitest'
import { QUORUM_TIMING } from '../../../../workbench/protocols/quorum/limits.ts'
import { groupWithKey, leaderAmong, QUORUM_STORIES } from './lease-stories.ts'
import { get, type Node, othersOf, put, type QuorumWorld } from './quorum-world.ts'

const { electionSpread, heartbeatMsMax, idleElectionHeartbeatsMin, leaseMs } = QUORUM_TIMING
/** A dead leader's address refuses connections, so its followers wait for no timeout, only for a few ticks. */
const ELECTION_AFTER_CRASH_MS_MAX = 100
/** The time of one or two ticks, which a timeout may be early or late. */
const TICK_SLACK_MS = 50

/** Returns the simulated time until another member leads. */
async function electionMs(world: QuorumWorld, oldLeader: Node): Promise<number> {
  let ms = 0
  while (leaderAmong(othersOf(world, oldLeader)) === undefined) {
    if (ms >= 10_000) throw new Error('no other member leads after 10 s')
    await world.pass(10)
    ms += 10
  }
  return ms
}

describe('PromiseKept: no member votes while a leader’s lease may rest on its promise', () => {
  test.each(Object.entries(QUORUM_STORIES))('%s', (_, story) => story())
})

describe('the time in which a Raft group replaces a failed leader', () => {
  test.each([200, 500, 2_000])('a leader is replaced after a silence of %i ms', async (silenceMs) => {
    const { world, leader } = await groupWithKey()
    for (const { savedState } of world.servers) {
      const options = savedState.options ?? expect.fail('a server does not know the options of its cluster')
      savedState.learnOptions({ ...options, silenceMs })
    }
    await world.pass(300) // the members adopt the new timeout at their next tick
    // The lease that this read begins is too short to delay the election.
    await get(world, leader, 'k')
    expect(leader.host.status.leaseMs).toBeLessThan(silenceMs / 2)
    await put(world, leader, 'k', 'two')
    world.cutOnly(leader)
    const ms = await electionMs(world, leader)
    // The silence began with the last heartbeat before the cut. A follower draws its timeout at random.
    expect(ms).toBeGreaterThan(silenceMs - heartbeatMsMax - TICK_SLACK_MS)
    expect(ms).toBeLessThan(electionSpread * silenceMs + TICK_SLACK_MS)
  })

  test.each([
    // A read gives the leader a lease, and the followers do not vote until it has expired.
    { hasLease: false, msMax: ELECTION_AFTER_CRASH_MS_MAX },
    { hasLease: true, msMax: leaseMs + ELECTION_AFTER_CRASH_MS_MAX },
  ])('a killed leader is replaced within $msMax ms (lease: $hasLease)', async ({ hasLease, msMax }) => {
    const { world, leader } = await groupWithKey()
    if (hasLease) await get(world, leader, 'k')
    world.server(leader.name).crash()
    expect(await electionMs(world, leader)).toBeLessThan(msMax)
  })

  test.each([0, 20, 40, 60, 80])(
    'followers do not split the vote if the leader dies %i ms after a write',
    async (ms) => {
      const { world, leader } = await groupWithKey()
      const term = leader.host.raft?.term ?? 0
      await world.pass(ms)
      world.server(leader.name).crash()
      expect(await electionMs(world, leader)).toBeLessThan(ELECTION_AFTER_CRASH_MS_MAX)
      // A split vote would have used up one more term.
      expect(leaderAmong(othersOf(world, leader))?.host.raft?.term).toBe(term + 1)
    },
  )

  test('a group without requests becomes idle and keeps its leader, and still notices silence', async () => {
    const { world, leader } = await groupWithKey()
    const term = leader.host.raft?.term
    await world.pass(10_000)
    for (const { host } of world.nodes.values()) {
      expect(host.isIdle).toBe(true)
      expect(host.raft?.term).toEqual(term)
    }
    world.cutOnly(leader)
    // An idle leader sends fewer heartbeats, so its followers have a longer timeout.
    const idleTimeoutMsMax = electionSpread * idleElectionHeartbeatsMin * heartbeatMsMax
    expect(await electionMs(world, leader)).toBeLessThan(idleTimeoutMsMax + heartbeatMsMax + TICK_SLACK_MS)
  })
})
