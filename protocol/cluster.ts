import * as v from 'valibot'
import type { ChainConfig } from './chain-config.ts'
import { asChainId, type ChainId, type Epoch, type Incarnation, type ServerId } from './ids.ts'
import {
  countSchema,
  lenientArraySchema,
  lenientObjectSchema,
  lenientRecordSchema,
  optionalIfValid,
  positiveCountSchema,
  type Schema,
} from './json.ts'
import {
  type MembersAcceptingWrites,
  type MembersServingStrongReads,
  REPLICATION_PROTOCOL_NAMES,
  type ReplicationProtocolName,
} from './replication.ts'
import { placementSchema, type SitePlacement } from './site-placement.ts'
import { SLOT_COUNT } from './slots.ts'
import type { RegisteredSpace } from './space.ts'
import { versionFloorSchema } from './version-floor.ts'

/**
 * The settings for when a replica counts a log entry as durable: after it is synced to disk (`sync`), or
 * without waiting for that (`interval`, `memory`). See docs/internals/chain.md.
 */
export const DURABILITY_MODES = ['sync', 'interval', 'memory'] as const
export type Durability = (typeof DURABILITY_MODES)[number]

/** The content of the znode `/catenary/cluster`. The first manager of a cluster creates it. */
export interface ClusterOptions {
  /**
   * A random id of the cluster. Each server stores it in its data directory, so that data of one cluster is
   * never used in another.
   */
  readonly clusterId: string
  /** Number of chains that the cluster has ever had. Their names are c0, c1, and so on. */
  readonly chainCount: number
  /** Chains that are being emptied and removed, or have been removed. Absent if there are none. */
  readonly unwantedChains?: readonly ChainId[]
  /**
   * Number of members that each chain should have. It can change at any time: read it with
   * `desiredChainLength`.
   */
  readonly replicationFactor: number
  /** Overrides `replicationFactor` for single chains. */
  readonly chainReplicas?: Readonly<Record<ChainId, number>>
  /**
   * How many members of each chain belong in each site. If a site has too few servers, other sites hold the
   * missing copies. Absent or empty: members may be in any site.
   */
  readonly placement?: SitePlacement
  /**
   * How many nodes run a coordinator. If the option is absent, three nodes do, and an extra coordinator that
   * an operator has added is not removed.
   */
  readonly coordinators?: (typeof COORDINATOR_COUNTS)[number]
  readonly durability: Durability
  readonly replication: ReplicationProtocolName
  /** Whether the manager moves replicas automatically to balance the load of the servers. Default: false. */
  readonly autoBalance?: boolean
  /** Whether the manager replaces members that make their chain slow. Default: true. */
  readonly demoteSlow?: boolean
  /** Whether servers compact a store by themselves when most of its file is free. Default: true. */
  readonly autoCompact?: boolean
  /**
   * A cache or mirror is late if it keeps a write waiting for more than this many milliseconds. Default:
   * `DEFAULT_LATE_AFTER_MS`.
   */
  readonly lateAfterMs?: number
  /** The prefixes whose changes are logged with their time, user and old value. Default: none. */
  readonly history?: readonly string[]
  /** Whether the Redis port of a node with TLS also takes plain connections. Default: false. */
  readonly plainRedis?: boolean
  /** Whether Redis clients may ask the sentinels without a login. Default: false. */
  readonly openSentinel?: boolean
  /** Whether a Redis proxy splits an MSET whose keys are in several chains. Default: false. */
  readonly splitMset?: boolean
  /** The most units of work for the commands of a Redis script. Default: `SCRIPT_WORK_UNITS`. */
  readonly scriptWork?: number
  /**
   * Which applications the ZooKeeper port of a node serves: none, those with TLS, or also those without it.
   * Default: `off`.
   */
  readonly zookeeperApps?: ZookeeperApps
  /**
   * The timeout of the data servers' coordinator sessions, and so the longest time until a dead server is
   * noticed.
   */
  readonly sessionTimeoutMs: number
  /**
   * A server reports another one as silent if it has heard nothing from it for this many milliseconds, plus
   * some round trips. Read it with `serverSilenceTimeoutMs`.
   */
  readonly silenceMs?: number
  /**
   * How long the first member that returns after an outage of its chain waits for a second member, before it
   * goes on alone, which counts as a reset. Default: `never`. Read the option with `goOnAloneAfterMs`.
   */
  readonly aloneAfterMs?: number | 'never'
  /**
   * Set in the clusters of the course and of comparisons. They keep the papers' rule that one member is enough
   * for a write, instead of the rule of two copies (`two-copies.ts`).
   */
  readonly oneCopySuffices?: true
  /**
   * A counter that rises whenever old data directories are left behind that could still form a cluster with
   * this id: at a recovery on new coordinators, and when a node moves. A server ignores coordinators of a
   * lower generation than the newest that it knows, and a client ignores such servers. Absent means 0.
   */
  readonly generation?: number
  /**
   * The least version of new writes in every chain (`version-floor.ts`). A restore and a recovery of the
   * coordinators raise it, and the manager copies it into the configurations. Absent means 0.
   */
  readonly versionFloor?: number
  /** How many times an operator or a backup has changed these options. Absent means 0. */
  readonly revision?: number
  /**
   * The id of another cluster that this one has replaced. That happens if an operator recovers this cluster
   * on coordinators that already had a cluster. A chain manager that still runs for the replaced cluster
   * switches to this one.
   */
  readonly replaced?: string
  /**
   * The newest version of the protocol, and so of the files and znodes, that the processes of this cluster
   * may use. A new cluster begins with the newest version of its build, and only `catenary upgrade finish`
   * raises the option. Read it with `protocolVersionOf`.
   */
  readonly protocolVersion?: number
  /**
   * The time at which the last complete backup began, by the clock of the machine that took the backup.
   * `catenary backup` sets this once the file is durable. Absent if there was no backup.
   */
  readonly lastBackupAtWallMs?: number
}

