import * as v from 'valibot'
import type { ChainConfig } from './chain-config.ts'
import { asChainId, type ChainId, type Epoch, type Incarnation, type ServerId } from './ids.ts'
import { count, ifValid, lenientObject, positiveCount, type Schema, validByName, validItems } from './json.ts'
import { REPLICATIONS, type Readers, type Replication } from './replication.ts'
import { SLOT_COUNT } from './slots.ts'

/** When an entry counts as `durable` at a replica (ARCHITECTURE §3.1). */
export const DURABILITIES = ['sync', 'interval', 'memory'] as const
export type Durability = (typeof DURABILITIES)[number]

/** The content of the znode `/catenary/cluster`. The first manager of a cluster creates it. */
export interface ClusterOptions {
  /** A random id. Data directories remember it, so that one cluster's data never enter another. */
  readonly clusterId: string
  /** Number of chains that the cluster has ever had. Their names are c0, c1, and so on. */
  readonly chainCount: number
  /** Chains that are being emptied and removed, or have been removed. Absent if there are none. */
  readonly unwantedChains?: readonly ChainId[]
  /**
   * Number of members that each chain should have. It can change at any time: read it with `membersWanted`.
   */
  readonly replicationFactor: number
  /** Overrides `replicationFactor` for single chains. */
  readonly chainReplicas?: Readonly<Record<ChainId, number>>
  readonly durability: Durability
  readonly replication: Replication
  /** Whether the manager moves replicas automatically to balance the load of the servers. Default: false. */
  readonly autoBalance?: boolean
  /**
   * The timeout of the data servers' coordinator sessions, and so the longest time until a dead server is
   * noticed.
   */
  readonly sessionTimeoutMs: number
  /**
   * How many times an operator has recovered the cluster on new coordinators. Servers ignore a znode tree of
   * an earlier generation, because its coordinators were abandoned. Absent means 0.
   */
  readonly generation?: number
  /** How many times an operator has changed these options. Absent means 0. */
  readonly revision?: number
  /**
   * The id of the cluster that was created on the new coordinators before this cluster was recovered there. A
   * manager of that cluster switches to this one.
   */
  readonly replaced?: string
}

export const clusterOptionsSchema: Schema<ClusterOptions> = lenientObject({
  clusterId: v.string(),
  chainCount: v.pipe(positiveCount, v.maxValue(SLOT_COUNT)),
  replicationFactor: positiveCount,
  durability: v.picklist(DURABILITIES),
  replication: v.optional(v.picklist(REPLICATIONS), 'craq'),
  sessionTimeoutMs: count,
  autoBalance: ifValid(v.literal(true)),
  unwantedChains: ifValid(validItems(v.pipe(v.string(), v.transform(asChainId)))),
  chainReplicas: ifValid(v.pipe(validByName(positiveCount), v.minEntries(1))),
  generation: ifValid(positiveCount),
  revision: ifValid(positiveCount),
  replaced: ifValid(v.string()),
})

/** Number of members that this chain should have now. */
export const membersWanted = (
  { replicationFactor, chainReplicas }: Pick<ClusterOptions, 'replicationFactor' | 'chainReplicas'>,
  chain: ChainId,
): number => chainReplicas?.[chain] ?? replicationFactor

export const isWanted = ({ unwantedChains }: ClusterOptions, chain: ChainId): boolean =>
  unwantedChains?.includes(chain) !== true

/** Returns the options with the highest revision, among the copies that several servers have stored. */
export const newestOptions = (known: readonly ClusterOptions[]): ClusterOptions | null =>
  known.reduce<ClusterOptions | null>(
    (newest, one) => (newest === null || (one.revision ?? 0) > (newest.revision ?? 0) ? one : newest),
    null,
  )

/**
 * The content of the ephemeral znode `/catenary/servers/<id>`: a live server's incarnation, its addresses,
 * and the data on its disk.
 */
