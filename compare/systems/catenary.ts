/**
 * Catenary as a system to compare, once for each protocol and option. All use the same logs, disks and
 * client.
 */

import type { Durability } from '../../protocol/cluster.ts'
import { PROTOCOLS, REPLICATIONS, type Replication } from '../../protocol/replication.ts'
import { packageVersion } from '../../runtime/package-version.ts'
import { type LocalCluster, startLocalCluster } from '../../sim/local-cluster/local-cluster.ts'
import { type CpuQuota, openCpuQuota } from '../cpu-quota.ts'
import type { TargetSpec } from '../load/target.ts'
import type { RunningSystem, System, SystemOptions, Variant } from '../system.ts'
import { type Broker, missingBroker, startBroker } from './nats-broker.ts'
import { builtFile, missingUnlessBuilt } from './own-program.ts'

const ENTRY = 'cli/main.js'
const DURABILITY: Readonly<Record<SystemOptions['durability'], { store: Durability; says: string }>> = {
  durable: { store: 'sync', says: 'sync: on the disk of every replica before it is acknowledged' },
  relaxed: {
    store: 'interval',
    says: 'interval: in the page cache of every replica, which is synced every 100 ms',
  },
  memory: { store: 'memory', says: 'memory: in the memory of every replica; never synced' },
}

type CatenaryTarget = Extract<TargetSpec, { kind: 'catenary' }>
type Way = Pick<CatenaryTarget, 'reads' | 'consistency'> & Pick<Variant, 'name' | 'level'>

const strong = (name: string, reads: Way['reads']): Way => ({
  name,
  reads,
  consistency: 'strong',
  level: 'linearizable',
})
const stale = (name: string): Way => ({ name, reads: 'spread', consistency: 'eventual', level: 'stale' })

/** A configuration of Catenary: one of its protocols, or CRAQ with an option that is off by default. */
interface Flavour {
  readonly title: string
  readonly says: string
  /** The read modes. An experiment that measures only one mode uses the first. */
  readonly ways: readonly Way[]
  /** Default: craq. */
  readonly protocol?: Replication
  readonly onlyIfNamed?: true
  readonly env?: Readonly<Record<string, string>>
}

const CRAQ_WAYS = [strong('any replica', 'spread'), stale('any replica, eventual')]

/**
 * Titles and read modes for particular replication protocols. They override the defaults that `flavourOf`
 * derives from `PROTOCOLS`.
 */
const DETAILS: Partial<Record<Replication, Partial<Flavour>>> = {
  craq: { title: 'Catenary, CRAQ', ways: CRAQ_WAYS },
  chain: { title: 'Catenary, chain replication' },
  raft: {
    title: 'Catenary, Raft',
    ways: [
      strong('leader, ReadIndex', 'head'),
      strong('any replica, ReadIndex', 'spread'),
      stale('any replica, stale'),
    ],
  },
  'raft-lease': { title: 'Catenary, Raft with leases', ways: [strong('leader, lease', 'head')] },
  'primary-backup': { ways: [strong('primary', 'head')] },
}

function flavourOf(protocol: Replication): Flavour {
  const { summary, readers } = PROTOCOLS[protocol]
  const way = readers === 'any' ? strong('any replica', 'spread') : strong(readers, readers)
  return { title: `Catenary, ${protocol}`, says: summary, protocol, ways: [way], ...DETAILS[protocol] }
}

/** Further configurations to measure. Each is CRAQ with one server option that is off by default. */
const VARIANTS = {
  nats: {
    title: 'Catenary over NATS',
    says: 'a NATS broker carries every message (--transport nats://...)',
    onlyIfNamed: true,
    ways: CRAQ_WAYS,
  },
  redis: {
    title: 'Catenary through its Redis listener',
    says: 'GET at every replica, SET at the head (--redis-port)',
    onlyIfNamed: true,
    ways: [strong('any replica', 'spread')],
  },
} as const satisfies Readonly<Record<string, Flavour>>

type VariantName = keyof typeof VARIANTS
type FlavourName = Replication | VariantName
export const FLAVOUR_NAMES = [...REPLICATIONS, ...Object.keys(VARIANTS)] as FlavourName[]

const isVariant = (name: FlavourName): name is VariantName => name in VARIANTS

