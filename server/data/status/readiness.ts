import { desiredChainLength } from '../../../protocol/cluster.ts'
import { NO_EPOCH } from '../../../protocol/ids.ts'
import type { DataServerStatus, HostedReplicaStatus } from '../../../protocol/status.ts'

const NOT_REGISTERED_REASON = 'this server is not registered at the coordinators yet'

/**
 * Checks whether clients should be sent to a data server. `/readyz` reports this. A spare or a joining server
 * is ready, because it forwards or redirects requests. A server that has lost only its connection to the
 * coordinators is also ready.
 *
 * @returns null if the server is ready, otherwise the reason.
 */
export function whyServerNotReady(status: DataServerStatus): string | null {
  const problem = whyCannotServe(status)
  if (problem !== null) return problem
  const isServing = status.replicas.some(({ serving }) => serving)
  if (!status.admitted && !isServing) return describeClusterMismatch(status) ?? NOT_REGISTERED_REASON
  const isAnyChainServed = status.configurations.some(({ members }) => members.some(({ serving }) => serving))
  return isAnyChainServed ? null : 'no chain has a member that serves'
}

/**
 * Checks whether a data server has caught up, and serves everything that it should. `/syncedz` reports this,
 * and a rolling restart waits for it before it restarts the next server. A spare is synced if its disk has
 * room.
 *
 * @returns null if the server is synced, otherwise the reason.
 */
export function whyServerNotSynced(status: DataServerStatus): string | null {
  const problem = whyCannotServe(status) ?? describeClusterMismatch(status)
  if (problem !== null) return problem
  if (!status.admitted) return NOT_REGISTERED_REASON
  for (const replica of status.replicas) {
    const reason = whyReplicaNotSynced(replica, status)
    if (reason !== null) return `${replica.chain}: ${reason}`
  }
  const isSpare = status.replicas.every(({ role }) => role === 'none')
  if (isSpare && status.isFull) return 'its disk is full: no chain can use it'
  return null
}

/** Returns why a rolling restart must still wait for this replica, or null if it need not wait. */
function whyReplicaNotSynced(
  replica: HostedReplicaStatus,
  { server, cluster }: DataServerStatus,
): string | null {
  const { chain, members, serving, leaving, role, epoch, holdsData, unreadable } = replica
  if (unreadable) return unreadable.text
  if (role === 'joining') return 'joining: this server is receiving a copy of the data'
  if (members.some((member) => member.server === server)) {
    if (leaving) return 'leaving: this server has been asked to leave the chain'
    return serving ? null : 'this server is a member, but is not serving yet'
  }
  // This server is not a member. If it still has the chain's data and the chain lacks members, it is expected
  // to join again.
  if (!holdsData) return null
  if (epoch === NO_EPOCH) return "the chain's configuration is not known here yet"
  const servingCount = members.filter((member) => member.serving).length
  const lacksMembers = cluster !== null && servingCount < desiredChainLength(cluster, chain)
  return lacksMembers ? 'the chain lacks members, and this server has not joined it yet' : null
}

/** Returns the fault of the disk or the network that keeps the server from serving any chain, or null. */
function whyCannotServe(status: DataServerStatus): string | null {
  if (status.storage !== 'ok') return `the disk failed: ${status.storage}`
  if (status.health?.isDiskHung) return 'the disk hangs: a sync has been running for several seconds'
  return status.cutOff ?? null
}

const describeClusterMismatch = ({ otherCluster, clusterId }: DataServerStatus): string | null =>
  otherCluster === null
    ? null
    : `the coordinators serve another cluster (${otherCluster}), not that of this server's data (${clusterId})`
