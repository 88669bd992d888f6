/** Starts the parts of a data server (`startParts`), and stops them (`stopAll`). */

import type { Logger } from 'pino'
import { parseCoordinatorAddresses } from '../../../client/coordinator/addresses.ts'
import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import { crashOnBug } from '../../../client/crash-on-bug.ts'
import type { ClusterOptions } from '../../../protocol/cluster.ts'
import { asServerId, type Incarnation } from '../../../protocol/ids.ts'
import { REPLICATION_PROTOCOLS, type ReplicationProtocolName } from '../../../protocol/replication.ts'
import { SCRUB_ORDER_BYTES_MAX } from '../../../protocol/scrub.ts'
import type { DataServerStatus } from '../../../protocol/status.ts'
import { checkClusterNodeOrSiteName } from '../../../protocol/transport.ts'
import { asError } from '../../../runtime/as-error.ts'
import {
  advertisedPort,
  BIND_AS_ADVERTISED,
  type Binding,
  boundAddress,
  replicaPortFor,
} from '../../../runtime/binding.ts'
import { answerCloneChallenges, findRunningOriginal } from '../../../runtime/clone-znodes.ts'
import { createClosedConnectionLogger } from '../../../runtime/closed-connection-logger.ts'
import { CLUSTER_ZNODE_PATHS, chainStatusNotesFromJson } from '../../../runtime/cluster-znodes.ts'
import type { ControlPlaneEnvironment } from '../../../runtime/control-environment.ts'
import type { HttpListener, RouteHandler } from '../../../runtime/http/listener.ts'
import { LatencyHistogram } from '../../../runtime/latency.ts'
import {
  type CoordinatorSource,
  nodeControlPlaneEnvironment,
  ownClusterSource,
} from '../../../runtime/node-control-environment.ts'
import { type AccessControl, createAccessControl } from '../../../runtime/security/access-control.ts'
import {
  clusterMemberCredentials,
  createLinkAuthentication,
  warnIfNatsBypassesLinkAuth,
} from '../../../runtime/security/link-authentication.ts'
import type { ClusterSecret } from '../../../runtime/security/secret.ts'
import {
  openProcessTls,
  type ProcessTlsCertificates,
  type TlsFilePaths,
} from '../../../runtime/security/tls.ts'
import { FSYNC_BY_DURABILITY } from '../../../storage/chain-log/durability-setting.ts'
import { openDataDirectory } from '../../../storage/directory/data-directory.ts'
import {
  directoryCopyId,
  markAsClone,
  refuseIfMarkedAsClone,
} from '../../../storage/directory/directory-copies.ts'
import type { DataDirectory } from '../../../storage/directory/directory-identity.ts'
import { isOutOfSpaceError } from '../../../storage/directory/reserve.ts'
import { NoRoomToStartError, RestartWithRoom } from '../../../storage/directory/restart-with-room.ts'
import { checkTransportName, openClientTransport } from '../../../transport/open-client.ts'
import { listReachedLimits } from '../../../transport/reached-limits.ts'
import { ChainHost } from '../../data/chain-host/host.ts'
import type { ForwardingOptions } from '../../data/clients/gateway.ts'
import { HttpTurns } from '../../data/clients/http-turns.ts'
import { Compactor } from '../../data/compaction/compactor.ts'
import type { DataServer } from '../../data/data-server.ts'
import type { ReplicationProtocol } from '../../data/hosting/host-options.ts'
import type { ClusterMembershipAgent } from '../../data/membership/membership.ts'
import type { SavedClusterState } from '../../data/membership/saved-cluster-state.ts'
import { attachBroadcast } from '../../data/network/broadcast.ts'
import { createKeyGateway } from '../../data/process/key-gateway.ts'
import { openDataServer } from '../../data/process/open-data-server.ts'
import { openServerHttpListener } from '../../data/process/server-http.ts'
import { MembershipWiring, openSavedClusterState } from '../../data/wiring.ts'
import { KeyApi } from '../../http/key-api.ts'
import { createRedisAuthenticator } from '../../redis/access/user-authenticator.ts'
import { nodeRedisListenerEnvironment } from '../../redis/listener/node-environment.ts'
import { type NodeRedisListener, openRedisListener } from '../../redis/listener/node-listener.ts'
import { createProgramRunner } from '../../redis/programs/program.ts'
import { SharedProgramServices } from '../../redis/programs/program-services.ts'
import { ServerRedisStore } from '../../redis/routing/server-store.ts'
import { isPortFree } from './free-ports.ts'
import { leaveRoomForBuffers } from './memory-flags.ts'
import { SignThread } from './signs/sign-thread.ts'
import { openStartListener, type StartListener } from './start-listener.ts'
import { checkStoresAfterDeaths } from './store-check.ts'
import { waitForClusterOptions } from './wait-for-options.ts'

