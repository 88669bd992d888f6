/** Tests the failover of the protocols with which chain replication is compared, on real processes. */
import { expect, test } from 'vitest'
import type { LocalCluster } from '../../server/node/local/local-cluster.ts'
import { STORY_TIMEOUT_MS, type TestCluster, until, withCluster } from '../support/cluster.ts'

const KEY_COUNT = 10
const WRITES = 40

/** Returns the server that reports itself as the leader. In primary/backup, that role is called `primary`. */
async function leaderOf(cluster: LocalCluster): Promise<string | null> {
  for (const { name } of cluster.servers) {
    const status = await cluster.serverStatus(name)
    if (['leader', 'primary'].includes(status?.replicas[0]?.role ?? '')) return name
  }
  return null
}

/** Kills the leader halfway through a series of writes, reads them back, and lets the old leader return. */
async function checkFailover({ cluster, connect }: TestCluster): Promise<void> {
  const members = cluster.servers.length
  await cluster.untilWhole({ members })
  const client = await connect()
  const leader = await leaderOf(cluster)
  if (leader === null) throw new Error('the cluster has no leader')

  /** The version of the last acknowledged write of each key. */
  const acknowledged = new Map<string, number>()
  const write = async (i: number) => {
    const key = `key-${i % KEY_COUNT}`
    const outcome = await client.put(key, `value ${i}`)
    if (!outcome.applied) throw new Error('a put without a condition was not applied')
    const { version } = outcome
    // The writes are sequential, so their versions must grow, even when the leader changes.
    expect(version).toBeGreaterThan(Math.max(0, ...acknowledged.values()))
    acknowledged.set(key, version)
  }
  for (let i = 0; i < WRITES; i++) {
    if (i === WRITES / 2) await cluster.process(leader).kill()
    await write(i)
  }

  for (const [key, version] of acknowledged) {
    const found = await client.get(key)
    expect(found?.version).toBe(version)
  }
  await until('another server is the leader', async () => ![null, leader].includes(await leaderOf(cluster)))

  cluster.process(leader).start()
  await cluster.untilWhole({ members })
}

test.each([
  { protocol: 'raft', servers: 3 },
  { protocol: 'raft-lease', servers: 5 },
  { protocol: 'primary-backup-local', servers: 3 },
] as const)(
  '$protocol with $servers members: the leader is killed, writes go on, nothing acknowledged is lost',
  { timeout: STORY_TIMEOUT_MS },
  ({ protocol, servers }) =>
    withCluster({ protocol, servers, replication: servers, sessionTimeoutMs: 2000 }, checkFailover),
)
