import { expect, test } from 'vitest'
import { asIncarnation, asServerId } from '../../protocol/ids.ts'
import { ChainWorld } from '../support/chain-world.ts'
import { announceConfig, publishChange } from './settle-world.ts'

test('a member that is asked to leave before it serves keeps reporting that it has left', () => {
  const world = new ChainWorld({ seed: 1, servers: 4, members: 3 })
  const newcomer = { server: asServerId('n4'), incarnation: asIncarnation(1) }
  announceConfig(world)

  // The newcomer copies the chain's data.
  publishChange(world, { joining: newcomer })
  announceConfig(world)

  // It becomes a member, but the same configuration asks it to leave.
  publishChange(world, {
    joining: null,
    members: [...world.config.members, { ...newcomer, serving: false, leaving: true }],
  })
  announceConfig(world)

  // The newcomer has linked to its predecessor again, and that has not replaced its report.
  const { replica } = world.server(newcomer.server)
  expect(replica?.upstream?.linked).toBe(true)
  expect(replica?.reportState).toBe('left')
  expect(replica?.serving).toBe(false)
})