const BUG_LINES_PER_SECOND = 1

interface ServerProcessOptions {
  readonly id: string
  readonly dataPath: string
  /** The host name under which peers and clients dial this server. */
  readonly host: string
  readonly port: number
  readonly httpPort: number
  /** Where the server listens. Default: at `host`, and at the ports of these options. */
  readonly binding?: Binding
  /** Handlers of POST requests at the http port, by path. These paths need no login. */
  readonly posts?: Readonly<Record<string, RouteHandler>>
  /**
   * Whether the http port serves keys. It must then need a login, or listen on loopback. Default: false,
   * because the http port of a separate server may be open to those who only monitor it.
   */
  readonly servesKeysOverHttp?: boolean
  /** Returns why `/syncedz` fails, or null if it passes. Default: the check of a separate data server. */
  readonly unsynced?: (status: DataServerStatus, query: URLSearchParams) => string | null
  readonly zone: string
  readonly site?: string | undefined
  /** The timeout of the coordinator session. If null, the server uses the cluster's options. */
  readonly sessionTimeoutMs: number | null
  /** The longest time for which a client may cache a key. Default: that of the chain's limits. */
  readonly delegationMs?: number
  /** The longest time for which a head collects writes; 0 for never. Default: that of the chain's limits. */
  readonly groupCommitMs?: number
  /** Whether reads of clean keys may take the fast path. Default: true. */
  readonly hasFastPath?: boolean
  /**
   * The longest time for which a change waits in memory before it goes to the store. Default: the store's.
   */
  readonly storeDelayMs?: number
  /** The most memory for the tables of the stores. Default: a quarter of what the process may use. */
  readonly tableBytesMax?: number | undefined
  readonly coordinators: readonly string[]
  /** Provides the coordinators' addresses if these can change. Default: the fixed list `coordinators`. */
  readonly coordinatorSource?: CoordinatorSource
  readonly clusterName: string
  /** `tcp`, or the URL of a NATS server. */
  readonly transport: string
  /**
   * The least fraction of its time that a busy replica spends on sending a snapshot to a joining replica.
   * Default: `copyShare` of the chain's limits.
   */
  readonly joinRate?: number
  /** Port of the Redis listener. 0 selects a free port, and null disables the listener. */
  readonly redisPort?: number | null
  /**
   * The second Redis port, which serves the chains in which this server is not the head. It is opened only if
   * this is a proxy, or there are several chains. Default: `replicaPortFor(redisPort)`.
   */
  readonly redisReplicaPort?: number | null
  /** Whether the Redis listener forwards requests for keys of other servers. */
  readonly redisProxy?: boolean
  /** The cluster's secret. Default: null, which turns authentication by secret off. */
  readonly secret?: ClusterSecret | null
  /** The operator's certificates. Default: null, which turns TLS off unless the secret asks for it. */
  readonly tls?: TlsFilePaths | null
  /** Further names for a certificate of the cluster's own CA. Default: none. */
  readonly tlsNames?: readonly string[]
  /** Whether the server is part of a node. Its Redis port then takes plain connections beside TLS. */
  readonly isNode?: boolean
  /** Version of this program, which the listeners report. */
  readonly version?: string
  readonly logger: Logger
  /** Asks the caller to stop the server, because it is a clone. A clone never registers. */
  readonly onClone?: (message: string) => void
  /** Returns the code of the replication protocol that the cluster's options name. Default: only CRAQ. */
  readonly protocolNamed?: (name: ReplicationProtocolName) => ReplicationProtocol
}

export interface RunningDataServer {
  /** Its ports. A port is null if there is no such listener. */
  readonly ports: { readonly native: number | null; readonly http: number; readonly redis: number | null }
  status(): DataServerStatus
  stop(): Promise<void>
}

/**
 * Starts a data server. Resolves once it listens. It hosts a replica once the manager adds it to a chain.
 * If its disk becomes completely full, it restarts once there is free space.
 *
 * @throws if the directory is another server's, a port is taken, the log is damaged and the protocol cannot
 * rebuild a member, or SIGTERM came first.
 */
