/** Finds what is wrong in a cluster, and says what to do about it. */

import { parseHostPort } from '../../protocol/address.ts'
import { escapeLine } from '../../protocol/escape-text.ts'
import { CLOCK_OFFSET_MS_MAX } from '../../protocol/health.ts'
import type { RefusedClone } from '../../runtime/clone-znodes.ts'
import type { ClusterNode } from '../../server/node/cluster/nodes.ts'
import { describeUnfinishedRestores } from '../backup/unfinished-restores.ts'
import { listClusterAlarms } from '../cluster/cluster-alarms.ts'
import {
  newestChainStatusNotes,
  type ReportedChain,
  replicaLagInEntries,
  statusesOfAnsweringServers,
} from '../cluster/cluster-status.ts'
import { FOREIGN_STATE } from '../coordinators/foreign-coordinators.ts'
import { type CollectedClusterState, DAY_MS } from './cluster-state.ts'
import { coordinatorLabel, coordinatorProblems, TIMEOUT_ADVICE } from './coordinator-problems.ts'
import { describeDamageProblems } from './damage.ts'
import { describeMirrorCrowds } from './mirror-crowds.ts'
import { describeReachedLimits } from './reached-limits.ts'

/** A certificate that expires in fewer days than this is reported. */
const CERTIFICATE_DAYS_MIN = 14
/** A replica that is more than this many entries behind counts as lagging. */
const LAG_ENTRIES_MAX = 10_000

/** Returns one sentence per problem, with its remedy. Empty if the cluster is healthy. */
export function describeHealthProblems(cluster: CollectedClusterState): string[] {
  const { chains, servers, coordinators } = cluster
  const down = nodesThatAreDown(cluster)
  const drained = drainedServersThatAreNeeded(cluster)
  const cutOffAlarms = statusesOfAnsweringServers(servers).flatMap((status) => status.cutOff ?? [])
  return [
    // These come first. On a machine that is cut off, all other machines seem lost, and an operator who
    // replaced them would split the cluster.
    ...cutOffAlarms,
    ...(cutOffAlarms.length > 0 && !coordinators.some(({ serves }) => serves)
      ? ['the others may be healthy: check the network, and run `catenary health` on another machine']
      : []),
    ...down.map((node) => describeDownNode(node, cluster)),
    ...drained.map((server) => describeDrainedServer(server, cluster)),
    ...coordinatorProblems(cluster, down),
    ...silentServerProblems(cluster, down),
    ...foreignClusterProblems(cluster),
    ...chainProblems(cluster, down.length + drained.length),
    ...(isOnOneMachine(cluster) ? [] : sharedMachineProblems(cluster)),
    ...describeUnfinishedRestores(cluster.restores ?? []),
    ...cloneProblems(cluster),
    ...clockProblems(cluster),
    ...listClusterAlarms(chains, servers).filter((alarm) => !cutOffAlarms.includes(alarm)),
    ...describeDamageProblems(cluster, Date.now()),
    ...versionProblems(cluster),
    ...chains.flatMap(lagProblems),
    ...coordinatorConnectionProblems(cluster),
    ...certificateProblems(cluster),
    ...describeReachedLimits(cluster).problems,
    ...describeMirrorCrowds(cluster).problems,
    ...lateClientProblems(cluster),
    ...slowHolderProblems(cluster),
    ...slowCacheProblems(cluster),
    ...secretProblems(cluster),
  ]
}

