/**
 * Changes the size and the head of a chain under load, with the commands of the runbooks in docs/operating/.
 * `commandsBelow` returns the commands under a text of those pages. `operator.type` runs one, and throws if
 * it fails.
 */
import { Cluster } from 'ioredis'
import { expect, test } from 'vitest'
import { membersOf, STORY_TIMEOUT_MS, until, withCluster } from '../support/cluster.ts'
import { ClusterLoad } from '../support/cluster-load.ts'
import { commandsBelow, Operator } from '../support/runbook.ts'

/** Returns the runbook's command that moves the head, with this server in place of its example n2. */
function moveHeadCommand(newHead: string): string {
  const [command = ''] = commandsBelow('**Another head.**')
  return command.replace('n2', newHead)
}

test(
  'clients and the Redis listener follow changes of the members and the head without a restart or an error',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster({ servers: 5, coordinators: 1, redis: 'cluster' }, async (testCluster) => {
      const { cluster } = testCluster
      const operator = new Operator(cluster)
      const load = await ClusterLoad.start(testCluster)
      const before = await membersOf(cluster)
      const redis = new Cluster([{ host: '127.0.0.1', port: cluster.redisPort(before[0] ?? '') }], {
        slotsRefreshInterval: 500,
      })
      // These are `scale --replicas 5`, `status` and `scale --replicas 3`.
      const [grow = '', status = '', shrink = ''] = commandsBelow('**More or fewer members.**')

      // The chain grows from three members to five, and clients read at the new ones.
      await operator.type(grow)
      expect(await cluster.isWhole(5)).toBe(true)
      await operator.type(status)
      const added = cluster.servers.map(({ name }) => name).filter((name) => !before.includes(name))
      for (const name of added)
        await until(`clients read at ${name}`, async () => {
          const replicas = (await cluster.serverStatus(name))?.replicas ?? []
          return replicas.some(
            ({ counters }) => (counters.localReads ?? 0) + (counters.versionQueryReads ?? 0) > 0,
          )
        })
      // ioredis calls each member except the head a slave.
      await until('the Redis client knows all replicas', () => redis.nodes('slave').length === 4)

      // The chain shrinks to three members again.
      await operator.type(shrink)
      expect(await cluster.isWhole(3)).toBe(true)
      await until('the Redis client has dropped two replicas', () => redis.nodes('slave').length === 2)

      // The runbook's commands for settings must succeed under this load.
      for (const command of commandsBelow('## Settings')) await operator.type(command)
      // The cluster is balanced already, so the commands under "Balance" only have to succeed.
      for (const command of commandsBelow('**Balance.**')) await operator.type(command)

      // The tail becomes the head.
      const tail = (await membersOf(cluster)).at(-1) ?? ''
      await operator.type(moveHeadCommand(tail))
      expect((await membersOf(cluster))[0]).toBe(tail)
      await cluster.untilWhole()
      await load.progress()
      redis.disconnect()
      await load.verify()
      expect(load.errors).toEqual([])

      // A second chain takes over some keys. A sample of the load's keys must keep its values.
      for (const command of commandsBelow('**More chains.**')) await operator.type(command)
      const client = await testCluster.connect()
      const written = [...load.acknowledged].slice(0, 500)
      const found = await client.getMany(written.map(([key]) => key))
      expect(found.map((value) => value?.text())).toEqual(written.map(([, { value }]) => value))
      expect((await membersOf(cluster, 'c1')).length).toBe(3)
    }),
)

test(
  'a head moves without a spare: no member leaves or joins, and no operation fails',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster({ servers: 3, coordinators: 1 }, async (testCluster) => {
      const { cluster } = testCluster
      const operator = new Operator(cluster)
      const load = await ClusterLoad.start(testCluster)
      const currentEpoch = async () => (await cluster.serverStatus('n1'))?.replicas[0]?.epoch ?? 0

      // One rotation makes the head the tail. So it takes one rotation to make the second member the head,
      // and two for the third member.
      for (const rotations of [1, 2]) {
        await load.progress()
        const [before, epoch] = [await membersOf(cluster), await currentEpoch()]
        await operator.type(moveHeadCommand(before[rotations] ?? ''))
        await load.progress()
        expect(await membersOf(cluster)).toEqual([...before.slice(rotations), ...before.slice(0, rotations)])
        expect(await currentEpoch(), 'each rotation takes two epochs').toBe(epoch + 2 * rotations)
      }
      await load.verify()
      expect(load.errors).toEqual([])
    }),
)