export async function startDataServerInThisProcess(
  options: ServerProcessOptions,
): Promise<RunningDataServer> {
  leaveRoomForBuffers()
  let current: RunningDataServer
  const { binding = BIND_AS_ADVERTISED, host, httpPort } = options
  const listen = () => openStartListener(boundAddress(binding, { host, port: httpPort }))
  // One listener opens at once, and the first start takes it over. A restart opens its own.
  let unusedListener: StartListener | null = listen()
  const restarts = new RestartWithRoom({
    path: options.dataPath,
    logger: options.logger,
    start: async (onFailure) => {
      const listener = unusedListener ?? listen()
      unusedListener = null
      current = await startParts(options, onFailure, listener).finally(listener.close)
      return current
    },
    onFatal: crashOnBug,
  })
  const { ports } = await restarts.running
  return { ports, status: () => current.status(), stop: () => restarts.stop() }
}

/** The things that a start opens before it asks the coordinators for the cluster's options. */
interface Resources {
  readonly data: DataDirectory
  readonly tls: ProcessTlsCertificates | null
  readonly accessControl: AccessControl
  readonly signThread: SignThread
  readonly environment: ControlPlaneEnvironment
}

/** The later steps of a start share this context. */
interface StartContext extends Resources {
  readonly options: ServerProcessOptions
  readonly cluster: ClusterOptions
  readonly savedState: SavedClusterState
  readonly incarnation: Incarnation
  readonly wiring: MembershipWiring
  readonly programs: SharedProgramServices
  /** How long the syncs to the disk take. */
  readonly syncTimes: LatencyHistogram
}

/**
 * Runs one start of the server, and opens all its listeners.
 * @param startListener - holds the http port until the real listener opens.
 */
async function startParts(
  options: ServerProcessOptions,
  onFailure: (error: Error) => void,
  startListener: StartListener,
): Promise<RunningDataServer> {
  const { id, logger, protocolNamed = onlyCraq } = options
  checkOptions(options)
  refuseIfMarkedAsClone(options.dataPath)
  const resources = await openResources(options)
  const { data, tls, accessControl, signThread, environment } = resources
  const start = await beginIncarnation(options, environment, data).catch((cause: unknown) =>
    closeAndThrow(resources, cause),
  )
  const { cluster, savedState } = start
  const { durability, replication } = cluster
  const protocol = protocolNamed(replication)
  const maySetAside = protocol.rebuildsDamagedMembers === true
  const recordCleanStop = await checkStoresAfterDeaths({ dataPath: data.path, maySetAside, logger })

  const wiring = new MembershipWiring()
  // The Redis listener needs the server, so it opens later. The server's status reads this variable.
  let redis: NodeRedisListener | null = null
  const programs = new SharedProgramServices(nodeRedisListenerEnvironment, createBugLogger(logger, 'redis'))
  const syncTimes = new LatencyHistogram()
  const context: StartContext = { ...resources, ...start, options, wiring, programs, syncTimes }
  const server = await openServer(context, { protocol, onFailure, redis: () => redis })
  programs.onWork = server.work.advance
  programs.settings = () => savedState.options ?? {}
  attachBroadcast(server) // a member passes published messages on, even if it has no Redis port

  await startListener.close() // the real listener needs its port
  const keys = options.servesKeysOverHttp ? createKeyApi(options, server, tls) : undefined
  const http = await openHttp(context, server, keys)
  redis = await openRedis(options, server, cluster.chainCount, { accessControl, tls, savedState, programs })

  const compactor = new Compactor(server)
  joinCluster(context, { server, redis, compactor })
  const membership = wiring.agent
  logger.info(
    { id, address: server.address, http: http.port, redis: redis?.port ?? null, durability, replication },
    'data server is up',
  )
  return {
    ports: { native: server.address?.port ?? null, http: http.port, redis: redis?.port ?? null },
    status: () => server.status(),
    stop: () =>
      stopAll(
        { server, membership, compactor, redis, keys, http, signThread, tls, data, savedState, logger },
        recordCleanStop,
      ),
  }
}

