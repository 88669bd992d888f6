/**
 * Runs separate coordinators and data servers as child processes, for `startStore`, experiments and tests.
 * Unlike nodes, they can run without TLS and logins, over NATS, with another protocol or on Apache ZooKeeper.
 */

import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { CoordinatorStatus } from '../../../coordinator/process/status.ts'
import { bracketedHost, formatAddress } from '../../../protocol/address.ts'
import type { Durability } from '../../../protocol/cluster.ts'
import type { ReplicationProtocolName } from '../../../protocol/replication.ts'
import type { DataServerStatus } from '../../../protocol/status.ts'
import { ClusterSecret } from '../../../runtime/security/secret.ts'
import { restrictToOwner } from '../../../storage/files/private-files.ts'
import { NODEJS_MEMORY_FLAGS } from '../process/memory-flags.ts'
import { LOOPBACK_ADDRESS } from './forwarder.ts'
import { DEFAULT_CHAIN_LENGTH, findFreeNodePorts, LocalStore, type LocalStoreOptions } from './local-store.ts'
import { type Flags, StoreProcess, type StoreProcessOptions, toFlags } from './store-process.ts'

/** The host on which a process runs, as addressed by the other processes and the parent. */
export interface ProcessHost {
  readonly host: string
  /** A command prefix, such as `nsenter` with its arguments, that starts a program on this host. */
  readonly launcher: readonly string[]
}

export interface LocalClusterOptions extends LocalStoreOptions {
  /** The number of coordinators that found the ensemble. Default: 3. */
  readonly coordinators?: number
  /** The names of further coordinators, which are not members yet. They ask the others for the ensemble. */
  readonly joining?: readonly string[]
  /**
   * An external coordination service that is already running, such as Apache ZooKeeper. If given, no
   * coordinators are started, only a chain manager named `manager-1`.
   */
  readonly ensemble?: { readonly addresses: readonly string[] }
  /** Puts each data server into its own zone, named after the server. Default: false. */
  readonly ownZones?: boolean
  /** The number of data servers. Default: 3. */
  readonly servers?: number
  /** The replication protocol. Default: craq. */
  readonly protocol?: ReplicationProtocolName
  readonly durability?: Durability
  /**
   * `tcp` or `nats://host:port`. It carries all messages between servers, coordinators and native clients.
   */
  readonly transport?: string
  /**
   * The session timeout of the managers, and of the servers of a new cluster. On an existing directory the
   * servers keep the stored setting, which `catenary settings` changes. Default: 2000.
   */
  readonly sessionTimeoutMs?: number
  /** The `--silence-timeout` of a new cluster. Default: that option's default. */
  readonly silenceMs?: number
  readonly logLevel?: string
  /**
   * Gives each server a Redis listener. If a request's key belongs to another server, the listener redirects
   * the client (`cluster`) or forwards the request (`proxy`). Default: no listener.
   */
  readonly redis?: 'cluster' | 'proxy'
  /** Whether each server's http port serves keys. Default: false. */
  readonly servesKeysOverHttp?: boolean
  /** Options that every process gets as `CATENARY_...` variables. Default: none. */
  readonly env?: Readonly<Record<string, string>>
  /** The cluster's secret, which is written to `secretFile`. Default: none, so there is no authentication. */
  readonly secret?: string
  /** Chooses the host of each process. Default: 127.0.0.1 for all. */
  readonly hostOf?: (name: string) => ProcessHost
}

/** Where a process runs, listens and keeps its data. */
interface Location extends ProcessHost, Pick<StoreProcessOptions, 'path' | 'ports'> {
  readonly name: string
}

const WAIT_TIMEOUT_MS = 90_000
const ERROR_OUTPUT_CHARS_MAX = 500
const LOG_FOLDER = 'logs'
const SECRET_FILE = 'cluster.secret'
const LOOPBACK_HOST: ProcessHost = { host: LOOPBACK_ADDRESS, launcher: [] }

export class LocalCluster extends LocalStore<StoreProcess, LocalClusterOptions> {
  /** The cluster's secret, or null if it has none. */
  readonly secret = secretOf(this.options)
  readonly secretFile = this.secret === null ? null : join(this.options.directory, SECRET_FILE)
  readonly logDirectory = join(this.options.directory, LOG_FOLDER)
  readonly coordinatorAddresses =
    this.options.ensemble?.addresses ?? this.coordinators.map(({ name }) => this.address(name))

