/**
 * Starts the parts of a coordinator process: the coordinator itself, a chain manager that may be elected, and
 * the http listener.
 */

import type { Logger } from 'pino'
import { formatAddress } from '../../protocol/address.ts'
import type { ClusterOptions } from '../../protocol/cluster.ts'
import { checkClusterNodeOrSiteName } from '../../protocol/transport.ts'
import { advertisedPort, BIND_AS_ADVERTISED, type Binding, boundAddress } from '../../runtime/binding.ts'
import { CLUSTER_ZNODE_PATHS, clusterIdInZnodeData } from '../../runtime/cluster-znodes.ts'
import { jsonRoute, openHttpListener } from '../../runtime/http/listener.ts'
import {
  type CoordinatorSecurityOptions,
  type CoordinatorSource,
  nodeControlPlaneEnvironment,
} from '../../runtime/node-control-environment.ts'
import { packageVersion } from '../../runtime/package-version.ts'
import { createAccessControl, openUserWatchSession } from '../../runtime/security/access-control.ts'
import {
  createLinkAuthentication,
  warnIfNatsBypassesLinkAuth,
} from '../../runtime/security/link-authentication.ts'
import type { LoginCounts } from '../../runtime/security/login-counts.ts'
import type { ClusterSecret } from '../../runtime/security/secret.ts'
import { openProcessTls, type ProcessTlsCertificates, type TlsFilePaths } from '../../runtime/security/tls.ts'
import { openDataDirectory } from '../../storage/directory/data-directory.ts'
import { reserveShares } from '../../storage/directory/reserve.ts'
import { diskSpaceAt } from '../../storage/files/disk-space.ts'
import { checkTransportName } from '../../transport/open-client.ts'
import type { Manager, ManagerOptions } from '../manager-process/manager-loop.ts'
import { startManager } from '../manager-process/start-manager.ts'
import { reportCoordinatorActivity } from './activity.ts'
import { describeChanges } from './audit.ts'
import { type Coordinator, startCoordinator } from './coordinator.ts'
import { fetchEnsembleMembers } from './fetch-members.ts'
import { createCoordinatorMetricsPage } from './metrics.ts'
import {
  checkEnsemblePortsAreNonZero,
  type EnsembleMember,
  findOwnMember,
  type ZookeeperListenerSettings,
} from './options.ts'
import {
  type CoordinatorReport,
  type CoordinatorStatus,
  whyCoordinatorNotReady,
  whyCoordinatorNotSynced,
} from './status.ts'

interface CoordinatorProcessOptions {
  readonly id: string
  readonly members: readonly EnsembleMember[]
  /** Whether the addresses in `members` are newer than those in the log. Default: false. */
  readonly haveMembersMoved?: boolean
  readonly dataPath: string
  readonly httpHost: string
  readonly httpPort: number
  /** Where the process listens. Default: at the addresses of these options. */
  readonly binding?: Binding
  readonly clusterName: string
  readonly transport: string
  /** The limits and other settings of the ZooKeeper listener. */
  readonly limits?: ZookeeperListenerSettings
  /**
   * Client addresses of the ensemble to join. Null if this coordinator starts a new ensemble, or already
   * belongs to one.
   */
  readonly join?: readonly string[] | null
  /** Cluster options for this process's manager, or null to run no manager. */
  readonly manager: Omit<ClusterOptions, 'clusterId'> | null
  /** The longest wait for servers before a new cluster gets its chains. Default: that of the planner. */
  readonly gatherMs?: number
  /** The secret of the cluster. Default: null, no secret and no authentication. */
  readonly secret?: ClusterSecret | null
  /**
   * The cluster's previous secret, during a change of the secret. It gives access to the znodes until this
   * process's manager has changed their ACLs to the new secret. Default: null.
   */
  readonly formerSecret?: ClusterSecret | null
  /** TLS files for all listeners and links. Default: null, no encryption unless the secret asks for it. */
  readonly tls?: TlsFilePaths | null
  /** Further host names for this process's certificate, if the cluster's own CA issues it. Default: none. */
  readonly tlsNames?: readonly string[]
  readonly logger: Logger
  /** Called when the coordinator has stopped taking part, for example because its disk has failed. */
  readonly onFailure?: (error: Error) => void
}

