/** Catenary as a system to compare. All its protocols use the same logs, disks and client. */

import type { ClusterOptions, Durability } from '../../../protocol/cluster.ts'
import type { DataServerStatus } from '../../../protocol/status.ts'
import { packageVersion } from '../../../runtime/package-version.ts'
import { type LocalCluster, prepareLocalCluster } from '../../../server/node/local/local-cluster.ts'
import { startLocalNodes } from '../../../server/node/local/local-nodes.ts'
import { LocalOperator } from '../../sim/local-cluster/local-operator.ts'
import type { CatenaryContender } from '../description/contenders.ts'
import { hasSlowDisk } from '../description/faults.ts'
import { hasNoDelaysOrLimits } from '../description/network.ts'
import { placeOnHosts, type RemoteHosts } from '../hosts/hosts.ts'
import { NetworkEmulator } from '../links/network-emulator.ts'
import { describeUnevenLeaders } from '../load/member-change.ts'
import type { LoadTargetSpec } from '../load/target.ts'
import { SYNC_DELAY_FOLDER_VARIABLE, setSyncDelay } from '../slow-disk.ts'
import { buildOutputPath, missingBuildOutputMessage, nodeOptionsWithPreload } from './built-files.ts'
import { missingOrOutdatedNatsMessage, startNatsBroker } from './nats-broker.ts'
import type {
  LoadClientRouting,
  RunningSystemUnderTest,
  SystemUnderTest,
  SystemUnderTestOptions,
} from './system.ts'

const MAIN_SCRIPT = 'cli/main.js'
/**
 * How long a server waits before it writes a change to its store. With the default of five seconds, that
 * work would disturb a later slice, of another load or contender. A full batch is still written at once.
 */
const STORE_DELAY_MS = 600_000

export const CATENARY_DURABILITY_BY_LEVEL: Readonly<
  Record<SystemUnderTestOptions['durability'], { setting: Durability; description: string }>
> = {
  durable: { setting: 'sync', description: 'sync: every replica that a write waits for has synced it' },
  relaxed: { setting: 'interval', description: 'interval: in the page cache, which is synced every 100 ms' },
  memory: { setting: 'memory', description: 'memory: never synced' },
}
export const CATENARY_CLIENT_DESCRIPTION = 'Catenary’s public client, with one connection to each server'

type ProtocolVariant = Pick<CatenaryContender, 'replication' | 'deployed'>

/** @param hosts - the machines of the replicas. Default: this machine. */
export function createCatenarySystemUnderTest(
  variant: ProtocolVariant,
  hosts: RemoteHosts | null = null,
): SystemUnderTest {
  const { deployed } = variant
  return {
    lacks: deployed === 'redis' ? ['scan'] : [],
    refusal({ network, chains, syncDelaysMs, faults }) {
      if (deployed !== undefined && hasSlowDisk({ syncDelaysMs }))
        return 'it would replace the member with the slow disk; craq keeps it'
      if (deployed === 'nats' && !hasNoDelaysOrLimits(network))
        return 'its messages pass a broker, and the experiment does not say where that is'
      if (deployed === 'redis' && (chains > 1 || faults.length > 0))
        return 'the Redis driver follows no redirects, so it cannot use several chains or survive a fault'
      return null
    },
    findInstallProblem: async () =>
      missingBuildOutputMessage(MAIN_SCRIPT) ?? (deployed === 'nats' ? missingOrOutdatedNatsMessage() : null),
    start(options) {
      // Nodes have no options for other machines, relayed links or slow disks.
      const canUseNodes = hosts === null && options.relayedClients === undefined && !options.hasSlowDisk
      return deployed === 'tcp' && canUseNodes
        ? startNodes(options)
        : startSeparateProcesses(variant, options, hosts)
    },
  }
}

