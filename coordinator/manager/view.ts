import {
  type ChainConfig,
  hasNeverOwnedSlots,
  type ServerIncarnation,
  type SlotMove,
  servingMembers,
} from '../../protocol/chain-config.ts'
import {
  type ClusterOptions,
  desiredChainLength,
  type ReplicaReport,
  type ServerRegistration,
} from '../../protocol/cluster.ts'
import type { HealthReport } from '../../protocol/health.ts'
import type { ChainId, Epoch, Incarnation, Millis, ServerId } from '../../protocol/ids.ts'
import type { LeaseFence } from '../../protocol/leases.ts'
import type {
  ChainResetOrder,
  ChainStatusNote,
  OperatorOrders,
  ServerDrainMode,
  SlotMoveOrder,
} from '../../protocol/orders.ts'
import type { ServerDemotionRecord } from '../../protocol/probation.ts'
import { DEFAULT_PLANNER_LIMITS, type PlannerLimits } from './limits.ts'

export const NO_OPERATOR_ORDERS: OperatorOrders = { heads: new Map(), balance: false }

/** Stands for the dataVersion of a znode that does not exist. */
export const MISSING_ZNODE_VERSION = -1

export interface ChainView {
  /** The configuration, or null if there is none yet or the znode's content is invalid. */
  readonly config: ChainConfig | null
  /** The cluster id stored in the znode, if there is one. */
  readonly owner?: string | null
  /** dataVersion of the configuration's znode, or `MISSING_ZNODE_VERSION`. */
  readonly dataVersion: number
  readonly reports: readonly ReplicaReport[]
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
   * When this manager found the tree as it is: at its start, in a new session, or after a long outage.
   * Absent: the manager has known the tree since before it had chains.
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

export type ChainConfigChangeKind =
  | 'create'
  | 'join'
  | 'cancel-join'
  | 'append'
  | 'serve'
  | 'drop-gone'
  | 'drop-left'
  | 'leave'
  | 'demote'
  | 'stay'
  | 'yield'
  | 'rotate'
  | 'raise-version'
  | 'return'
  | 'go-alone'
  | 'reset'
  | 'begin-move'
  | 'hand-over'
  | 'end-move'
  | 'cancel-move'
  | 'remove'

interface ConfigWrite {
  readonly chain: ChainId
  readonly config: ChainConfig
  /** The dataVersion that the configuration's znode must still have, or `MISSING_ZNODE_VERSION` to create it. */
  readonly expectedVersion: number
}

/** One configuration to be written by compare-and-set. */
export interface ChainConfigProposal extends ConfigWrite {
  /**
   * The configuration of a second chain, to be written in the same transaction. A move of hash slots changes
   * two chains at once.
   */
  readonly pair?: ConfigWrite
  /** The fences of the dropped members. The transaction checks that they still have these versions. */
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
  /** When the next lease ends that a drop waits for, or infinity if there is none. */
  readonly wakeAtMs: number
  /** Chains that are waiting for something, each with the reason. */
  readonly waiting: readonly ChainStatusNote[]
  /** The joins that are under way, each with the aim that has decided it. */
  readonly joins: readonly ChainStatusNote[]
  /** Chains that lack members in a site, or are spread over fewer failure zones than are available. */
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
  /** Orders to move slots that have been carried out: their znodes are to be deleted. */
  readonly doneSlotOrders: readonly SlotMoveOrder[]
  /**
   * Chains for which an operator's order to change the head is done, or is impossible. The znodes of these
   * orders must be deleted.
   */
  readonly endedHeadOrders: readonly ChainStatusNote[]
  /** Whether the order to balance was carried out: its znode is to be deleted. */
  readonly isBalanced: boolean
}

/** Records how long a server or a link has made a chain slow. All times are in milliseconds. */
export interface SlownessRecord {
  /** The delay of the server or link when it was last found slow. */
  readonly delayMs: number
  /** The delay of the quickest chain at that time. */
  readonly quickestMs: number
  /** The least delay that counted as slow. */
  readonly toleratedMs: number
  /** The number of servers in the quickest chain. If it changes, `share` starts again from 0. */
  readonly size: number
  /** The part of the patience (assess/delays.ts) that was used up at `atMs`, from 0 to 1. */
  readonly share: number
  readonly atMs: number
  /** How fast `share` has changed since then. It is negative if the server or link is not slow now. */
  readonly sharePerMs: number
  /** Whether `share` has reached 1. This stays true until it has fallen to 0. */
  readonly isProven: boolean
  /** The time for which `isProven` had been true at `atMs`. */
  readonly provenForMs: number
}

/** A probation, with the times that only this manager knows. */
export interface ProbationTimers {
  record: ServerDemotionRecord
  /** When the record was made or first read, or when its streak was last confirmed. */
  sinceMs: number
  /** Since when the probes of this incarnation have been good, or null if they are not. */
  well: { readonly incarnation: Incarnation; readonly sinceMs: number } | null
  /** Whether the server was seen outside the chain since its demotion. */
  hasLeft: boolean
  /** Whether the server was demoted as a member, and has not seemed well outside the chain since. */
  awaitsRecovery: boolean
  /** The members that were last found slow while this record was the newest of the chain's streak. */
  slowMembers: readonly ServerId[]
}

/** The manager's observations of the slot move that is under way. */
export interface SlotMoveProgress {
  move: SlotMove
  /** The newest `steps` that the head of the new chain has reported, or 0. */
  steps: number
  copiedBytes: number
  /** How long the manager has watched the move without seeing progress. */
  idleMs: number
  seenAtMs: number
}

/** The pause after a slot move that was undone as stalled. */
interface MoveBackoff {
  readonly move: SlotMove
  /** How many moves in a row between these two chains were undone. */
  readonly attempts: number
  readonly pauseMs: number
  readonly untilMs: number
}

/**
 * The state that a manager keeps from one plan to the next, mostly timers. Losing it is harmless: the timers
 * start again.
 */
export interface PlannerState {
  readonly limits: PlannerLimits
  /**
   * Before it creates the chains, the manager waits for servers to register. This holds the time when it saw
   * the first server, the number of servers, and the time when that number last changed.
   */
  gathering: { readonly sinceMs: number; readonly count: number; readonly quietSinceMs: number } | null
  /** When this manager last proposed to end a move of slots. */
  moveEndedMs: number
  moveProgress: SlotMoveProgress | null
  moveBackoff: MoveBackoff | null
  /** Since when each member has been marked as leaving. The key is `chain/server`. */
  readonly leavingSinceMs: Map<string, number>
  /** The newest raised fence of each server, and when this manager first saw it. */
  readonly fencesSeen: Map<ServerId, { readonly version: number; readonly atMs: number }>
  /** Since when each chain that is to be removed has had no slots. */
  readonly emptySinceMs: Map<ChainId, number>
  /**
   * When the manager first saw each condition that has a hearing, and each member that may
   * go on alone. `isOpen` says whether the last plan has seen it too.
   */
  readonly hearings: Map<string, { readonly sinceMs: number; isOpen: boolean }>
  /** The servers and links that make each chain slow, or did so a moment ago. */
  readonly slowness: Map<ChainId, ReadonlyMap<string, SlownessRecord>>
  /** The last demotion of each server from each chain. The key is `chain/server`. */
  readonly probations: Map<string, ProbationTimers>
  /** Whether the probations that earlier managers have stored were taken over. */
  hasReadProbations: boolean
  /** When each server that has failed to join a chain may try again. The key is `chain/server`. */
  readonly backoffs: Map<string, number>
  /**
   * The servers that have displaced a joiner: how often each has begun to join from then on, and the epoch and
   * time at which the last join was proposed. The key is `chain/server`.
   */
  readonly displacers: Map<string, { readonly joins: number; readonly epoch: Epoch; readonly atMs: number }>
  /** Until when each server counts as too slow to catch up. The key is `chain/server/incarnation`. */
  readonly outrunUntilMs: Map<string, number>
  /** For each chain, the member that was asked to leave so that it joins again at the tail. */
  readonly rejoins: Map<ChainId, ServerId>
  /** For each chain that is changing its head, when the old head was asked to stop accepting writes. */
  readonly yields: Map<ChainId, { readonly epoch: Epoch; readonly sinceMs: number }>
  /** The earliest time at which a chain may try again after an aborted rotation. */
  readonly rotationBackoffs: Map<ChainId, number>
}

export const newPlannerState = (limits: Partial<PlannerLimits> = {}): PlannerState => ({
  limits: { ...DEFAULT_PLANNER_LIMITS, ...limits },
  gathering: null,
  moveEndedMs: Number.NEGATIVE_INFINITY,
  moveProgress: null,
  moveBackoff: null,
  leavingSinceMs: new Map(),
  fencesSeen: new Map(),
  emptySinceMs: new Map(),
  hearings: new Map(),
  slowness: new Map(),
  probations: new Map(),
  hasReadProbations: false,
  backoffs: new Map(),
  displacers: new Map(),
  outrunUntilMs: new Map(),
  rejoins: new Map(),
  yields: new Map(),
  rotationBackoffs: new Map(),
})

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
 * Whether the manager has found the tree so recently that it may be an old copy, and no server has had the
 * time to say so. The registrations are then old, too, so `isStoredEpochStale` cannot tell. No chain may
 * change yet:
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
export const isMemberAlive = (
  view: ManagerClusterView,
  who: { readonly server: ServerId; readonly incarnation: Incarnation },
) => view.servers.get(who.server)?.incarnation === who.incarnation

/** Whether all members of a chain serve and stay, no server joins it, and no slots move to or from it. */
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
  who: { readonly server: ServerId; readonly incarnation: Incarnation },
): ReplicaReport | null =>
  reports.find(
    (report) =>
      report.server === who.server && report.incarnation === who.incarnation && report.epoch === config.epoch,
  ) ?? null

