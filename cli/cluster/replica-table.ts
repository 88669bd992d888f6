/** The table of `catenary status`: one row for each replica, and one for each server without any. */

import type { ServerStatus } from '../../client/index.ts'
import type { HostedReplicaStatus } from '../../protocol/status.ts'
import { formatBinaryBytes } from '../../runtime/number-text.ts'
import { formatTable } from '../output/print.ts'
import {
  type ReportedChain,
  replicaLagInEntries,
  type ServerReplica,
  silentMembers,
} from './cluster-status.ts'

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
  const rowsOfOthers = others.map(({ server, error }) =>
    blankRow('', server, error === null ? 'in no chain' : 'does not answer'),
  )
  return formatTable(COLUMNS, [...rows, ...rowsOfOthers])
}

type TableRow = readonly (string | number)[]

/** A table row with only the chain, the server and a remark. */
const blankRow = (chain: string, server: string, remark: string): TableRow => [
  chain,
  server,
  ...COLUMNS.slice(2, -1).map(() => ''),
  remark,
]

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
  const remarks = describeReplica(reportedChain, server, replica)
  if (storage !== undefined && storage !== 'ok') remarks.push(`storage: ${storage}`)
  const { chain } = reportedChain
  const fileCells =
    file === undefined ? ['', ''] : [formatBinaryBytes(file.bytes), percentText(file.freeShare)]
  return [
    chain,
    server,
    role,
    epoch,
    commit,
    dirty,
    lag,
    keys,
    ...fileCells,
    leaseText(leaseMs, hearsCoordinators),
    remarks.join(', '),
  ]
}

function describeReplica(
  reportedChain: ReportedChain,
  server: string,
  replica: HostedReplicaStatus,
): string[] {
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

/** Formats the time that a lease has left. `idle` means that the server gets one when a reader needs it. */
function leaseText(ms: number, hearsCoordinators: boolean): string {
  if (ms > 0) return `${(ms / 1000).toFixed(1)} s`
  return hearsCoordinators ? 'idle' : 'none'
}
