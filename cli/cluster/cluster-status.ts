/** Combines the statuses of all servers into one view of the cluster. */

import type { ServerStatus } from '../../client/index.ts'
import type { ServerIncarnation } from '../../protocol/chain-config.ts'
import { desiredChainLength, newestClusterOptions } from '../../protocol/cluster.ts'
import type { ChainStatusNote } from '../../protocol/orders.ts'
import type { DataServerStatus, HostedReplicaStatus, ReplicaStatus } from '../../protocol/status.ts'
import { compareByTrailingNumber, formatChainMembers } from '../../server/node/cluster/cluster-metadata.ts'

export interface ServerReplica {
  readonly server: string
  readonly replica: HostedReplicaStatus
}

/** One chain as its members report it, in the newest epoch that any of them knows. */
export interface ReportedChain {
  readonly chain: string
  readonly epoch: number
  readonly members: ReplicaStatus['members']
  readonly joining: ServerIncarnation | null
  /** Number of members that the chain should have, or null if the servers do not report it. */
  readonly wanted: number | null
  /** Members in chain order, then the joiner, then other servers that have a replica. */
  readonly rows: readonly ServerReplica[]
  /** The seq of the newest log entry that a member or the joiner holds. Other replicas do not count. */
  readonly last: number
}

/** The statuses of the servers that have answered. */
export const statusesOfAnsweringServers = (servers: readonly ServerStatus[]): DataServerStatus[] =>
  servers.flatMap(({ status }) => status ?? [])

export function collectReportedChains(servers: readonly ServerStatus[]): ReportedChain[] {
  const statuses = statusesOfAnsweringServers(servers)
  const rows = statuses.flatMap(({ server, replicas }) => replicas.map((replica) => ({ server, replica })))
  const names = [...new Set(rows.map(({ replica }) => replica.chain))].sort(compareByTrailingNumber)
  const options = newestClusterOptions(statuses.flatMap(({ cluster }) => cluster ?? []))
  return names.map((chain) => {
    const wanted = options === null ? null : desiredChainLength(options, chain)
    const rowsOfChain = rows.filter(({ replica }) => replica.chain === chain)
    return { ...summarizeChain(chain, rowsOfChain), wanted }
  })
}

function summarizeChain(chain: string, rows: readonly ServerReplica[]): Omit<ReportedChain, 'wanted'> {
  const newest = rows.reduce<ReplicaStatus | null>(
    (best, { replica }) => (best === null || replica.epoch > best.epoch ? replica : best),
    null,
  )
  const members = newest?.members ?? []
  const joining = newest?.joining ?? null
  const order: string[] = members.map(({ server }) => server)
  if (joining !== null) order.push(joining.server)
  const positionOf = ({ server }: ServerReplica) =>
    order.includes(server) ? order.indexOf(server) : order.length
  return {
    chain,
    epoch: newest?.epoch ?? 0,
    members,
    joining,
    rows: [...rows].sort((a, b) => positionOf(a) - positionOf(b) || (a.server < b.server ? -1 : 1)),
    last: Math.max(
      0,
      ...rows.filter(({ server }) => order.includes(server)).map(({ replica }) => replica.last ?? 0),
    ),
  }
}

/**
 * Returns the servers that the chain's configuration lists, but that have reported no status for this chain.
 */
export const silentMembers = ({ members, rows }: ReportedChain): string[] =>
  members.map(({ server }) => server as string).filter((server) => !rows.some((row) => row.server === server))

/** Number of entries that a replica lacks; 0 if its protocol has no ordered log. */
export const replicaLagInEntries = ({ last }: ReportedChain, replica: ReplicaStatus): number =>
  Math.max(0, last - (replica.last ?? last))

/**
 * Returns the chain manager's notes, which explain what each chain is waiting for. Servers report copies of
 * the notes, and the newest copy is used.
 */
export function newestChainStatusNotes(servers: readonly ServerStatus[]): readonly ChainStatusNote[] {
  const copies = statusesOfAnsweringServers(servers).flatMap(({ managerNotes }) => managerNotes ?? [])
  return copies.sort((a, b) => b.zxid - a.zxid)[0]?.notes ?? []
}

/**
 * Formats the chain manager's notes for the terminal, one line each. The text of a note already names its
 * chain. Problems are marked with `!`.
 */
export const formatChainStatusNotes = (notes: readonly ChainStatusNote[]): string[] =>
  notes.map(({ reason, isProgress }) => (isProgress ? reason : `! ${reason}`))

export const formatChainStatusLine = ({ chain, epoch, members, joining, wanted }: ReportedChain): string =>
  epoch === 0
    ? `${chain}: these servers do not know its members yet`
    : `${chain}, epoch ${epoch}: ${formatChainMembers(members, joining)}${memberCountText(members, wanted)}`

/** Whether a chain has no members yet, or more or fewer than it should have. */
export const hasUnwantedLength = ({ epoch, members, wanted }: ReportedChain): boolean =>
  epoch === 0 || memberCountText(members, wanted) !== ''

/** Describes how the number of members differs from the wanted number. Empty if they are equal. */
function memberCountText(members: ReportedChain['members'], wanted: number | null): string {
  const serving = members.filter((member) => member.serving && !member.leaving).length
  return wanted === null || serving === wanted ? '' : `; ${serving} of ${wanted} members serve`
}

/** Formats the line for a server that did not answer, with the reason. */
export const formatUnreachableServer = ({ server, error }: ServerStatus): string =>
  `${server} does not answer: ${error?.message ?? 'unknown'}`
