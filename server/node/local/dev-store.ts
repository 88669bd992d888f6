/**
 * Runs a whole store in this process: one coordinator, its manager, and the data servers n1, n2 and so on.
 * They are the same parts as in a cluster, and talk to each other over TCP.
 */

import { randomUUID } from 'node:crypto'
import { existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Logger } from 'pino'
import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import { coordinator as openSession } from '../../../client/coordinator/client.ts'
import { isCoordinatorError } from '../../../client/coordinator/errors.ts'
import {
  changeClusterOptions,
  createClusterZnode,
  readClusterOptions,
} from '../../../coordinator/manager-process/cluster-znode.ts'
import { startCoordinatorProcess } from '../../../coordinator/process/coordinator-process.ts'
import { formatAddress, isWildcardHost } from '../../../protocol/address.ts'
import { protocolVersionOf } from '../../../protocol/chain-config.ts'
import type { ClusterOptions } from '../../../protocol/cluster.ts'
import { asChainId, asServerId, type ServerId } from '../../../protocol/ids.ts'
import type { ChainResetOrder } from '../../../protocol/orders.ts'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../../protocol/versions.ts'
import {
  chainConfigPath,
  chainResetOrderPath,
  serverRegistrationPath,
} from '../../../runtime/cluster-znodes.ts'
import { packageVersion } from '../../../runtime/package-version.ts'
import type { ClusterSecret } from '../../../runtime/security/secret.ts'
import type { TlsFilePaths } from '../../../runtime/security/tls.ts'
import { checkFormatOfPart } from '../../../storage/directory/data-directory.ts'
import { LOCK_HOLDER_FILE, lockDirectory } from '../../../storage/directory/directory-lock.ts'
import { createDirectoryDurably } from '../../../storage/files/node-storage.ts'
import { areAllChainsFullyReplicated, areAllChainsServing } from '../cluster/chain-state.ts'
import { type RunningDataServer, startDataServerInThisProcess } from '../process/server-process.ts'
import { LOOPBACK_ADDRESS } from './forwarder.ts'
import { LOCAL_STORE_REPLICAS_MAX } from './test-store-messages.ts'

/** The ports for clients. All but `coordinator` are those of n1. */
export type DevPorts = Readonly<Record<'native' | 'http' | 'redis' | 'coordinator', number>>

interface DevStoreOptions {
  /** Holds a data directory for each part. It is created if absent. */
  readonly directory: string
  /** The number of members of the chain. Default: as in the directory, and 1 for a new store. */
  readonly replicas?: number | undefined
  /** The address that all parts listen on and advertise. It may be a wildcard. Default: 127.0.0.1. */
  readonly host?: string
  /** Default: free ports. The listeners that are not named here always take free ports. */
  readonly ports?: DevPorts
  /** Default: null, no authentication. */
  readonly secret?: ClusterSecret | null
  /** Default: null, no encryption. */
  readonly tls?: TlsFilePaths | null
  readonly logger: Logger
}

export interface DevStore {
  readonly replicas: number
  /** The host at which programs on this machine reach the store. */
  readonly host: string
  readonly ports: DevPorts
  /** The http ports of the coordinator and of all data servers, by their names. */
  readonly httpPorts: ReadonlyMap<string, number>
  stop(): Promise<void>
}

const COORDINATOR = 'coordinator-1'
/** This file exists until the store has been ready for the first time. */
const UNFINISHED_FILE = '.unfinished'
const FREE_PORTS: DevPorts = { native: 0, http: 0, redis: 0, coordinator: 0 }

/**
 * The options of a new store. The timeouts are long, because all members share one thread: if one is slow,
 * all are. `aloneAfterMs` is short, because all members start together: a missing one will not come later.
 */
const NEW_STORE_OPTIONS: Omit<ClusterOptions, 'clusterId'> = {
  chainCount: 1,
  replicationFactor: 1,
  replication: 'craq',
  durability: 'sync',
  sessionTimeoutMs: 30_000,
  silenceMs: 30_000,
  demoteSlow: false,
  aloneAfterMs: 3_000,
}

/** A start waits this long for joiners to copy their data. Slower ones finish while the store serves. */
const JOIN_WAIT_MS_MAX = 3000
const POLL_EVERY_MS = 5

/**
 * Starts a store, and resolves when it serves.
 *
 * @throws if the directory holds something else or is in use, a port is taken, or a log is corrupt.
 */
export async function startDevStore(options: DevStoreOptions): Promise<DevStore> {
  await using parts = new AsyncDisposableStack()
  try {
    const store = await startParts(options, parts)
    const running = parts.move()
    return { ...store, stop: () => running.disposeAsync() }
  } catch (error) {
    if (isCoordinatorError(error, 'NO_AUTH'))
      throw new Error(
        `the store in ${options.directory} has logins: give the --secret-file of its last start`,
        { cause: error },
      )
    throw error
  }
}

