import type { Replica } from '../../../chain/state.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { CLUSTER_ZNODE_PATHS } from '../../../runtime/cluster-znodes.ts'
import { type ClusterFaults, resolveFaultTargetChain } from '../cluster-faults.ts'
import type { ObservedCluster } from '../observer/view.ts'
import { findMemberByIncarnation } from '../rules/configurations.ts'
import type { FaultTargetSelector } from './plan.ts'

/**
 * Finds the process that a fault's target refers to now. Returns null if there is none: the fault is
 * skipped.
 */
export function resolveFaultTarget(cluster: ClusterFaults, target: FaultTargetSelector): string | null {
  switch (target.role) {
    case 'process':
      return cluster.process(target.name) === null ? null : target.name
    case 'leader':
      return findRaftLeader(cluster.view)
    case 'follower':
      return cluster.view.coordinators.find(({ raft }) => raft?.role.type === 'follower')?.name ?? null
    case 'manager':
      return cluster.manager()
    case 'mover':
      return findSlotMoveParticipant(cluster, target.part)
    case 'copier':
      return findSnapshotParticipant(cluster.view, target.part)
    case 'client':
      return cluster.clients[target.index % Math.max(1, cluster.clients.length)] ?? null
    case 'asker':
      return findServerWithReplica(cluster.view, target.chain, ({ queries }) =>
        queries.some(({ kind }) => kind === 'version'),
      )
    case 'yielder':
      // This role is a head that has yielded its position, but has not received the new configuration yet.
      // While the newest configuration is still `yielding`, that new configuration does not exist.
      if (cluster.config(target.chain)?.yielding) return null
      return findServerWithReplica(cluster.view, target.chain, ({ reportState }) => reportState === 'yielded')
    default: {
      const config = cluster.config(resolveFaultTargetChain(cluster, target.chain))
      return config === null ? null : memberAt(config, target.role)
    }
  }
}

/** Finds the manager, or the head of the source or the destination chain. Null if no slots are moving. */
function findSlotMoveParticipant(cluster: ClusterFaults, part: 'manager' | 'from' | 'to'): string | null {
  const [move] = cluster.chains.flatMap((chain) => cluster.config(chain)?.moving ?? [])
  if (move === undefined) return null
  return part === 'manager'
    ? cluster.manager()
    : resolveFaultTarget(cluster, { role: 'head', chain: move[part] })
}

/** Returns the heads of the source and the destination chain, or null if no slot move is in this stage. */
export function findChainHeadsOfSlotMove(
  cluster: ClusterFaults,
  stage: 'copy' | 'handover',
): [string, string] | null {
  const moves = cluster.chains.flatMap((chain) => cluster.config(chain)?.moving ?? [])
  if (moves.some(({ handover }) => handover) !== (stage === 'handover')) return null
  const from = findSlotMoveParticipant(cluster, 'from')
  const to = findSlotMoveParticipant(cluster, 'to')
  return from === null || to === null ? null : [from, to]
}

/** Finds the leader of the highest term. An older leader that was cut off may still believe that it leads. */
export function findRaftLeader({ coordinators }: ObservedCluster): string | null {
  let best: { readonly name: string; readonly term: number } | null = null
  for (const { name, raft } of coordinators) {
    if (raft?.role.type === 'leader' && raft.term > (best?.term ?? -1)) best = { name, term: raft.term }
  }
  return best?.name ?? null
}

/** Finds one side of a snapshot transfer whose first page has arrived. */
function findSnapshotParticipant({ servers }: ObservedCluster, part: 'sender' | 'receiver'): string | null {
  for (const { name, replicas } of servers)
    for (const { incoming } of replicas?.values() ?? [])
      if (incoming?.state === 'copying' && incoming.nextPage > 0)
        return part === 'sender' ? incoming.from : name
  return null
}

function findServerWithReplica(
  { servers }: ObservedCluster,
  chain: string,
  matches: (replica: Replica) => boolean,
): string | null {
  for (const { name, replicas } of servers)
    for (const replica of replicas?.values() ?? [])
      if (replica.chain === chain && matches(replica)) return name
  return null
}

function memberAt(
  { members, joining }: ChainConfig,
  role: 'head' | 'middle' | 'tail' | 'joiner',
): string | null {
  if (role === 'head') return members[0]?.server ?? null
  if (role === 'tail') return members.at(-1)?.server ?? null
  if (role === 'joiner') return joining?.server ?? members.find(({ serving }) => !serving)?.server ?? null
  return members.length > 2 ? (members[1]?.server ?? null) : null
}

/**
 * Whether an old backup of the coordinators' disks may be restored now. All data servers must be present for
 * that (docs/operating/DAMAGED-FILES.md, Data directories), for two reasons:
 * - The backup brings back old sessions and members. A server that was removed since then, and does not know
 *   it, would get its lease back.
 * - An absent server may be the only one with the newest data.
 *
 * A server counts as present if it is connected with a live session, and knows which chains have removed
 * it. A session alone is not enough, because a frozen member is removed before its session ends.
 */
export function mayRestoreStaleBackup(cluster: ClusterFaults): boolean {
  const { view } = cluster
  const trees = view.coordinators.flatMap(({ tree }) => tree ?? [])
  const [newestTree] = trees.sort((a, b) => b.zxid - a.zxid)
  return view.servers.every(
    (server) =>
      cluster.process(server.name)?.alive === true &&
      newestTree?.nodes.has(`${CLUSTER_ZNODE_PATHS.servers}/${server.name}`) === true &&
      server.hearsCoordinators === true &&
      ![...(server.replicas?.values() ?? [])].some((replica) => missedItsRemoval(cluster, replica)),
  )
}

/** Whether a replica still serves although the configuration no longer lists it. */
function missedItsRemoval(cluster: ClusterFaults, { chain, serving, self, incarnation }: Replica): boolean {
  const config = cluster.config(chain)
  return serving && config !== null && findMemberByIncarnation(config, { server: self, incarnation }) === null
}

/**
 * Whether a process's disk may be lost permanently. That is allowed only if other processes surely have its
 * data:
 *
 * - A stopped server's disk may be lost once no configuration lists the server. The serving members then hold
 *   all committed entries. Before that, the server's session may still be valid, so it could become the last
 *   serving member although its disk is gone. Only one server's disk may be lost at a time.
 * - A coordinator's disk may be lost at any moment after all coordinators were admitted, if the others are a
 *   majority. The nemesis lets that happen once in a run.
 *
 * @param corruptDisks - the names of the processes whose disks are already corrupt, and not yet emptied.
 */
export function isDiskLossTolerable(
  cluster: ClusterFaults,
  name: string,
  corruptDisks: ReadonlySet<string>,
): boolean {
  const { coordinators, servers } = cluster.view
  if (coordinators.some((one) => one.name === name))
    return coordinators.length > 2 && cluster.areCoordinatorsAdmitted()
  if (servers.some((one) => corruptDisks.has(one.name)) || cluster.process(name)?.alive !== false)
    return false
  return cluster.chains.every((chain) => {
    const config = cluster.config(chain)
    return config !== null && !config.members.some(({ server }) => server === name)
  })
}
