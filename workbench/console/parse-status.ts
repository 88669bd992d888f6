/** Extracts the data that the page displays from the status of a process. */

import * as v from 'valibot'
import { type CoordinatorStatus, coordinatorStatusSchema } from '../../coordinator/process/status.ts'
import { formatAddress, parseHostPort } from '../../protocol/address.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import { parseJsonWithSchema } from '../../protocol/json.ts'
import { type DataServerStatus, dataServerStatusSchema, type ReplicaStatus } from '../../protocol/status.ts'
import { extractRequestHistograms, type RequestLatencyHistograms } from './request-histograms.ts'
import type {
  LiveChainConfig,
  LiveCoordinatorStatus,
  LiveReplicaStatus,
  LiveServerStatus,
} from './snapshot.ts'

/** The status of a server: its replicas, and its view of all chains. */
export interface ParsedServerStatus {
  readonly type: 'server'
  /** The whole status, as the server has sent it. */
  readonly status: DataServerStatus
  readonly server: Omit<LiveServerStatus, 'rates'>
  readonly chains: readonly LiveChainConfig[]
  /** The address of the server's client port, or null if it has none (with the nats transport). */
  readonly clientAddress: string | null
  readonly histograms: RequestLatencyHistograms
}

export interface ParsedCoordinatorStatus {
  readonly type: 'coordinator'
  readonly coordinator: LiveCoordinatorStatus
  /** The client addresses of all coordinators. */
  readonly ensemble: readonly string[]
}

const statusSchema = v.union([dataServerStatusSchema, coordinatorStatusSchema])

/**
 * @returns null if the JSON is not the status of a data server or a coordinator. That happens if an unrelated
 * program uses the port.
 */
export function parseProcessStatus(
  json: string,
  address: string,
): ParsedServerStatus | ParsedCoordinatorStatus | null {
  const status = parseJsonWithSchema(statusSchema, json)
  if (status === null) return null
  return 'server' in status
    ? toParsedServerStatus(status, address)
    : toParsedCoordinatorStatus(status, address)
}

export function toParsedServerStatus(status: DataServerStatus, address: string): ParsedServerStatus {
  const {
    incarnation,
    hearsCoordinators,
    leaseMs,
    storage,
    pendingRequests,
    residentBytes,
    address: reportedAddress,
  } = status
  return {
    type: 'server',
    status,
    server: {
      name: status.server,
      address,
      answers: true,
      error: null,
      incarnation,
      hearsCoordinators,
      leaseMs,
      storage,
      pendingRequests,
      residentBytes,
      replicas: status.replicas.map(toLiveReplica),
    },
    chains: status.configurations.map(toLiveChain),
    clientAddress: reportedAddress && usableAddress(reportedAddress.host, reportedAddress.port),
    histograms: extractRequestHistograms(status),
  }
}

function toParsedCoordinatorStatus(status: CoordinatorStatus, address: string): ParsedCoordinatorStatus {
  // A node's server and coordinator share a name such as `n1`, but the page needs distinct names.
  const name = /^n\d+$/.test(status.member) ? `coordinator ${status.member}` : status.member
  return {
    type: 'coordinator',
    coordinator: { ...status, name, address, answers: true, error: null },
    ensemble: status.ensemble,
  }
}

/**
 * Converts a replica's status for the page, which draws every replication protocol as a chain. Fields that a
 * protocol does not report, such as `dirty`, become 0, false or null.
 */
function toLiveReplica(replica: ReplicaStatus): LiveReplicaStatus {
  const { chain, role, epoch, serving, keys, waitingReads, counters } = replica
  return {
    chain,
    role,
    epoch,
    serving,
    keys,
    waitingReads,
    leaving: replica.leaving ?? false,
    last: replica.last ?? 0,
    durable: replica.durable ?? 0,
    commit: replica.commit ?? 0,
    dirty: replica.dirty ?? 0,
    receivingSnapshot: replica.receivingSnapshot ?? false,
    versionQueries: counters.versionQueries ?? 0,
    successor: replica.successor ?? null,
  }
}

const toLiveChain = ({
  chain,
  epoch,
  members,
  joining,
  slots,
  removed,
  moving,
}: ChainConfig): LiveChainConfig => ({
  chain,
  epoch,
  members: members.map(({ server, serving, leaving }) => ({ server, serving, leaving })),
  joining: joining?.server ?? null,
  slots,
  removed: removed === true,
  moving: moving ?? null,
})

function usableAddress(host: string, port: number): string | null {
  const address = formatAddress({ host, port })
  return parseHostPort(address) !== null && URL.canParse(`http://${address}`) ? address : null
}