  /** The list of servers to pass to `connect`: addresses for tcp, names for nats. */
  get clientServers(): string[] {
    const isTcp = (this.options.transport ?? 'tcp') === 'tcp'
    return this.servers.map(({ name }) => (isTcp ? this.address(name) : name))
  }

  process(name: string): StoreProcess {
    const found = this.processes.find((process) => process.name === name)
    if (found === undefined) throw new Error(`no process is named ${name}`)
    return found
  }

  /** Returns `host:port` for clients: a server's native port, or a coordinator's ZooKeeper port. */
  address(name: string): string {
    return this.process(name).addressOf('port')
  }

  port(name: string): number {
    return this.process(name).options.ports.port
  }

  httpPort(name: string): number {
    return this.process(name).options.ports['http-port']
  }

  redisPort(name: string): number {
    return this.process(name).options.ports['redis-port']
  }

  /** Returns the port on which other coordinators reach this one. */
  peerPort(name: string): number {
    return this.process(name).options.ports['peer-port']
  }

  dataDirectory(name: string): string {
    return join(this.options.directory, name)
  }

  serverStatus(name: string): Promise<DataServerStatus | null> {
    return this.process(name).status()
  }

  coordinatorStatus(name: string): Promise<CoordinatorStatus | null> {
    return this.process(name).coordinatorStatus()
  }

  /** Returns the name of the Raft leader; null while there is none. */
  async leader(): Promise<string | null> {
    return (await this.findCoordinator(({ role }) => role === 'leader'))?.name ?? null
  }

  /**
   * Starts every process, and waits until all chains are whole: each serves with all its members.
   * @throws as soon as a process exits.
   */
  async start(): Promise<void> {
    for (const process of this.processes) process.start()
    const findExited = () => this.processes.find(({ isRunning }) => !isRunning)
    await this.until('all chains are whole', () => findExited() !== undefined || this.isWhole())
    const exited = findExited()
    if (exited !== undefined)
      throw new Error(`${exited.name} has exited: ${exited.output.trim().slice(-ERROR_OUTPUT_CHARS_MAX)}`)
  }

  /** Stops all processes gracefully. Data servers stop first, so that they can still close their sessions. */
  async stop(): Promise<void> {
    await Promise.all(this.servers.map((server) => server.stop()))
    await Promise.all(this.processes.map((process) => process.stop()))
  }

  /** Kills a process and removes its data, as if its disk were lost. */
  async wipe(name: string): Promise<void> {
    await this.process(name).kill()
    rmSync(this.dataDirectory(name), { recursive: true, force: true })
  }
}

/** Creates the directory, and chooses ports and commands. Starts nothing yet. */
export async function prepareLocalCluster(options: LocalClusterOptions): Promise<LocalCluster> {
  const { directory, entry, ensemble, redis, logLevel = 'info' } = options
  const logs = join(directory, LOG_FOLDER)
  mkdirSync(logs, { recursive: true, mode: 0o700 })
  restrictToOwner(logs)
  const secret = secretOf(options)
  const shared = { entry, env: prepareEnvironment(options), readSecret: () => secret }
  const create = (kind: keyof typeof NODEJS_MEMORY_FLAGS, location: Location, flags: Flags) =>
    new StoreProcess({
      ...shared,
      ...location,
      args: [kind, ...toFlags({ ...flags, 'log-level': logLevel })],
      nodeArgs: NODEJS_MEMORY_FLAGS[kind],
      logFile: join(logs, `${location.name}.log`),
    })

  const founders = await locate(
    numberedNames('coordinator-', ensemble ? 0 : (options.coordinators ?? 3)),
    options,
  )
  const addresses = founders.map(({ host, ports }) => formatAddress({ host, port: ports.port }))
  const coordinatorList = (ensemble?.addresses ?? addresses).join(',')
  const members = founders.map(formatMember).join(',')
  const clusterFlags = newClusterFlags(options)
  const coordinators = [
    ...founders.map((at) => create('coordinator', at, { ...ownFlags(at), members, ...clusterFlags })),
    ...(await locate(options.joining ?? [], options)).map((at) =>
      create('coordinator', at, { ...ownFlags(at), members: formatMember(at), join: coordinatorList }),
    ),
  ]
  const managers = (await locate(ensemble ? ['manager-1'] : [], options)).map((at) =>
    create('manager', at, { name: at.name, coordinator: coordinatorList, ...clusterFlags }),
  )
  const servers = (await locate(numberedNames('n', options.servers ?? 3), options)).map((at) =>
    create('server', at, {
      ...ownFlags(at),
      host: at.host,
      port: at.ports.port,
      coordinator: coordinatorList,
      // A data server has no use for the peer port, so it takes that port as its second Redis port.
      ...(redis && { 'redis-port': at.ports['redis-port'], 'redis-replica-port': at.ports['peer-port'] }),
      ...(redis === 'proxy' && { 'redis-proxy': true }),
      ...(options.servesKeysOverHttp && { 'http-keys': true }),
      ...(options.ownZones && { zone: at.name }),
    }),
  )
  const processes = [...coordinators, ...managers, ...servers]
  return new LocalCluster(
    { waitTimeoutMs: WAIT_TIMEOUT_MS, ...options },
    { processes, servers, coordinators },
  )
}

