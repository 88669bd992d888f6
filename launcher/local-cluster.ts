/** Runs separate coordinators and servers as child processes, for `startStore`, experiments and tests. */

import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type CoordinatorStatus, coordinatorStatusSchema } from '../coordinator/process/status.ts'
import { bracketedHost, formatAddress } from '../protocol/address.ts'
import type { ChainConfig } from '../protocol/chain-config.ts'
import type { Durability } from '../protocol/cluster.ts'
import { parseJsonWithSchema, type Schema } from '../protocol/json.ts'
import type { ReplicationProtocolName } from '../protocol/replication.ts'
import { type DataServerStatus, dataServerStatusSchema, type ReplicaStatus } from '../protocol/status.ts'
import { ClusterSecret } from '../runtime/security/secret.ts'
import { restrictToOwner } from '../storage/files/private-files.ts'
import { buildClusterMemberAuthHeader } from '../transport/basic-authorization.ts'
import { areAllChainsFullyReplicated, newestChainConfigs } from './chain-state.ts'
import { findFreePorts } from './free-ports.ts'
import { LocalProcess } from './local-process.ts'
import { NODEJS_MEMORY_FLAGS } from './node-args.ts'

/** The host on which a process runs, as addressed by the other processes and the parent. */
export interface ProcessHost {
  readonly host: string
  /**
   * A command prefix, such as `nsenter` with its arguments, that starts a program on this host (see
   * `LocalProcess`).
   */
  readonly launcher: readonly string[]
}

export interface LocalClusterOptions {
  /** Holds data and logs of every process. It is created if absent. */
  readonly directory: string
  /** The path of the `catenary` program. */
  readonly entry: string
  readonly coordinators?: number
  /**
   * An external coordination service that is already running, such as Apache ZooKeeper. If given, no
   * coordinators are started, only a chain manager named `manager-1`.
   */
  readonly ensemble?: { readonly addresses: readonly string[] }
  /** Puts each data server into its own zone, named after the server. Default: false. */
  readonly ownZones?: boolean
  readonly servers?: number
  readonly chains?: number
  readonly replication?: number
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
  /** The time of silence of a new cluster. Default: that of `--silence-timeout`. */
  readonly silenceMs?: number
  readonly logLevel?: string
  /**
   * Gives each server a Redis listener. If a request's key belongs to another server, the listener redirects
   * the client (`cluster`) or forwards the request (`proxy`). Default: no listener.
   */
  readonly redis?: 'cluster' | 'proxy'
  /** Options that every process gets as `CATENARY_...` variables. Default: none. */
  readonly env?: Readonly<Record<string, string>>
  /** The cluster's secret, which is written to `secretFile`. Default: none, so there is no authentication. */
  readonly secret?: string
  /** Chooses the host of each process. Default: 127.0.0.1 for all. */
  readonly site?: (name: string) => ProcessHost
}

interface Ports {
  readonly main: number
  readonly http: number
  readonly redis: number
  /** The port on which other coordinators reach this one. */
  readonly peer: number
}

const SECRET_FILE = 'cluster.secret'
const LOOPBACK: ProcessHost = { host: '127.0.0.1', launcher: [] }

export class LocalCluster {
  readonly options: LocalClusterOptions
  readonly coordinators: readonly LocalProcess[]
  /** Separate manager processes, for an external ensemble. */
  readonly managers: readonly LocalProcess[]
  readonly servers: readonly LocalProcess[]
  readonly coordinatorAddresses: readonly string[]
  readonly #ports: ReadonlyMap<string, Ports>
  /** The cluster's secret, or null if it has none. */
  readonly secret: ClusterSecret | null

  constructor(
    options: LocalClusterOptions,
    parts: {
      coordinators: LocalProcess[]
      managers: LocalProcess[]
      servers: LocalProcess[]
      ports: Map<string, Ports>
    },
  ) {
    this.options = options
    this.coordinators = parts.coordinators
    this.managers = parts.managers
    this.servers = parts.servers
    this.#ports = parts.ports
    const { secret } = options
    this.secret = secret === undefined ? null : new ClusterSecret(Buffer.from(secret))
    this.coordinatorAddresses =
      options.ensemble?.addresses ?? parts.coordinators.map(({ name }) => this.address(name))
  }

  get processes(): readonly LocalProcess[] {
    return [...this.coordinators, ...this.managers, ...this.servers]
  }

  /** The list of servers to pass to `connect`: addresses for tcp, names for nats. */
  get clientServers(): string[] {
    const tcp = (this.options.transport ?? 'tcp') === 'tcp'
    return this.servers.map(({ name }) => (tcp ? this.address(name) : name))
  }

  host(name: string): string {
    return (this.options.site?.(name) ?? LOOPBACK).host
  }

  /** Returns `host:port` for clients: a server's native port, or a coordinator's ZooKeeper port. */
  address(name: string): string {
    return formatAddress({ host: this.host(name), port: this.port(name) })
  }

