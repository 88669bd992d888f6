import { desiredChainLength } from '../../../protocol/cluster.ts'
import type { DataServerStatus, HostedReplicaStatus } from '../../../protocol/status.ts'

const NOT_REGISTERED = 'this server is not registered at the coordinators yet'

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
  if (!status.admitted && !status.replicas.some(({ serving }) => serving))
    return whyOtherCluster(status) ?? NOT_REGISTERED
  const isServed = status.configurations.some(({ members }) => members.some(({ serving }) => serving))
  return isServed ? null : 'no chain has a member that serves'
}

/**
 * Checks whether a data server has caught up, and serves everything that it should. `/syncedz` reports this,
 * and a rolling restart waits for it before it restarts the next server. A spare is synced if its disk has
 * room.
 *
 * @returns null if the server is synced, otherwise the reason.
 */
export function whyServerNotSynced(status: DataServerStatus): string | null {
  const problem = whyCannotServe(status) ?? whyOtherCluster(status)
  if (problem !== null) return problem
  if (!status.admitted) return NOT_REGISTERED
  for (const replica of status.replicas) {
    const reason = whyReplicaNotSynced(replica, status)
    if (reason !== null) return `${replica.chain}: ${reason}`
  }
  const isSpare = status.replicas.every(({ role }) => role === 'none')
  if (isSpare && status.isFull) return 'its disk is full: no chain can use it'
  return null
}

function whyReplicaNotSynced(
  replica: HostedReplicaStatus,
  { server, cluster }: DataServerStatus,
): string | null {
  const { chain, members, serving, leaving, role, epoch, holdsData, unreadable } = replica
  if (unreadable) return unreadable.text
  if (role === 'joining') return 'joining, receiving a copy of the data'
  if (members.some((member) => member.server === server)) {
    if (leaving) return 'leaving'
    return serving ? null : 'a member, not serving yet'
  }
  // A server that still has the chain's data is expected to join again, if the chain needs it.
  if (!holdsData) return null
  if (epoch === 0) return 'its configuration is not known here yet'
  const servingCount = members.filter((member) => member.serving).length
  const lacksMembers = cluster !== null && servingCount < desiredChainLength(cluster, chain)
  return lacksMembers ? 'it lacks members, and this server has not joined it yet' : null
}

function whyCannotServe(status: DataServerStatus): string | null {
  if (status.storage !== 'ok') return `the disk failed: ${status.storage}`
  if (status.health?.isDiskHung) return 'the disk hangs: a sync has not ended for seconds'
  return status.cutOff ?? null
}

const whyOtherCluster = ({ otherCluster, clusterId }: DataServerStatus): string | null =>
  otherCluster === null
    ? null
    : `the coordinators serve another cluster (${otherCluster}), not that of this server's data (${clusterId})`
