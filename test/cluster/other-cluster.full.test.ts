/** Tests the invariant OneCluster: what belongs to one cluster never enters another one. */
import { expect, test } from 'vitest'
import type { DataServerStatus } from '../../protocol/status.ts'
import { membersOf, STORY_TIMEOUT_MS, until, withCluster } from '../support/cluster.ts'

const KEYS = Array.from({ length: 50 }, (_, i) => `key-${i}`)

test(
  'OneCluster: servers keep serving their data when a new cluster takes their coordinators’ addresses',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster({ servers: 4, replication: 3 }, async ({ cluster, connect }) => {
      const members = await membersOf(cluster)
      expect(members).toHaveLength(3)
      const spare = cluster.servers.map(({ name }) => name).find((name) => !members.includes(name)) ?? ''
      const memberStatuses = (): Promise<DataServerStatus[]> =>
        Promise.all(
          members.map(
            async (name) =>
              (await cluster.serverStatus(name)) ?? expect.unreachable(`${name} does not answer`),
          ),
        )
      const client = await connect({ servers: members.map((name) => cluster.address(name)) })
      for (const key of KEYS) await client.put(key, `value of ${key}`)
      const [headBefore] = await memberStatuses()

      // The coordinators and the spare lose their disks, and found a new cluster at the same addresses.
      await Promise.all(
        [...cluster.coordinators, cluster.process(spare)].map(({ name }) => cluster.wipe(name)),
      )
      for (const child of cluster.coordinators) child.start()
      cluster.process(spare).start()
      await until('the spare serves the chain of the new cluster', async () => {
        const status = await cluster.serverStatus(spare)
        return status?.replicas[0]?.serving === true
      })
      for (const name of members)
        await until(
          `${name} has noticed the new cluster`,
          async () => (await cluster.serverStatus(name))?.otherCluster != null,
        )

      // The old servers go on as before.
      for (const key of KEYS) expect((await client.get(key))?.text()).toBe(`value of ${key}`)
      await client.put('later', 'still writable')
      expect((await client.get('later'))?.text()).toBe('still writable')
      for (const { replicas, clusterId, otherCluster } of await memberStatuses()) {
        const epoch = headBefore?.replicas[0]?.epoch
        expect(replicas[0]).toMatchObject({ serving: true, epoch, keys: [...KEYS, 'later'].length })
        expect(clusterId).toBe(headBefore?.clusterId)
        expect(otherCluster).toBe((await cluster.serverStatus(spare))?.clusterId)
      }

      // Their head reports the problem, and none of them has joined the chain of the new cluster.
      const response = await fetch(`http://127.0.0.1:${cluster.httpPort(members[0] ?? '')}/syncedz`)
      expect(response.status).toBe(503)
      expect(await response.text()).toContain('another cluster')
      const membersOfNewChain = (await cluster.serverStatus(spare))?.replicas[0]?.members
      expect(membersOfNewChain, 'only the spare').toHaveLength(1)
    }),
)