async function openResources(options: ServerProcessOptions): Promise<Resources> {
  const { id, logger } = options
  const data = openDataDirectory({ path: options.dataPath, kind: 'server', id })
  const secret = options.secret ?? null
  const tls = await openProcessTls(options.tls ?? null, {
    secret,
    host: options.host,
    names: options.tlsNames,
    logger,
  })
  const accessControl = createAccessControl({ secret, tls, logger })
  if (secret !== null) warnIfNatsBypassesLinkAuth(options.transport, logger)

  const access = { ...accessControl.tree, ...(tls && { tls: tls.dial }) }
  const source =
    options.coordinatorSource ?? ownClusterSource(options.coordinators, () => data.clusterId, logger)
  const signThread = createSignThread(options, tls)
  const environment = nodeControlPlaneEnvironment(
    logger,
    access,
    source,
    tls === null ? undefined : signThread.dial,
  )
  return { data, tls, accessControl, signThread, environment }
}

async function closeAndThrow({ signThread, tls, data }: Resources, cause: unknown): Promise<never> {
  await signThread.close()
  tls?.close()
  data.close()
  throw isOutOfSpaceError(cause) ? new NoRoomToStartError(asError(cause).message, { cause }) : cause
}

/** Recovers the replicas from the disk, and opens the native port. */
function openServer(
  context: StartContext,
  {
    protocol,
    onFailure,
    redis,
  }: {
    readonly protocol: ReplicationProtocol
    readonly onFailure: (error: Error) => void
    /** Returns the Redis listener, which is opened after the server. */
    readonly redis: () => NodeRedisListener | null
  },
): Promise<DataServer> {
  const { options, data, tls, accessControl, signThread } = context
  const { cluster, savedState, incarnation, wiring, programs, syncTimes } = context
  const { id, logger, secret = null, binding = BIND_AS_ADVERTISED } = options
  return openDataServer({
    id: asServerId(id),
    data,
    savedState,
    incarnation,
    clusterName: options.clusterName,
    clusterId: cluster.clusterId,
    fsync: FSYNC_BY_DURABILITY[cluster.durability],
    ...(options.storeDelayMs !== undefined && { store: { batchDelayMs: options.storeDelayMs } }),
    protocol,
    tableBytesMax: options.tableBytesMax,
    hasFastPath: options.hasFastPath ?? true,
    limits: {
      ...(options.joinRate !== undefined && { copyShare: options.joinRate }),
      ...(options.delegationMs !== undefined && { delegationMs: options.delegationMs }),
      ...(options.groupCommitMs !== undefined && { batchIntervalMsMax: options.groupCommitMs }),
    },
    programRunner: createProgramRunner(programs),
    transport: options.transport,
    listen: { host: options.host, port: options.port },
    binding,
    ...(secret !== null && {
      proof: createLinkAuthentication(secret, accessControl.users, (outcome) =>
        accessControl.loginCounts?.add('native', outcome),
      ),
    }),
    tls,
    certificates: accessControl.certificates,
    coordinators: options.coordinatorSource?.addresses ?? (() => options.coordinators),
    ticketOf: (principal) => accessControl.tickets?.issue(principal) ?? null,
    ca: () => tls?.ca ?? null,
    hasGuessableSecret: secret?.isGuessable ?? false,
    ...(options.isNode && { nodeStatus: () => ({ plainRedisLogins: redis()?.plainLogins ?? 0 }) }),
    refusedWork: () => redis()?.refusedWork.byUser ?? [],
    reachedLimits: listReachedLimits,
    logger,
    syncTimes,
    ...wiring.callbacks(crashOnBug, onFailure),
    onWorkSign: () => wiring.agent?.keepAlive(),
    workSignCarrier: signThread.carrier(cluster.clusterId),
  })
}

function openHttp(
  { options, cluster, accessControl, tls, syncTimes }: StartContext,
  server: DataServer,
  keys: KeyApi | undefined,
): Promise<HttpListener> {
  const { logger, binding = BIND_AS_ADVERTISED } = options
  return openServerHttpListener({
    server,
    cluster,
    listen: { host: options.host, port: options.httpPort },
    binding,
    posts: options.posts,
    keys,
    unsynced: options.unsynced,
    accessControl,
    tls,
    syncTimes,
    logger,
  })
}

