/** Finds what is wrong in a cluster, and says what to do about it. */

import type { ServerStatus } from '../../client/index.ts'
import {
  listClusterAlarms,
  newestChainStatusNotes,
  type ReportedChain,
  replicaLagInEntries,
  statusesOfAnsweringServers,
} from '../cluster/cluster-status.ts'
import type { ClusterMetadata } from '../cluster/cluster-tree.ts'
import type { CoordinatorProbeResult } from '../coordinators/member-states.ts'
import { describeDamageProblems } from './damage-findings.ts'

export interface DetailedCoordinatorProbeResult extends CoordinatorProbeResult {
  /** The coordinator's version, or null if it does not report one. */
  readonly version: string | null
  readonly freeMiB: number | null
}

/** The collected state of all processes. */
export interface CollectedClusterState {
  readonly chains: readonly ReportedChain[]
  readonly servers: readonly ServerStatus[]
  /** Why no data server has answered, with advice. Absent if one has. */
  readonly silence?: string
  /** The coordinators that were asked. Empty if nobody has told us where they are. */
  readonly coordinators: readonly DetailedCoordinatorProbeResult[]
  /** Days until the certificate of each process expires. Those without TLS are missing. */
  readonly certificates: ReadonlyMap<string, number>
  /** Settings and registrations. Absent if they could not be read from the coordinators. */
  readonly tree?: Pick<ClusterMetadata, 'options' | 'servers'>
}

/**
 * A coordinator with less free disk space than this is reported, because it needs room for its next
 * snapshots.
 */
const COORDINATOR_FREE_MIB_MIN = 64
const VOTERS_MIN = 3
const CERTIFICATE_DAYS_MIN = 14
/** A replica that is more than this many entries behind counts as lagging. */
const LAG_MAX = 10_000

/** Returns one sentence per problem, with its remedy. Empty if the cluster is healthy. */
export function describeHealthProblems(findings: CollectedClusterState): string[] {
  const { chains, servers } = findings
  return [
    ...coordinatorProblems(findings),
    ...silentServers(findings),
    ...newestChainStatusNotes(servers).flatMap(({ reason, isProgress }) => (isProgress ? [] : reason)),
    ...listClusterAlarms(chains, servers),
    ...describeDamageProblems(findings, Date.now()),
    ...versionProblems(findings),
    ...chains.flatMap(chainProblems),
    ...cutOffServers(findings),
    ...certificateProblems(findings),
  ]
}

/** Returns one sentence for each piece of work that goes well, such as a move of slots. */
export const describeOngoingClusterChanges = ({ servers }: CollectedClusterState): string[] =>
  newestChainStatusNotes(servers).flatMap(({ reason, isProgress }) => (isProgress ? reason : []))

/**
 * Reports servers that do not answer, if they are members of a chain, or if a chain lacks members. A server
 * that was replaced is not reported, even if other servers still remember it.
 */
function silentServers({ chains, servers, silence }: CollectedClusterState): string[] {
  if (servers.length === 0) return [`no data server was asked, because none was found: ${silence}`]
  if (servers.every(({ error }) => error !== null))
    return [`no data server answers: ${silence ?? 'are they running?'}`]
  const members = new Set(chains.flatMap((chain) => chain.members.map(({ server }) => server as string)))
  const areAllNeeded = chains.some(lacksMembers)
  return servers.flatMap(({ server, error }) =>
    error !== null && (areAllNeeded || members.has(server))
      ? [`${server} does not answer: start it. If it is lost for good, start a new server`]
      : [],
  )
}

const servingCount = ({ members }: ReportedChain) => members.filter(({ serving }) => serving).length
const lacksMembers = (chain: ReportedChain) => chain.wanted !== null && servingCount(chain) < chain.wanted

function coordinatorProblems({ coordinators }: CollectedClusterState): string[] {
  if (coordinators.length === 0)
    return ['the coordinators were not asked, because no data server has named them: --coordinator does']
  const silent = coordinators.filter(({ answers }) => !answers)
  const voters = coordinators.filter(({ state }) => state !== 'observer').length
  return [
    ...(coordinators.some(({ serves }) => serves)
      ? []
      : [
          'the coordinators have no leader: start most of them. If they are lost for good, `catenary coordinator recover --help`',
        ]),
    // A single coordinator is not reported, because it is a choice, as for a trial.
    ...(coordinators.length > 1 && voters < VOTERS_MIN
      ? [
          `the coordinators are not redundant: that takes ${VOTERS_MIN} with a vote, not ${voters}. Add a node or a coordinator`,
        ]
      : []),
    ...silent.map(
      ({ client, state }) =>
        `coordinator ${client} ${state}: start it. If it is lost for good, \`catenary coordinator replace --help\`, or for a node \`catenary coordinator remove --help\``,
    ),
    ...coordinators.flatMap(({ client, freeMiB }) =>
      freeMiB !== null && freeMiB < COORDINATOR_FREE_MIB_MIN
        ? [`coordinator ${client}: its disk has ${freeMiB} MiB free. Make room before it has to stop`]
        : [],
    ),
  ]
}

/**
 * Reports coordinators that run another version than the data servers. `listClusterAlarms` compares only the
 * data servers.
 */
function versionProblems({ coordinators, servers }: CollectedClusterState): string[] {
  const told = statusesOfAnsweringServers(servers).flatMap(({ version }) => version ?? [])
  const ofServers = new Set(told)
  const [version] = told
  const others = coordinators.filter((one) => one.version !== null && one.version !== version)
  if (ofServers.size !== 1 || others.length === 0) return []
  const names = others.map((one) => `coordinator ${one.client} ${one.version}`).join(', ')
  return [`several versions run: the data servers have ${version}, ${names}. Finish the upgrade`]
}

function chainProblems(picture: ReportedChain): string[] {
  const { chain, members, wanted, rows } = picture
  const problems: string[] = []
  if (lacksMembers(picture)) {
    const danger = servingCount(picture) === 1 ? ', and is not redundant' : ''
    problems.push(
      `${chain} has fewer than ${wanted} serving members${danger}: if this lasts, start another server`,
    )
  }
  for (const { server, replica } of rows) {
    const lag = replicaLagInEntries(picture, replica)
    if (lag > LAG_MAX && members.some((member) => member.server === server))
      problems.push(`${server} lacks ${lag} entries of ${chain}: look at its disk, its network and its load`)
  }
  return problems
}

/**
 * Reports data servers that do not reach the coordinators although these work. While the coordinators are
 * down, no server reaches them, so that is not reported for each server.
 */
function cutOffServers({ servers, coordinators }: CollectedClusterState): string[] {
  if (!coordinators.some(({ serves }) => serves)) return []
  return statusesOfAnsweringServers(servers).flatMap(({ server, hearsCoordinators }) =>
    hearsCoordinators
      ? []
      : [`${server} does not reach the coordinators: it gets no lease, so its strong reads are slow`],
  )
}

const certificateProblems = ({ certificates }: CollectedClusterState): string[] =>
  [...certificates].flatMap(([process, days]) =>
    days < CERTIFICATE_DAYS_MIN
      ? [
          `the certificate of ${process} expires in ${days} days: replace the file, and send SIGHUP to the process`,
        ]
      : [],
  )
