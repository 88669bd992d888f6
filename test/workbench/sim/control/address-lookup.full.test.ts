import { expect, test } from 'vitest'
import { asServerId } from '../../../../protocol/ids.ts'
import { ControlWorld } from './control-world.ts'

const SEED_COUNT = 30

test('a server learns a new server’s address, although its connection breaks during the lookup', async () => {
  for (let seed = 1; seed <= SEED_COUNT; seed++) {
    const world = new ControlWorld(seed)
    world.startManager('manager-1')
    const n1 = world.startServer('n1')
    await world.runForSeconds(5)
    world.startServer('n2')
    const isRegistered = () => world.text('/catenary/servers/n2') !== null
    // Wait for at most 5 s, in steps of 0.1 ms.
    for (let step = 0; step < 50_000 && !isRegistered(); step++) await world.runForSeconds(0.0001)
    expect(isRegistered(), `seed ${seed}`).toBe(true)
    // Break the connection 0.1 to 3 ms after n2 has registered, so that some seeds hit the lookup.
    await world.runForSeconds(seed / 10_000)
    world.network.break('n1', 'coordinator-1')
    await world.runForSeconds(5)
    expect([...n1.known].sort(), `seed ${seed}`).toEqual(['n1', 'n2'])
    expect(world.bugs).toEqual([])
  }
})

test('a server looks up the address of an unknown server that has sent it a message', async () => {
  const world = new ControlWorld(1)
  world.startManager('manager-1')
  const n1 = world.startServer('n1')
  world.startServer('n2')
  await world.runForSeconds(5)
  // n1 forgets n2, as if it had missed the announcement.
  n1.known.delete(asServerId('n2'))
  // A real server calls this when a message from an unknown server arrives.
  n1.membership?.onUnknownServer(asServerId('n2'))
  await world.runForSeconds(1)
  expect([...n1.known].sort()).toEqual(['n1', 'n2'])
})
