import { describe, expect, test } from 'vitest'
import { groupWithKey, leaderAmong, QUORUM_STORIES } from './lease-stories.ts'
import { get, type Node, othersOf, put, type QuorumWorld } from './quorum-world.ts'

/** Returns the time until another member leads. */
async function electionMs(world: QuorumWorld, old: Node): Promise<number> {
  let ms = 0
  for (; ms < 10_000 && leaderAmong(othersOf(world, old)) === undefined; ms += 10) await world.pass(10)
  return ms
}

describe('PromiseKept', () => {
  test.each(Object.entries(QUORUM_STORIES))('%s', (_, story) => story())
})

describe('a Raft group detects a failure as quickly as a chain', () => {
  test.each([200, 500, 2_000])('a leader is replaced after a silence of %i ms', async (silenceMs) => {
    const { world, leader } = await groupWithKey()
    for (const { savedState } of world.servers)
      if (savedState.options !== null) savedState.learnOptions({ ...savedState.options, silenceMs })
    await world.pass(300)
    await get(world, leader, 'k')
    expect(leader.host.status.leaseMs).toBeLessThan(silenceMs / 2)
    await put(world, leader, 'k', 'two')
    world.cutOnly(leader)
    const ms = await electionMs(world, leader)
    expect(ms).toBeGreaterThan(silenceMs - 150)
    expect(ms).toBeLessThan(1.5 * silenceMs + 50)
  })

  test.each([
    // A read gives the leader a lease, and the followers do not vote until it has expired.
    { readers: false, msMax: 100 },
    { readers: true, msMax: 350 },
  ])('a killed leader is replaced within $msMax ms (readers: $readers)', async ({ readers, msMax }) => {
    const { world, leader } = await groupWithKey()
    if (readers) await get(world, leader, 'k')
    world.server(leader.name).crash()
    expect(await electionMs(world, leader)).toBeLessThan(msMax)
  })

  test.each([0, 20, 40, 60, 80])(
    'followers do not split the vote, whenever the leader dies: after %i ms',
    async (ms) => {
      const { world, leader } = await groupWithKey()
      const term = leader.host.raft?.term ?? 0
      await world.pass(ms)
      world.server(leader.name).crash()
      expect(await electionMs(world, leader)).toBeLessThan(100)
      expect(leaderAmong(othersOf(world, leader))?.host.raft?.term).toBe(term + 1)
    },
  )

  test('an idle group rests and keeps its leader, and still notices silence', async () => {
    const { world, leader } = await groupWithKey()
    const term = leader.host.raft?.term
    await world.pass(10_000)
    for (const { host } of world.nodes.values()) {
      expect(host.isIdle).toBe(true)
      expect(host.raft?.term).toEqual(term)
    }
    world.cutOnly(leader)
    expect(await electionMs(world, leader)).toBeLessThan(2_400)
  })
})
