import { expect, test } from 'vitest'
import { ControlWorld, SESSION_TIMEOUT_MS } from './control-world.ts'

/**
 * The factor by which the client's links are slowed down. Connecting and opening a session (two round trips)
 * then take a second or two.
 */
const SLOWDOWN_FACTOR = 1_400

test('a session is opened although connecting to any coordinator takes more than a second', async () => {
  const world = new ControlWorld(1, { size: 3 })
  await world.runForSeconds(5)
  for (const name of world.members) {
    world.network.slow('client-1', name, SLOWDOWN_FACTOR)
    world.network.slow(name, 'client-1', SLOWDOWN_FACTOR)
  }
  const { client } = world.session('client-1', { timeoutMs: SESSION_TIMEOUT_MS })
  await world.runForSeconds(1)
  expect(client.state).toBe('connecting')
  await world.runForSeconds((10 * SESSION_TIMEOUT_MS) / 1000)
  expect(client.state).toBe('connected')
})
