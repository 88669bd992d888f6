/** Tests key expiry during a run, while faults skew the servers' clocks. */

import { asKey, asMillis } from '../../protocol/ids.ts'
import { hasFixedMembers, REPLICATION_PROTOCOLS, supportsFeature } from '../../protocol/replication.ts'
import { EXPIRING_KEY_PREFIX, ExpiryWorkload } from './client/expiry-workload.ts'
import { SimClient } from './client/sim-client.ts'
import type { SimCluster } from './cluster.ts'
import { type FaultPlan, guaranteesUnderFaultPlan } from './faults/plan.ts'
import { advanceTimeUntilOrFail } from './finish.ts'

/** Share of the eligible runs in which keys expire. The others are needed so that chains can become idle. */
const EXPIRY_RUN_SHARE = 0.5
const EXPIRY_CLIENT_TICK_MS = 50
/** Time within which every serving replica must have deleted the expired keys. */
const DELETED_WITHIN_S = 30

/**
 * Starts a client that writes and reads expiring keys. No fault targets it.
 *
 * @returns null if this run does not test expiry: the protocol lacks it, the plan breaks the guarantees that
 * the client checks, or the run was not drawn for it.
 */
export function startExpiryWorkload(cluster: SimCluster, plan: FaultPlan): ExpiryWorkload | null {
  const protocol = REPLICATION_PROTOCOLS[cluster.shape.replication]
  if (!supportsFeature(protocol, 'expiry')) return null
  const { leasesHold, writesStay } = guaranteesUnderFaultPlan(plan)
  const rng = cluster.clients[0]?.process.rng.fork('expiring keys')
  if (rng === undefined || !leasesHold || !writesStay || !rng.chance(EXPIRY_RUN_SHARE)) return null
  const { cachingClients, mirroringClients, codec, replication, lostRecalls, hasFastPath } = cluster.shape
  const hasMirror = mirroringClients > 0 && supportsFeature(protocol, 'delegations')
  const client = new SimClient({
    network: cluster.network,
    process: cluster.addProcess('expiry-client'),
    servers: cluster.servers.map(({ name }) => name),
    exactlyOnce: true,
    caches: cachingClients > 0,
    mirroredPrefix: hasMirror ? asKey(EXPIRING_KEY_PREFIX) : undefined,
    lostRecalls,
    hasFastPath,
    codec,
    tickMs: EXPIRY_CLIENT_TICK_MS,
  })
  const workload = new ExpiryWorkload({
    client,
    rng,
    servers: () => cluster.servers.map(({ process }) => process),
    asksHead: !hasFixedMembers(replication),
  })
  workload.start()
  return workload
}

/** Checks that a key which has expired on all clocks is deleted soon, even if no client reads it. */
export async function checkExpiredKeysDeleted(cluster: SimCluster): Promise<void> {
  const slowestWallMs = asMillis(Math.min(...cluster.servers.map(({ process }) => process.wallMs())))
  const replicas = () =>
    cluster.servers.flatMap((server) => cluster.chains.flatMap((chain) => server.hosted(chain) ?? []))
  await advanceTimeUntilOrFail(cluster, 'expired keys are deleted', DELETED_WITHIN_S, () =>
    replicas().every(({ status, store }) => !status.serving || store.expired(slowestWallMs, 1).length === 0),
  )
}
