/** The line that tells the person who runs a node how safe the data is. */

import { awaitsSecondMember, servingMembers } from '../../protocol/chain-config.ts'
import type { DataServerStatus } from '../../protocol/status.ts'
import { describeLoneMember } from '../../protocol/two-copies.ts'
import { ENSEMBLE_SIZE, type EnsembleView, isCoordinatorInRoster } from './ensemble-step.ts'
import { serverIdForNode } from './roster.ts'

/**
 * Describes the redundancy. It counts only the copies and coordinators of nodes that are registered, because
 * the others may be dead.
 *
 * @param registered - the names of the data servers that have a session.
 * @param idleCoordinators - the numbers of the coordinators that follow no leader although their node runs.
 */
export function redundancyText(
  { configurations, cluster }: DataServerStatus,
  { rows, roster }: Pick<EnsembleView, 'rows' | 'roster'>,
  registered: readonly string[],
  idleCoordinators: readonly number[] = [],
): string {
  const copiesByChain = configurations
    .filter(({ removed }) => !removed)
    .map((chain) => servingMembers(chain).filter(({ server }) => registered.includes(server)).length)
  const copies = copiesByChain.length === 0 ? 0 : Math.min(...copiesByChain)
  const wantedCopies = cluster?.replicationFactor ?? copies
  const voters = rows.filter(({ role }) => role === 'participant')
  const liveVoters = voters
    .filter(({ number }) => !idleCoordinators.includes(number))
    .filter((row) => !isCoordinatorInRoster(row, roster) || registered.includes(serverIdForNode(row.number)))
  const wantedVoters = Math.max(cluster?.coordinators ?? ENSEMBLE_SIZE, voters.length)
  // Two nodes may fail if that leaves one copy (of three) and a majority of the voters (three of five).
  const mayTwoFail = copies >= 3 && wantedVoters >= 5
  const mayFail = mayTwoFail ? 'two nodes' : 'one node'
  const needsTwoCopies = configurations.some((config) => config.needsTwoCopies)
  const pause =
    mayTwoFail && copies === 3 && needsTwoCopies ? ' Writes wait while only one copy is left.' : ''
  const hasRedundantCopies = copies >= Math.max(2, wantedCopies)
  if (hasRedundantCopies && liveVoters.length === wantedVoters)
    return `Cluster: ${copies} copies of the data, ${wantedVoters} voting coordinators. Any ${mayFail} may fail.${pause}`
  const summary = `Cluster: ${copies} of ${wantedCopies} copies of the data, ${liveVoters.length} of ${wantedVoters} voting coordinators.`
  if (wantedCopies === 1) return `${summary} Not redundant: the cluster is set to keep one copy.`
  for (const config of configurations)
    if (config.lone && registered.includes(config.lone.server) && !awaitsSecondMember(config))
      return `${summary} ${describeLoneMember(config.chain, config.lone.server)}.`
  const risk = copies === 2 && needsTwoCopies ? ' Writes stop if either copy fails.' : ''
  if (registered.length < ENSEMBLE_SIZE)
    return `${summary} Not redundant: it needs three running nodes.${risk}`
  return `${summary} If this lasts, see \`catenary health\`.`
}
