/** Finds what is wrong in a cluster, and says what to do about it. */

import type { ServerStatus } from '../../client/index.ts'
import { describeAdmissionProblem, REPLACE_COORDINATOR_ADVICE } from '../../coordinator/process/status.ts'
import { parseHostPort } from '../../protocol/address.ts'
import { escapeLine } from '../../protocol/escape-text.ts'
import { CLOCK_OFFSET_MS_MAX } from '../../protocol/health.ts'
import { isShortageNote } from '../../protocol/shortage-notes.ts'
import type { RefusedClone } from '../../runtime/clone-znodes.ts'
import type { UnfinishedRestore } from '../../server/data/backup/format.ts'
import type { ClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'
import type { CoordinatorProbeResult } from '../../server/node/cluster/coordinator-probe.ts'
import { type ClusterNode, nodeNameOfCoordinator } from '../../server/node/cluster/nodes.ts'
import { describeUnfinishedRestores } from '../backup/unfinished-restores.ts'
import {
  listClusterAlarms,
  newestChainStatusNotes,
  type ReportedChain,
  replicaLagInEntries,
  statusesOfAnsweringServers,
} from '../cluster/cluster-status.ts'
import { FOREIGN_STATE } from '../coordinators/foreign-coordinators.ts'
import { describeDamageProblems } from './damage.ts'

export interface DetailedCoordinatorProbeResult extends CoordinatorProbeResult {
  /** The coordinator's version, or null if it does not report one. */
  readonly version: string | null
  /** The newest protocol version that it speaks. Read it with `protocolVersionOf`. */
  readonly protocolVersion?: number
  readonly freeMiB: number | null
  /** Whether its last check of its files has found damage. */
  readonly isDamaged?: boolean
  /** Whether the ensemble's configuration gives it no vote. A coordinator that is down cannot say that. */
  readonly isLearner?: boolean
}

/** The collected state of all processes. */
export interface CollectedClusterState {
  readonly chains: readonly ReportedChain[]
  readonly servers: readonly ServerStatus[]
  /** Why no data server has answered, with advice. Absent if one has. */
  readonly whyNoServerAnswered?: string
  /** The coordinators that were asked. Empty if nobody has told us where they are. */
  readonly coordinators: readonly DetailedCoordinatorProbeResult[]
  /** Whether the processes were asked with TLS. */
  readonly usesTls?: boolean
  /** Days until the certificate of each process expires. Those without TLS are missing. */
  readonly certificates: ReadonlyMap<string, number>
  /** The machines that run `catenary node`. Absent if they could not be read from the coordinators. */
  readonly nodes?: readonly ClusterNode[]
  /** Absent if they could not be read from the coordinators. */
  readonly clones?: readonly RefusedClone[]
  /** The restores that have not ended. Absent if they could not be read from the coordinators. */
  readonly restores?: readonly UnfinishedRestore[]
  /** The given addresses at which another cluster answers. Absent if there are none. */
  readonly foreignAddresses?: readonly string[]
  /** Settings and registrations. Absent if they could not be read from the coordinators. */
  readonly metadata?: Pick<ClusterMetadata, 'options' | 'servers' | 'drains'>
}

/**
 * A coordinator with less free disk space than this is reported, because it needs room for its next
 * snapshots.
 */
const COORDINATOR_FREE_MIB_MIN = 64
const DAY_MS = 86_400_000
const VOTERS_MIN = 3
const TIMEOUT_ADVICE = 'repeat it with a longer --timeout, and check the network from here'
const CERTIFICATE_DAYS_MIN = 14
/** A replica that is more than this many entries behind counts as lagging. */
const LAG_MAX = 10_000

/** Returns one sentence per problem, with its remedy. Empty if the cluster is healthy. */
export function describeHealthProblems(cluster: CollectedClusterState): string[] {
  const { chains, servers, coordinators } = cluster
  const down = nodesThatAreDown(cluster)
  const drained = drainedServersThatAreNeeded(cluster)
  const cutOff = statusesOfAnsweringServers(servers).flatMap((status) => status.cutOff ?? [])
  return [
    // Seen from a machine that is cut off, all others seem lost. A repair for that would split the cluster.
    ...cutOff,
    ...(cutOff.length > 0 && !coordinators.some(({ serves }) => serves)
      ? ['the others may be healthy: check the network, and run `catenary health` on another machine']
      : []),
    ...down.map((node) => describeDownNode(node, cluster)),
    ...drained.map((server) => describeDrainedServer(server, cluster)),
    ...coordinatorProblems(cluster, down),
    ...silentServerProblems(cluster, down),
    ...foreignClusterProblems(cluster),
    ...chainProblems(cluster, down.length + drained.length),
    ...(isOnOneMachine(cluster) ? [] : describeSharedMachines(cluster)),
    ...describeUnfinishedRestores(cluster.restores ?? []),
    ...cloneProblems(cluster),
    ...clockProblems(cluster),
    ...listClusterAlarms(chains, servers).filter((alarm) => !cutOff.includes(alarm)),
    ...describeDamageProblems(cluster, Date.now()),
    ...versionProblems(cluster),
    ...chains.flatMap(lagProblems),
    ...coordinatorLinkProblems(cluster),
    ...certificateProblems(cluster),
    ...lateHolderProblems(cluster),
    ...slowCacheProblems(cluster),
    ...secretProblems(cluster),
  ]
}

function describeDownNode(
  { name, host, port }: ClusterNode,
  { foreignAddresses = [] }: CollectedClusterState,
): string {
  const isTaken = foreignAddresses
    .map(parseHostPort)
    .some((at) => at?.host === host && at.port === (port ?? at.port))
  const state = isTaken ? 'has lost its address to a node of another cluster' : 'is down or cut off'
  return `${name} at ${host} ${state}. If it is lost for good: catenary node remove ${name}`
}

const describeDrainedServer = (server: string, cluster: CollectedClusterState): string =>
  cluster.nodes?.some(({ name }) => name === server)
    ? `${server} is drained: undo that by \`catenary chain add ${server}\`, or finish by \`catenary node remove ${server}\``
    : `${server} is drained: undo that by \`catenary chain add ${server}\`, or start another server`

function foreignClusterProblems({ coordinators, foreignAddresses = [] }: CollectedClusterState): string[] {
  const foreign = [
    ...foreignAddresses,
    ...coordinators.flatMap(({ client, state }) => (state === FOREIGN_STATE ? client : [])),
  ]
  return foreign.length === 0
    ? []
    : [`another cluster answers at ${foreign.join(' and ')}: stop it, or correct the addresses`]
}

/** Reports the manager's notes, and the chains that lack members. */
function chainProblems({ chains, servers }: CollectedClusterState, absentCount: number): string[] {
  // A node that is down or drained is one problem. The short chains that it causes are not reported
  // separately, unless only one copy remains.
  const isExplained = (chain: ReportedChain) =>
    absentCount > 0 && servingCount(chain) > 1 && servingCount(chain) + absentCount >= (chain.wanted ?? 0)
  const notes = newestChainStatusNotes(servers).filter(({ isProgress }) => !isProgress)
  const shortageNoteOf = (chain: ReportedChain) =>
    notes.find((note) => note.chain === chain.chain && isShortageNote(note.reason))
  const shortageNotes = chains
    .filter((chain) => lacksMembers(chain) || isExplained(chain))
    .map(shortageNoteOf)
  return [
    ...notes.flatMap((note) => (shortageNotes.includes(note) ? [] : note.reason)),
    ...chains.flatMap((chain) =>
      lacksMembers(chain) && !isExplained(chain) ? shortageProblem(chain, shortageNoteOf(chain)?.reason) : [],
    ),
  ]
}

function lateHolderProblems({ servers }: CollectedClusterState): string[] {
  const [worst] = statusesOfAnsweringServers(servers)
    .flatMap((status) => status.lateHolder ?? [])
    .sort((a, b) => b.lateCount - a.lateCount)
  if (worst === undefined) return []
  const { name, user, address, lateCount, longestWaitMs } = worst
  const client = escapeLine(
    `${name === '' ? 'a client' : `the client ${name}`} of the user ${user} at ${address}`,
  )
  return [
    `${client} has kept writes waiting ${lateCount} times, for up to ${longestWaitMs} ms, so its mirrors and cache were paused: look for a blocked event loop, or raise \`catenary settings --late-after\` if it is far away. \`catenary top\` lists such clients`,
  ]
}

function slowCacheProblems({ servers }: CollectedClusterState): string[] {
  const users = statusesOfAnsweringServers(servers).flatMap((status) => status.usersWithoutCache ?? [])
  return [...new Set(users)].map(
    (user) =>
      `the caches or mirrors of the user ${user} keep writes waiting, so its new connections may not cache for a minute: look for a process that hangs or restarts in a loop`,
  )
}

const secretProblems = ({ servers }: CollectedClusterState): string[] =>
  statusesOfAnsweringServers(servers).some((status) => status.hasGuessableSecret)
    ? [
        'the secret was not made by `catenary secret`, so whoever reaches a port can try to guess it offline: replace it, as "Introducing or changing the secret" in docs/operating/SECRET.md says',
      ]
    : []

/**
 * Returns the nodes that have no session, and of which no process answers. A spare counts, too, until it is
 * removed.
 */
function nodesThatAreDown({
  nodes = [],
  servers,
  coordinators,
  metadata,
}: CollectedClusterState): ClusterNode[] {
  const runs = ({ name, coordinator }: ClusterNode) =>
    metadata?.servers.has(name) ||
    servers.some(({ server, error }) => server === name && error === null) ||
    coordinators.some((one) => one.client === coordinator && one.answers)
  return nodes.filter((node) => !node.isRemoved && !runs(node))
}

/** Whether all servers have the same host. That is a trial, in which shared machines are not a problem. */
const isOnOneMachine = ({ metadata }: CollectedClusterState): boolean =>
  new Set(Array.from(metadata?.servers.values() ?? [], ({ host }) => host)).size === 1

function describeSharedMachines({ chains, metadata }: CollectedClusterState): string[] {
  return chains.flatMap(({ chain, members }) => {
    const hosts = members.flatMap(({ server }) => metadata?.servers.get(server)?.host ?? [])
    const shared = hosts.find((host, i) => hosts.indexOf(host) !== i)
    if (shared === undefined) return []
    const count = hosts.filter((host) => host === shared).length
    return `${chain} has ${count} of its ${members.length} copies on the machine ${shared}: if this lasts, add a node on another machine`
  })
}

/** Says that a cluster of several nodes has only one machine. The operator has chosen that. */
export const describeSingleMachine = (cluster: CollectedClusterState): string[] =>
  cluster.nodes?.length && isOnOneMachine(cluster) && describeSharedMachines(cluster).length > 0
    ? ['All copies of the data are on one machine.']
    : []

/** Returns the running servers that only a drain keeps out of a chain that lacks members. */
function drainedServersThatAreNeeded({ chains, metadata, nodes = [] }: CollectedClusterState): string[] {
  return (metadata?.drains ?? []).filter(
    (server) =>
      metadata?.servers.has(server) &&
      !nodes.some(({ name, isRemoved }) => name === server && isRemoved) &&
      chains.some((chain) => lacksMembers(chain) && !chain.members.some((one) => one.server === server)),
  )
}

/** A refused clone has stopped, so nothing shows when it is gone. It is reported for this long. */
const CLONE_REPORT_MS = 10 * 60_000

function cloneProblems({ clones = [], metadata, nodes = [] }: CollectedClusterState): string[] {
  // The server may since have moved to the clone's machine. The directory there is then the real one.
  const hasMovedThere = ({ server, host, original }: RefusedClone) => {
    const registered = metadata?.servers.get(server)
    const now = registered ?? nodes.find(({ name }) => name === server)
    return now?.host === host && registered?.copyId !== original
  }
  return clones
    .filter((clone) => Date.now() - clone.atWallMs < CLONE_REPORT_MS && !hasMovedThere(clone))
    .map(
      ({ server, host }) =>
        `a clone of ${server} at ${host} was refused in the last 10 minutes: empty its directory`,
    )
}

/** Reports the servers whose wall clock disagrees with most others. This machine's clock breaks a tie. */
function clockProblems({ servers }: CollectedClusterState): string[] {
  const clocks = statusesOfAnsweringServers(servers).flatMap(({ server, wallMs }) =>
    wallMs === undefined ? [] : { server, wallMs },
  )
  const agreeing = (wallMs: number) =>
    clocks.filter((other) => Math.abs(other.wallMs - wallMs) <= CLOCK_OFFSET_MS_MAX).length
  const nowMs = Date.now()
  const [referenceMs = nowMs] = clocks
    .map(({ wallMs }) => wallMs)
    .sort((a, b) => agreeing(b) - agreeing(a) || Math.abs(a - nowMs) - Math.abs(b - nowMs))
  return clocks.flatMap(({ server, wallMs }) => {
    const offsetMs = Math.abs(wallMs - referenceMs)
    if (offsetMs <= CLOCK_OFFSET_MS_MAX) return []
    const offset =
      offsetMs < 2 * DAY_MS ? `${Math.round(offsetMs / 1000)} s` : `${Math.round(offsetMs / DAY_MS)} days`
    return `the clock of ${server} is ${offset} ${wallMs > referenceMs ? 'ahead' : 'behind'}: set it`
  })
}

/** Returns one sentence for each piece of work that goes well, such as a move of slots. */
export const describeOngoingClusterChanges = ({ servers }: CollectedClusterState): string[] =>
  newestChainStatusNotes(servers).flatMap(({ reason, isProgress }) => (isProgress ? reason : []))

/**
 * Reports servers that do not answer, if they are members of a chain, or if a chain lacks members. A server
 * that was replaced is not reported, even if other servers still remember it.
 */
function silentServerProblems(
  { chains, servers, whyNoServerAnswered, metadata, nodes = [] }: CollectedClusterState,
  down: readonly ClusterNode[],
): string[] {
  if (servers.length === 0)
    return [`no data server was asked, because none was found: ${whyNoServerAnswered}`]
  if (servers.every(({ error }) => error !== null))
    return [`no data server answers: ${whyNoServerAnswered ?? 'are they running?'}`]
  const members = new Set(chains.flatMap((chain) => chain.members.map(({ server }) => server as string)))
  const areAllNeeded = chains.some(lacksMembers)
  const ignored = [...down, ...nodes.filter(({ isRemoved }) => isRemoved)].map(({ name }) => name)
  return servers.flatMap(({ server, error }) => {
    if (error === null || ignored.includes(server)) return []
    if (metadata?.servers.has(server))
      return `${server} does not answer this command, but still has its session: ${TIMEOUT_ADVICE}`
    return areAllNeeded || members.has(server)
      ? `${server} does not answer: start it. If it is lost for good, start a new server`
      : []
  })
}

const servingCount = ({ members }: ReportedChain) => members.filter(({ serving }) => serving).length
const lacksMembers = (chain: ReportedChain) => chain.wanted !== null && servingCount(chain) < chain.wanted

/** Names a coordinator by its node, or else by its address. */
export const coordinatorText = (nodes: readonly ClusterNode[], client: string): string =>
  `coordinator ${nodeNameOfCoordinator(nodes, client) ?? client}`

function coordinatorProblems(cluster: CollectedClusterState, down: readonly ClusterNode[]): string[] {
  const { coordinators, servers, nodes = [] } = cluster
  if (coordinators.length === 0)
    return [
      'the coordinators were not asked, because no data server reported their addresses: give --coordinator',
    ]
  const areReached = statusesOfAnsweringServers(servers).some(({ hearsCoordinators }) => hearsCoordinators)
  if (areReached && coordinators.every(({ isLate }) => isLate))
    return [`the coordinators do not answer this command, but the data servers reach them: ${TIMEOUT_ADVICE}`]
  const silent = coordinators.filter(
    ({ answers, client }) => !answers && !down.some(({ coordinator }) => coordinator === client),
  )
  const hasLeader = coordinators.some(({ serves }) => serves)
  return [
    ...(hasLeader
      ? []
      : [
          'the coordinators have no leader: start a majority of them. If they are lost for good, see `catenary coordinator recover --help`',
        ]),
    ...missingVoterProblems(cluster, down),
    ...coordinators.flatMap(({ client, isDamaged }) =>
      isDamaged
        ? `${coordinatorText(nodes, client)} has damaged files, and could not start again. Take a backup, and ${REPLACE_COORDINATOR_ADVICE}`
        : [],
    ),
    ...coordinators.flatMap(({ client, admission }) =>
      admission === undefined
        ? []
        : `${coordinatorText(nodes, client)} ${describeAdmissionProblem(admission)}`,
    ),
    ...(hasLeader ? coordinators : [])
      .filter(({ answers, serves, admission }) => answers && !serves && admission === undefined)
      .map(
        ({ client }) =>
          `${coordinatorText(nodes, client)} does not follow the leader: see its log and its network`,
      ),
    ...silent.map(({ client, state }) =>
      nodeNameOfCoordinator(nodes, client) === undefined
        ? `coordinator ${client} ${state}: start it. If it is lost for good, see \`catenary coordinator replace --help\`, or for a node \`catenary node remove --help\``
        : `${coordinatorText(nodes, client)} ${state.replace(/: .*/, '')}, although its node runs: if this lasts, see the node’s log, and restart it`,
    ),
    ...coordinators.flatMap(({ client, freeMiB }) =>
      freeMiB !== null && freeMiB < COORDINATOR_FREE_MIB_MIN
        ? [
            `${coordinatorText(nodes, client)}: its disk has ${freeMiB} MiB free. Make room before it has to stop`,
          ]
        : [],
    ),
  ]
}

function missingVoterProblems(
  { coordinators, metadata, nodes = [] }: CollectedClusterState,
  down: readonly ClusterNode[],
): string[] {
  const nodesWithoutCoordinator = nodes.filter(
    (node) => !node.isRemoved && node.coordinator === null && !down.includes(node),
  )
  const wanted = metadata?.options.coordinators ?? VOTERS_MIN
  const voters = coordinators.filter(({ state, isLearner }) => !isLearner && state !== 'observer').length
  // A single coordinator is a choice, as for a trial, unless there are more nodes.
  if (coordinators.length + nodesWithoutCoordinator.length <= 1 || voters >= wanted) return []
  return [
    voters < VOTERS_MIN
      ? `the coordinators are not redundant: that needs ${VOTERS_MIN} voting members, not ${voters}. Add a node or a coordinator`
      : `only ${voters} of ${wanted} coordinators vote: if this lasts, add a node, or run \`catenary scale --coordinators 3\``,
    ...(coordinators.length < wanted ? nodesWithoutCoordinator : []).map(
      ({ name }) => `${name} runs no coordinator: it starts one unless it is drained`,
    ),
  ]
}

/**
 * Reports coordinators that run another version than the data servers. `listClusterAlarms` compares only the
 * data servers.
 */
function versionProblems({ coordinators, servers, nodes = [] }: CollectedClusterState): string[] {
  const reportedVersions = statusesOfAnsweringServers(servers).flatMap(({ version }) => version ?? [])
  const serverVersions = new Set(reportedVersions)
  const [version] = reportedVersions
  const others = coordinators.filter((one) => one.version !== null && one.version !== version)
  if (serverVersions.size !== 1 || others.length === 0) return []
  const names = others.map((one) => `${coordinatorText(nodes, one.client)} ${one.version}`).join(', ')
  return [`several versions are running: the data servers have ${version}, ${names}. Upgrade the others`]
}

/** Describes a chain that lacks members. It prefers the manager's note, which says why no server joins. */
function shortageProblem(reportedChain: ReportedChain, note: string | undefined): string {
  const shortage = note ?? `${reportedChain.chain} has fewer than ${reportedChain.wanted} serving members`
  const danger = servingCount(reportedChain) === 1 ? '. It is not redundant' : ''
  return `${shortage}${danger}: if this lasts, start another server`
}

function lagProblems(reportedChain: ReportedChain): string[] {
  const { chain, members, rows } = reportedChain
  return rows.flatMap(({ server, replica }) => {
    const lag = replicaLagInEntries(reportedChain, replica)
    return lag > LAG_MAX && members.some((member) => member.server === server)
      ? `${server} lacks ${lag} entries of ${chain}: look at its disk, its network and its load`
      : []
  })
}

/**
 * Reports data servers that do not reach the coordinators although these work. While the coordinators are
 * down, no server reaches them, so that is not reported for each server.
 */
function coordinatorLinkProblems({ servers, coordinators }: CollectedClusterState): string[] {
  if (!coordinators.some(({ serves }) => serves)) return []
  return statusesOfAnsweringServers(servers).flatMap(({ server, hearsCoordinators }) =>
    hearsCoordinators
      ? []
      : [`${server} does not reach the coordinators: it gets no lease, so its strong reads are slow`],
  )
}

/** Reports only the earliest expiry, because all processes may share one CA. The table shows each expiry. */
function certificateProblems({ certificates, nodes = [] }: CollectedClusterState): string[] {
  const expiring = [...certificates].filter(([, days]) => days < CERTIFICATE_DAYS_MIN)
  const [first] = expiring.sort(([, a], [, b]) => a - b)
  if (first === undefined) return []
  const [processName, daysLeft] = first
  const name = processName.replace(/^coordinator (.*)/, (_, client: string) => coordinatorText(nodes, client))
  const whose = expiring.length === 1 ? name : `${expiring.length} processes`
  return [`the certificate or the CA of ${whose} expires in ${daysLeft} days: replace it, then send SIGHUP`]
}