/** Chooses a host, free ports and a data directory for each name. */
async function locate(
  names: readonly string[],
  { directory, hostOf }: LocalClusterOptions,
): Promise<Location[]> {
  return (await findFreeNodePorts(names.length)).map((free, i) => {
    const name = names[i] ?? ''
    const { host, launcher } = hostOf?.(name) ?? LOOPBACK_HOST
    // A separate process has one port for clients and one for http, whichever kind it is.
    const ports = { ...free, 'coordinator-port': free.port, 'coordinator-http-port': free['http-port'] }
    return { name, path: join(directory, name), host, launcher, ports }
  })
}

const numberedNames = (prefix: string, length: number) =>
  Array.from({ length }, (_, i) => `${prefix}${i + 1}`)

const formatMember = ({ name, host, ports }: Location): string =>
  `${name}=${bracketedHost(host)}:${ports['peer-port']}:${ports.port}`

/** The flags that a coordinator and a data server both have, with values of their own. */
const ownFlags = (at: Location): Flags => ({ id: at.name, data: at.path, 'http-port': at.ports['http-port'] })

/** The flags with which the first manager sets up a new cluster. */
const newClusterFlags = (options: LocalClusterOptions): Flags => ({
  chains: options.chains ?? 1,
  replicas: options.replication ?? DEFAULT_CHAIN_LENGTH,
  replication: options.protocol ?? 'craq',
  durability: options.durability ?? 'sync',
  'session-timeout': options.sessionTimeoutMs ?? 2000,
  'silence-timeout': options.silenceMs,
})

const secretOf = ({ secret }: LocalClusterOptions): ClusterSecret | null =>
  secret === undefined ? null : new ClusterSecret(Buffer.from(secret))

/**
 * Writes the secret's file, and returns the environment of all processes. Credentials go into the
 * environment, because other users of the machine can see a command line.
 */
function prepareEnvironment(options: LocalClusterOptions) {
  const { directory, transport = 'tcp' } = options
  const secretFile = join(directory, SECRET_FILE)
  if (options.secret !== undefined) writeFileSync(secretFile, options.secret, { mode: 0o600 })
  return {
    ...options.env,
    CATENARY_TRANSPORT: transport,
    ...(options.secret !== undefined && { CATENARY_SECRET_FILE: secretFile }),
    // Allow running without a secret. The caller has chosen the hosts with `hostOf`, and is responsible for
    // who can reach them.
    ...(options.secret === undefined && options.hostOf !== undefined && { CATENARY_INSECURE: 'true' }),
  }
}

/** Starts every process and waits until each chain serves with all its members. */
export async function startLocalCluster(options: LocalClusterOptions): Promise<LocalCluster> {
  const cluster = await prepareLocalCluster(options)
  try {
    await cluster.start()
    return cluster
  } catch (error) {
    await cluster.kill()
    throw error
  }
}
