/**
 * The planner's input (`ManagerClusterView`) and its output (`ClusterChangePlan`), and the queries on the
 * input that several stages share.
 */
import {
  type ChainConfig,
  hasNeverOwnedSlots,
  type ServerIncarnation,
  servingMembers,
} from '../../protocol/chain-config.ts'
import {
  type ClusterOptions,
  desiredChainLength,
  type ReplicaReport,
  type ServerRegistration,
} from '../../protocol/cluster.ts'
import type { HealthReport } from '../../protocol/health.ts'
import type { ChainId, Millis, ServerId } from '../../protocol/ids.ts'
import type { LeaseFence } from '../../protocol/leases.ts'
import type {
  ChainResetOrder,
  ChainStatusNote,
  OperatorOrders,
  ServerDrainMode,
  SlotMoveOrder,
} from '../../protocol/orders.ts'
import type { ServerDemotionRecord } from '../../protocol/probation.ts'
import type { PlannerState } from './planner-state.ts'

export const NO_OPERATOR_ORDERS: OperatorOrders = { heads: new Map(), balance: false }

/** Stands for the dataVersion of a znode that does not exist. */
export const MISSING_ZNODE_VERSION = -1

/** The content of one chain's znodes. */
export interface ChainView {
  /** The configuration, or null if there is none yet or the znode's content is invalid. */
  readonly config: ChainConfig | null
  /** The id of the cluster that the configuration belongs to, if its znode names one. */
  readonly owner?: string | null
  /** dataVersion of the configuration's znode, or `MISSING_ZNODE_VERSION`. */
  readonly dataVersion: number
  readonly reports: readonly ReplicaReport[]
  /** An operator's pending order to restart the chain from one server (restore/reset.ts), or null. */
  readonly reset: ChainResetOrder | null
}

export interface LeaseFenceView extends LeaseFence {
  /** dataVersion of the fence's znode. */
  readonly version: number
  /** The length of the server's lease, as it was read after the fence. It is read only for a raised fence. */
  readonly leaseMs: number
}

/**
 * The cluster as the manager sees it. `servers` must never be older than the configurations in `chains`,
 * because a member that was just added would then look dead. Thanks to this rule, a member that is missing
 * from `servers` has really lost its session. It can return only as a new incarnation.
 */
export interface ManagerClusterView {
  /** The time of the manager's monotonic clock. */
  readonly nowMs: Millis
  readonly electedAtMs: Millis
  /**
   * When this manager began to follow the znode tree: at its start, in a new session, or after a long outage.
   * Absent: the manager has followed the tree since before the first chain was created. See
   * `mayZnodesBeStale`.
   */
  readonly foundAtMs?: Millis
  readonly options: ClusterOptions
  readonly servers: ReadonlyMap<ServerId, ServerRegistration>
  readonly chains: ReadonlyMap<ChainId, ChainView>
  /** The servers that an operator has ordered to leave all their chains, and how soon each must leave. */
  readonly drains: ReadonlyMap<ServerId, ServerDrainMode>
  readonly orders: OperatorOrders
  /** The fence of each server that has one. */
  readonly fences: ReadonlyMap<ServerId, LeaseFenceView>
  /**
   * The measurements of the registered servers in their present incarnations. A server that has not reported
   * yet is missing. The map is absent if no server has reported.
   */
  readonly health?: ReadonlyMap<ServerId, HealthReport>
  /** The probations that are stored at the coordinators. Absent: there are none. */
  readonly probations?: readonly ServerDemotionRecord[]
  /** Orders to move slots, the oldest first. Absent: there are none. */
  readonly slotOrders?: readonly SlotMoveOrder[]
}

/** The step that has produced a configuration. Operators see these names in the manager's log. */
export type ChainConfigChangeKind =
  | 'create'
  | 'join'
  | 'cancel-join'
  | 'append'
  | 'serve'
  | 'drop-gone' // drops members whose sessions have expired
  | 'drop-left' // drops other leaving members, whose leases are over
  | 'leave' // asks members to leave
  | 'demote' // asks a member to leave that has a fault, but could still serve
  | 'stay' // withdraws a request to leave or to yield
  | 'yield' // asks the head to stop accepting writes, before a rotation
  | 'rotate'
  | 'count-copies' // only begins or ends the rule of two copies
  | 'raise-version'
  | 'raise-floor' // only copies the floor of versions from the cluster's options
  | 'return' // a last member restores the chain
  | 'go-alone' // that member stops waiting for a second one
  | 'reset'
  | 'begin-move'
  | 'hand-over'
  | 'end-move'
  | 'cancel-move'
  | 'remove'

interface ConfigWrite {
  readonly chain: ChainId
  readonly config: ChainConfig
  /** The dataVersion that the chain's znode must still have, or `MISSING_ZNODE_VERSION` to create it. */
  readonly expectedVersion: number
}