/** Starts the agent that registers the server with the coordinators, unless the server is a clone. */
function joinCluster(
  { options, data, accessControl, environment, savedState, incarnation, wiring }: StartContext,
  { server, redis, compactor }: Pick<RunningParts, 'server' | 'redis' | 'compactor'>,
): void {
  const { id, logger } = options
  const copy = { server: id, copyId: directoryCopyId(data.path), host: options.host }
  const installWatches = createWatchInstaller(accessControl, server, compactor)
  wiring.join(incarnation, {
    server,
    data,
    savedState,
    coordinators: options.coordinators,
    sessionTimeoutMs: options.sessionTimeoutMs,
    registration: registrationOf(options, { server, redis, copyId: copy.copyId }),
    onSession: (session) => {
      installWatches(session)
      answerCloneChallenges(session, copy, (host) => logger.warn(`a clone of ${id} at ${host} was refused`))
    },
    onOtherCopy: async (session) => {
      const original = await findRunningOriginal(session, copy)
      if (original === null) return
      const message = markAsClone(data.path, original)
      await wiring.agent?.stop()
      options.onClone?.(message)
    },
    onOptions: ({ plainRedis }) => {
      if (!plainRedis) redis?.closePlainConnections()
      redis?.onSettingsChanged()
    },
    environment,
  })
}

function createSignThread(
  { transport, clusterName, secret = null }: ServerProcessOptions,
  tls: ProcessTlsCertificates | null,
): SignThread {
  const credentials = secret === null ? null : clusterMemberCredentials(secret)
  return new SignThread(
    { transport, cluster: clusterName, ...(credentials && { credentials }) },
    tls?.dial ?? null,
  )
}

/** Validates names and addresses before the server's data directory is created. */
function checkOptions(options: ServerProcessOptions): void {
  checkClusterNodeOrSiteName('node', options.id)
  checkClusterNodeOrSiteName('cluster', options.clusterName)
  if (options.site !== undefined) checkClusterNodeOrSiteName('site', options.site)
  checkTransportName(options.transport)
  parseCoordinatorAddresses(options.coordinators)
}

function registrationOf(
  { host, zone, site, binding = BIND_AS_ADVERTISED }: ServerProcessOptions,
  parts: Pick<RunningParts, 'server' | 'redis'> & { readonly copyId: string },
) {
  const { server, redis, copyId } = parts
  return {
    host,
    zone,
    ...(site !== undefined && { site }),
    copyId,
    port: server.address?.port ?? 0,
    httpPort: server.httpPort,
    redisPort: advertisedPort(binding, redis?.port ?? 0),
    redisReplicaPort: advertisedPort(binding, redis?.replicaPort ?? 0),
    ...(redis?.proxies && { isRedisProxy: true }),
  }
}

/**
 * Returns the function that sets a new session's watches on the users, on orders to compact and to scrub,
 * and on the manager's notes for the server's status.
 */
const createWatchInstaller =
  (accessControl: AccessControl, server: DataServer, compactor: Compactor) =>
  (session: CoordinatorClient) => {
    compactor.follow(session)
    session.watchData(CLUSTER_ZNODE_PATHS.scrubOrder, (znode) => {
      server.scrubs.order =
        znode === null ? null : Buffer.from(znode.data).toString('utf8', 0, SCRUB_ORDER_BYTES_MAX)
    })
    accessControl.users?.follow(session)
    session.watchData(CLUSTER_ZNODE_PATHS.notes, (znode) => {
      const notes = znode === null ? [] : chainStatusNotesFromJson(Buffer.from(znode.data).toString('utf8'))
      server.managerNotes = { zxid: znode?.stat.mzxid ?? 0, notes }
    })
  }

/** Everything that a running server has to stop. */
interface RunningParts {
  readonly server: DataServer
  readonly membership: ClusterMembershipAgent | null
  readonly compactor: Compactor
  readonly redis: NodeRedisListener | null
  readonly keys: KeyApi | undefined
  readonly http: HttpListener
  readonly signThread: SignThread
  readonly tls: ProcessTlsCertificates | null
  readonly data: DataDirectory
  readonly savedState: SavedClusterState
  readonly logger: Logger
}

async function stopAll(parts: RunningParts, recordCleanStop: () => void): Promise<void> {
  const { server, membership, compactor, redis, keys, http } = parts
  const { signThread, tls, data, savedState, logger } = parts
  compactor.stop()
  await keys?.close()
  // A new head cannot serve while clients hold delegations from this one. So serve until those have ended.
  await server.delegations.end()
  server.loseSession() // stop serving before the session is closed
  await membership?.stop()
  await redis?.close()
  await server.stop()
  if (server.storageError === null) await savedState.flush()
  recordCleanStop()
  await http.close()
  await signThread.close()
  tls?.close()
  data.close()
  logger.info('data server has stopped')
}