/** Starts the store as it is shipped: nodes with all their defaults, and so with TLS and logins. */
async function startNodes(options: SystemUnderTestOptions): Promise<RunningSystemUnderTest> {
  const { directory, replicas, chains = 1, signal } = options
  const durability = CATENARY_DURABILITY_BY_LEVEL[options.durability]
  const cluster = await startLocalNodes({
    directory,
    entry: buildOutputPath(MAIN_SCRIPT),
    count: replicas,
    moreOptionsOf: (name) => [`--zone=${name}`],
    settings: [
      ['scale', '--replicas', `${replicas}`, '--yes'],
      ['settings', '--durability', durability.setting, '--yes'],
    ],
    signal,
  })
  try {
    if (chains > 1) await cluster.command('scale', '--chains', `${chains}`, '--wait')
    await cluster.untilWhole({ members: replicas })
  } catch (error) {
    await cluster.kill()
    throw error
  }
  const statuses = () => Promise.all(cluster.nodes.map((node) => node.status()))
  const flags = ['catenary node, with TLS', `--durability ${durability.setting}`]
  const client = CATENARY_CLIENT_DESCRIPTION
  return {
    description: {
      kind: 'catenary',
      version: packageVersion(),
      replicas,
      durability: durability.description,
      flags,
      client,
    },
    servers: cluster.nodes.map(({ name, pid }) => ({ name, pid: pid ?? 0 })),
    coordinatorPids: () => cluster.nodes.flatMap(({ coordinatorPid }) => coordinatorPid ?? []),
    members: async () => servingMembersInOrder(await statuses()),
    replicaStatuses: async () => (await statuses()).flatMap((status) => status?.replicas ?? []),
    target: (routing) =>
      catenaryLoadTargetSpec({ connect: cluster.connectOptions, loadsInBatches: true }, routing),
    untilSettled: () =>
      cluster.until('the stores are written', async () =>
        (await statuses()).every((status) => status?.replicas.every((one) => one.storeBacklogBytes === 0)),
      ),
    stop: () => cluster.kill(),
  }
}

/** Starts a coordinator and data servers as separate processes, without TLS and logins. */
async function startSeparateProcesses(
  variant: ProtocolVariant,
  options: SystemUnderTestOptions,
  hosts: RemoteHosts | null,
): Promise<RunningSystemUnderTest> {
  const { replication, deployed } = variant
  const { directory, replicas, chains = 1, relayedClients } = options
  const durability = CATENARY_DURABILITY_BY_LEVEL[options.durability]
  // A comparison of protocols turns off the optimizations that only some of them have.
  const isProtocolOnly = deployed === undefined
  const broker = deployed === 'nats' ? await startNatsBroker(directory) : null
  const relay = relayedClients === undefined ? null : new NetworkEmulator()
  const env = serverEnvironment(options, { isProtocolOnly })
  let started: LocalCluster | null = null
  const stop = async () => {
    await started?.kill()
    await Promise.all([broker?.group.end(), relay?.close()])
  }
  try {
    const cluster = await prepareLocalCluster({
      directory,
      entry: buildOutputPath(MAIN_SCRIPT),
      coordinators: 1,
      servers: replicas,
      chains,
      replication: replicas,
      protocol: replication,
      durability: durability.setting,
      transport: broker?.url ?? 'tcp',
      env,
      logLevel: 'warn',
      ownZones: true,
      signal: options.signal,
      ...(deployed === 'redis' && { redis: 'cluster' }),
      ...(relay !== null && { hostOf: relay.hostOf }),
      ...(hosts !== null && { hostOf: placeOnHosts(hosts, env) }),
    })
    started = cluster
    const ports = cluster.servers.map(({ name }) => [name, [cluster.port(name), cluster.redisPort(name)]])
    await relay?.open({ servers: Object.fromEntries(ports), clients: relayedClients ?? [] })
    await cluster.start()
    await changeOptions(cluster, { oneCopySuffices: true, ...(isProtocolOnly && { demoteSlow: false }) })

    const flags = describeFlags(variant, durability.setting)
    const client =
      deployed === 'redis' ? 'RESP2, pipelined on one connection to each server' : CATENARY_CLIENT_DESCRIPTION
    const version = packageVersion()
    const statuses = () => Promise.all(cluster.servers.map(({ name }) => cluster.serverStatus(name)))
    return {
      description: { kind: 'catenary', version, replicas, durability: durability.description, flags, client },
      servers: cluster.servers.map(({ name, pid }) => ({ name, pid: pid ?? 0 })),
      coordinatorPids: () => cluster.coordinators.flatMap(({ pid }) => pid ?? []),
      isRemote: hosts !== null,
      members: async () => membersWithSpreadLeaders(await statuses()),
      replicaStatuses: async () => (await statuses()).flatMap((status) => status?.replicas ?? []),
      ...(options.hasSlowDisk && { setSyncDelay: (server) => setSyncDelay(directory, server) }),
      target(routing) {
        const via = relay === null ? {} : { via: relay.viaOf(routing.name) }
        if (deployed === 'redis') return { ...redisTarget(cluster, routing), ...via }
        const connect = { servers: cluster.clientServers, transport: broker?.url ?? 'tcp' }
        return catenaryLoadTargetSpec({ connect, ...via }, routing)
      },
      ...(relay !== null && { relay }),
      ...(isProtocolOnly && { demoteSlowMembers: () => changeOptions(cluster, { demoteSlow: true }) }),
      stop,
    }
  } catch (error) {
    await stop()
    throw error
  }
}