/**
 * Returns why a member's or a joiner's replica is damaged, or null if it has reported no damage. Only a
 * rebuild ends damage, so a report of an earlier epoch counts, too.
 */
export const reportedDamage = (reports: readonly ReplicaReport[], who: ServerIncarnation): string | null =>
  reports.find(({ server, incarnation }) => server === who.server && incarnation === who.incarnation)
    ?.damage ?? null

/**
 * Compares two tuples element by element. Unlike `localeCompare`, it gives the same order on every machine.
 */
export function compareTuples(a: readonly (number | string)[], b: readonly (number | string)[]): number {
  for (const [i, x] of a.entries()) {
    const y = b[i]
    if (y === undefined || x > y) return 1
    if (x < y) return -1
  }
  return 0
}

/** Returns the item with the lowest rank. On a tie, that is the first of them. */
export function lowestBy<Item>(
  items: readonly Item[],
  rankOf: (item: Item) => readonly (number | string)[],
): Item | undefined {
  let best: { item: Item; rank: readonly (number | string)[] } | undefined
  for (const item of items) {
    const rank = rankOf(item)
    if (best === undefined || compareTuples(rank, best.rank) < 0) best = { item, rank }
  }
  return best?.item
}

/** Returns a function that computes its value at its first call, and keeps it. */
export function once<Value extends object | number | boolean>(compute: () => Value): () => Value {
  let value: Value | undefined
  return () => {
    value ??= compute()
    return value
  }
}

/**
 * Whether a chain has certainly acknowledged no write. Empty disks do not prove that, because they may have
 * been emptied. But every write passes every serving member, and a process does not forget its data. So a
 * serving member proves it if it has no data, and has run ever since it got its place.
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
