import { describe, expect, test } from 'vitest'
import type { CoordinatorState } from '../../../../client/coordinator/api.ts'
import { ControlWorld, SESSION_TIMEOUT_MS } from './control-world.ts'

/** Starts one coordinator, and waits until it serves. */
async function startCoordinator(): Promise<ControlWorld> {
  const world = new ControlWorld()
  await world.elected()
  return world
}

/** Whether the tree of the only coordinator has this znode. */
const hasZnode = (world: ControlWorld, path: string) => world.trees[0]?.nodes.has(path)
/** Lists the members of the chain, from head to tail. A member that does not serve has a `*` in its name. */
const membersOf = (world: ControlWorld) => world.chain().split(' ')

describe('a session', () => {
  test('opens, gets answers, and is notified of changes', async () => {
    const world = await startCoordinator()
    const session = world.session('client-1', { timeoutMs: SESSION_TIMEOUT_MS })
    const { client } = session
    await world.runForSeconds(1)
    expect(client.state).toBe('connected')
    const seen: (string | null)[] = []
    await session.ask(async (client) => {
      client.watchData('/a', (znode) => seen.push(znode && new TextDecoder().decode(znode.data)))
    })
    for (const write of [() => client.create('/a', 'one'), () => client.setData('/a', 'two')]) {
      await world.runForSeconds(0.1)
      await session.ask<unknown>(write)
    }
    await world.runForSeconds(0.1)
    expect(seen).toEqual([null, 'one', 'two']) // at first the znode does not exist
    expect(world.text('/a')).toBe('two')
  })

  test('outlives a broken link, a restart of its coordinator, and 30 seconds without a request', async () => {
    const world = await startCoordinator()
    const session = world.session('client-1', { timeoutMs: SESSION_TIMEOUT_MS })
    const { client } = session
    await session.ask((client) => client.create('/here', null, { ephemeral: true }))
    const { sessionId } = client.session

    world.network.break('client-1', 'coordinator-1')
    await world.runForSeconds(1)
    world.processOf('coordinator-1').crash()
    await world.runForSeconds(1)
    world.at('coordinator-1').start()
    await world.runForSeconds(30) // only pings keep the session alive
    expect(client).toMatchObject({ state: 'connected', session: { sessionId } })
    expect(await session.ask((client) => client.exists('/here'))).not.toBe(null)
  })

  test('expires during a long partition, and its client learns that afterwards', async () => {
    const world = await startCoordinator()
    const session = world.session('client-1', { timeoutMs: SESSION_TIMEOUT_MS })
    const { client } = session
    await session.ask((client) => client.create('/here', null, { ephemeral: true }))
    const states: CoordinatorState[] = []
    client.onState((state) => states.push(state))
    world.network.cut('client-1', 'coordinator-1')
    const asked = session.ask((client) => client.getData('/here'))
    await expect(asked).rejects.toMatchObject({ code: 'CONNECTION_LOSS' })
    await world.runForSeconds(10)
    expect(hasZnode(world, '/here')).toBe(false)
    expect(states).toEqual(['disconnected'])
    world.heal()
    await world.runForSeconds(5)
    expect(states).toEqual(['disconnected', 'expired'])
  })

  test('expires after its process has crashed', async () => {
    const world = await startCoordinator()
    const session = world.session('client-1', { timeoutMs: SESSION_TIMEOUT_MS })
    await session.ask((client) => client.create('/here', null, { ephemeral: true }))
    session.process.crash()
    expect(hasZnode(world, '/here')).toBe(true)
    await world.runForSeconds(10)
    expect(hasZnode(world, '/here')).toBe(false)
    expect(world.bugs).toEqual([])
  })
})

describe('a server', () => {
  test('an unexpected error ends its simulated process, and no other', async () => {
    const world = new ControlWorld()
    const manager = world.startManager('manager')
    await world.runForSeconds(5)
    const server = world.startServer('n1')
    // This is called when the server learns an address.
    server.onServer = () => {
      throw new Error('nobody expects this')
    }
    await world.runForSeconds(5)
    expect(world.bugs).toEqual([{ process: 'n1', error: new Error('nobody expects this') }])
    expect(server.process.alive).toBe(false)
    expect(manager.process.alive).toBe(true)
    expect(world.processOf('coordinator-1').alive).toBe(true)
  })
})

describe('the manager', () => {
  const names = ['n1', 'n2', 'n3']

  /** Runs a world that records its trace in `lines`. */
  async function runWithThreeServers(seed: number): Promise<ControlWorld> {
    const world = new ControlWorld(seed, { verbose: true })
    world.startManager('manager-1')
    world.startManager('manager-2')
    for (const name of names) world.startServer(name)
    await world.runForSeconds(20)
    return world
  }

  test('creates a chain, replaces a dead member, and is itself replaced', async () => {
    const world = new ControlWorld()
    const first = world.startManager('manager-1')
    await world.runForSeconds(5)
    const second = world.startManager('manager-2')
    const [n1] = names.map((name) => world.startServer(name))
    await world.runForSeconds(20)
    expect(membersOf(world).sort()).toEqual(names)
    expect(first.manager.status().leads).toBe(true)
    expect(second.manager.status().leads).toBe(false)

    first.process.crash()
    n1?.process.crash()
    world.startServer('n4')
    await world.runForSeconds(20)
    expect(membersOf(world).sort()).toEqual(['n2', 'n3', 'n4'])
    expect(second.manager.status().leads).toBe(true)
    expect(world.bugs).toEqual([])
  })

  test('gives up its leadership when it is told to stop', async () => {
    const world = new ControlWorld()
    const first = world.startManager('manager-1')
    await world.runForSeconds(5)
    const second = world.startManager('manager-2')
    await world.runForSeconds(5)
    // The second manager must take over before the session of the first could have expired.
    world.scheduler.after(0, () => first.process.run(() => first.manager.stop()))
    await world.runForSeconds(SESSION_TIMEOUT_MS / 2 / 1000)
    expect(second.manager.status().leads).toBe(true)
  })

  test('drops a dead member as soon as its session expires, also after a long idle time', async () => {
    const world = new ControlWorld()
    const { manager } = world.startManager('manager-1')
    const servers = ['n1', 'n2', 'n3', 'n4'].map((name) => world.startServer(name))
    await world.runForSeconds(30)
    expect(manager.status()).toMatchObject({ leads: true, waiting: [] })
    const [head = ''] = membersOf(world)
    const configChangesBefore = manager.status().changes
    servers.find(({ process }) => process.name === head)?.process.crash()
    // The manager must react as soon as the session expires. It must not wait for its next regular round,
    // which is seconds away.
    await world.runForSeconds(SESSION_TIMEOUT_MS / 1000 + 1)
    expect(manager.status().changes).toBeGreaterThan(configChangesBefore)
    expect(membersOf(world)).not.toContain(head)
    expect(world.bugs).toEqual([])
  })

  test('the same seed gives the same run, and another seed a different one', async () => {
    const [one, again, other] = [
      await runWithThreeServers(7),
      await runWithThreeServers(7),
      await runWithThreeServers(8),
    ]
    expect(one.lines.length).toBeGreaterThan(0)
    expect(again.lines).toEqual(one.lines)
    expect(again.trace.hash).toBe(one.trace.hash)
    expect(other.trace.hash).not.toBe(one.trace.hash)
  })
})
