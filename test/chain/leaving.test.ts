import { expect, test } from 'vitest'
import { asEpoch, asIncarnation, asServerId } from '../../protocol/ids.ts'
import { ChainWorld } from '../support/chain-world.ts'

/** These bounds are generous: a chain of this size falls silent much earlier. */
const SETTLE_ROUNDS = 30
const MESSAGES_PER_ROUND = 99

function deliverMessages(world: ChainWorld): void {
  for (const link of world.busyLinks()) link.to.iterate(world.take(link, MESSAGES_PER_ROUND))
}

/** Delivers all messages, and completes all disk writes. */
function settle(world: ChainWorld): void {
  for (let round = 0; round < SETTLE_ROUNDS; round++) {
    deliverMessages(world)
    for (const server of world.servers) {
      world.sync(server)
      while (server.synced.length > 0) world.tellSynced(server)
    }
  }
}

test('a member that is asked to leave before it serves keeps reporting that it has left', () => {
  const world = new ChainWorld({ seed: 1, servers: 4, members: 3 })
  const announceConfig = () => {
    for (const server of world.servers) world.tellConfig(server)
    settle(world)
  }
  const publish = (change: Partial<typeof world.config>) =>
    world.publish({ ...world.config, ...change, epoch: asEpoch(world.config.epoch + 1) })
  const newcomer = { server: asServerId('n4'), incarnation: asIncarnation(1) }
  announceConfig()

  publish({ joining: newcomer })
  announceConfig()

  publish({
    joining: null,
    members: [...world.config.members, { ...newcomer, serving: false, leaving: true }],
  })
  announceConfig()

  const replica = world.servers.find(({ id }) => id === newcomer.server)?.replica
  expect(replica?.upstream?.linked).toBe(true)
  expect(replica?.reportState).toBe('left')
  expect(replica?.serving).toBe(false)
})
