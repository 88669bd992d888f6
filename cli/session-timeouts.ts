/** Reports which data servers use the cluster's session timeout. */
import type { ClusterTree } from './cluster-tree.ts'

type Tree = Pick<ClusterTree, 'options' | 'servers'>

/**
 * Describes the data servers that have not adopted the cluster's session timeout yet, or returns null if all
 * have.
 */
export function notYetTimed({ options, servers }: Tree): string | null {
  const wantedMs = options.sessionTimeoutMs
  const late = [...servers.values()]
    .filter(({ followedTimeoutMs = wantedMs }) => followedTimeoutMs !== wantedMs)
    .map(({ server, sessionTimeoutMs }) => `${server} has ${sessionTimeoutMs} ms`)
  return late.length === 0 ? null : `${late.join(', ')}, not ${wantedMs} ms yet`
}

/** Lists the servers whose session timeout differs from the cluster's setting, and says why. */
export function timeoutRemarks(tree: Tree): string {
  const wantedMs = tree.options.sessionTimeoutMs
  const lasting = [...tree.servers.values()].flatMap(({ server, sessionTimeoutMs, followedTimeoutMs }) => {
    if (sessionTimeoutMs === undefined || sessionTimeoutMs === wantedMs) return []
    if (followedTimeoutMs === undefined) return [`${server} keeps its own ${sessionTimeoutMs} ms`]
    return followedTimeoutMs === wantedMs ? [`${server} was granted ${sessionTimeoutMs} ms`] : []
  })
  return [notYetTimed(tree) ?? [], lasting].flat().join('; ')
}
