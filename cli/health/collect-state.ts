/** Collects the state of every process of a cluster, for `catenary health`. */

import type { DetailedPeerCertificate, TLSSocket } from 'node:tls'
import * as v from 'valibot'
import { describePeer, toBootstrapPeer } from '../../client/bootstrap-peers.ts'
import { surveyServers } from '../../client/connect.ts'
import { parseCoordinatorAddresses } from '../../client/coordinator/addresses.ts'
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import type { ServerStatus } from '../../client/index.ts'
import { Refusals } from '../../client/refusals.ts'
import { mapsOfOneCluster } from '../../client/survey.ts'
import { ensembleClientAddresses } from '../../coordinator/process/fetch-members.ts'
import type { EnsembleConfig } from '../../coordinator/znodes/ensemble-rows.ts'
import { formatAddress } from '../../protocol/address.ts'
import { parseJsonWithSchema } from '../../protocol/json.ts'
import { reachedLimitSchema } from '../../protocol/reached-limits.ts'
import type { DataServerStatus } from '../../protocol/status.ts'
import type { Address } from '../../protocol/transport.ts'
import { readRefusedClones } from '../../runtime/clone-znodes.ts'
import { readClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'
import {
  fetchCoordinatorEnvironment,
  probeCoordinators,
} from '../../server/node/cluster/coordinator-probe.ts'
import { readClusterNodes } from '../../server/node/cluster/nodes.ts'
import { clusterCaFingerprint } from '../../transport/ca-fingerprint.ts'
import { dialSocket } from '../../transport/dial-socket.ts'
import type { TlsSource } from '../../transport/tls-options.ts'
import { readUnfinishedRestores } from '../backup/unfinished-restores.ts'
import { collectReportedChains, statusesOfAnsweringServers } from '../cluster/cluster-status.ts'
import { fetchServerStatuses, isWrongUsage } from '../cluster/server-statuses.ts'
import { withCoordinatorSession } from '../connection/connect-coordinators.ts'
import { type DiscoveredClusterTarget, discoverCluster } from '../connection/discover-cluster.ts'
import { type ClusterTarget, isCaMismatch, RefusedError, toConnectOptions } from '../connection/target.ts'
import { readEnsembleConfig } from '../coordinators/ensemble-members.ts'
import { markForeignCoordinators } from '../coordinators/foreign-coordinators.ts'
import { type CollectedClusterState, DAY_MS, type DetailedCoordinatorProbeResult } from './cluster-state.ts'

interface Ensemble {
  /** The client addresses of the coordinators. If `config` is known, they are in the order of its rows. */
  readonly addresses: Address[]
  /** The member list, or null if it could not be read. */
  readonly config: EnsembleConfig | null
}

interface ServerAnswers {
  readonly servers: readonly ServerStatus[]
  readonly whyNoServerAnswered: string | null
}

const HANDSHAKE_TIMEOUT_MS = 2000

/** @throws {RefusedError} if a data server does not accept the login. */
export async function collectClusterState(given: ClusterTarget): Promise<CollectedClusterState> {
  const target = await discoverCluster(given)
  const [{ servers, whyNoServerAnswered }, ensemble] = await Promise.all([
    askServers(target),
    fetchEnsemble(target),
  ])
  const coordinators = await probeEnsemble(target, ensemble)
  const certificates = await fetchCertificateExpiries(target, ensemble, servers)

  const hasLeader = coordinators.some(({ serves }) => serves)
  const znodeState = hasLeader
    ? await withCoordinatorSession(target, {}, readZnodeState).catch(() => null)
    : null

  // The servers forget the address of a node that has left all chains. The node's znode keeps it.
  const nodeAddresses = (znodeState?.nodes ?? []).flatMap(({ host, port, isRemoved }) =>
    isRemoved || port === undefined ? [] : formatAddress({ host, port }),
  )
  const allAddresses = [...new Set([...given.servers, ...target.servers, ...nodeAddresses])]
  const foreignAddresses = await findForeignAddresses({ ...target, servers: allAddresses })

  return {
    chains: collectReportedChains(servers),
    servers,
    coordinators,
    usesTls: target.tls !== null,
    certificates,
    ...(whyNoServerAnswered !== null && { whyNoServerAnswered }),
    foreignAddresses,
    ...znodeState,
  }
}

async function probeEnsemble(
  target: DiscoveredClusterTarget,
  { addresses, config }: Ensemble,
): Promise<DetailedCoordinatorProbeResult[]> {
  const probes = await Promise.all(
    addresses.map(async (address, i) => ({
      ...(await probeCoordinatorInDetail(address, target)),
      isLearner: config?.rows[i]?.role === 'observer',
    })),
  )
  return config === null ? probes : markForeignCoordinators(target, config, probes)
}

/** Returns the days until the certificate of each process expires, by the name of the process. */
async function fetchCertificateExpiries(
  { tls }: ClusterTarget,
  ensemble: Ensemble,
  servers: readonly ServerStatus[],
): Promise<Map<string, number>> {
  const daysByProcess = new Map<string, number>()
  if (tls === null) return daysByProcess
  const listeners = new Map([
    ...ensemble.addresses.map((address) => [`coordinator ${formatAddress(address)}`, address] as const),
    ...statusesOfAnsweringServers(servers).flatMap(httpListenerOf),
  ])
  for (const [processName, listener] of listeners) {
    const days = await fetchDaysUntilCertificateExpires(listener, tls)
    if (days !== null) daysByProcess.set(processName, days)
  }
  return daysByProcess
}

const readZnodeState = async (client: CoordinatorClient) => ({
  metadata: await readClusterMetadata(client),
  restores: await readUnfinishedRestores(client),
  clones: await readRefusedClones(client),
  nodes: await readClusterNodes(client).catch(() => []), // Apache ZooKeeper may list no members
})

/**
 * Returns the addresses at which a server of another cluster answers, or one of an older generation of our
 * cluster (see `ClusterOptions.generation`).
 */
async function findForeignAddresses(target: DiscoveredClusterTarget): Promise<string[]> {
  if (target.clusterId === undefined || target.transport !== 'tcp' || target.servers.length < 2) return []
  // Leave out the cluster's id, so that the survey waits for all addresses. Require our CA, so that a server
  // with another secret shows itself by its certificate.
  const fingerprint = clusterCaFingerprint(target.tls?.ca ?? '')
  const nativeTls = fingerprint === null ? target.nativeTls : { fingerprint }
  const { clusterId: _, ...options } = toConnectOptions({ ...target, nativeTls })
  const refusals = new Refusals(target.servers.map(toBootstrapPeer))
  const maps = await surveyServers(options, target.timeoutMs, refusals)
  const ourMaps = mapsOfOneCluster(maps, target.clusterId)
  return [
    ...[...maps].flatMap(([address, map]) => (ourMaps.includes(map) ? [] : address)),
    ...[...refusals.byPeer].flatMap(([peer, { reason }]) => (isCaMismatch(reason) ? describePeer(peer) : [])),
  ].sort()
}

/** Asks all data servers. It does not throw if none answers, so that the coordinators are still checked. */
async function askServers(target: DiscoveredClusterTarget): Promise<ServerAnswers> {
  // Discovery has already asked the given servers in vain. Only the coordinators could name other servers.
  if (target.whyNoServerAnswered !== null && target.coordinators.length === 0)
    return toFailedAnswers(target, new Error(target.whyNoServerAnswered))
  try {
    return { servers: await fetchServerStatuses(target), whyNoServerAnswered: null }
  } catch (error) {
    if (!(error instanceof Error) || isWrongUsage(error) || error instanceof RefusedError) throw error
    return toFailedAnswers(target, error)
  }
}

/** Returns the result for the case that no data server has answered: each server gets the same `error`. */
const toFailedAnswers = ({ servers }: ClusterTarget, error: Error): ServerAnswers => ({
  servers: servers.map((server) => ({ server, status: null, error })),
  whyNoServerAnswered: error.message,
})

/**
 * Returns the addresses of all coordinators, as the coordinators themselves list them. If they do not answer,
 * returns the addresses that an option, a data server or the profile names.
 */
export const fetchCoordinatorAddresses = async (target: DiscoveredClusterTarget): Promise<Address[]> =>
  (await fetchEnsemble(target)).addresses

async function fetchEnsemble(target: DiscoveredClusterTarget): Promise<Ensemble> {
  if (target.coordinators.length === 0) return { addresses: [], config: null }
  const named = [...parseCoordinatorAddresses(target.coordinators).addresses]
  const hasLeader = (await probeCoordinators(named, target.tls, target.timeoutMs)).some(
    ({ serves }) => serves,
  )
  // Apache ZooKeeper may list no members.
  const config = hasLeader
    ? await withCoordinatorSession(target, {}, readEnsembleConfig).catch(() => null)
    : null
  return { addresses: config === null ? named : ensembleClientAddresses(config), config }
}

async function probeCoordinatorInDetail(
  address: Address,
  { tls, timeoutMs }: ClusterTarget,
): Promise<DetailedCoordinatorProbeResult> {
  const [[probe], environment] = await Promise.all([
    probeCoordinators([address], tls, timeoutMs),
    fetchCoordinatorEnvironment(address, tls),
  ])
  const freeMiB = Number.parseInt(environment.get('disk.free') ?? '', 10)
  return {
    ...(probe ?? { client: formatAddress(address), answers: false, serves: false, state: 'does not answer' }),
    version: environment.get('catenary.version') ?? null,
    ...(environment.has('catenary.protocol.version') && {
      protocolVersion: Number(environment.get('catenary.protocol.version')),
    }),
    isDamaged: environment.get('catenary.files') === 'damaged',
    reachedLimits:
      parseJsonWithSchema(v.array(reachedLimitSchema), environment.get('catenary.limits.reached') ?? '[]') ??
      [],
    freeMiB: Number.isNaN(freeMiB) ? null : freeMiB,
  }
}

/** Returns the name of a server with the address of its http listener, or nothing if it has no listener. */
function httpListenerOf({ server, address, httpPort }: DataServerStatus): [string, Address][] {
  return address && httpPort ? [[server, { host: address.host, port: httpPort }]] : []
}

/** Returns the days until a process's certificate or one of its CAs expires, or null if it presents none. */
function fetchDaysUntilCertificateExpires(address: Address, tls: TlsSource): Promise<number | null> {
  return new Promise((resolve) => {
    const socket = dialSocket(address, tls)
    const finish = (days: number | null) => {
      clearTimeout(timer)
      socket.destroy()
      resolve(days)
    }
    const timer = setTimeout(() => finish(null), HANDSHAKE_TIMEOUT_MS)
    socket.on('error', () => finish(null))
    socket.on('secureConnect', () => {
      const expiryMs = earliestExpiryMs((socket as TLSSocket).getPeerCertificate(true))
      finish(Number.isNaN(expiryMs) ? null : Math.floor((expiryMs - Date.now()) / DAY_MS))
    })
  })
}

function earliestExpiryMs(certificate: DetailedPeerCertificate): number {
  const { valid_to: validTo, issuerCertificate: issuer } = certificate
  // A root names itself as its issuer.
  const isRoot = issuer === undefined || issuer === certificate
  return Math.min(Date.parse(validTo), isRoot ? Number.POSITIVE_INFINITY : earliestExpiryMs(issuer))
}
