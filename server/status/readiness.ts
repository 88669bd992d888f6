import { desiredChainLength } from '../../protocol/cluster.ts'
import type { ChainId } from '../../protocol/ids.ts'
import type { DataServerStatus } from '../../protocol/status.ts'

/**
 * Checks whether a data server serves everything that it should. `/readyz` reports this, and a rolling
 * restart waits for it before it restarts the next server. A server without a lease counts as ready, because
 * it can still answer strong reads by checking with the whole chain. A spare server is ready if its disk has
 * room.
 *
 * @returns null if the server is ready, otherwise the reason.
 */
export function whyServerNotReady(status: DataServerStatus): string | null {
  if (status.storage !== 'ok') return `the disk failed: ${status.storage}`
  if (status.health?.isDiskHung) return 'the disk hangs: a sync has not ended for seconds'
  if (status.otherCluster !== null)
    return `the coordinators serve another cluster (${status.otherCluster}), not that of this server's data (${status.clusterId})`
  if (!status.admitted) return 'this server is not registered at the coordinators yet'
  const wanted = (chain: ChainId) => (status.cluster === null ? 0 : desiredChainLength(status.cluster, chain))
  for (const { chain, members, serving, leaving, role, epoch, holdsData, unreadable } of status.replicas) {
    if (unreadable) return `${chain}: ${unreadable.text}`
    if (role === 'joining') return `${chain}: joining, it is being copied`
    if (members.some((member) => member.server === status.server)) {
      if (leaving) return `${chain}: leaving`
      if (!serving) return `${chain}: a member, not serving yet`
    } else if (holdsData && epoch === 0) return `${chain}: its configuration is not known here yet`
    else if (holdsData && members.filter((member) => member.serving).length < wanted(chain))
      return `${chain}: short of members, and this server is none of them yet`
  }
  const isSpare = status.replicas.every(({ role }) => role === 'none')
  if (isSpare && status.isFull) return 'its disk is full: no chain can use it'
  return null
}