/** @example catenarySystem('craq').id // 'catenary-craq' */
export function catenarySystem(name: FlavourName): System {
  const flavour: Flavour = isVariant(name) ? VARIANTS[name] : flavourOf(name)
  const [id, kind] = [`catenary-${name}`, 'catenary' as const]
  const { title, ways, onlyIfNamed = false, protocol = 'craq', env = {} } = flavour
  return {
    id,
    title,
    kind,
    onlyIfNamed,
    effort: { ways: ways.length, startMs: 3500 },
    ...(name === 'redis' ? { lacks: ['scan'] } : {}),
    supports: ({ replicas }) => [1, 3, 5, 7].includes(replicas),
    missing: async () => missingUnlessBuilt(ENTRY) ?? (name === 'nats' ? missingBroker() : null),
    async start(options) {
      const { directory, replicas, chains = 1 } = options
      const broker = name === 'nats' ? await startBroker(directory) : null
      const transport = broker?.url ?? 'tcp'
      const durability = DURABILITY[options.durability]
      try {
        const cluster = await startLocalCluster({
          directory,
          entry: builtFile(ENTRY),
          servers: replicas,
          chains,
          replication: replicas,
          protocol,
          durability: durability.store,
          transport,
          env,
          logLevel: 'warn',
          ownZones: true,
          ...(name === 'redis' ? { redis: 'cluster' } : {}),
        })
        const flags = [
          flavour.says,
          `--replication ${protocol}`,
          `--durability ${durability.store}`,
          `--replicas ${replicas}`,
          `--chains ${chains}`,
          `${cluster.coordinators.length} coordinators`,
        ]
        const client =
          name === 'redis'
            ? 'RESP2 by hand, one connection to each server, all that is outstanding pipelined'
            : 'the core of Catenary’s own client: one connection to each server, writes that happen once'
        const version = packageVersion()
        const redis = name === 'redis' ? await redisTarget(cluster) : null
        const servers = cluster.clientServers
        return {
          ...running(cluster, broker),
          record: { id, title, kind, version, replicas, durability: durability.says, flags, client },
          variants: ways.map((way) => {
            const { name, level, reads, consistency } = way
            const target = redis ?? { kind: 'catenary', servers, transport, reads, consistency }
            if (target.kind !== 'catenary' || reads !== 'spread') return { name, level, target }
            const attached = cluster.servers.map(({ name: zone }) => ({
              ...target,
              reads: 'nearest' as const,
              zone,
            }))
            return { name, level, target, attached }
          }),
        }
      } catch (error) {
        await broker?.group.end()
        throw error
      }
    },
  }
}

async function redisTarget(cluster: LocalCluster): Promise<TargetSpec> {
  const members = (await cluster.chain())?.members ?? []
  const [endpoint = '', ...replicas] = members.map(({ server }) => `127.0.0.1:${cluster.redisPort(server)}`)
  return { kind: 'redis', endpoint, replicas, wait: 0 }
}

function running(cluster: LocalCluster, broker: Broker | null): Omit<RunningSystem, 'record' | 'variants'> {
  let quota: CpuQuota | null = null
  /** Returns the server's role in the first chain. It may have different roles in other chains. */
  const partOf = async (name: string) => {
    if (!cluster.servers.some((server) => server.name === name)) return 'coordinator'
    const status = await cluster.serverStatus(name)
    const role = status?.replicas.find(({ chain }) => chain === 'c0')?.role ?? 'none'
    return role === 'head and tail' ? 'head' : role
  }
  return {
    limit(percent) {
      quota ??= openCpuQuota()
      for (const { name, pid } of cluster.servers) if (pid !== null) quota.limit(name, pid, percent)
    },
    async processes() {
      const found = cluster.processes.map(async ({ name, pid }) =>
        pid === null ? [] : [{ name, pid, part: await partOf(name) }],
      )
      const brokers = (broker?.group.running ?? []).map(({ name, pid }) => ({ name, pid, part: 'broker' }))
      return [...(await Promise.all(found)).flat(), ...brokers]
    },
    async traffic() {
      const statuses = await Promise.all(cluster.servers.map(({ name }) => cluster.serverStatus(name)))
      const sum = (what: 'messages' | 'bytes' | 'syncs') =>
        statuses.reduce((total, status) => total + (status?.traffic?.[what] ?? 0), 0)
      if (statuses.includes(null)) return null
      return { messages: sum('messages'), bytes: sum('bytes'), syncs: sum('syncs') }
    },
    kill: (name) => cluster.process(name).kill(),
    restart: async (name) => cluster.process(name).start(),
    async stop() {
      quota?.close() // a server would take long to exit under the CPU quota
      await cluster.kill().catch(() => {})
      await broker?.group.end()
    },
  }
}
