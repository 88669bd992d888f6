import { describe, expect, test } from 'vitest'
import { ControlWorld } from './control-world.ts'

describe('a manager whose session survives a partition', () => {
  test('catches up before it plans, so that no chain gets incarnations that have ended', async () => {
    const world = new ControlWorld()
    const { manager } = world.startManager('manager-1')
    await world.runForSeconds(1)
    const servers = ['n1', 'n2'].map((name) => world.startServer(name))
    // The manager waits ten seconds for a third server before it creates a shorter chain. Counted from now:
    // 1. At 7.5 s, both servers crash. Their sessions expire about two seconds later.
    // 2. From 8.7 s to 10.1 s, the manager is cut off. It misses that expiry, and its ten seconds end.
    // 3. The manager reconnects. With its old view, it would create a chain of the two dead servers.
    await world.runForSeconds(7.5)
    for (const { process } of servers) process.crash()
    await world.runForSeconds(1.2)
    world.network.cut('manager-1', 'coordinator-1')
    world.network.cut('coordinator-1', 'manager-1')
    await world.runForSeconds(1.4)
    expect(world.text('/catenary/servers/n1'), 'n1 is no longer registered').toBe(null)
    expect(manager.status()).toMatchObject({ session: 'disconnected', changes: 0 })
    world.heal()
    await world.runForSeconds(2)
    expect(manager.status()).toMatchObject({ session: 'connected', leads: true })
    expect(world.chain()).toBe('none')

    for (const server of servers) server.start()
    await world.runForSeconds(15)
    expect(world.chain().split(' ').sort()).toEqual(['n1', 'n2'])
    expect(world.bugs).toEqual([])
  })
})
