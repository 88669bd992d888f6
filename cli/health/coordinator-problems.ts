/** Finds what is wrong with the coordinators, and says what to do about it. */

import { describeAdmissionProblem, REPLACE_COORDINATOR_ADVICE } from '../../coordinator/process/status.ts'
import { type ClusterNode, nodeNameOfCoordinator } from '../../server/node/cluster/nodes.ts'
import { statusesOfAnsweringServers } from '../cluster/cluster-status.ts'
import type { CollectedClusterState, DetailedCoordinatorProbeResult } from './cluster-state.ts'

/** A coordinator with less free disk space than this is reported, because its next snapshots need room. */
const COORDINATOR_FREE_MIB_MIN = 64
/** The smallest number of voting coordinators that survives the loss of one of them. */
const VOTERS_MIN = 3
const NO_LEADER_PROBLEM =
  'the coordinators have no leader: start a majority of them. If they are lost for good, see `catenary coordinator recover --help`'
/** The advice for a process that runs, but has not answered this command in time. */
export const TIMEOUT_ADVICE = 'repeat it with a longer --timeout, and check the network from here'

/** Names a coordinator by its node, or else by its address. */
export const coordinatorLabel = (nodes: readonly ClusterNode[], address: string): string =>
  `coordinator ${nodeNameOfCoordinator(nodes, address) ?? address}`

/**
 * Returns one sentence per problem, with its remedy.
 * @param down - the nodes that are reported as down already. Their coordinators are not reported again.
 */
export function coordinatorProblems(cluster: CollectedClusterState, down: readonly ClusterNode[]): string[] {
  const { coordinators, servers, nodes = [] } = cluster
  if (coordinators.length === 0)
    return [
      'the coordinators were not asked, because no data server reported their addresses: give --coordinator',
    ]
  const serversReachCoordinators = statusesOfAnsweringServers(servers).some(
    ({ hearsCoordinators }) => hearsCoordinators,
  )
  if (serversReachCoordinators && coordinators.every(({ isLate }) => isLate))
    return [`the coordinators do not answer this command, but the data servers reach them: ${TIMEOUT_ADVICE}`]

  const hasLeader = coordinators.some(({ serves }) => serves)
  const damaged = coordinators.filter(({ isDamaged }) => isDamaged)
  const notFollowing = coordinators.filter(
    ({ answers, serves, admission }) => hasLeader && answers && !serves && admission === undefined,
  )
  const silent = coordinators.filter(
    ({ answers, client }) => !answers && !down.some(({ coordinator }) => coordinator === client),
  )
  const shortOfDisk = coordinators.filter(
    ({ freeMiB }) => freeMiB !== null && freeMiB < COORDINATOR_FREE_MIB_MIN,
  )
  const name = (client: string) => coordinatorLabel(nodes, client)
  return [
    ...(hasLeader ? [] : [NO_LEADER_PROBLEM]),
    ...missingVoterProblems(cluster, down),
    ...damaged.map(
      ({ client }) =>
        `${name(client)} has damaged files, and would fail at its next start. Take a backup, and ${REPLACE_COORDINATOR_ADVICE}`,
    ),
    ...coordinators.flatMap(({ client, admission }) =>
      admission === undefined ? [] : `${name(client)} ${describeAdmissionProblem(admission)}`,
    ),
    ...notFollowing.map(
      ({ client }) => `${name(client)} does not follow the leader: see its log and its network`,
    ),
    ...silent.map((probe) => describeSilentCoordinator(probe, nodes)),
    ...shortOfDisk.map(
      ({ client, freeMiB }) =>
        `${name(client)}: its disk has ${freeMiB} MiB free. Make room before it has to stop`,
    ),
  ]
}

function describeSilentCoordinator(
  { client, state }: DetailedCoordinatorProbeResult,
  nodes: readonly ClusterNode[],
): string {
  if (nodeNameOfCoordinator(nodes, client) === undefined)
    return `coordinator ${client} ${state}: start it. If it is lost for good, see \`catenary coordinator replace --help\`, or for a node \`catenary node remove --help\``
  // A state may end in a colon and the error of the connection. That error is left out here.
  const stateWithoutDetails = state.replace(/: .*/, '')
  return `${coordinatorLabel(nodes, client)} ${stateWithoutDetails}, although its node runs: if this lasts, see the node’s log, and restart it`
}

function missingVoterProblems(
  { coordinators, metadata, nodes = [] }: CollectedClusterState,
  down: readonly ClusterNode[],
): string[] {
  const nodesWithoutCoordinator = nodes.filter(
    (node) => !node.isRemoved && node.coordinator === null && !down.includes(node),
  )
  const wanted = metadata?.options.coordinators ?? VOTERS_MIN
  // `observer` is ZooKeeper's word for a learner. A coordinator reports it even if `isLearner` is unknown.
  const voterCount = coordinators.filter(({ state, isLearner }) => !isLearner && state !== 'observer').length
  // A single coordinator without further nodes is intended, for example in a trial, so it is no problem.
  if (coordinators.length + nodesWithoutCoordinator.length <= 1 || voterCount >= wanted) return []
  return [
    voterCount < VOTERS_MIN
      ? `the coordinators are not redundant: that needs ${VOTERS_MIN} voting members, not ${voterCount}. Add a node or a coordinator`
      : `only ${voterCount} of ${wanted} coordinators vote: if this lasts, add a node, or run \`catenary scale --coordinators ${VOTERS_MIN}\``,
    ...(coordinators.length < wanted ? nodesWithoutCoordinator : []).map(
      ({ name }) => `${name} runs no coordinator: it starts one unless it is drained`,
    ),
  ]
}