/** One configuration to be written by compare-and-set. */
export interface ChainConfigProposal extends ConfigWrite {
  /**
   * The configuration of a second chain, to be written in the same transaction. A move of hash slots changes
   * two chains at once.
   */
  readonly pair?: ConfigWrite
  /** The fences of the dropped members. The transaction checks that they still have these dataVersions. */
  readonly fenced?: readonly { readonly server: ServerId; readonly version: number }[]
  readonly step: ChainConfigChangeKind
  /** A sentence that explains the change to operators. */
  readonly reason: string
}

/** A fence to be raised or lifted by compare-and-set. */
export interface LeaseFenceWrite extends LeaseFence {
  readonly server: ServerId
  /** The dataVersion that the fence's znode must still have, or `MISSING_ZNODE_VERSION` to create it. */
  readonly version: number
}

/** The state of the slot move that is under way, or that is the next to begin. */
export interface SlotMoveStatusNote extends ChainStatusNote {
  readonly copiedBytes: number
  readonly isStalled: boolean
}

export interface ClusterChangePlan {
  /** Each chain has at most one proposal. */
  readonly proposals: readonly ChainConfigProposal[]
  /** The fences to raise and to lift. They are written before the proposals. */
  readonly fences: readonly LeaseFenceWrite[]
  /** The earliest end of a lease that delays the drop of a member, or infinity if there is none. */
  readonly wakeAtMs: number
  /** Chains that are waiting for something, each with the reason. */
  readonly waiting: readonly ChainStatusNote[]
  /** The joins that are under way, each with the aim that has decided it. */
  readonly joins: readonly ChainStatusNote[]
  /** Chains that lack members in a site, or are spread over fewer zones than are available. */
  readonly misplaced: readonly ChainStatusNote[]
  /** The running servers that are on probation, each with the evidence for its demotion. */
  readonly demoted: readonly ChainStatusNote[]
  /** All probations, as the coordinators are to store them. */
  readonly probations: readonly ServerDemotionRecord[]
  /** The servers whose probations an operator has lifted: the znodes of these orders are to be deleted. */
  readonly lifted: readonly ServerId[]
  /**
   * Chains for which the manager has refused an operator's reset order. The znodes of these orders must be
   * deleted, so that the orders are not obeyed later.
   */
  readonly refusedResets: readonly ChainStatusNote[]
  /** The present slot move, if there is one. A stalled move is also among `waiting`. */
  readonly move: SlotMoveStatusNote | null
  /** Orders to move slots that are done, or whose target is being removed: their znodes are to be deleted. */
  readonly doneSlotOrders: readonly SlotMoveOrder[]
  /**
   * Chains for which an operator's order to change the head is done, or is impossible. The znodes of these
   * orders must be deleted.
   */
  readonly endedHeadOrders: readonly ChainStatusNote[]
  /** Whether the order to balance was carried out: its znode is to be deleted. */
  readonly isBalanced: boolean
}

/** Whether an operator has ordered the server to leave its chains, or the server has asked to leave them. */
export const isServerDraining = (view: ManagerClusterView, server: ServerId) =>
  view.drains.has(server) || view.servers.get(server)?.draining === true

/**
 * Whether the server holds data of another cluster. Such a server must not be used, although it has
 * registered here.
 */
export const isServerOfOtherCluster = (
  { options }: ManagerClusterView,
  { clusterId }: ServerRegistration,
): boolean => clusterId !== undefined && clusterId !== options.clusterId

/**
 * The longest time until a dead server's session expires. A running server keeps the timeout that its session
 * began with, even if an operator has changed the setting since.
 */
export const longestSessionTimeoutMs = ({ options, servers }: ManagerClusterView): number =>
  Math.max(options.sessionTimeoutMs, ...[...servers.values()].map((server) => server.sessionTimeoutMs ?? 0))

/** Whether the manager was elected so recently that some servers may not have registered yet. */
export const isInManagerElectionGracePeriod = (
  view: ManagerClusterView,
  { limits }: Pick<PlannerState, 'limits'>,
): boolean => view.nowMs - view.electedAtMs < (limits.graceMs ?? longestSessionTimeoutMs(view))

/**
 * Whether the znode tree may be an old copy: the manager has followed it for such a short time that no server
 * could report a newer epoch yet. The registrations in such a copy are old, too, so `isStoredEpochStale`
 * cannot tell. No chain may change yet, or this could happen:
 * 1. The copy has epoch 17, in which n3 serves. Epoch 19 has dropped n3, and writes have committed since.
 * 2. The manager writes epochs 18 and 19 of its own, for example for a server that joins.
 * 3. The servers register. None has seen an epoch above 19, so n3 may restore the chain without those writes.
 */
