import { expect, test } from 'vitest'
import { changeCluster } from '../../../coordinator/manager-process/cluster-znode.ts'
import { asChainId, asEpoch } from '../../../protocol/ids.ts'
import {
  chainPath,
  PATHS,
  registrationFromJson,
  reportPath,
  serverPath,
} from '../../../runtime/cluster-znodes.ts'
import { CLUSTER } from '../../support/cluster-options.ts'
import { ControlWorld } from './control-world.ts'

const OLD_MS = CLUSTER.sessionTimeoutMs
const C0 = asChainId('c0')

/** Starts a chain of three servers that use the cluster's session timeout. */
async function running(seed = 1, size = 1) {
  const world = new ControlWorld(seed, { size })
  world.startManager('manager-1')
  await world.seconds(3)
  const n1 = world.startServer('n1', null)
  const servers = [n1, world.startServer('n2', null), world.startServer('n3', null)]
  await world.must('the chain begins', () => world.chain() === 'n1 n2 n3')
  await world.seconds(1)
  const operator = world.session('operator')
  const set = (sessionTimeoutMs: number) =>
    operator.ask((client) => changeCluster(client, () => ({ sessionTimeoutMs })))
  const registered = (id: string) => registrationFromJson(world.text(serverPath(id)) ?? '')
  const sessions = () => world.trees[0]?.sessions.size
  return { world, n1, servers, operator, set, registered, sessions }
}

test.each([
  ['a shorter', 1_000, 1_000],
  ['a longer', 9_000, 9_000],
  ['more than the longest', 3_600_000, 40_000],
])('members and spares take up %s session timeout, once and in the same epoch', async (_, ms, grantedMs) => {
  const { world, n1, servers, set, registered, sessions } = await running()
  servers.push(world.startServer('n4', null), world.startServer('n5', OLD_MS))
  const report = { server: n1.id, incarnation: n1.incarnation, epoch: asEpoch(1), suspects: null }
  n1.membership?.report(C0, { ...report, state: 'serving' })
  await world.seconds(1)
  await set(OLD_MS)
  const rest = () => [world.text(chainPath(C0)), world.text(reportPath(C0, n1.id)), sessions()]
  const owner = () => world.trees[0]?.nodes.get(serverPath('n1'))?.ephemeralOwner
  const before = rest()

  await set(ms)
  await world.seconds(0.5)
  const timeouts = servers.map(({ id }) => registered(id)?.sessionTimeoutMs)
  expect(timeouts).toEqual([grantedMs, grantedMs, grantedMs, grantedMs, OLD_MS])
  const moved = owner()
  await world.seconds(30)
  expect(owner()).toBe(moved)
  expect(rest()).toEqual(before)
  expect(before).not.toContain(null)
  for (const { hasLease, lostSessions } of servers) expect([hasLease, lostSessions]).toEqual([true, 0])
  expect(n1.leaseUntilMs - n1.clock.nowMs()).toBeLessThan(grantedMs)
  expect(world.bugs).toEqual([])
})

test('ReadUnderLease: the registration moves only when lease and delegations are over', async () => {
  const { world, n1, set, registered } = await running()
  n1.isDelegating = true
  await set(1_000)
  await world.seconds(3)
  expect([n1.hasLease, registered('n1')?.sessionTimeoutMs]).toEqual([false, OLD_MS])
  n1.isDelegating = false
  await world.seconds(0.5)
  expect([n1.hasLease, registered('n1')?.sessionTimeoutMs]).toEqual([true, 1_000])
})

test('wherever the connections break during the move, the server keeps its place', async () => {
  const { world, n1, set, registered } = await running()
  const before = world.text(chainPath(C0))
  for (let step = 1; step <= 60; step++) {
    await set(3_000 + step)
    await world.seconds(step * 0.0003)
    world.network.break('n1', world.members[0] ?? '')
    await world.seconds(1)
    expect([n1.hasLease, registered('n1')?.sessionTimeoutMs], `step ${step}`).toEqual([true, 3_000 + step])
  }
  expect([world.text(chainPath(C0)), n1.lostSessions, world.bugs]).toEqual([before, 0, []])
})

test('an incarnation that was dropped does not come back with the new session', async () => {
  const { world, n1, set, registered } = await running()
  const [coordinator = ''] = world.members
  const first = n1.incarnation
  n1.isDelegating = true
  await set(20_000)
  await world.seconds(0.5)
  world.network.cut('n1', coordinator)
  world.network.cut(coordinator, 'n1')
  n1.isDelegating = false
  await world.must('n1 is dropped', () => world.chain() === 'n2 n3')
  world.heal()
  await world.must('n1 registers', () => registered('n1') !== null)
  expect(registered('n1')?.incarnation).toBe(first + 1)
  await world.must('n1 is back', () => world.chain() === 'n2 n3 n1')
  expect(world.bugs).toEqual([])
})

test('a server whose move is refused for good ends its incarnation once, and registers when it may', async () => {
  const { world, n1, operator, set, registered } = await running()
  const allow = (perms: number) =>
    operator.ask((client) => client.setAcl(PATHS.servers, [{ perms, id: { scheme: 'world', id: 'anyone' } }]))
  const [ALL_BUT_CREATE, ALL] = [27, 31]
  await allow(ALL_BUT_CREATE)
  await set(3_000)
  await world.seconds(2)
  expect([n1.lostSessions, registered('n1')?.sessionTimeoutMs]).toEqual([0, OLD_MS])
  await world.seconds(20)
  expect([n1.lostSessions, registered('n1')]).toEqual([1, null])
  await allow(ALL)
  await world.must('n1 has a lease', () => n1.hasLease)
  expect([n1.lostSessions, registered('n1')?.sessionTimeoutMs, world.bugs]).toEqual([1, 3_000, []])
})

test('a move that arrives late does not replace the next incarnation', async () => {
  for (let seed = 1; seed <= 40; seed++) {
    const { world, n1, set, registered } = await running(seed, 3)
    const leader = await world.elected()
    n1.isDelegating = true
    await set(9_000)
    await world.seconds(0.5)
    world.network.slow(world.members.find((name) => name !== leader) ?? '', leader, 6_000)
    n1.isDelegating = false
    await world.seconds(0.02)
    n1.process.crash()
    n1.start()
    await world.must('n1 is back', () => registered('n1')?.incarnation === n1.incarnation)
    const owner = () => world.at(leader).member?.tree.nodes.get(serverPath('n1'))?.ephemeralOwner
    const before = owner()
    await world.seconds(4)
    expect(owner(), `seed ${seed}`).toBe(before)
    expect(world.bugs).toEqual([])
  }
})

test('a renewal gives no lease while the registration belongs to another session', async () => {
  const { world, n1, operator } = await running()
  const [path, data] = [serverPath('n1'), world.text(serverPath('n1'))]
  await operator.ask((client) =>
    client.multi([
      { type: 'delete', path },
      { type: 'create', path, data, ephemeral: true },
    ]),
  )
  await world.seconds(OLD_MS / 1000)
  expect(n1.hasLease).toBe(false)
})
