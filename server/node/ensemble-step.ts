/**
 * Decides what one node does next about the ensemble. The decision depends only on the present state.
 *
 * Each coordinator is a *row* of the ensemble's configuration, which has ZooKeeper's format. That format
 * calls a voter a `participant`, and a learner, which only copies the log, an `observer`.
 */

import { lowestBy } from '../../coordinator/manager/ranking.ts'
import { rowToEnsembleMember } from '../../coordinator/process/fetch-members.ts'
import type { EnsembleMember } from '../../coordinator/process/options.ts'
import type { EnsembleRow } from '../../coordinator/znodes/ensemble-rows.ts'
import { unbracketedHost } from '../../protocol/address.ts'
import type { ClusterOptions } from '../../protocol/cluster.ts'
import type { PersistedNodeState } from './node-directory.ts'
import { coordinatorIdForNode, type NodeRoster, serverIdForNode } from './roster.ts'

/** How many coordinators the ensemble has, unless the cluster's options set another size. */
export const ENSEMBLE_SIZE = 3
/** The highest number that a coordinator can have, because that number is part of its session ids. */
const NUMBER_MAX = 127

export type EnsembleStep =
  /** Add this node's coordinator to the ensemble, as a learner. */
  | { readonly type: 'add' }
  /** Start the coordinator, because the ensemble lists it. */
  | { readonly type: 'start' }
  /** Give the ensemble the new address of this node's coordinator, which keeps its role. */
  | { readonly type: 'move'; readonly role: EnsembleRow['role'] }
  /** Give these learners their votes, if all of them have caught up. */
  | { readonly type: 'promote'; readonly learners: readonly EnsembleRow[] }
  /** Remove this coordinator from the ensemble, if a majority of the voters works without it. */
  | { readonly type: 'remove'; readonly number: number }
  /** Stop the coordinator and move its directory aside, because the ensemble no longer lists it. */
  | { readonly type: 'retire' }

export type LocalNodeInfo = Pick<PersistedNodeState, 'host' | 'ports' | 'coordinator'> & {
  readonly number: number
  /** Whether the directory of its coordinator is damaged, emptied or missing. */
  readonly hasLostCoordinator: boolean
}

/** The state of the ensemble, as a node has read it from the coordinators. */
export interface EnsembleView {
  readonly rows: readonly EnsembleRow[]
  readonly roster: NodeRoster
  readonly options: Pick<ClusterOptions, 'coordinators'>
  /** The names of the data servers that have a session, and of those that an operator has drained. */
  readonly registered: readonly string[]
  readonly drained: readonly string[]
}

/** Returns the node's next step, or null if it has nothing to do now. */
export function chooseEnsembleStep(view: EnsembleView, node: LocalNodeInfo): EnsembleStep | null {
  const { rows, roster, options } = view
  const hasMoved = roster.some(({ number, moveId }) => number === node.number && moveId !== undefined)
  // The number alone is not enough, because an operator may have given it to a separate coordinator. So the
  // row must also have the node's address, unless the node has moved away from that.
  const own = rows.find(
    (row) => row.number === node.number && (hasMoved || hasPortConflictWithNode(node, row)),
  )
  if (node.coordinator === 'removed') return own === undefined ? { type: 'retire' } : null
  // A learner that an operator has added belongs to no node. It is neither counted nor promoted.
  const members = rows.filter((row) => row.role === 'participant' || isCoordinatorInRoster(row, roster))
  const wanted = options.coordinators ?? ENSEMBLE_SIZE
  if (own === undefined) {
    if (node.coordinator !== 'none') return { type: 'retire' }
    return members.length < wanted && mayAddCoordinator(view, node) ? { type: 'add' } : null
  }
  if (hasMoved && !isSameCoordinator(rowToEnsembleMember(own), coordinatorOfNode(node)))
    return { type: 'move', role: own.role }
  if (node.coordinator === 'none') return { type: 'start' }
  if (node.hasLostCoordinator) return { type: 'remove', number: node.number }
  // The default size never shrinks an ensemble. Only a size that an operator has set does.
  const exceedsSetSize = options.coordinators !== undefined && members.length > wanted
  if (exceedsSetSize) return chooseSurplusRemoval(view, members)
  const learners = learnersToPromote(members)
  return learners.includes(own) ? { type: 'promote', learners } : null
}

/**
 * Returns the learners whose promotion gives an odd number of voters. Two voters would stop if either of them
 * failed, which is worse than one. So the second waits for the third, and the fourth for the fifth.
 */
function learnersToPromote(members: readonly EnsembleRow[]): EnsembleRow[] {
  const learners = members.filter((row) => row.role === 'observer')
  return members.length % 2 === 0 ? learners.slice(0, -1) : learners
}

function mayAddCoordinator({ rows, drained }: EnsembleView, node: LocalNodeInfo): boolean {
  const clashes = rows.some((row) => row.number === node.number || hasPortConflictWithNode(node, row))
  // `node remove` drains a node first, so the node does not undo the removal of its coordinator.
  return node.number <= NUMBER_MAX && !clashes && !drained.includes(serverIdForNode(node.number))
}

/** Removes learners first, then the coordinators of nodes that are down or drained, and then the newest. */
function chooseSurplusRemoval(
  { roster, registered, drained }: EnsembleView,
  members: readonly EnsembleRow[],
): EnsembleStep | null {
  const surplus = lowestBy(
    members.filter((row) => isCoordinatorInRoster(row, roster)),
    ({ role, number }) => [
      Number(role === 'participant'),
      Number(registered.includes(serverIdForNode(number))),
      Number(!drained.includes(serverIdForNode(number))),
      -number,
    ],
  )
  return surplus === undefined ? null : { type: 'remove', number: surplus.number }
}

/** Whether a coordinator belongs to a node. After a move, the roster has the new host before the ensemble. */
export const isCoordinatorInRoster = (row: EnsembleRow, roster: NodeRoster): boolean =>
  roster.some(
    ({ number, host, moveId }) =>
      number === row.number && (moveId !== undefined || host === unbracketedHost(row.host)),
  )

/** Returns the address that a node's coordinator has, or would have. */
export const coordinatorOfNode = ({
  number,
  host,
  ports,
}: Pick<LocalNodeInfo, 'number' | 'host' | 'ports'>): EnsembleMember => ({
  id: coordinatorIdForNode(number),
  host,
  peerPort: ports['peer-port'],
  clientPort: ports['coordinator-port'],
})

export const isSameCoordinator = (a: EnsembleMember, b: EnsembleMember): boolean =>
  a.id === b.id && a.host === b.host && a.peerPort === b.peerPort && a.clientPort === b.clientPort

/** Returns the coordinators' addresses that a node stores. They include moves that `rows` lacks so far. */
export function coordinatorsToRemember(
  rows: readonly EnsembleRow[],
  node: Pick<PersistedNodeState, 'host' | 'ports' | 'moveIds' | 'movedCoordinators'> & {
    readonly number: number
  },
): EnsembleMember[] {
  const own = coordinatorOfNode(node)
  return rows.map(rowToEnsembleMember).map((member) => {
    if (member.id === own.id && node.moveIds.length > 0) return own
    return node.movedCoordinators.find(({ from }) => isSameCoordinator(from, member))?.to ?? member
  })
}

/** Whether a coordinator has a port that this node's coordinator would listen on. */
export const hasPortConflictWithNode = (
  { host, ports }: Pick<PersistedNodeState, 'host' | 'ports'>,
  row: EnsembleRow,
): boolean =>
  unbracketedHost(row.host) === host &&
  (row.peerPort === ports['peer-port'] || row.clientPort === ports['coordinator-port'])