export const COORDINATOR_COUNTS = [3, 5] as const

/** Each value lets more applications in than the one before. */
export const ZOOKEEPER_APPS = ['off', 'tls', 'plain'] as const
export type ZookeeperApps = (typeof ZOOKEEPER_APPS)[number]

/** Keeps a boolean option only if it differs from its default. An invalid optional value counts as absent. */
export const clusterOptionsSchema: Schema<ClusterOptions> = lenientObjectSchema({
  clusterId: v.string(),
  chainCount: v.pipe(positiveCountSchema, v.maxValue(SLOT_COUNT)),
  replicationFactor: positiveCountSchema,
  durability: v.picklist(DURABILITY_MODES),
  replication: v.optional(v.picklist(REPLICATION_PROTOCOL_NAMES), 'craq'),
  sessionTimeoutMs: countSchema,
  silenceMs: optionalIfValid(positiveCountSchema),
  aloneAfterMs: optionalIfValid(v.union([countSchema, v.literal('never')])),
  oneCopySuffices: optionalIfValid(v.literal(true)),
  autoBalance: optionalIfValid(v.literal(true)),
  demoteSlow: optionalIfValid(v.literal(false)),
  autoCompact: optionalIfValid(v.literal(false)),
  lateAfterMs: optionalIfValid(positiveCountSchema),
  history: optionalIfValid(v.pipe(v.array(v.string()), v.nonEmpty())),
  plainRedis: optionalIfValid(v.boolean()), // false is kept, too, so that a backup has the explicit choice
  openSentinel: optionalIfValid(v.literal(true)),
  splitMset: optionalIfValid(v.literal(true)),
  scriptWork: optionalIfValid(positiveCountSchema),
  zookeeperApps: optionalIfValid(v.picklist(['tls', 'plain'])),
  unwantedChains: optionalIfValid(lenientArraySchema(v.pipe(v.string(), v.transform(asChainId)))),
  chainReplicas: optionalIfValid(v.pipe(lenientRecordSchema(positiveCountSchema), v.minEntries(1))),
  placement: optionalIfValid(placementSchema),
  coordinators: optionalIfValid(v.picklist(COORDINATOR_COUNTS)),
  generation: optionalIfValid(positiveCountSchema),
  versionFloor: optionalIfValid(versionFloorSchema),
  revision: optionalIfValid(positiveCountSchema),
  replaced: optionalIfValid(v.string()),
  protocolVersion: optionalIfValid(countSchema),
  lastBackupAtWallMs: optionalIfValid(countSchema),
})

/** Returns when the last complete backup began, in seconds since 1970, or 0 if there was none. */
export const lastBackupUnixSeconds = ({
  lastBackupAtWallMs = 0,
}: Pick<ClusterOptions, 'lastBackupAtWallMs'>): number => Math.floor(lastBackupAtWallMs / 1000)

export const DEFAULT_LATE_AFTER_MS = 100

export const DEFAULT_SERVER_SILENCE_TIMEOUT_MS = 500

/** Returns after how many milliseconds without a message a server reports another one as silent. */
export const serverSilenceTimeoutMs = ({
  silenceMs = DEFAULT_SERVER_SILENCE_TIMEOUT_MS,
}: Pick<ClusterOptions, 'silenceMs'>): number => silenceMs

