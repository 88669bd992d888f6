/** The session timeout changes under load, with our coordinators and with Apache ZooKeeper. */
import { expect, test } from 'vitest'
import { readClusterTree } from '../../cli/cluster-tree.ts'
import { withApacheZooKeeper } from '../support/apache-zookeeper.ts'
import { STORY_TIMEOUT_MS, type TestCluster, until, withCluster } from '../support/cluster.ts'
import { ClusterLoad } from '../support/cluster-load.ts'
import { Operator } from '../support/runbook.ts'

async function changeTwice(testing: TestCluster): Promise<void> {
  const { cluster } = testing
  const [operator, client] = [new Operator(cluster), testing.coordinator()]
  const load = await ClusterLoad.start(testing)
  const before = await readClusterTree(client)
  for (const ms of [4000, 2500]) {
    await operator.type(`npx catenary settings --session-timeout ${ms}`)
    const { servers } = await readClusterTree(client)
    const timeouts = [...servers.values()].map(({ sessionTimeoutMs }) => sessionTimeoutMs)
    expect(timeouts).toEqual(cluster.servers.map(() => ms))
    for (const { name } of cluster.servers)
      await until(`${name} has a lease`, async () => ((await cluster.serverStatus(name))?.leaseMs ?? 0) > 0)
    await load.progress()
  }
  await operator.type(`npx catenary health --json | grep -q '"sessionMs": *2500'`)
  await load.verify()
  expect(load.errors).toEqual([])
  expect((await readClusterTree(client)).chains).toEqual(before.chains)
}

test.each([3, 1])(
  'a chain of %i takes up a new session timeout, and no operation fails',
  { timeout: STORY_TIMEOUT_MS },
  (servers) =>
    withCluster({ coordinators: 1, servers, replication: servers, sessionTimeoutMs: 3000 }, changeTwice),
)

test('members take up a new session timeout at Apache ZooKeeper', { timeout: STORY_TIMEOUT_MS }, () =>
  withApacheZooKeeper({ tickMs: 200 }, (ensemble) =>
    withCluster({ ensemble, sessionTimeoutMs: 3000 }, changeTwice),
  ),
)
