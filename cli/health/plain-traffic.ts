import { statusesOfAnsweringServers } from '../cluster/cluster-status.ts'
import type { CollectedClusterState } from './cluster-state.ts'

/** Describes the traffic that the operator of a cluster of nodes has allowed to be unencrypted. */
export function describePlainTraffic({ servers, usesTls }: CollectedClusterState): string[] {
  const nodeStatuses = statusesOfAnsweringServers(servers).filter(({ node }) => node !== undefined)
  if (nodeStatuses.length === 0) return []
  if (usesTls === false)
    return [
      'The cluster is not encrypted: anyone who can read its network traffic gets all data and all rights.',
    ]

  const sentences: string[] = []
  const options = nodeStatuses[0]?.cluster
  const plainLoginCount = nodeStatuses.reduce((sum, { node }) => sum + (node?.plainRedisLogins ?? 0), 0)
  if (plainLoginCount > 0 && options?.plainRedis !== false)
    sentences.push(
      `Redis logins without TLS since the nodes started: ${plainLoginCount}. See \`catenary settings --plain-redis\`.`,
    )
  if (options?.zookeeperApps === 'plain')
    sentences.push('The ZooKeeper port serves applications without TLS.')
  return sentences
}
