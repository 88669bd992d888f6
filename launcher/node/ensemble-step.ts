/** Decides what one node does next about the ensemble. The decision depends only on the present state. */
import { configLineToEnsembleMember } from '../../coordinator/process/ask-members.ts'
import type { EnsembleMember } from '../../coordinator/process/options.ts'
import type { EnsembleConfigLine } from '../../coordinator/znodes/ensemble-rows.ts'
import { unbracketedHost } from '../../protocol/address.ts'
import type { PersistedNodeState } from './node-directory.ts'
import { coordinatorIdForNode, type NodeRoster } from './roster.ts'

export const ENSEMBLE_SIZE = 3
/** The number of a coordinator is part of its session ids, and cannot be greater. */
const NUMBER_MAX = 127

export type EnsembleReconcileAction =
  /** Add this node's coordinator to the ensemble, as a learner. */
  | { readonly type: 'add' }
  /** Start the coordinator, because the ensemble has it. */
  | { readonly type: 'start' }
  /** Give the ensemble the new address of this node's coordinator, which keeps its role. */
  | { readonly type: 'move'; readonly role: EnsembleConfigLine['role'] }
  /** Give these learners their votes, if all of them have caught up. */
  | { readonly type: 'promote'; readonly learners: readonly EnsembleConfigLine[] }
  /** Stop the coordinator for good, because an operator has removed it. */
  | { readonly type: 'retire' }

export type LocalNodeInfo = Pick<PersistedNodeState, 'host' | 'ports' | 'coordinator'> & {
  readonly number: number
}

export function chooseEnsembleReconcileAction(
  rows: readonly EnsembleConfigLine[],
  roster: NodeRoster,
  node: LocalNodeInfo,
): EnsembleReconcileAction | null {
  if (node.coordinator === 'removed') return null
  const hasMoved = roster.some(({ number, moveId }) => number === node.number && moveId !== undefined)
  const own = rows.find(
    (row) => row.number === node.number && (hasMoved || hasPortConflictWithNode(node, row)),
  )
  // An observer that an operator has added belongs to no node. It is neither counted nor promoted.
  const members = rows.filter((row) => row.role === 'participant' || isCoordinatorInRoster(row, roster))
  if (own === undefined) {
    if (node.coordinator !== 'none') return { type: 'retire' }
    const clashes = rows.some((row) => row.number === node.number || hasPortConflictWithNode(node, row))
    return members.length < ENSEMBLE_SIZE && node.number <= NUMBER_MAX && !clashes ? { type: 'add' } : null
  }
  if (hasMoved && !isSameCoordinator(configLineToEnsembleMember(own), coordinatorOfNode(node)))
    return { type: 'move', role: own.role }
  if (node.coordinator === 'none') return { type: 'start' }
  // Two voters would stop if either of them failed, which is worse than one. So the second waits for the
  // third.
  if (own.role === 'participant' || members.length < ENSEMBLE_SIZE) return null
  return { type: 'promote', learners: members.filter((row) => row.role === 'observer') }
}

/** Whether a coordinator belongs to a node. After a move, the roster has the new host before the ensemble. */
export const isCoordinatorInRoster = (row: EnsembleConfigLine, roster: NodeRoster): boolean =>
  roster.some(
    ({ number, host, moveId }) =>
      number === row.number && (moveId !== undefined || host === unbracketedHost(row.host)),
  )

/** Returns the address that a node's coordinator has, or would have. */
export const coordinatorOfNode = ({
  number,
  host,
  ports,
}: Omit<LocalNodeInfo, 'coordinator'>): EnsembleMember => ({
  id: coordinatorIdForNode(number),
  host,
  peerPort: ports['peer-port'],
  clientPort: ports['coordinator-port'],
})

export const isSameCoordinator = (a: EnsembleMember, b: EnsembleMember): boolean =>
  a.id === b.id && a.host === b.host && a.peerPort === b.peerPort && a.clientPort === b.clientPort

/** Returns the addresses that a node remembers of this ensemble, which may not know of all moves yet. */
export function coordinatorsToRemember(
  rows: readonly EnsembleConfigLine[],
  node: Pick<PersistedNodeState, 'host' | 'ports' | 'moveIds' | 'movedCoordinators'> & {
    readonly number: number
  },
): EnsembleMember[] {
  const own = coordinatorOfNode(node)
  return rows.map(configLineToEnsembleMember).map((member) => {
    if (member.id === own.id && node.moveIds.length > 0) return own
    return node.movedCoordinators.find(({ from }) => isSameCoordinator(from, member))?.to ?? member
  })
}

/** Whether a coordinator has a port that this node's coordinator would listen on. */
export const hasPortConflictWithNode = (
  { host, ports }: Pick<PersistedNodeState, 'host' | 'ports'>,
  row: EnsembleConfigLine,
): boolean =>
  unbracketedHost(row.host) === host &&
  (row.peerPort === ports['peer-port'] || row.clientPort === ports['coordinator-port'])