  port(name: string): number {
    return this.#ports.get(name)?.main ?? 0
  }

  httpPort(name: string): number {
    return this.#ports.get(name)?.http ?? 0
  }

  redisPort(name: string): number {
    return this.#ports.get(name)?.redis ?? 0
  }

  process(name: string): LocalProcess {
    const found = this.processes.find((process) => process.name === name)
    if (found === undefined) throw new Error(`no process is named ${name}`)
    return found
  }

  peerPort(name: string): number {
    return this.#ports.get(name)?.peer ?? 0
  }

  async #status<Status>(name: string, schema: Schema<Status>): Promise<Status | null> {
    try {
      const response = await fetch(
        `http://${formatAddress({ host: this.host(name), port: this.httpPort(name) })}/status`,
        {
          headers: this.secret === null ? {} : { authorization: buildClusterMemberAuthHeader(this.secret) },
          signal: AbortSignal.timeout(2000),
        },
      )
      return parseJsonWithSchema(schema, await response.text())
    } catch {
      return null
    }
  }

  serverStatus(name: string): Promise<DataServerStatus | null> {
    return this.#status(name, dataServerStatusSchema)
  }

  coordinatorStatus(name: string): Promise<CoordinatorStatus | null> {
    return this.#status(name, coordinatorStatusSchema)
  }

  /** Returns the name of the Raft leader; null while there is none. */
  async leader(): Promise<string | null> {
    for (const { name, isAwake } of this.coordinators) {
      if (!isAwake) continue
      const status = await this.coordinatorStatus(name)
      if (status?.role === 'leader') return name
    }
    return null
  }

  /** Returns the name of the coordinator that runs the active manager, or null if there is none. */
  async manager(): Promise<string | null> {
    for (const { name, isAwake } of this.coordinators)
      if (isAwake && (await this.coordinatorStatus(name))?.manager?.leads) return name
    return null
  }

  /** Asks all running data servers for their status. It is null if a server does not answer. */
  serverStatuses(): Promise<(DataServerStatus | null)[]> {
    return Promise.all(
      this.servers.filter(({ isAwake }) => isAwake).map(({ name }) => this.serverStatus(name)),
    )
  }

  /** Returns the chains that the cluster has now, as far as running servers know them. */
  async configurations(): Promise<ChainConfig[]> {
    return [...newestChainConfigs(await this.serverStatuses()).values()].filter(({ removed }) => !removed)
  }

  /** Returns the status of a chain from its running member with the newest epoch. */
  async chain(chain = 'c0'): Promise<ReplicaStatus | null> {
    const statuses = await this.serverStatuses()
    const views = statuses.flatMap(
      (status) => status?.replicas.filter((replica) => replica.chain === chain) ?? [],
    )
    return views.reduce<ReplicaStatus | null>(
      (best, view) => (best === null || view.epoch > best.epoch ? view : best),
      null,
    )
  }

  /**
   * Whether every chain has `members` serving members, and each of them itself reports the same epoch and
   * that it serves.
   */
  async isWhole(members = this.options.replication ?? 3): Promise<boolean> {
    return areAllChainsFullyReplicated(await this.serverStatuses(), {
      chainCount: this.options.chains ?? 1,
      members,
    })
  }

  async untilWhole(options: { members?: number; timeoutMs?: number } = {}): Promise<void> {
    const { timeoutMs = 90_000 } = options
    const deadline = Date.now() + timeoutMs
    while (!(await this.isWhole(options.members))) {
      if (Date.now() > deadline)
        throw new Error(`the cluster is not complete after ${timeoutMs} ms; logs are in ${this.logDirectory}`)
      await sleep(50)
    }
  }

  /** The path of the secret's file, or null if the cluster has no secret. */
  get secretFile(): string | null {
    return this.options.secret === undefined ? null : join(this.options.directory, SECRET_FILE)
  }

  get logDirectory(): string {
    return join(this.options.directory, 'logs')
  }

  /** Kills a process and removes its data, as if its disk were lost. */
  async wipe(name: string): Promise<void> {
    await this.process(name).kill()
    rmSync(this.dataDirectory(name), { recursive: true, force: true })
  }

  dataDirectory(name: string): string {
    return join(this.options.directory, name)
  }

  /**
   * Stops all processes gracefully. Data servers stop first, so that they can still close their sessions at
   * the coordinators.
   */
  async stop(): Promise<void> {
    await Promise.all(this.servers.map((server) => server.stop()))
    await Promise.all([...this.coordinators, ...this.managers].map((process) => process.stop()))
  }

  async kill(): Promise<void> {
    await Promise.all(this.processes.map((process) => process.kill()))
  }
}

