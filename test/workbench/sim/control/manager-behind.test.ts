import { describe, expect, test } from 'vitest'
import { ControlWorld } from './control-world.ts'

describe('a manager whose session survives an outage', () => {
  test('catches up before it plans, so that no chain gets incarnations that have ended', async () => {
    const world = new ControlWorld()
    const { manager } = world.startManager('manager-1')
    await world.runForSeconds(1)
    const servers = ['n1', 'n2'].map((name) => world.startServer(name))
    // The manager waits ten seconds for a third server before it creates a shorter chain.
    await world.runForSeconds(7.5)
    for (const { process } of servers) process.crash()
    await world.runForSeconds(1.2)
    // While the manager is cut off, the servers' sessions expire and its ten seconds end.
    world.network.cut('manager-1', 'coordinator-1')
    world.network.cut('coordinator-1', 'manager-1')
    await world.runForSeconds(1.4)
    expect(world.text('/catenary/servers/n1')).toBe(null)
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
