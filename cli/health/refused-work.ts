import { statusesOfAnsweringServers } from '../cluster/cluster-status.ts'
import type { CollectedClusterState } from './cluster-state.ts'

/**
 * Returns one sentence for each user who had a Redis request refused as too large within the last hour. Its
 * total also counts the user's older refusals. These sentences are remarks, and not health problems.
 */
export function describeRefusedWork({ servers }: Pick<CollectedClusterState, 'servers'>): string[] {
  const refusals = statusesOfAnsweringServers(servers).flatMap(({ refusedWork = [] }) => refusedWork)
  const recentUsers = new Set(refusals.filter(({ isRecent }) => isRecent).map(({ user }) => user))
  return [...recentUsers].map((name) => {
    const total = refusals.filter(({ user }) => user === name).reduce((sum, { count }) => sum + count, 0)
    return `Redis requests of the user ${name} that were refused as too large: ${total}. Its application may hide that error. For scripts, see \`catenary settings --script-work\`.`
  })
}
