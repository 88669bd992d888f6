import { statusesOfAnsweringServers } from '../cluster/cluster-status.ts'
import type { CollectedClusterState } from './problems.ts'

/** Names the users whose Redis requests were too large within the last hour. The cluster itself is well. */
export function describeRefusedWork({ servers }: Pick<CollectedClusterState, 'servers'>): string[] {
  const all = statusesOfAnsweringServers(servers).flatMap(({ refusedWork = [] }) => refusedWork)
  return [...new Set(all.filter(({ isRecent }) => isRecent).map(({ user }) => user))].map((name) => {
    const count = all.reduce((sum, { user, count }) => sum + (user === name ? count : 0), 0)
    return `Redis requests of the user ${name} that were refused as too large: ${count}. Its application may hide that error. For scripts, see \`catenary settings --script-work\`.`
  })
}
