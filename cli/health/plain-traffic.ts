import { statusesOfAnsweringServers } from '../cluster/cluster-status.ts'
import type { CollectedClusterState } from './cluster-state.ts'

/** Describes the traffic that the operator of a cluster of nodes has allowed to be unencrypted. */
export function describePlainTraffic({ servers, usesTls }: CollectedClusterState): string[] {
  const nodes = statusesOfAnsweringServers(servers).filter(({ node }) => node !== undefined)
  const options = nodes[0]?.cluster
  if (nodes.length === 0) return []
  if (usesTls === false)
    return [
      'The cluster is not encrypted: anyone who can read its network traffic gets all data and all rights.',
    ]

  const sentences: string[] = []
  const logins = nodes.reduce((sum, { node }) => sum + (node?.plainRedisLogins ?? 0), 0)
  if (logins > 0 && options?.plainRedis !== false)
    sentences.push(
      `Redis logins without TLS since the nodes started: ${logins}. See \`catenary settings --plain-redis\`.`,
    )
  if (options?.zookeeperApps === 'plain')
    sentences.push('The ZooKeeper port serves applications without TLS.')
  return sentences
}