function serverEnvironment(options: SystemUnderTestOptions, { isProtocolOnly }: { isProtocolOnly: boolean }) {
  return {
    // Node.js would read these certificates at every start, and nothing here uses TLS.
    NODE_EXTRA_CA_CERTS: '',
    ...(isProtocolOnly && {
      CATENARY_GROUP_COMMIT_MS: '0',
      CATENARY_FAST_PATH: 'false',
      CATENARY_STORE_DELAY_MS: `${STORE_DELAY_MS}`,
    }),
    ...(options.hasSlowDisk && {
      NODE_OPTIONS: nodeOptionsWithPreload(),
      [SYNC_DELAY_FOLDER_VARIABLE]: options.directory,
    }),
  }
}

function describeFlags({ replication, deployed }: ProtocolVariant, durability: Durability): string[] {
  const isProtocolOnly = deployed === undefined
  return [
    `--replication ${replication}`,
    `--durability ${durability}`,
    ...(isProtocolOnly
      ? [
          '--group-commit-ms 0',
          '--no-fast-path',
          `--store-delay-ms ${STORE_DELAY_MS}`,
          '--demote-slow off, unless a member is made slow',
        ]
      : []),
    ...(deployed === 'nats' ? ['--transport nats://..., with one broker'] : []),
    'one coordinator',
  ]
}

async function changeOptions(cluster: LocalCluster, changes: Partial<ClusterOptions>): Promise<void> {
  const operator = new LocalOperator(cluster)
  await operator.changeOptions(changes).finally(() => operator.close())
}

/**
 * Returns the result of `servingMembersInOrder`.
 *
 * @throws if all servers are serving, but one of them leads more than its share of the Raft groups.
 */
function membersWithSpreadLeaders(statuses: readonly (DataServerStatus | null)[]): string[] {
  const members = servingMembersInOrder(statuses)
  const leaders = statuses.flatMap(
    (status) => status?.replicas.flatMap(({ role }) => (role === 'leader' ? [status.server] : [])) ?? [],
  )
  const uneven = members.length < statuses.length ? null : describeUnevenLeaders(leaders, members.length)
  if (uneven !== null) throw new Error(uneven)
  return members
}

/**
 * Returns the serving members of the first chain in their order, with its leader first.
 *
 * @param statuses - null for a server that did not answer.
 */
export function servingMembersInOrder(statuses: readonly (DataServerStatus | null)[]): string[] {
  const replicas = statuses.flatMap(
    (status) => status?.replicas.map((replica) => ({ ...replica, server: status.server })) ?? [],
  )
  const newestMembers = (chain: string) =>
    replicas.filter((replica) => replica.chain === chain).sort((a, b) => b.epoch - a.epoch)[0]?.members ?? []
  const chains = [...new Set(replicas.map(({ chain }) => chain))].sort()
  const [firstChain = ''] = chains
  const serves = (server: string, chain: string) =>
    newestMembers(chain).some((member) => member.server === server && member.serving) &&
    replicas.some((replica) => replica.server === server && replica.chain === chain && replica.serving)
  // If every server has every chain, it must serve them all.
  const requiredChains = newestMembers(firstChain).length === statuses.length ? chains : [firstChain]
  const members = newestMembers(firstChain)
    .map(({ server }) => server)
    .filter((server) => requiredChains.every((chain) => serves(server, chain)))
  const leader = replicas.find(({ chain, role }) => chain === firstChain && role === 'leader')?.server
  return [...members.filter((server) => server === leader), ...members.filter((server) => server !== leader)]
}

type CatenaryTargetSpec = Extract<LoadTargetSpec, { kind: 'catenary' }>

/** Describes a load client. To use only one server, it names the zone that has that server's name. */
export function catenaryLoadTargetSpec(
  connection: Pick<CatenaryTargetSpec, 'connect' | 'via' | 'prefix' | 'loadsInBatches'>,
  { members, near, seeksFastest, reading }: LoadClientRouting,
): LoadTargetSpec {
  const { readsAt = 'any', consistency = 'strong' } = reading ?? {}
  const spec = { kind: 'catenary', ...connection, consistency } as const
  if (readsAt !== 'any') return { ...spec, reads: readsAt }
  if (seeksFastest) return { ...spec, reads: 'nearest' }
  if (near.length === members.length) return { ...spec, reads: 'spread' }
  const clients = near.map((zone) => ({
    ...spec,
    connect: { ...connection.connect, zone },
    reads: 'nearest' as const,
  }))
  return clients.length === 1 && clients[0] !== undefined ? clients[0] : { kind: 'clients', clients }
}

function redisTarget(cluster: LocalCluster, { members, near }: LoadClientRouting) {
  const [head = '', ...others] = members
  const addressOf = (server: string) => cluster.process(server).addressOf('redis-port')
  const replicas = others.filter((server) => near.includes(server)).map(addressOf)
  return { kind: 'redis', endpoint: addressOf(head), replicas, wait: 0 } as const
}
