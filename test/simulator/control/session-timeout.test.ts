import { expect, test } from 'vitest'
import { drainPath, serverPath } from '../../../runtime/cluster-znodes.ts'
import { changeCluster } from '../../../runtime/manager/cluster-znode.ts'
import { CLUSTER } from '../../support/cluster-options.ts'
import { ControlWorld } from './control-world.ts'

const OLD_MS = CLUSTER.sessionTimeoutMs

test.each([
  ['a shorter', 1_000, 1_000],
  ['a longer', 9_000, 9_000],
  ['more than the longest', 3_600_000, 40_000],
])('a server that is in no chain takes up %s session timeout', async (_, sessionTimeoutMs, grantedMs) => {
  const world = new ControlWorld()
  world.startManager('manager-1')
  await world.seconds(1)
  const servers = ['n1', 'n2', 'n3'].map((name) => world.startServer(name, null))
  await world.seconds(3)
  servers.push(world.startServer('n4', null), world.startServer('n5', OLD_MS))
  await world.seconds(1)
  const operator = world.session('operator')
  const timeouts = () =>
    servers.map(({ id }) => JSON.parse(world.text(serverPath(id)) ?? '').sessionTimeoutMs)

  await operator.ask((client) => changeCluster(client, () => ({ sessionTimeoutMs })))
  await world.seconds(3)
  expect(timeouts()).toEqual([OLD_MS, OLD_MS, OLD_MS, grantedMs, OLD_MS])
  expect(world.chain()).toBe('n1 n2 n3')

  await operator.ask((client) => client.create(drainPath('n1'), null))
  await world.seconds(30)
  expect(timeouts()).toEqual([grantedMs, OLD_MS, OLD_MS, grantedMs, OLD_MS])
  expect(world.chain()).toBe('n2 n3 n4')
  expect(servers.map(({ lostSessions }) => lostSessions)).toEqual([1, 0, 0, 1, 0])
  for (const { hasLease, leaseUntilMs, clock } of servers.filter(({ lostSessions }) => lostSessions > 0)) {
    expect(hasLease).toBe(true)
    expect(leaseUntilMs - clock.nowMs()).toBeLessThan(grantedMs)
  }
  expect(world.bugs).toEqual([])
})
