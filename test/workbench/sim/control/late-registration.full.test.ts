import { describe, expect, test } from 'vitest'
import { asChainId, asEpoch } from '../../../../protocol/ids.ts'
import { serverRegistrationFromJson } from '../../../../runtime/cluster-znodes.ts'
import { ControlWorld } from './control-world.ts'

const SEED_COUNT = 40

/** Returns the incarnation in the registration of n1, or null if it is not registered. */
const incarnationIn = (world: ControlWorld): number | null => {
  const text = world.text('/catenary/servers/n1')
  return text === null ? null : (serverRegistrationFromJson(text)?.incarnation ?? null)
}

describe('a write of a registration that arrives late', () => {
  // 1. The server writes its registration through a follower, whose slow link to the leader delays the write.
  // 2. The server is killed, restarts, and registers its next incarnation through another coordinator.
  // 3. The delayed write arrives.
  // The server chooses its coordinators at random, so only some seeds produce this race.
  test('does not bring back an incarnation that has ended', async () => {
    for (let seed = 1; seed <= SEED_COUNT; seed++) {
      const world = new ControlWorld(seed, { size: 3 })
      world.startManager('manager-1')
      const server = world.startServer('n1')
      await world.runForSeconds(5)
      const leader = await world.elected()
      const follower = world.members.find((name) => name !== leader) ?? ''

      // Messages from the follower to the leader now take 6,000 times as long.
      world.network.slow(follower, leader, 6_000)
      // An idle server does not write its registration, so change the log position that it reports.
      server.holds = { [asChainId('c0')]: { epoch: asEpoch(1), last: 2, commit: 2 } }

      // Each seed crashes the server at one of ten different times after that.
      await world.runForSeconds(0.2 + (seed % 10) / 10)
      const beforeCrash = incarnationIn(world) ?? expect.fail(`seed ${seed}: n1 is not registered`)
      expect(beforeCrash, `seed ${seed}`).toBeGreaterThan(0)
      server.process.crash()
      await world.runForSeconds(0.02)
      server.start()

      // Sample the registration for four seconds. Its incarnation must never go back.
      let newest = beforeCrash
      for (let i = 0; i < 400; i++) {
        await world.runForSeconds(0.01)
        const incarnation = incarnationIn(world)
        if (incarnation === null) continue
        expect(incarnation, `seed ${seed}`).toBeGreaterThanOrEqual(newest)
        newest = Math.max(newest, incarnation)
      }

      world.heal()
      await world.runForSeconds(5)
      expect(incarnationIn(world), `seed ${seed}`).toBeGreaterThan(beforeCrash)
      expect(world.bugs).toEqual([])
    }
  })
})