function describeDownNode(
  { name, host, port }: ClusterNode,
  { foreignAddresses = [] }: CollectedClusterState,
): string {
  // If the port of the node is unknown, any port of its host counts.
  const isTaken = foreignAddresses
    .map(parseHostPort)
    .some((address) => address?.host === host && address.port === (port ?? address.port))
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

/**
 * Reports the manager's notes, and the chains that lack members.
 * @param absentCount - the number of nodes and servers that are already reported as down or drained.
 */
function chainProblems({ chains, servers }: CollectedClusterState, absentCount: number): string[] {
  // A node that is down or drained is one problem. The short chains that it causes are not reported
  // separately, unless only one copy remains.
  const isExplained = (chain: ReportedChain) =>
    absentCount > 0 && servingCount(chain) > 1 && servingCount(chain) + absentCount >= (chain.wanted ?? 0)
  const notes = newestChainStatusNotes(servers).filter(({ isProgress }) => !isProgress)
  const shortageNoteOf = (chain: ReportedChain) =>
    notes.find((note) => note.chain === chain.chain && note.isShortage)
  // Do not report these notes by themselves: `shortageProblem` quotes them, or a node that is down or drained
  // explains them.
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

/** Reports the client whose mirrors or cache have most often kept writes waiting. */
function lateClientProblems({ servers }: CollectedClusterState): string[] {
  const [worst] = statusesOfAnsweringServers(servers)
    .flatMap((status) => status.lateHolder ?? [])
    .sort((a, b) => b.lateCount - a.lateCount)
  if (worst === undefined) return []
  const { lateCount, longestWaitMs } = worst
  return [
    `${describeClient(worst)} has kept writes waiting ${lateCount} times, for up to ${longestWaitMs} ms, so its mirrors and cache were paused: look for a blocked event loop, or raise \`catenary settings --late-after\` if it is far away. \`catenary top\` lists such clients`,
  ]
}

const describeClient = ({ name, user, address }: Record<'name' | 'user' | 'address', string>): string =>
  escapeLine(`${name === '' ? 'a client' : `the client ${name}`} of the user ${user} at ${address}`)

/** Reports the servers whose writes mostly wait for mirrors or caches, even if those are never late. */
function slowHolderProblems({ servers }: CollectedClusterState): string[] {
  return statusesOfAnsweringServers(servers).flatMap(({ server, slowHolders }) => {
    if (!slowHolders) return []
    const { count, worst } = slowHolders
    const clients = worst.map((holder) => `${holder.waitMs} ms for ${describeClient(holder)}`)
    if (count > worst.length) clients.push(`and for ${count - worst.length} more`)
    return `writes of mirrored or cached keys at ${server} mostly wait for their holders: ${clients.join(', ')}. Look for a busy event loop there, or raise \`catenary settings --late-after\` if they are far away. \`catenary top\` lists their prefixes`
  })
}

/** Reports the users who may not cache for now, because their clients have kept writes waiting. */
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
 * Returns the nodes that have no session and whose processes do not answer. A spare node is included, too,
 * until the operator removes it.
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

/** Whether all servers have the same host. Such a cluster is a trial, so sharing a machine is no problem. */
const isOnOneMachine = ({ metadata }: CollectedClusterState): boolean =>
  new Set(Array.from(metadata?.servers.values() ?? [], ({ host }) => host)).size === 1

function sharedMachineProblems({ chains, metadata }: CollectedClusterState): string[] {
  return chains.flatMap(({ chain, members }) => {
    const hosts = members.flatMap(({ server }) => metadata?.servers.get(server)?.host ?? [])
    const shared = hosts.find((host, i) => hosts.indexOf(host) !== i)
    if (shared === undefined) return []
    const count = hosts.filter((host) => host === shared).length
    return `${chain} has ${count} of its ${members.length} copies on the machine ${shared}: if this lasts, add a node on another machine`
  })
}

/** Returns a remark if all nodes of a cluster share one machine. That is the operator's choice. */
export const describeSingleMachine = (cluster: CollectedClusterState): string[] =>
  cluster.nodes?.length && isOnOneMachine(cluster) && sharedMachineProblems(cluster).length > 0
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

/**
 * A clone is reported for this long after it was refused. Its process stops then, so we cannot see whether
 * its directory has been emptied since.
 */
const CLONE_REPORT_MINUTES = 10
const CLONE_REPORT_MS = CLONE_REPORT_MINUTES * 60_000

function cloneProblems({ clones = [], metadata, nodes = [] }: CollectedClusterState): string[] {
  // The server may since have moved to the clone's machine. The directory there is then the real one.
  // `original` is the `copyId` of the server that was running when the clone was refused.
  const hasMovedThere = ({ server, host, original }: RefusedClone) => {
    const registered = metadata?.servers.get(server)
    const current = registered ?? nodes.find(({ name }) => name === server)
    return current?.host === host && registered?.copyId !== original
  }
  return clones
    .filter((clone) => Date.now() - clone.atWallMs < CLONE_REPORT_MS && !hasMovedThere(clone))
    .map(
      ({ server, host }) =>
        `a clone of ${server} at ${host} was refused in the last ${CLONE_REPORT_MINUTES} minutes: empty its directory`,
    )
}

/** Reports the servers whose wall clock disagrees with most others. This machine's clock breaks a tie. */
function clockProblems({ servers }: CollectedClusterState): string[] {
  const clocks = statusesOfAnsweringServers(servers).flatMap(({ server, wallMs }) =>
    wallMs === undefined ? [] : { server, wallMs },
  )
  const countAgreeing = (wallMs: number) =>
    clocks.filter((other) => Math.abs(other.wallMs - wallMs) <= CLOCK_OFFSET_MS_MAX).length
  const nowMs = Date.now()
  const [referenceMs = nowMs] = clocks
    .map(({ wallMs }) => wallMs)
    .sort((a, b) => countAgreeing(b) - countAgreeing(a) || Math.abs(a - nowMs) - Math.abs(b - nowMs))
  return clocks.flatMap(({ server, wallMs }) => {
    const offsetMs = Math.abs(wallMs - referenceMs)
    if (offsetMs <= CLOCK_OFFSET_MS_MAX) return []
    const offset =
      offsetMs < 2 * DAY_MS ? `${Math.round(offsetMs / 1000)} s` : `${Math.round(offsetMs / DAY_MS)} days`
    return `the clock of ${server} is ${offset} ${wallMs > referenceMs ? 'ahead' : 'behind'}: set it`
  })
}

/** Returns one sentence for each change that is making progress, such as a move of slots. */
export const describeOngoingClusterChanges = ({ servers }: CollectedClusterState): string[] =>
  newestChainStatusNotes(servers).flatMap(({ reason, isProgress }) => (isProgress ? reason : []))

/**
 * Reports a server that does not answer if it still has its session, if it is a member of a chain, or if a
 * chain lacks members. So a server that was replaced is not reported, even if others still remember it.
 */
function silentServerProblems(
  { chains, servers, whyNoServerAnswered, metadata, nodes = [] }: CollectedClusterState,
  down: readonly ClusterNode[],
): string[] {
  if (servers.length === 0)
    return [`no data server was asked, because none was found: ${whyNoServerAnswered}`]
  if (servers.every(({ error }) => error !== null))
    return [`no data server answers: ${whyNoServerAnswered ?? 'are they running?'}`]
  const members = new Set<string>(chains.flatMap((chain) => chain.members.map(({ server }) => server)))
  const isAnyChainShort = chains.some(lacksMembers)
  const ignored = [...down, ...nodes.filter(({ isRemoved }) => isRemoved)].map(({ name }) => name)
  return servers.flatMap(({ server, error }) => {
    if (error === null || ignored.includes(server)) return []
    if (metadata?.servers.has(server))
      return `${server} does not answer this command, but still has its session: ${TIMEOUT_ADVICE}`
    return isAnyChainShort || members.has(server)
      ? `${server} does not answer: start it. If it is lost for good, start a new server`
      : []
  })
}

const servingCount = ({ members }: ReportedChain) => members.filter(({ serving }) => serving).length
const lacksMembers = (chain: ReportedChain) => chain.wanted !== null && servingCount(chain) < chain.wanted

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
  const names = others.map((one) => `${coordinatorLabel(nodes, one.client)} ${one.version}`).join(', ')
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
    return lag > LAG_ENTRIES_MAX && members.some((member) => member.server === server)
      ? `${server} lacks ${lag} entries of ${chain}: look at its disk, its network and its load`
      : []
  })
}

/**
 * Reports data servers that do not reach the coordinators although these work. While the coordinators are
 * down, no server reaches them, so that is not reported for each server.
 */
function coordinatorConnectionProblems({ servers, coordinators }: CollectedClusterState): string[] {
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
  // `certificates` names a coordinator by its address. Prefer the name of its node.
  const address = /^coordinator (.*)/.exec(processName)?.[1]
  const name = address === undefined ? processName : coordinatorLabel(nodes, address)
  const whose = expiring.length === 1 ? name : `${expiring.length} processes`
  return [`the certificate or the CA of ${whose} expires in ${daysLeft} days: replace it, then send SIGHUP`]
}