/** Starts the coordinator, the servers and the manager, and adds each to `parts`. */
async function startParts(
  options: DevStoreOptions,
  parts: AsyncDisposableStack,
): Promise<Omit<DevStore, 'stop'>> {
  const { directory, host = LOOPBACK_ADDRESS, ports = FREE_PORTS } = options
  const highestServerNumber = claimDirectory(directory, parts)
  const coordinator = await startCoordinatorProcess({
    ...commonPartOptions(options, COORDINATOR),
    members: [{ id: COORDINATOR, host, peerPort: 0, clientPort: ports.coordinator }],
    haveMembersMoved: true, // the last start may have had another host
    httpHost: host,
    httpPort: 0,
    manager: null,
  })
  parts.defer(coordinator.stop)
  const address = formatAddress({ host, port: coordinator.ports.client })
  const { sessionTimeoutMs } = NEW_STORE_OPTIONS
  const session = openSession({ ...coordinator.access, servers: address, sessionTimeoutMs })
  parts.defer(() => session.close())

  const cluster = await createOrUpdateOptions(session, options.replicas)
  const replicas = Math.min(cluster.replicationFactor, LOCAL_STORE_REPLICAS_MAX)
  // Start every server that has a directory, even if fewer are wanted now. Any of them may be the only one
  // with the newest writes. Those that the chain does not need become spares.
  const serverCount = Math.max(replicas, highestServerNumber)
  const ids = Array.from({ length: serverCount }, (_, i) => asServerId(`n${i + 1}`))
  await Promise.all(ids.map((id) => deleteStaleRegistration(session, id)))
  const servers = await startServers(options, { ids, coordinators: [address] }, parts)

  // A new manager usually changes nothing for a session timeout, so that all servers can register and say
  // what they know (`mayZnodesBeStale`). Here we know all servers, so we wait for them and not for the time.
  while (!servers.every((server) => server.status().admitted)) await sleep(POLL_EVERY_MS)
  const unfinished = join(directory, UNFINISHED_FILE)
  if (existsSync(unfinished)) await resumeFirstStart(session, servers)
  const manager = coordinator.manage({ options: cluster, limits: { graceMs: 0, quietMs: 0 } })
  parts.defer(() => manager.stop()) // it stops first, so that the chain keeps all its members
  await untilReady(servers, { chainCount: cluster.chainCount, memberCount: replicas })
  rmSync(unfinished, { force: true })
  await session.close()
  return { replicas, ...clientAddresses(host, coordinator.ports, servers) }
}

/**
 * Creates and locks the store's directory, and marks a new store as unfinished.
 * A directory that it creates gets a `.gitignore`.
 *
 * @returns the highest number of a data server that has a directory in it, or 0.
 */
function claimDirectory(directory: string, parts: AsyncDisposableStack): number {
  const isNew = !existsSync(directory)
  createDirectoryDurably(directory)
  const highestServerNumber = highestStoredServerNumber(directory)
  for (const name of readdirSync(directory)) checkFormatOfPart(join(directory, name), directory)
  const lock = lockDirectory(directory)
  parts.defer(() => lock.release())
  if (isNew) writeFileSync(join(directory, '.gitignore'), '*\n')
  if (!existsSync(join(directory, COORDINATOR))) writeFileSync(join(directory, UNFINISHED_FILE), '')
  return highestServerNumber
}

const commonPartOptions = (
  { directory, secret = null, tls = null, logger }: DevStoreOptions,
  id: string,
) => ({
  id,
  dataPath: join(directory, id),
  clusterName: 'catenary',
  transport: 'tcp',
  secret,
  tls,
  logger: logger.child({ part: id }),
})

/** Starts all data servers at once. If one fails, the others are still added to `parts`. */
async function startServers(
  options: DevStoreOptions,
  { ids, coordinators }: { readonly ids: readonly ServerId[]; readonly coordinators: readonly string[] },
  parts: AsyncDisposableStack,
): Promise<RunningDataServer[]> {
  const { host = LOOPBACK_ADDRESS, ports = FREE_PORTS } = options
  const starts = ids.map((id, i) => {
    const { native, http, redis } = i === 0 ? ports : FREE_PORTS
    return startDataServerInThisProcess({
      ...commonPartOptions(options, id),
      host,
      port: native,
      httpPort: http,
      redisPort: redis,
      redisReplicaPort: 0,
      redisProxy: true,
      servesKeysOverHttp: true,
      zone: '',
      sessionTimeoutMs: null,
      coordinators,
      version: packageVersion(),
    })
  })
  for (const start of await Promise.allSettled(starts))
    if (start.status === 'fulfilled') parts.defer(start.value.stop)
  return Promise.all(starts)
}

