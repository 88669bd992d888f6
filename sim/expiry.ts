/** The part of a run in which keys expire, while the faults set the servers' clocks apart. */

import { asMillis } from '../protocol/ids.ts'
import { hasFixedMembers } from '../protocol/replication.ts'
import { ExpiringKeys } from './client/expiring-keys.ts'
import { SimClient } from './client/sim-client.ts'
import type { SimCluster } from './cluster.ts'
import { type FaultPlan, promisesOf } from './faults/plan.ts'
import { mustSoon } from './finish.ts'

/** Keys expire in this share of the runs. The others let chains fall idle. */
const SHARE_OF_RUNS = 0.5
const CLIENT_TICK_MS = 50
const DELETED_WITHIN_S = 30

/** Starts one more client, which no fault is aimed at. Returns null in a run without it. */
export function startExpiringKeys(cluster: SimCluster, plan: FaultPlan): ExpiringKeys | null {
  const { leasesHold, writesStay } = promisesOf(plan)
  const rng = cluster.clients[0]?.process.rng.fork('expiring keys')
  if (rng === undefined || !leasesHold || !writesStay || !rng.chance(SHARE_OF_RUNS)) return null
  const { cachingClients, codec, lostRecalls } = cluster.shape
  const client = new SimClient({
    network: cluster.network,
    process: cluster.addProcess('expiry-client'),
    servers: cluster.servers.map(({ name }) => name),
    exactlyOnce: true,
    caches: cachingClients > 0,
    lostRecalls,
    codec,
    tickMs: CLIENT_TICK_MS,
  })
  const keys = new ExpiringKeys({
    client,
    rng,
    servers: () => cluster.servers.map(({ process }) => process),
    asksHead: !hasFixedMembers(cluster.shape.replication),
  })
  keys.start()
  return keys
}

/** Every key that has expired by all clocks must be deleted soon, also if nobody reads it. */
export async function finishExpiry(cluster: SimCluster): Promise<void> {
  const wallMs = asMillis(Math.min(...cluster.servers.map(({ process }) => process.wallMs())))
  const copies = () =>
    cluster.servers.flatMap((server) => cluster.chains.flatMap((chain) => server.hosted(chain) ?? []))
  await mustSoon(cluster, 'expired keys are deleted', DELETED_WITHIN_S, () =>
    copies().every(({ status, store }) => !status.serving || store.expired(wallMs, 1).length === 0),
  )
}
