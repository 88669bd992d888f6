import { expect, test } from 'vitest'
import { asServerId } from '../../../../protocol/ids.ts'
import { ControlWorld } from './control-world.ts'

const SEED_COUNT = 30

test('a server learns the address of a new server, although its connection breaks during the lookup', async () => {
  for (let seed = 1; seed <= SEED_COUNT; seed++) {
    const world = new ControlWorld(seed)
    world.startManager('manager-1')
    const server = world.startServer('n1')
    await world.runForSeconds(5)
    world.startServer('n2')
    const isRegistered = () => world.text('/catenary/servers/n2') !== null
    for (let step = 0; step < 50_000 && !isRegistered(); step++) await world.runForSeconds(0.0001)
    expect(isRegistered(), `seed ${seed}`).toBe(true)
    // Break the connection 0.1 to 3 ms after n2 has registered, so that some seeds hit the lookup.
    await world.runForSeconds(seed / 10_000)
    world.network.break('n1', 'coordinator-1')
    await world.runForSeconds(5)
    expect([...server.known].sort(), `seed ${seed}`).toEqual(['n1', 'n2'])
    expect(world.bugs).toEqual([])
  }
})

test('a server that was never announced is looked up when it sends a message', async () => {
  const world = new ControlWorld(1)
  world.startManager('manager-1')
  const server = world.startServer('n1')
  world.startServer('n2')
  await world.runForSeconds(5)
  // n1 forgets n2, as if it had missed the announcement, and then receives a message from it.
  server.known.delete(asServerId('n2'))
  server.membership?.onUnknownServer(asServerId('n2'))
  await world.runForSeconds(1)
  expect([...server.known].sort()).toEqual(['n1', 'n2'])
})
