import type { ClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'

/** Says which servers' session timeouts differ from the cluster's setting, and why. Empty if none does. */
export function describeSessionTimeoutMismatches({
  options,
  servers,
}: Pick<ClusterMetadata, 'options' | 'servers'>): string {
  const wantedMs = options.sessionTimeoutMs
  const remarks = [...servers.values()].flatMap(({ server, sessionTimeoutMs, followedTimeoutMs }) => {
    if (sessionTimeoutMs === undefined || sessionTimeoutMs === wantedMs) return []
    // `followedTimeoutMs` is the cluster's setting as the server took it, or absent if it has its own.
    if (followedTimeoutMs === undefined) return [`${server} keeps its own ${sessionTimeoutMs} ms`]
    if (followedTimeoutMs === wantedMs) return [`${server} was granted ${sessionTimeoutMs} ms`]
    return [`${server} has ${sessionTimeoutMs} ms until its next start`]
  })
  return remarks.join('; ')
}
