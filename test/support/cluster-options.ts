import type { ClusterOptions } from '../../protocol/cluster.ts'

/** The content of `/catenary/cluster`, for tests that write it themselves. */
export const CLUSTER: ClusterOptions = {
  clusterId: 'simulated',
  chainCount: 1,
  replicationFactor: 3,
  durability: 'sync',
  replication: 'craq',
  sessionTimeoutMs: 2_000,
}