export interface ServerRegistration {
  readonly server: ServerId
  /**
   * The cluster whose data the server holds. Managers of other clusters ignore the server. If absent, any
   * manager may use it.
   */
  readonly clusterId?: string
  readonly incarnation: Incarnation
  readonly host: string
  readonly port: number
  readonly httpPort: number
  /** Port of its Redis listener. Absent or 0: it has none. */
  readonly redisPort?: number
  /**
   * Port on which Redis clients read from chains whose head is another server. Absent or 0 if there is none.
   */
  readonly redisReplicaPort?: number
  /** The failure domain. Members of one chain are spread over zones. */
  readonly zone: string
  /** Identity of the data directory. */
  readonly dataId: string
  /**
   * The chains for which this data directory holds a member's data. With it, the manager lets only the last
   * serving member restart a chain that has lost all members.
   */
  readonly holds: Readonly<
    Record<
      ChainId,
      {
        readonly epoch: Epoch
        readonly last: number
        readonly commit: number
        /**
         * The seq of a log entry that the server cannot read. The server then cannot restart the chain
         * automatically, but only after an operator's reset.
         */
        readonly unreadable?: number
      }
    >
  >
  /**
   * The newest epoch of each chain that this server has seen, as a member or not. If the coordinators have an
   * older epoch, they have lost changes. If absent, only the epochs in `holds` are known.
   */
  readonly seen?: Readonly<Record<ChainId, Epoch>>
  /** Approximate size of each chain in this server's stores. Absent until the server has reported it. */
  readonly bytes?: Readonly<Record<ChainId, number>>
  /** The durability mode that the server currently uses. Absent until the server has reported it. */
  readonly durability?: Durability
  /** The timeout of the server's coordinator session, if known. */
  readonly sessionTimeoutMs?: number
  /**
   * The cluster's `sessionTimeoutMs` that the server requested for this session. Absent if the server has its
   * own setting.
   */
  readonly followedTimeoutMs?: number
  /** Set by a server that is being stopped or emptied by its operator. */
  readonly draining: boolean
  /** Whether the disk has no room for another chain, so that the server cannot be a spare. Default: false. */
  readonly full?: boolean
  /** The newest protocol version that the server supports. Read it with `protocolVersionOf`. */
  readonly protocolVersion?: number
}

/**
 * The content of the ephemeral znode `/catenary/chains/<id>/synced/<server>`. The manager ignores a report
 * whose epoch is not that of the configuration (trap 14).
 */
export interface ReplicaReport {
  readonly server: ServerId
  readonly incarnation: Incarnation
  readonly epoch: Epoch
  /**
   * The state that the replica reports to the manager.
   *
   * - `synced`: the joiner has caught up.
   * - `serving`: the new member has received the handoff.
   * - `left`: the leaving member has stopped answering reads.
   * - `yielded`: the head holds new writes back, and all its entries have committed.
   * - `failed`: the replica cannot take part in the chain.
   * - `member`: there is nothing to report but `suspects`.
   */
  readonly state: 'member' | 'synced' | 'serving' | 'left' | 'yielded' | 'failed'
  /** A neighbour whose link has stalled although both servers are alive (traps 15, 16), or null. */
  readonly suspects: ServerId | null
  /**
   * Progress of a slot move. A member of the target chain sets it when all moved keys are on its disk, with
   * the epoch and version at which the source gave up the slots. A member of the source chain sets it,
   * without a version, when the entry that gives up the slots is on its disk.
   */
  readonly took?: { readonly move: number; readonly epoch: Epoch; readonly version?: number }
}

/**
 * The facts that a client needs for routing. They come in reply to `map-request`, and with every redirect.
 */
export interface ClusterMap {
  readonly clusterId: string
  readonly chains: readonly ChainConfig[]
  /** The members that answer strong reads. Default: `any`. All members answer weak reads. */
  readonly readers?: Readers
  /**
   * Whether replicas grant delegations, with which clients answer reads from their caches. Default: false.
   */
  readonly delegates?: boolean
  readonly addresses: Readonly<
    Record<ServerId, { readonly host: string; readonly port: number; readonly zone: string }>
  >
}
