import { expect, test } from 'vitest'
import type { CoordinatorClient } from '../../../../client/coordinator/api.ts'
import { becomeLeader } from '../../../../client/recipes/election.ts'
import { ACL_PERMISSION_BITS } from '../../../../protocol/zookeeper/ops.ts'
import { CLUSTER_ZNODE_PATHS } from '../../../../runtime/cluster-znodes.ts'
import { ControlWorld, type ManagerProcess, SESSION_TIMEOUT_MS } from './control-world.ts'

/**
 * Starts a process with a session. The returned function runs an action in that session, and lets a second
 * pass.
 */
function startSession(world: ControlWorld, name: string) {
  const session = world.session(name, { timeoutMs: SESSION_TIMEOUT_MS })
  return async <Result>(act: (client: CoordinatorClient) => Promise<Result>): Promise<Result> => {
    const result = await session.ask(act)
    await world.runForSeconds(1)
    return result
  }
}

const roleOf = ({ manager }: ManagerProcess) => (manager.status().leads ? 'leads' : 'waits')

test('a cut-off leader resigns, but with `keepWhileCutOff` only on SESSION_EXPIRED', async () => {
  const world = new ControlWorld()
  const inSession = startSession(world, 'candidate')
  await world.runForSeconds(1)
  // One session wins two elections. The signal of a leadership is aborted when its leader resigns.
  const usual = await inSession((client) => becomeLeader(client, '/usual'))
  const kept = await inSession((client) => becomeLeader(client, '/kept', { keepWhileCutOff: true }))
  world.cut('candidate', 'coordinator-1')
  await world.runForSeconds(5)
  expect(usual.signal.aborted).toBe(true)
  expect(kept.signal.aborted).toBe(false)
  world.heal()
  await world.runForSeconds(5)
  expect(kept.signal.reason).toMatchObject({ code: 'SESSION_EXPIRED' })
})

test('a leader that has resigned in an outage blocks nobody, although its session survives', async () => {
  const world = new ControlWorld()
  const inSession = startSession(world, 'candidate')
  await world.runForSeconds(1)
  const leadership = await inSession((client) => becomeLeader(client, '/leader'))
  world.processOf('coordinator-1').crash()
  await world.runForSeconds(5)
  world.at('coordinator-1').start()
  await world.runForSeconds(5)
  expect(leadership.signal.reason).toMatchObject({ code: 'CONNECTION_LOSS' })
  expect(await inSession((client) => client.getChildren('/leader'))).toEqual([])
})

test('a manager keeps leading through an outage of the coordinator that its session survives', async () => {
  const world = new ControlWorld()
  const first = world.startManager('manager-1')
  await world.runForSeconds(2)
  const second = world.startManager('manager-2')
  await world.runForSeconds(1)
  world.processOf('coordinator-1').crash()
  await world.runForSeconds(5)
  world.at('coordinator-1').start()
  await world.runForSeconds(5)
  expect(roleOf(first)).toBe('leads')
  expect(roleOf(second)).toBe('waits')
})

test.each([
  ['deleted', (client: CoordinatorClient, path: string) => client.delete(path)],
  ['written', (client: CoordinatorClient, path: string) => client.setData(path, 'other')],
])('a manager whose znode is %s resigns, and leads again after the other manager', async (_, changeZnode) => {
  const world = new ControlWorld()
  const first = world.startManager('manager-1')
  const inSession = startSession(world, 'operator')
  await world.runForSeconds(2)
  const [znodeOfFirst] = await inSession((client) => client.getChildren(CLUSTER_ZNODE_PATHS.manager))
  const second = world.startManager('manager-2')
  await world.runForSeconds(1)
  const path = `${CLUSTER_ZNODE_PATHS.manager}/${znodeOfFirst}`
  await inSession<unknown>((client) => changeZnode(client, path))
  expect(roleOf(first)).toBe('waits')
  expect(roleOf(second)).toBe('leads')
  second.process.crash()
  await world.runForSeconds(5)
  expect(roleOf(first)).toBe('leads')
  expect(world.bugs).toEqual([])
})

test('a waiting manager takes over only once an ACL lets it read the candidates again', async () => {
  const world = new ControlWorld()
  const first = world.startManager('manager-1')
  const inSession = startSession(world, 'operator')
  await world.runForSeconds(2)
  const second = world.startManager('manager-2')
  const allow = (perms: number) =>
    inSession((client) =>
      client.setAcl(CLUSTER_ZNODE_PATHS.manager, [{ perms, id: { scheme: 'world', id: 'anyone' } }]),
    )
  await world.runForSeconds(1)
  await allow(ACL_PERMISSION_BITS.admin) // nobody may read, but the ACL can still be changed
  first.process.crash()
  await world.runForSeconds(5)
  expect(roleOf(second)).toBe('waits')
  await allow(ACL_PERMISSION_BITS.all)
  await world.runForSeconds(5)
  expect(roleOf(second)).toBe('leads')
})