/** How long a member waits before it goes on alone, in milliseconds. It is infinite for `never`. */
export const goOnAloneAfterMs = ({ aloneAfterMs = 'never' }: Pick<ClusterOptions, 'aloneAfterMs'>): number =>
  aloneAfterMs === 'never' ? Number.POSITIVE_INFINITY : aloneAfterMs

/** Number of members that this chain should have now. */
export const desiredChainLength = (
  { replicationFactor, chainReplicas }: Pick<ClusterOptions, 'replicationFactor' | 'chainReplicas'>,
  chain: ChainId,
): number => chainReplicas?.[chain] ?? replicationFactor

export const isChainMeantToExist = ({ unwantedChains }: ClusterOptions, chain: ChainId): boolean =>
  unwantedChains?.includes(chain) !== true

/** Returns the options with the highest revision, among the copies that several servers have stored. */
export const newestClusterOptions = (copies: readonly ClusterOptions[]): ClusterOptions | null =>
  copies.reduce<ClusterOptions | null>(
    (newest, copy) => (newest === null || (copy.revision ?? 0) > (newest.revision ?? 0) ? copy : newest),
    null,
  )

/** The data of one chain that a server has on its disk. */
export interface StoredChainData {
  /** The newest epoch in which the server became a member, or of which it has an entry. */
  readonly epoch: Epoch
  /** The seq of its last entry. */
  readonly last: number
  /** The epoch of its last entry. Absent if the protocol has no log that the members share. */
  readonly lastEpoch?: Epoch
  /** Its commit point. */
  readonly commit: number
  /**
   * The seq of an entry in the server's log that cannot be decoded. If this is set, the chain is not restored
   * from this server automatically. An operator must reset the chain.
   */
  readonly unreadable?: number
  /** Why the data is damaged. Absent if the server knows of no damage. */
  readonly damage?: string
  /** Set if the server has lost its log or its store through the damage, and not only single rows. */
  readonly mayLackWrites?: true
  /**
   * The incarnation in which this process served the chain until its coordinator session expired. Absent
   * if the process has restarted since, and so relies on its disk.
   */
  readonly servedAs?: Incarnation
}

/**
 * The record that a running server publishes about itself, in the ephemeral znode `/catenary/servers/<id>`:
 * its incarnation, its addresses, and the data on its disk.
 */
export interface ServerRegistration {
  readonly server: ServerId
  /**
   * The cluster whose data the server holds. Managers of other clusters ignore the server. If absent, any
   * manager may use it.
   */
  readonly clusterId?: string
  readonly incarnation: Incarnation
  /** The latest incarnations of the same process, whose sessions have ended. Absent if there are none. */
  readonly formerIncarnations?: readonly Incarnation[]
  readonly host: string
  readonly port: number
  readonly httpPort: number
  /** Port of its Redis listener. Absent or 0: it has none. */
  readonly redisPort?: number
  /**
   * A second port for Redis clients. On this port they can read from this server's replicas, even if the
   * chain's head is another server. Absent or 0 if there is no such port.
   */
  readonly redisReplicaPort?: number
  /** Set if its Redis listener answers for all chains. */
  readonly isRedisProxy?: boolean
  /** The failure domain. Members of one chain are spread over zones. */
  readonly zone: string
  /**
   * The data centre or region. Servers of one site are near each other, and far from those of other sites.
   * Absent if the server was started without one.
   */
  readonly site?: string
  /** The id of the data directory. */
  readonly dataId: string
  /** An id that differs between copies of the data directory. It also changes when the machine boots. */
  readonly copyId?: string
  /**
   * How far the data on this server's disk goes, for each chain of which it has data. If a chain loses all
   * its members, the manager chooses by this field which of them restores it.
   */
  readonly holds: Readonly<Record<ChainId, StoredChainData>>
  /**
   * The newest epoch of each chain that this server has seen, whether or not it was a member. If the
   * coordinators store an older epoch for a chain, they must have lost data. If the field is absent, the
   * epochs in `holds` are all that is known.
   */
  readonly seen?: Readonly<Record<ChainId, Epoch>>
  /** Approximate size of each chain in this server's stores. Absent until the server has reported it. */
  readonly bytes?: Readonly<Record<ChainId, number>>
  /** The durability mode that the server currently uses. Absent until the server has reported it. */
  readonly durability?: Durability
  /** The timeout of the server's coordinator session, if known. */
  readonly sessionTimeoutMs?: number
  /**
   * The session timeout that the server has requested from the coordinators. It is set only if the server
   * uses the cluster-wide option `sessionTimeoutMs`, and is absent if the server was started with its own
   * timeout.
   */
  readonly followedTimeoutMs?: number
  /** Set by a server that is being stopped or emptied by its operator. */
  readonly draining: boolean
  /**
   * Whether the disk has no room for another chain, so that the server cannot replace a failed member.
   * Default: false.
   */
  readonly full?: boolean
  /** The room on the server's disk. Absent until the server has measured it. */
  readonly space?: RegisteredSpace
  /** The newest protocol version that the server supports. Read it with `protocolVersionOf`. */
  readonly protocolVersion?: number
}

