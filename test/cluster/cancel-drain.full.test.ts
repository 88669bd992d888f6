import { expect, test } from 'vitest'
import { CLUSTER_ZNODE_PATHS, drainOrderPath } from '../../runtime/cluster-znodes.ts'
import { catenary } from '../cli/run-catenary.ts'
import { until, withCluster } from '../support/cluster.ts'

test('chain add --no-wait cancels the drain of a server that is not running', () =>
  withCluster({ coordinators: 1, servers: 1, replication: 1 }, async ({ cluster, coordinator }) => {
    const tree = coordinator()
    const env = { CATENARY_COORDINATOR: cluster.coordinatorAddresses.join(',') }
    const runForN1 = (verb: 'drain' | 'add') => catenary(['chain', verb, 'n1', '--no-wait'], { env })

    // The drain cannot finish, because no other server can replace n1. Its order stays in a znode.
    expect(await runForN1('drain')).toMatchObject({ status: 0 })
    expect(await tree.exists(drainOrderPath('n1'))).not.toBeNull()

    // `chain add` deletes that order, although n1 is dead.
    await cluster.process('n1').kill()
    await until(
      'n1 is not registered',
      async () => (await tree.getChildren(CLUSTER_ZNODE_PATHS.servers)).length === 0,
    )
    expect(await runForN1('add')).toMatchObject({ status: 0, stdout: 'n1 is no longer drained\n' })
    expect(await tree.exists(drainOrderPath('n1'))).toBeNull()

    // Without a drain to cancel, the command needs a running server.
    expect(await runForN1('add')).toMatchObject({
      status: 1,
      stderr: expect.stringContaining('n1 not running'),
    })
    expect(await catenary(['slots', 'list'], { env })).toMatchObject({
      status: 1,
      stderr: expect.stringContaining('the slots of c0 cannot be counted'),
    })
  }))
