import * as v from 'valibot'
import type { ChainConfig } from './chain-config.ts'
import { asChainId, type ChainId, type Epoch, type Incarnation, type ServerId } from './ids.ts'
import { count, ifValid, lenientObject, positiveCount, type Schema, validByName, validItems } from './json.ts'
import { REPLICATIONS, type Readers, type Replication } from './replication.ts'
import { SLOT_COUNT } from './slots.ts'

/** When an entry counts as `durable` at a replica (ARCHITECTURE §3.1). */
export const DURABILITIES = ['sync', 'interval', 'memory'] as const
export type Durability = (typeof DURABILITIES)[number]

/** The content of `/catenary/cluster`. The manager that found none has written it once. */
export interface ClusterOptions {
  /** A random id. Data directories remember it, so that one cluster's data never enter another. */
  readonly clusterId: string
  /** Number of chains that the cluster has ever had. Their names are c0, c1, and so on. */
  readonly chainCount: number
  /** Chains that are to give their slots away and be removed, or have been removed. Absent: none. */
  readonly unwantedChains?: readonly ChainId[]
  /** Number of members that each chain should have. It can change at any time: ask `membersWanted`. */
  readonly replicationFactor: number
  /** Chains that should have another number of members. Absent: none. */
  readonly chainReplicas?: Readonly<Record<ChainId, number>>
  readonly durability: Durability
  readonly replication: Replication
  /** Whether the manager moves members by itself to even out the work of the servers. Absent: it does not. */
  readonly autoBalance?: boolean
  /**
   * Length of the data servers' coordinator sessions, and so the longest time until a dead server is noticed.
   */
  readonly sessionTimeoutMs: number
  /**
   * How often an operator has recovered the coordinators. Servers follow no tree of an earlier generation,
   * because its coordinators were given up. Absent: 0.
   */
  readonly generation?: number
  /** How often an operator has changed these options. Absent: 0. */
  readonly revision?: number
  /**
   * The cluster that new coordinators had founded before this one was recovered there. A manager of that
   * cluster goes on with this one.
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

/** Returns the options that an operator has changed last, of those that several servers remember. */
export const newestOptions = (known: readonly ClusterOptions[]): ClusterOptions | null =>
  known.reduce<ClusterOptions | null>(
    (newest, one) => (newest === null || (one.revision ?? 0) > (newest.revision ?? 0) ? one : newest),
    null,
  )

/**
 * The content of `/catenary/servers/<id>` (ephemeral): a living server, its incarnation, its addresses, and
 * what is on its disk.
 */
export interface ServerRegistration {
  readonly server: ServerId
  /**
   * The cluster whose data it holds. Managers of other clusters leave it alone. Absent: no manager does.
   */
  readonly clusterId?: string
  readonly incarnation: Incarnation
  readonly host: string
  readonly port: number
  readonly httpPort: number
  /** Port of its Redis listener. Absent or 0: it has none. */
  readonly redisPort?: number
  /** Port where Redis clients read the chains that it follows. Absent or 0: it has none. */
  readonly redisReplicaPort?: number
  /** The failure domain. Members of one chain are spread over zones. */
  readonly zone: string
  /** Identity of the data directory. */
  readonly dataId: string
  /**
   * Chains whose data this directory holds as a member. This lets the last serving member of a chain return,
   * and no other server.
   */
  readonly holds: Readonly<
    Record<
      ChainId,
      {
        readonly epoch: Epoch
        readonly last: number
        readonly commit: number
        /**
         * An entry of the log that the server cannot read. It cannot return by itself then: only an
         * operator's reset lets it seed the chain.
         */
        readonly unreadable?: number
      }
    >
  >
  /**
   * The newest epoch of each chain that this server has heard of, whether it was a member or not. A tree with
   * an older configuration has lost changes. Absent: `holds` is all that is known.
   */
  readonly seen?: Readonly<Record<ChainId, Epoch>>
  /** Approximate size of each chain in this server's stores. Absent: it has not told yet. */
  readonly bytes?: Readonly<Record<ChainId, number>>
  /** What an acknowledged write rests on there at the moment. Absent: it has not told yet. */
  readonly durability?: Durability
  /** Length of its coordinator session. Absent: unknown. */
  readonly sessionTimeoutMs?: number
  /**
   * The setting of the cluster that this session has asked for. Absent: the server does not follow that
   * setting, because it has its own.
   */
  readonly followedTimeoutMs?: number
  /** Set by a server that is being stopped or emptied by its operator. */
  readonly draining: boolean
  /** Whether its disk has no room for another chain, so that it is no spare. Absent: it has room. */
  readonly full?: boolean
  /** The newest version of the protocol that it speaks. Ask `protocolVersionOf`. */
  readonly protocolVersion?: number
}

/**
 * The content of `/catenary/chains/<id>/synced/<server>` (ephemeral). A report about another epoch than the
 * configuration's is void (trap 14).
 */
export interface ReplicaReport {
  readonly server: ServerId
  readonly incarnation: Incarnation
  readonly epoch: Epoch
  /**
   * synced: the joiner has caught up. serving: it was handed off to. left: it stopped answering reads.
   * yielded: the head holds new writes back, and all its entries have committed.
   * failed: it cannot take part. member: there is nothing to report but `suspects`.
   */
  readonly state: 'member' | 'synced' | 'serving' | 'left' | 'yielded' | 'failed'
  /** A neighbour whose link has stalled although both ends live (traps 15, 16); null: none. */
  readonly suspects: ServerId | null
  /**
   * The move whose slots are whole on this server's disk, and the source's epoch and version at which they
   * were given up. A member of the source says so, without a version, when its disk has the entry that gives
   * them up. Absent: no move is that far.
   */
  readonly took?: { readonly move: number; readonly epoch: Epoch; readonly version?: number }
}

/**
 * The facts that a client needs for routing. They come in reply to `map-request`, and with every redirect.
 */
export interface ClusterMap {
  readonly clusterId: string
  readonly chains: readonly ChainConfig[]
  /** The members that answer strong reads. Absent: any. All members answer weak reads. */
  readonly readers?: Readers
  /** Whether replicas delegate reads of keys to clients that ask for it. Absent: they do not. */
  readonly delegates?: boolean
  readonly addresses: Readonly<
    Record<ServerId, { readonly host: string; readonly port: number; readonly zone: string }>
  >
}