/** Chooses ports, directories and commands. Starts nothing yet. */
export async function prepareLocalCluster(options: LocalClusterOptions): Promise<LocalCluster> {
  const { directory, entry, sessionTimeoutMs = 2000, logLevel = 'info' } = options
  const names = {
    coordinators: Array.from(
      { length: options.ensemble ? 0 : (options.coordinators ?? 3) },
      (_, i) => `coordinator-${i + 1}`,
    ),
    servers: Array.from({ length: options.servers ?? 3 }, (_, i) => `n${i + 1}`),
  }
  const logs = join(directory, 'logs')
  mkdirSync(logs, { recursive: true, mode: 0o700 })
  restrictToOwner(logs)
  const free = await findFreePorts((names.coordinators.length + names.servers.length) * 4)
  const take = () => free.pop() ?? 0
  const ports = new Map(
    [...names.coordinators, ...names.servers].map((name) => [
      name,
      { main: take(), http: take(), redis: take(), peer: take() },
    ]),
  )
  const port = (name: string) => ports.get(name)?.main ?? 0
  const site = options.site ?? (() => LOOPBACK)
  const ensemble = names.coordinators
    .map((name) => `${name}=${bracketedHost(site(name).host)}:${ports.get(name)?.peer}:${port(name)}`)
    .join(',')
  const addresses =
    options.ensemble?.addresses ??
    names.coordinators.map((name) => formatAddress({ host: site(name).host, port: port(name) }))
  const client = addresses.join(',')
  const env = environmentOf(options)
  const shape = shapeArguments(options, sessionTimeoutMs)
  const make = (name: string, kind: keyof typeof NODEJS_MEMORY_FLAGS, args: string[]) =>
    new LocalProcess({
      name,
      entry,
      launcher: site(name).launcher,
      args: [kind, ...args, '--log-level', logLevel],
      nodeArgs: NODEJS_MEMORY_FLAGS[kind],
      env,
      logFile: join(logs, `${name}.log`),
    })
  const coordinators = names.coordinators.map((name) =>
    make(name, 'coordinator', [
      '--id',
      name,
      '--data',
      join(directory, name),
      '--members',
      ensemble,
      '--http-port',
      String(ports.get(name)?.http),
      ...shape,
    ]),
  )
  const managers =
    options.ensemble === undefined
      ? []
      : [make('manager-1', 'manager', ['--name', 'manager-1', '--coordinator', client, ...shape])]
  const servers = names.servers.map((name) =>
    make(name, 'server', [
      '--id',
      name,
      '--data',
      join(directory, name),
      '--port',
      String(port(name)),
      '--host',
      site(name).host,
      '--http-port',
      String(ports.get(name)?.http),
      '--coordinator',
      client,
      ...(options.redis === undefined ? [] : ['--redis-port', String(ports.get(name)?.redis)]),
      // A `peer` port is reserved for every process, but data servers do not need it. So use it as the port
      // for Redis reads at replicas.
      ...(options.redis === undefined ? [] : ['--redis-replica-port', String(ports.get(name)?.peer)]),
      ...(options.redis === 'proxy' ? ['--redis-proxy'] : []),
      ...(options.ownZones ? ['--zone', name] : []),
    ]),
  )
  return new LocalCluster(options, { coordinators, managers, servers, ports })
}

/** The arguments with which the first manager sets up a new cluster. */
const shapeArguments = (options: LocalClusterOptions, sessionTimeoutMs: number): string[] => [
  '--chains',
  String(options.chains ?? 1),
  '--replicas',
  String(options.replication ?? 3),
  '--replication',
  options.protocol ?? 'craq',
  '--durability',
  options.durability ?? 'sync',
  '--session-timeout',
  String(sessionTimeoutMs),
  ...(options.silenceMs === undefined ? [] : ['--silence-timeout', String(options.silenceMs)]),
]

/**
 * Writes the secret's file, and returns the environment of all processes. Credentials go into the
 * environment, because other users of the machine can see a command line.
 */
function environmentOf(options: LocalClusterOptions) {
  const { directory, transport = 'tcp' } = options
  const secretFile = join(directory, SECRET_FILE)
  if (options.secret !== undefined) writeFileSync(secretFile, options.secret, { mode: 0o600 })
  return {
    ...options.env,
    CATENARY_TRANSPORT: transport,
    ...(options.secret !== undefined && { CATENARY_SECRET_FILE: secretFile }),
    // Allow running without a secret. The caller has chosen the hosts with `site`, and is responsible for who
    // can reach them.
    ...(options.secret === undefined && options.site !== undefined && { CATENARY_INSECURE: 'true' }),
  }
}

/** Starts every process and waits until each chain serves with all its members. */
export async function startLocalCluster(options: LocalClusterOptions): Promise<LocalCluster> {
  const cluster = await prepareLocalCluster(options)
  try {
    for (const process of cluster.processes) process.start()
    await cluster.untilWhole()
    return cluster
  } catch (error) {
    await cluster.kill()
    throw error
  }
}