/**
 * A replica's report to the chain manager, in the ephemeral znode
 * `/catenary/chains/<id>/synced/<server>`. The manager ignores a report from another epoch than the current
 * one, because an old "caught up" may no longer be true (docs/internals/PROTOCOL.md, trap 14).
 */
export interface ReplicaReport {
  readonly server: ServerId
  readonly incarnation: Incarnation
  readonly epoch: Epoch
  /**
   * The state that the replica reports to the manager.
   *
   * - `synced`: the server that is joining the chain has caught up with the tail.
   * - `serving`: the new member has all entries of its predecessor, and answers requests.
   * - `left`: the leaving member has stopped answering reads, and has finished its writes.
   * - `yielded`: the head that is to be replaced holds new writes back, and all its entries have committed.
   * - `failed`: the replica cannot take part in the chain.
   * - `member`: there is nothing to report but `suspects`.
   */
  readonly state: 'member' | 'synced' | 'serving' | 'left' | 'yielded' | 'failed'
  /**
   * The predecessor or successor with which replication has stalled, or null. The manager acts on this only
   * if no health report explains the stall (docs/internals/PROTOCOL.md, trap 15).
   */
  readonly suspects: ServerId | null
  /** Why the replica's data is damaged. The manager then drops the member, and lets it join again. */
  readonly damage?: string
  /** Set while no serving member has an undamaged copy of some row. A snapshot cannot finish meanwhile. */
  readonly hasLostRow?: true
  /** Set while a scrub has shown that another serving member has better rows. This one may not be the head. */
  readonly isOutvoted?: true
  /** Set by the member that sends to a joiner while the joiner is far behind, even after it was `synced`. */
  readonly isJoinerBehind?: true
  /**
   * Set by the member that sends to a joiner while the joiner falls further and further behind the writes
   * (`chain/join-pace.ts`).
   */
  readonly outrunsJoiner?: true
  /** Why a joiner has `failed`, if an operator must know. The text is printed after the joiner's id. */
  readonly refusal?: string
  /**
   * This replica's progress in a move of slots (hash ranges of keys) from one chain to another.
   * - A replica of the new chain sets it once all moved keys are on its disk. `epoch` and `version` say when
   *   the old chain gave up the keys.
   * - A replica of the old chain sets it, without `version`, once its disk has the log entry that gives up
   *   the keys.
   */
  readonly took?: { readonly move: number; readonly epoch: Epoch; readonly version?: number }
  /**
   * How far the head of the new chain has come in copying the slots of a move. `bytes` is the size of the
   * keys and values that it has. `steps` changes whenever the copy advances, also past keys that do not move.
   */
  readonly copied?: { readonly move: number; readonly steps: number; readonly bytes: number }
  /**
   * The number of the move whose copy has caught up. The head of the old chain sets this while it waits for
   * the manager's order to give the slots up (`SlotMove.handover`).
   */
  readonly caughtUp?: number
}

/**
 * The chains and servers of the cluster, from which a client decides where to send each request. A server
 * sends it in reply to `map-request`, and whenever it redirects a request.
 */
export interface ClusterMap {
  readonly clusterId: string
  /** The newest `ClusterOptions.generation` that the server knows. Absent means 0. */
  readonly generation?: number
  readonly chains: readonly ChainConfig[]
  /**
   * Which members of a chain answer strong reads. Default: `any`. Eventual and bounded reads are answered by
   * all members.
   */
  readonly readers?: MembersServingStrongReads
  /** Which members of a chain accept writes. Default: `head`. */
  readonly writers?: MembersAcceptingWrites
  /**
   * Whether replicas grant delegations, which let a client answer reads of a key from its cache for a while.
   * Default: false.
   */
  readonly delegates?: boolean
  /** Whether members send early answers to a client's writes (see the message `listen`). Default: false. */
  readonly answersEarly?: boolean
  readonly addresses: Readonly<Record<ServerId, ServerAddressAndLocation>>
}

/** Where a server can be reached, and where it is. */
export type ServerAddressAndLocation = Pick<ServerRegistration, 'host' | 'port' | 'zone' | 'site'>