// Mutant: old-copy-outruns-servers
export function mayZnodesBeStale(
  view: ManagerClusterView,
  { limits }: Pick<PlannerState, 'limits'>,
): boolean {
  const { nowMs, foundAtMs } = view
  return foundAtMs !== undefined && nowMs - foundAtMs < (limits.graceMs ?? longestSessionTimeoutMs(view))
}

/**
 * Whether a member is alive: its server is registered, and has the same incarnation (run of the process) as
 * when it entered the chain.
 */
export const isMemberAlive = (view: ManagerClusterView, member: ServerIncarnation) =>
  view.servers.get(member.server)?.incarnation === member.incarnation

/**
 * Whether all members of a chain are alive, serve and stay, no server joins it, and no slots move to or from
 * it.
 */
export const isChainSettled = (
  view: ManagerClusterView,
  { members, joining, moving }: ChainConfig,
): boolean =>
  joining === null &&
  moving === undefined &&
  members.every((member) => member.serving && !member.leaving && isMemberAlive(view, member))

/** Whether a chain is settled, and no rotation, drain or surplus member is about to change it. */
export const isChainSteady = (view: ManagerClusterView, config: ChainConfig): boolean =>
  isChainSettled(view, config) &&
  !config.yielding &&
  config.members.length <= desiredChainLength(view.options, config.chain) &&
  !config.members.some(({ server }) => isServerDraining(view, server))

/** Whether automatic balancing is on, or an operator has ordered it. */
export const isLoadBalancingEnabled = ({ options, orders }: ManagerClusterView): boolean =>
  options.autoBalance === true || orders.balance

/** Returns the servers whose members a proposal drops, or replaces by another incarnation. */
export const serversDroppedBy = (
  { chains }: ManagerClusterView,
  { chain, config }: ChainConfigProposal,
): ServerId[] =>
  (chains.get(chain)?.config?.members ?? [])
    .filter(
      (old) =>
        !config.members.some((one) => one.server === old.server && one.incarnation === old.incarnation),
    )
    .map(({ server }) => server)

/** Lists the ids of these servers, for a message to operators. */
export const formatServerIds = (
  servers: readonly { readonly server: ServerId }[],
  separator = ', ',
): string => servers.map(({ server }) => server).join(separator)

/** The newest epoch of a chain that this server has seen, or 0 if it has seen none. */
export const newestEpochSeen = ({ holds, seen }: ServerRegistration, chain: ChainId): number =>
  Math.max(holds[chain]?.epoch ?? 0, seen?.[chain] ?? 0)

/**
 * Whether any server has seen a chain epoch that is newer than the one stored at the coordinators. If so, the
 * coordinators may have lost changes.
 */
export const isStoredEpochStale = ({ servers, chains }: ManagerClusterView): boolean =>
  [...servers.values()].some((server) =>
    [...chains].some(
      ([chain, { config }]) => config !== null && newestEpochSeen(server, chain) > config.epoch,
    ),
  )

/**
 * Returns a member's report about its replica, or null if it has no current one. A report from an earlier
 * incarnation of the server, or for another epoch, is stale and must be ignored.
 */
export const currentReplicaReport = (
  reports: readonly ReplicaReport[],
  config: ChainConfig,
  member: ServerIncarnation,
): ReplicaReport | null =>
  reports.find(
    (report) =>
      report.server === member.server &&
      report.incarnation === member.incarnation &&
      report.epoch === config.epoch,
  ) ?? null

/**
 * Returns why a member's or a joiner's replica is damaged, or null if it has reported no damage. Only a
 * rebuild ends damage, so a report of an earlier epoch counts, too.
 */
export const reportedDamage = (reports: readonly ReplicaReport[], member: ServerIncarnation): string | null =>
  latestReplicaReport(reports, member)?.damage ?? null

/** Returns the report of a member or a joiner, whichever epoch it is from. */
export const latestReplicaReport = (reports: readonly ReplicaReport[], member: ServerIncarnation) =>
  reports.find(({ server, incarnation }) => server === member.server && incarnation === member.incarnation)

/**
 * Whether a chain has certainly acknowledged no write. Empty disks do not prove that, because they may have
 * been emptied. But every write passes every serving member, and a process does not forget its data. So a
 * serving member is the proof if it has no data, and has run ever since it became a member.
 */
export function wasNeverUsed(view: ManagerClusterView, config: ChainConfig): boolean {
  if (hasNeverOwnedSlots(config)) return true
  return servingMembers(config).some(({ server, incarnation }) => {
    const registration = view.servers.get(server)
    if (registration === undefined || registration.holds[config.chain] !== undefined) return false
    // Mutant: emptied-members-begin-anew
    const hasRunEverSince = registration.formerIncarnations?.includes(incarnation) === true
    return hasRunEverSince
  })
}
