/** Collects the state of every process of a cluster, for `catenary health`. */

import { parseCoordinatorAddresses } from '../../client/coordinator/addresses.ts'
import type { ServerStatus } from '../../client/index.ts'
import { formatAddress } from '../../protocol/address.ts'
import type { DataServerStatus } from '../../protocol/status.ts'
import type { Address } from '../../protocol/transport.ts'
import { dialSocket } from '../../transport/dial-socket.ts'
import type { TlsSource } from '../../transport/tls-options.ts'
import { collectReportedChains, statusesOfAnsweringServers } from '../cluster/cluster-status.ts'
import { readClusterMetadata } from '../cluster/cluster-tree.ts'
import { fetchServerStatuses, isPermanentError } from '../cluster/server-statuses.ts'
import { ensembleClientAddresses, readEnsembleConfig } from '../coordinators/ensemble-members.ts'
import { fetchCoordinatorEnvironment, probeCoordinators } from '../coordinators/member-states.ts'
import { withCoordinatorSession } from '../target/connect-coordinators.ts'
import { type DiscoveredClusterTarget, discoverCluster } from '../target/discover-cluster.ts'
import { type ClusterTarget, RefusedError } from '../target/target.ts'
import type { CollectedClusterState, DetailedCoordinatorProbeResult } from './problems.ts'

const DAY_MS = 86_400_000
const HANDSHAKE_MS = 2000

/** @throws {RefusedError} a data server does not accept the login. */
export async function collectClusterState(given: ClusterTarget): Promise<CollectedClusterState> {
  const target = await discoverCluster(given)
  const { tls } = target
  const [{ servers, silence }, addresses] = await Promise.all([
    lookAtServers(target),
    fetchCoordinatorAddresses(target),
  ])
  const coordinators = await Promise.all(addresses.map((address) => lookAtCoordinator(address, tls)))
  const listeners = new Map([
    ...addresses.map((address) => [`coordinator ${formatAddress(address)}`, address] as const),
    ...statusesOfAnsweringServers(servers).flatMap(httpListenerOf),
  ])
  const certificates = new Map<string, number>()
  for (const [process, listener] of tls === null ? [] : listeners) {
    const days = await certificateDays(listener, tls)
    if (days !== null) certificates.set(process, days)
  }
  const hasLeader = coordinators.some(({ serves }) => serves)
  const tree = hasLeader
    ? await withCoordinatorSession(target, {}, readClusterMetadata).catch(() => null)
    : null
  return {
    chains: collectReportedChains(servers),
    servers,
    coordinators,
    certificates,
    ...(silence !== null && { silence }),
    ...(tree !== null && { tree }),
  }
}

/** Asks all data servers. If none answers, that is a finding, and the coordinators are still checked. */
async function lookAtServers(target: DiscoveredClusterTarget) {
  try {
    // Without coordinators, a second try could find no other server.
    if (target.silence !== null && target.coordinators.length === 0) throw new Error(target.silence)
    return { servers: await fetchServerStatuses(target), silence: null }
  } catch (error) {
    if (!(error instanceof Error) || isPermanentError(error) || error instanceof RefusedError) throw error
    const servers = target.servers.map((server): ServerStatus => ({ server, status: null, error }))
    return { servers, silence: error.message }
  }
}

/**
 * Returns the addresses of all coordinators, as the coordinators themselves list them. If they do not answer,
 * returns the addresses that an option, a data server or the profile names.
 */
export async function fetchCoordinatorAddresses(target: DiscoveredClusterTarget): Promise<Address[]> {
  if (target.coordinators.length === 0) return []
  const named = [...parseCoordinatorAddresses(target.coordinators).addresses]
  if (!(await probeCoordinators(named, target.tls)).some(({ serves }) => serves)) return named
  const config = await withCoordinatorSession({ ...target, ticket: null }, {}, readEnsembleConfig).catch(
    () => null,
  ) // Apache ZooKeeper may list none
  return config === null ? named : ensembleClientAddresses(config)
}

async function lookAtCoordinator(
  address: Address,
  tls: TlsSource | null,
): Promise<DetailedCoordinatorProbeResult> {
  const [[seen], facts] = await Promise.all([
    probeCoordinators([address], tls),
    fetchCoordinatorEnvironment(address, tls),
  ])
  const free = Number.parseInt(facts.get('disk.free') ?? '', 10)
  return {
    ...(seen ?? { client: formatAddress(address), answers: false, serves: false, state: 'does not answer' }),
    version: facts.get('catenary.version') ?? null,
    freeMiB: Number.isNaN(free) ? null : free,
  }
}

function httpListenerOf({ server, address, httpPort }: DataServerStatus): [string, Address][] {
  return address && httpPort ? [[server, { host: address.host, port: httpPort }]] : []
}

/** Returns the days until a process's certificate expires, or null if it presents no certificate. */
function certificateDays(address: Address, tls: TlsSource | null): Promise<number | null> {
  return new Promise((resolve) => {
    const socket = dialSocket(address, tls)
    const end = (days: number | null) => {
      clearTimeout(timer)
      socket.destroy()
      resolve(days)
    }
    const timer = setTimeout(() => end(null), HANDSHAKE_MS)
    socket.on('error', () => end(null))
    socket.on('secureConnect', () => {
      const until = 'getPeerCertificate' in socket ? Date.parse(peerUntil(socket)) : Number.NaN
      end(Number.isNaN(until) ? null : Math.floor((until - Date.now()) / DAY_MS))
    })
  })
}

const peerUntil = (socket: object): string =>
  (socket as { getPeerCertificate(): { readonly valid_to?: string } }).getPeerCertificate().valid_to ?? ''
