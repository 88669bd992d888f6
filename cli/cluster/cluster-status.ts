/** Combines the statuses of all servers into one view of the cluster. */

import type { ServerStatus } from '../../client/index.ts'
import type { ServerIncarnation } from '../../protocol/chain-config.ts'
import { desiredChainLength, newestClusterOptions } from '../../protocol/cluster.ts'
import type { ChainStatusNote } from '../../protocol/orders.ts'
import { isSpaceAtOrBelow } from '../../protocol/space.ts'
import type { DataServerStatus, HostedReplicaStatus, ReplicaStatus } from '../../protocol/status.ts'
import { formatBinaryBytes } from '../../runtime/number-text.ts'
import { whyServerNotSynced } from '../../server/data/status/readiness.ts'
import { compareByTrailingNumber, formatChainMembers } from '../../server/node/cluster/cluster-metadata.ts'
import { formatTable } from '../output/print.ts'

interface ServerReplica {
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
  /** The seq of the newest log entry that any replica of the chain holds. */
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
  const order = [
    ...members.map(({ server }) => server),
    ...(joining === null ? [] : [joining.server]),
  ] as string[]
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

/** Describes how the number of members differs from the wanted number. Empty if they are equal. */
function memberCountText(members: ReportedChain['members'], wanted: number | null): string {
  const serving = members.filter((member) => member.serving && !member.leaving).length
  return wanted === null || serving === wanted ? '' : `; ${serving} of ${wanted} members serve`
}

const COLUMNS = [
  'chain',
  'server',
  'role',
  'epoch',
  'commit',
  'dirty',
  'lag',
  'keys',
  'file',
  'free',
  'lease',
  'remarks',
]

export function formatReplicaTable(
  chains: readonly ReportedChain[],
  servers: readonly ServerStatus[],
): string {
  const rows = chains.flatMap((reportedChain) => [
    ...reportedChain.rows.map((row) => replicaRow(reportedChain, row, servers)),
    ...silentMembers(reportedChain).map((server) => silentRow(reportedChain.chain, server, servers)),
  ])
  const shown = new Set(rows.map((row) => row[COLUMNS.indexOf('server')]))
  const others = servers.filter(({ server }) => !shown.has(server))
  const idle = others.map(({ server, error }) =>
    blankRow('', server, error === null ? 'in no chain' : 'does not answer'),
  )
  return formatTable(COLUMNS, [...rows, ...idle])
}

type TableRow = readonly (string | number)[]

/** A table row with only the chain, the server and a remark. */
const blankRow = (chain: string, server: string, remark: string): TableRow => [
  chain,
  server,
  ...COLUMNS.slice(2, -1).map(() => ''),
  remark,
]

/**
 * Returns the servers that the chain's configuration lists, but that have reported no status for this chain.
 */
const silentMembers = ({ members, rows }: ReportedChain): string[] =>
  members.map(({ server }) => server as string).filter((server) => !rows.some((row) => row.server === server))

function silentRow(chain: string, server: string, servers: readonly ServerStatus[]): TableRow {
  const asked = servers.find((other) => other.server === server)
  if (asked === undefined) return blankRow(chain, server, 'its address is unknown')
  return blankRow(chain, server, asked.error === null ? 'has no replica of it yet' : 'does not answer')
}

function replicaRow(
  reportedChain: ReportedChain,
  { server, replica }: ServerReplica,
  servers: readonly ServerStatus[],
): TableRow {
  const { role, epoch, commit = '', dirty = '', keys, file, leaseMs = 0 } = replica
  const lag = replicaLagInEntries(reportedChain, replica)
  const { storage, hearsCoordinators = false } =
    servers.find((other) => other.server === server)?.status ?? {}
  const remarks = remarksOf(reportedChain, server, replica)
  if (storage !== undefined && storage !== 'ok') remarks.push(`storage: ${storage}`)
  const { chain } = reportedChain
  const space = file === undefined ? ['', ''] : [formatBinaryBytes(file.bytes), percentText(file.freeShare)]
  return [
    chain,
    server,
    role,
    epoch,
    commit,
    dirty,
    lag,
    keys,
    ...space,
    leaseText(leaseMs, hearsCoordinators),
    remarks.join(', '),
  ]
}

function remarksOf(reportedChain: ReportedChain, server: string, replica: HostedReplicaStatus): string[] {
  const compactedShare = replica.file?.compactedShare ?? null
  const member = reportedChain.members.find((other) => other.server === server)
  const isJoining = reportedChain.joining?.server === server
  return [
    ...(member === undefined && !isJoining ? ['not a member'] : []),
    ...(isJoining ? ['joining'] : []),
    ...(member !== undefined && !replica.serving ? ['not serving'] : []),
    ...(member?.leaving || replica.leaving ? ['leaving'] : []),
    ...(replica.epoch < reportedChain.epoch ? ['does not know the newest epoch yet'] : []),
    ...(replica.receivingSnapshot ? ['receives a snapshot'] : []),
    ...(compactedShare === null ? [] : [`compacting: ${percentText(compactedShare)}`]),
    ...(replica.suspects ? [`suspects ${replica.suspects}`] : []),
  ]
}

const percentText = (share: number) => `${Math.floor(100 * share)} %`

/** A server that hears the coordinators gets a lease as soon as a reader needs one. */
function leaseText(ms: number, hearsCoordinators: boolean): string {
  if (ms > 0) return `${(ms / 1000).toFixed(1)} s`
  return hearsCoordinators ? 'idle' : 'none'
}

/** A failed compaction is an alarm only if more than this share of the file is free. */
const ALARM_FREE_SHARE = 0.5

function spaceAlarms({ server, space, replicas }: DataServerStatus): string[] {
  if (!space?.isShort) return []
  const room = `its disk has room for ${formatBinaryBytes(space.roomBytes)} more data`
  if (!replicas.some(({ serving }) => serving)) return [`${server}: ${room}. Make room, or enlarge the disk`]
  return isSpaceAtOrBelow(space.level, 'full')
    ? [`${server}: its disk is full, so writes that need more room fail. Delete keys, or enlarge the disk`]
    : [`${server}: ${room}. Delete keys or enlarge the disk, before writes fail`]
}

/** Lists the cluster's problems that an operator has to solve. */
export function listClusterAlarms(
  chains: readonly ReportedChain[],
  servers: readonly ServerStatus[],
): string[] {
  const running = statusesOfAnsweringServers(servers)
  const alarms = coordinatorOutageAlarms(chains, running)
  for (const status of running) {
    const { server } = status
    const unready = whyServerNotSynced({ ...status, cluster: null })
    if (unready !== null)
      alarms.push(unready === status.cutOff ? unready : `${server} is not ready: ${unready}`)
    alarms.push(...spaceAlarms(status))
    for (const { chain, file } of status.replicas)
      if (file?.compactionProblem && file.freeShare > ALARM_FREE_SHARE)
        alarms.push(
          `${server}: its store of ${chain} is mostly free, and was not compacted: ${file.compactionProblem}`,
        )
  }
  const versions = new Set(running.map(({ version }) => version))
  if (versions.size > 1)
    alarms.push(
      `several versions are running: ${running.map(({ server, version }) => `${server} ${version}`).join(', ')}`,
    )
  return alarms
}

/**
 * Warns if the coordinators are unreachable. Without them, a dead member is not removed from its chain, so
 * writes to that chain are blocked.
 */
function coordinatorOutageAlarms(
  chains: readonly ReportedChain[],
  running: readonly DataServerStatus[],
): string[] {
  if (running.length === 0 || running.some(({ hearsCoordinators }) => hearsCoordinators)) return []
  const stuck = chains.flatMap((reportedChain) => {
    const silent = silentMembers(reportedChain)
    if (silent.length === 0) return []
    return [
      `${reportedChain.chain} takes no writes until ${silent.join(' and ')}, or the coordinators, are back`,
    ]
  })
  return [
    'no server reaches a majority of the coordinators: no member can be replaced, and servers that were restarted serve nothing. `catenary coordinator list` shows which ones answer',
    ...stuck,
    ...chains
      .filter(({ rows }) => rows.some(({ replica }) => replica.hasGivenSlotsUp))
      .map(
        ({ chain }) =>
          `${chain} has given up slots in a move: they are unavailable until the coordinators are back`,
      ),
  ]
}

/** Formats the line for a server that did not answer, with the reason. */
export const formatUnreachableServer = ({ server, error }: ServerStatus): string =>
  `${server} does not answer: ${error?.message ?? 'unknown'}`

export function clusterStatusToJson(
  chains: readonly ReportedChain[],
  servers: readonly ServerStatus[],
): object {
  return {
    chains: chains.map((reportedChain) => {
      const { chain, epoch, wanted, members, joining, rows } = reportedChain
      const replicas = rows.map(({ server, replica }) => ({
        server,
        lag: replicaLagInEntries(reportedChain, replica),
        ...replica,
      }))
      return { chain, epoch, wanted, members, joining, replicas }
    }),
    notes: newestChainStatusNotes(servers),
    alarms: listClusterAlarms(chains, servers),
    servers: servers.map(({ server, status, error }) => ({
      server,
      answers: error === null,
      error: error?.message ?? null,
      status,
    })),
  }
}
