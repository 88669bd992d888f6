import { expect, test } from 'vitest'
import type { DataServerStatus } from '../../protocol/status.ts'
import { membersOf, STORY_TIMEOUT_MS, until, withCluster } from '../support/cluster.ts'

const KEYS = Array.from({ length: 50 }, (_, i) => `key-${i}`)

test(
  'OneCluster: servers keep and serve their data when a new cluster takes over the addresses of their coordinators',
  { timeout: STORY_TIMEOUT_MS },
  () =>
    withCluster({ servers: 4, replication: 3 }, async ({ cluster, connect }) => {
      const members = await membersOf(cluster)
      const fresh = cluster.servers.map(({ name }) => name).find((name) => !members.includes(name)) ?? ''
      const statuses = async (): Promise<DataServerStatus[]> =>
        (await Promise.all(members.map((name) => cluster.serverStatus(name)))).filter((one) => one !== null)
      const client = await connect({ servers: members.map((name) => cluster.address(name)) })
      for (const key of KEYS) await client.put(key, `value of ${key}`)
      const [before] = await statuses()

      await Promise.all(
        [...cluster.coordinators, cluster.process(fresh)].map(({ name }) => cluster.wipe(name)),
      )
      for (const process of cluster.coordinators) process.start()
      cluster.process(fresh).start()
      await until('the fresh server serves the chain of the new cluster', async () => {
        const status = await cluster.serverStatus(fresh)
        return status?.replicas[0]?.serving === true
      })
      await until('the old servers have met the new cluster', async () =>
        (await statuses()).every(({ otherCluster }) => otherCluster !== null),
      )

      for (const key of KEYS) expect((await client.get(key))?.text()).toBe(`value of ${key}`)
      await client.put('later', 'still writable')
      expect((await client.get('later'))?.text()).toBe('still writable')
      for (const { replicas, clusterId, otherCluster } of await statuses()) {
        // The 51 keys are `KEYS` and "later".
        expect(replicas[0]).toMatchObject({ serving: true, epoch: before?.replicas[0]?.epoch, keys: 51 })
        expect(clusterId).toBe(before?.clusterId)
        expect(otherCluster).toBe((await cluster.serverStatus(fresh))?.clusterId)
      }
      const ready = await fetch(`http://127.0.0.1:${cluster.httpPort(members[0] ?? '')}/syncedz`)
      expect(ready.status).toBe(503)
      expect(await ready.text()).toContain('another cluster')
      expect((await cluster.serverStatus(fresh))?.replicas[0]?.members).toHaveLength(1)
    }),
)