export interface CoordinatorProcess {
  /** The advertised ports. `peer` is null if the transport needs none. */
  readonly ports: { readonly client: number; readonly peer: number | null; readonly http: number }
  /** The credentials and TLS settings with which a process of this cluster opens a session. */
  readonly access: CoordinatorSecurityOptions
  /** Starts the manager of a process that was started without one. Call it at most once. */
  manage(settings: Pick<ManagerOptions, 'options' | 'limits'>): Manager
  /** Says whether this coordinator is in sync with its ensemble, and whether its data is lost or damaged. */
  report(): CoordinatorReport
  stop(): Promise<void>
}

/**
 * Opens the data directory, and starts all parts of the process. Resolves once they listen.
 *
 * @throws if the directory belongs to another process, a port is in use, or the log is corrupt. The parts
 * that have started are not closed, so the caller must then end the process.
 */
export async function startCoordinatorProcess(
  options: CoordinatorProcessOptions,
): Promise<CoordinatorProcess> {
  const { id, logger, join = null, secret = null, binding = BIND_AS_ADVERTISED } = options
  const { host } = checkOptions(options)
  const data = openDataDirectory({ path: options.dataPath, kind: 'coordinator', id, logger })
  if (secret !== null) warnIfNatsBypassesLinkAuth(options.transport, logger)
  const tls = await openProcessTls(options.tls ?? null, { secret, host, names: options.tlsNames, logger })
  const accessControl = createAccessControl({ secret, former: options.formerSecret ?? null, tls, logger })
  const access = { ...accessControl.tree, ...(tls && { tls: tls.dial }) }
  const members = await knownMembers(options, data, join, access)

  // The manager and the http listener start after the coordinator, whose callbacks refer to them.
  let manager: Manager | null = null
  let httpPort = 0
  let leadsInTerm: number | null = null
  const coordinator = await startCoordinator({
    id,
    members,
    haveMembersMoved: options.haveMembersMoved ?? false,
    binding,
    clusterName: options.clusterName,
    data,
    transport: options.transport,
    joins: join !== null,
    // Only processes of the cluster may connect to the peer port, not users of the store.
    ...(secret !== null && { proof: createLinkAuthentication(secret, null) }),
    tls,
    // On a small disk, take snapshots early, so that the log stays small.
    snapshotBytes: reserveShares(diskSpaceAt(data.path).reserveBytes).segmentBytes,
    ...options.limits,
    ...(accessControl.tree.acl && { trusted: accessControl.tree.acl.map((entry) => entry.id) }),
    checkTicket: (login) => accessControl.tickets?.checkAdmin(login) ?? 'refused',
    onTicketLogin: (verdict) =>
      accessControl.loginCounts?.add('zookeeper', verdict === 'admin' ? 'accepted' : verdict),
    describeChanges,
    httpPort: () => httpPort,
    logger,
    onLeading: (term) => {
      leadsInTerm = term
      manager?.onHostLeads(term)
    },
    onFailure: (error) => {
      logger.error({ err: error }, 'this coordinator has stopped taking part')
      options.onFailure?.(error)
    },
  })

  const addresses = coordinatorAddresses(coordinator, members, join)
  const source = createOwnEnsembleSource(addresses, coordinator)
  const manage: CoordinatorProcess['manage'] = (settings) => {
    manager = startManager({ coordinator: addresses, name: id, ...settings, access, source, logger })
    manager.onHostLeads(leadsInTerm)
    return manager
  }
  const plannerLimits = options.gatherMs === undefined ? {} : { gatherMs: options.gatherMs }
  if (options.manager !== null) manage({ options: options.manager, limits: plannerLimits })

  const userWatchSession = openUserWatchSession(
    accessControl,
    addresses,
    nodeControlPlaneEnvironment(logger, access, source),
  )
  const http = await openHttpListener({
    ...boundAddress(binding, { host: options.httpHost, port: options.httpPort }),
    logins: accessControl.logins,
    certificates: accessControl.certificates,
    tls,
    routes: { '/top': jsonRoute(() => reportCoordinatorActivity(() => coordinator.connections)) },
    ...httpHandlers({
      coordinator,
      manager: () => manager,
      tls,
      dataPath: data.path,
      loginCounts: accessControl.loginCounts,
    }),
  })
  httpPort = advertisedPort(binding, http.port)
  logger.info(
    { id, client: coordinator.clientAddress, peer: coordinator.peerAddress, http: http.port },
    'coordinator is up',
  )

  return {
    ports: {
      client: coordinator.clientAddress.port,
      peer: coordinator.peerAddress?.port ?? null,
      http: httpPort,
    },
    access,
    manage,
    report: () => buildReport(coordinator, data.path),
    stop: async () => {
      await manager?.stop()
      await userWatchSession?.close()
      await coordinator.stop()
      await http.close()
      tls?.close()
      data.close()
      logger.info('coordinator has stopped')
    },
  }
}

