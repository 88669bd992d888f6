/** The line that tells the person who runs a node how safe the data is. */

import { servingMembers } from '../../protocol/chain-config.ts'
import type { DataServerStatus } from '../../protocol/status.ts'
import { ENSEMBLE_SIZE, type EnsembleView, isCoordinatorInRoster } from './ensemble-step.ts'
import { serverIdForNode } from './roster.ts'

/** Counts only the copies and coordinators of nodes that are registered, because the others may be dead. */
export function redundancyText(
  { configurations, cluster }: DataServerStatus,
  { rows, roster }: Pick<EnsembleView, 'rows' | 'roster'>,
  registered: readonly string[],
  idle: readonly number[] = [],
): string {
  const counts = configurations.map(
    (chain) => servingMembers(chain).filter(({ server }) => registered.includes(server)).length,
  )
  const copies = counts.length === 0 ? 0 : Math.min(...counts)
  const wanted = cluster?.replicationFactor ?? copies
  const voters = rows.filter(({ role }) => role === 'participant')
  const live = voters
    .filter(({ number }) => !idle.includes(number))
    .filter((row) => !isCoordinatorInRoster(row, roster) || registered.includes(serverIdForNode(row.number)))
  const size = Math.max(cluster?.coordinators ?? ENSEMBLE_SIZE, voters.length)
  const mayFail = copies >= 3 && size >= 5 ? 'two nodes' : 'one node'
  if (copies >= Math.max(2, wanted) && live.length === size)
    return `Cluster: ${copies} copies of the data, ${size} voting coordinators. Any ${mayFail} may fail.`
  const numbers = `Cluster: ${copies} of ${wanted} copies of the data, ${live.length} of ${size} voting coordinators.`
  if (wanted === 1) return `${numbers} Not redundant: the cluster is set to keep one copy.`
  if (registered.length < ENSEMBLE_SIZE) return `${numbers} Not redundant: it needs three running nodes.`
  return `${numbers} If this lasts, see \`catenary health\`.`
}