function clientAddresses(
  host: string,
  coordinatorPorts: { readonly client: number; readonly http: number },
  servers: readonly RunningDataServer[],
): Pick<DevStore, 'host' | 'ports' | 'httpPorts'> {
  const first = servers[0]?.ports
  return {
    host: isWildcardHost(host) ? LOOPBACK_ADDRESS : host,
    ports: {
      native: first?.native ?? 0,
      http: first?.http ?? 0,
      redis: first?.redis ?? 0,
      coordinator: coordinatorPorts.client,
    },
    httpPorts: new Map([
      [COORDINATOR, coordinatorPorts.http],
      ...servers.map(({ ports }, i) => [`n${i + 1}`, ports.http] as const),
    ]),
  }
}

/**
 * Checks that a directory is empty or holds a store.
 *
 * @returns the highest number of a data server that has a directory in it, or 0.
 */
function highestStoredServerNumber(directory: string): number {
  const ignored = ['lost+found', LOCK_HOLDER_FILE]
  const names = readdirSync(directory).filter((name) => !name.startsWith('.') && !ignored.includes(name))
  // A directory of `LocalCluster` has the same names, but may have more than one coordinator.
  const isDevStore = names.includes(COORDINATOR) && !names.includes('coordinator-2')
  if (names.length > 0 && !isDevStore)
    throw new Error(`${directory} is not empty, and holds no store of \`catenary dev\`: name another folder`)
  return Math.max(0, ...names.map((name) => Number(/^n(\d)$/.exec(name)?.[1] ?? 0)))
}

/**
 * Writes the options of a new store, or changes the number of replicas of an existing one. It also finishes
 * an upgrade, because all parts run this release.
 */
async function createOrUpdateOptions(
  session: CoordinatorClient,
  replicas: number | undefined,
): Promise<ClusterOptions> {
  const found = await readClusterOptions(session, () => {})
  const protocolVersion = SUPPORTED_PROTOCOL_VERSIONS.newest
  if (found === null) {
    const options = {
      ...NEW_STORE_OPTIONS,
      clusterId: randomUUID(),
      replicationFactor: replicas ?? 1,
      protocolVersion,
    }
    await createClusterZnode(session, options)
    return options
  }
  if (found.options !== null && (replicas === undefined || replicas === found.options.replicationFactor)) {
    const isFinished = protocolVersionOf(found.options) >= protocolVersion
    return isFinished ? found.options : changeClusterOptions(session, () => ({ protocolVersion }))
  }
  return changeClusterOptions(session, (current) => ({
    protocolVersion,
    replicationFactor: replicas ?? current.replicationFactor,
    chainReplicas: {}, // no chain keeps a length of its own
  }))
}

/**
 * Deletes the registration that a killed process has left, so that no server dials its old ports. That
 * process is dead, because we hold the lock of its directory.
 */
async function deleteStaleRegistration(session: CoordinatorClient, id: ServerId): Promise<void> {
  if ((await session.exists(serverRegistrationPath(id))) !== null)
    await session.delete(serverRegistrationPath(id))
}

/**
 * Resumes a first start that was killed after the chain was created, but before any server had stored it.
 * The manager cannot tell that from a lost disk, and would wait for an operator to reset the chain
 * (docs/internals/failover.md). The store has never been ready and has no data, so we order the reset.
 */
async function resumeFirstStart(
  session: CoordinatorClient,
  servers: readonly RunningDataServer[],
): Promise<void> {
  const chain = asChainId('c0')
  const isStored = servers.some((server) => server.status().replicas.some(({ heldEpoch }) => heldEpoch > 0))
  if (isStored || (await session.exists(chainConfigPath(chain))) === null) return
  const order: ChainResetOrder = { server: asServerId('n1'), incarnation: null }
  if ((await session.exists(chainResetOrderPath(chain))) === null)
    await session.create(chainResetOrderPath(chain), JSON.stringify(order))
}

/** Waits until every chain serves, and then at most `JOIN_WAIT_MS_MAX` until each has all its members. */
async function untilReady(
  servers: readonly RunningDataServer[],
  wanted: Parameters<typeof areAllChainsFullyReplicated>[1],
): Promise<void> {
  const statuses = () => servers.map((server) => server.status())
  while (!areAllChainsServing(statuses())) await sleep(POLL_EVERY_MS)
  const untilMs = performance.now() + JOIN_WAIT_MS_MAX
  while (!areAllChainsFullyReplicated(statuses(), wanted) && performance.now() < untilMs)
    await sleep(POLL_EVERY_MS)
}