/** Validates the options before any directory is created. Returns this process's entry of `members`. */
function checkOptions(options: CoordinatorProcessOptions): EnsembleMember {
  const { id, clusterName, transport, join = null } = options
  checkClusterNodeOrSiteName('node', id)
  checkClusterNodeOrSiteName('cluster', clusterName)
  checkTransportName(transport)
  const own = findOwnMember(options)
  checkEnsemblePortsAreNonZero({ ...options, joins: join !== null })
  return own
}

/**
 * Returns the addresses for this process's own sessions. Those in the Raft log are preferred, because the
 * options may still name a coordinator that has been removed, and whose znodes are stale.
 */
function coordinatorAddresses(
  coordinator: Coordinator,
  configured: readonly EnsembleMember[],
  join: readonly string[] | null,
): string[] {
  const addressesInLog = coordinator.memberAddresses.map(formatAddress)
  if (addressesInLog.length > 0) return addressesInLog
  // Port 0 lets the system pick a port. Only a sole coordinator may do that, so the entry is our own.
  const addressesInOptions = configured.map(({ host, clientPort }) =>
    formatAddress({ host, port: clientPort || coordinator.clientAddress.port }),
  )
  return [...addressesInOptions, ...(join ?? [])]
}

function buildReport(coordinator: Coordinator, dataPath: string): CoordinatorReport {
  const status = coordinator.status()
  const loss =
    status.admission === 'refused'
      ? `${dataPath} is not the directory that the ensemble admitted`
      : coordinator.damage
  return { unsynced: whyCoordinatorNotSynced(status), loss }
}

/**
 * Keeps this process's sessions from using another ensemble that listens at the address of a member. Another
 * coordinator is used only if its tree names the same cluster as ours.
 */
const createOwnEnsembleSource = (
  addresses: readonly string[],
  coordinator: Coordinator,
): CoordinatorSource => ({
  addresses: () => addresses,
  refusalOf(theirClusterId, address) {
    const ownClusterId = clusterIdInZnodeData(coordinator.localZnodeData(CLUSTER_ZNODE_PATHS.cluster))
    const isOurs = theirClusterId === ownClusterId || address === formatAddress(coordinator.clientAddress)
    return isOurs ? null : 'its tree belongs to a different cluster than this coordinator'
  },
})

/** Returns the functions that answer the http listener's status, health and metrics requests. */
function httpHandlers(parts: {
  readonly coordinator: Coordinator
  readonly manager: () => Manager | null
  readonly tls: ProcessTlsCertificates | null
  readonly loginCounts: LoginCounts | undefined
  readonly dataPath: string
}) {
  const { coordinator, manager, tls, dataPath } = parts
  const status = (): CoordinatorStatus => ({
    ...coordinator.status(),
    version: packageVersion(),
    ensemble: coordinator.memberAddresses.map(formatAddress),
    disk: diskSpaceAt(dataPath),
    manager: manager()?.status() ?? null,
  })
  return {
    status,
    unhealthy: () => coordinator.status().failure,
    unready: () => whyCoordinatorNotReady(coordinator.status()),
    unsynced: () => whyCoordinatorNotSynced(coordinator.status()),
    metrics: createCoordinatorMetricsPage(() => ({
      status: status(),
      operationTimes: coordinator.operationTimes,
      errorsByCode: coordinator.errorsByCode,
      syncTimes: coordinator.syncTimes,
      loginCounts: parts.loginCounts,
      certificateSeconds: tls?.secondsLeft ?? null,
    })),
  }
}

/**
 * Returns the list of coordinators to start with. A coordinator that joins an ensemble asks the running ones
 * for it, but only at its first start. Later it finds the list in its own log.
 *
 * @throws if no coordinator answers in time.
 */
async function knownMembers(
  { id: ownId, members }: CoordinatorProcessOptions,
  data: { readonly clusterId: string | null },
  join: readonly string[] | null,
  access: CoordinatorSecurityOptions,
): Promise<readonly EnsembleMember[]> {
  if (join === null || data.clusterId !== null) return members
  const others = await fetchEnsembleMembers(join, access, ownId)
  return [...members, ...others.filter((other) => !members.some(({ id }) => id === other.id))]
}
