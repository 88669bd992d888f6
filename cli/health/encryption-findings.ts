import { statusesOfAnsweringServers } from '../cluster/cluster-status.ts'
import type { CollectedClusterState } from './problems.ts'

/**
 * Says what passes the network of a cluster of nodes unencrypted. The operator has chosen or allowed that.
 */
export function describePlainTraffic({ servers, usesTls }: CollectedClusterState): string[] {
  const nodes = statusesOfAnsweringServers(servers).filter(({ node }) => node !== undefined)
  const options = nodes[0]?.cluster
  if (nodes.length === 0) return []
  if (usesTls === false)
    return [
      'The cluster is not encrypted: anyone who can read its network traffic gets all data and all rights.',
    ]
  const logins = nodes.reduce((sum, { node }) => sum + (node?.plainRedisLogins ?? 0), 0)
  return [
    ...(logins > 0 && options?.plainRedis !== false
      ? [
          `Redis logins without TLS since the nodes started: ${logins}. See \`catenary settings --plain-redis\`.`,
        ]
      : []),
    ...(options?.zookeeperApps === 'plain' ? ['The ZooKeeper port serves applications without TLS.'] : []),
  ]
}