/** The gateways' forwarders log in as processes of the cluster. */
function forwardingOf(
  { transport, clusterName: cluster, secret = null, site }: ServerProcessOptions,
  tls: ProcessTlsCertificates | null,
): ForwardingOptions {
  const security = {
    ...(secret !== null && { credentials: clusterMemberCredentials(secret) }),
    ...(tls !== null && { tls: tls.dial }),
  }
  return {
    environment: nodeRedisListenerEnvironment,
    site,
    dial: (self, events) => openClientTransport({ transport, self, cluster, events, ...security }),
  }
}

function createKeyApi(
  options: ServerProcessOptions,
  server: DataServer,
  tls: ProcessTlsCertificates | null,
): KeyApi {
  const { readLocally, awaitTurn } = new HttpTurns(server)
  const gateway = createKeyGateway(server, forwardingOf(options, tls))
  return new KeyApi({ gateway, readLocally, awaitTurn, onFault: createBugLogger(options.logger, 'http') })
}

async function openRedis(
  options: ServerProcessOptions,
  server: DataServer,
  chainCount: number,
  {
    accessControl,
    tls,
    savedState,
    programs,
  }: {
    readonly accessControl: AccessControl
    readonly tls: ProcessTlsCertificates | null
    readonly savedState: StartContext['savedState']
    readonly programs: SharedProgramServices
  },
): Promise<NodeRedisListener | null> {
  const { redisPort = null, redisProxy = false, host, logger, binding = BIND_AS_ADVERTISED } = options
  if (redisPort === null) return null
  const replica = boundAddress(binding, { host, port: options.redisReplicaPort ?? replicaPortFor(redisPort) })
  // Clients learn a proxy's second port from the sentinels, so it need not be the usual one.
  const isReplicaPortTaken =
    redisProxy && options.redisReplicaPort == null && !(await isPortFree(replica.port, replica.host))
  if (isReplicaPortTaken)
    logger.warn(`port ${replica.port} is taken, so Redis clients read from replicas at a free port`)
  const wantedReplicaPort = redisProxy || chainCount > 1 ? replica.port : null
  return openRedisListener({
    programs,
    store: new ServerRedisStore(server, redisProxy ? forwardingOf(options, tls) : null),
    ...boundAddress(binding, { host, port: redisPort }),
    replicaPort: isReplicaPortTaken ? 0 : wantedReplicaPort,
    proxies: redisProxy,
    access: createRedisAuthenticator(accessControl),
    tls,
    ...(options.isNode && !tls?.mutual && { takesPlain: () => savedState.options?.plainRedis === true }),
    version: options.version ?? '',
    onProtocolError: createClosedConnectionLogger(logger, 'redis: connection closed'),
    onAudit: (line) => logger.warn({ audit: true }, line),
    onBug: crashOnBug,
  })
}

/**
 * Logs exceptions that have aborted a request. The lines are rate-limited, because a client can repeat its
 * request.
 */
function createBugLogger(logger: Logger, listener: 'redis' | 'http'): (error: unknown) => void {
  const log = createClosedConnectionLogger(
    logger,
    `${listener}: a request has failed because of a bug; please report it`,
    BUG_LINES_PER_SECOND,
  )
  return (error) => log('a client', (error instanceof Error && error.stack) || String(error))
}

function onlyCraq(name: ReplicationProtocolName): ReplicationProtocol {
  if (name !== 'craq')
    throw new Error(`the cluster uses the protocol ${name}, which only \`catenary server\` runs`)
  return { ...REPLICATION_PROTOCOLS.craq, makeHost: (options) => new ChainHost(options) }
}

/**
 * Makes the first writes of a start: the cluster's options, and a new incarnation.
 *
 * @throws if the directory belongs to another cluster and has no saved state of this one.
 */
async function beginIncarnation(
  options: ServerProcessOptions,
  environment: ControlPlaneEnvironment,
  data: DataDirectory,
) {
  const savedState = openSavedClusterState(data)
  const cluster = await waitForClusterOptions(options, environment, savedState.options)
  data.adoptCluster(cluster.clusterId)
  savedState.learnOptions(cluster)
  await savedState.flush()
  return { cluster, savedState, incarnation: data.nextIncarnation() }
}
