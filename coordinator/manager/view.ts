import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { ClusterOptions, ReplicaReport, ServerRegistration } from '../../protocol/cluster.ts'
import type { ChainId, Incarnation, Millis, ServerId } from '../../protocol/ids.ts'
import type { SlotRange } from '../../protocol/slots.ts'
import { PLANNER_LIMITS, type PlannerLimits } from './limits.ts'

/**
 * An operator's order in the chain's `reset` znode: this server is to seed the chain with whatever it holds.
 */
export interface ResetOrder {
  readonly server: ServerId
  /** The incarnation that the operator looked at; null = whichever is registered. */
  readonly incarnation: Incarnation | null
}

/**
 * When a drained server leaves a chain: once the chain has all its members without it, or at once, if only
 * somebody else serves.
 */
export type DrainOrder = 'once-replaced' | 'at-once'

/** An operator's order: these slots are to belong to that chain. */
export interface SlotOrder {
  /** Name of its znode. */
  readonly name: string
  readonly to: ChainId
  readonly slots: readonly SlotRange[]
}

/**
 * What operators have ordered to be done once. An order ends when the manager has carried it out or refused
 * it.
 */
export interface Orders {
  /** The server that each of these chains is to have as its head. */
  readonly heads: ReadonlyMap<ChainId, ServerId>
  /** Whether members are to be moved until the work of all servers is even. */
  readonly balance: boolean
}

export const NO_ORDERS: Orders = { heads: new Map(), balance: false }

export interface ChainView {
  /** Null where there is none yet, or where the znode holds something that is no configuration. */
  readonly config: ChainConfig | null
  /** The cluster that the znode names. Null or absent: it names none. */
  readonly owner?: string | null
  /** dataVersion of the config znode; -1 = there is no such znode. */
  readonly dataVersion: number
  readonly reports: readonly ReplicaReport[]
  readonly reset: ResetOrder | null
}

/**
 * The cluster as the manager sees it. The servers are never older than the configurations: a member whose
 * incarnation is not registered *now* was registered when it was admitted, so its session has ended since,
 * and a incarnation that has ended never comes back. The other way round, a server that was admitted a moment
 * ago would look dead.
 */
export interface ManagerView {
  /** The time of the manager's monotonic clock. */
  readonly nowMs: Millis
  readonly electedAtMs: Millis
  readonly options: ClusterOptions
  readonly servers: ReadonlyMap<ServerId, ServerRegistration>
  readonly chains: ReadonlyMap<ChainId, ChainView>
  /** Servers with a drain marker, and what it says. */
  readonly drains: ReadonlyMap<ServerId, DrainOrder>
  readonly orders: Orders
  /**
   * Registered servers that have not renewed their registration since the last server came or went. A living
   * server renews it at once then, so one that stays silent may have died in the same moment.
   */
  readonly silent: ReadonlySet<ServerId>
  /** Orders to move slots, the oldest first. Absent: there are none. */
  readonly slotOrders?: readonly SlotOrder[]
}

export type ProposalStep =
  | 'create'
  | 'join'
  | 'cancel-join'
  | 'append'
  | 'serve'
  | 'drop-gone'
  | 'drop-failed'
  | 'drop-left'
  | 'leave'
  | 'stay'
  | 'yield'
  | 'rotate'
  | 'raise-version'
  | 'return'
  | 'reset'
  | 'begin-move'
  | 'end-move'
  | 'cancel-move'
  | 'remove'

interface ConfigWrite {
  readonly chain: ChainId
  readonly config: ChainConfig
  /** The dataVersion that the config znode must still have; -1 = it must not exist. */
  readonly expectedVersion: number
}

/** One configuration to be written by compare-and-set. */
export interface Proposal extends ConfigWrite {
  /** The configuration of a second chain, to be written in the same transaction. */
  readonly pair?: ConfigWrite
  readonly step: ProposalStep
  /** A sentence that tells the story. */
  readonly reason: string
}

export interface ChainNote {
  readonly chain: ChainId
  readonly reason: string
}

export interface Plan {
  /** Each chain has at most one proposal. */
  readonly proposals: readonly Proposal[]
  /** Chains that need something which the planner cannot give them. */
  readonly waiting: readonly ChainNote[]
  /** Chains that have all their members, but in fewer zones than there could be. */
  readonly misplaced: readonly ChainNote[]
  /** Reset orders that must not be obeyed, now or later: their znodes are to be deleted. */
  readonly refusedResets: readonly ChainNote[]
  /** Orders to move slots that have been carried out: their znodes are to be deleted. */
  readonly doneOrders: readonly SlotOrder[]
  /** Orders to move a head that were carried out, or cannot be: their znodes are to be deleted. */
  readonly endedMoves: readonly ChainNote[]
  /** Whether the order to balance was carried out: its znode is to be deleted. */
  readonly isBalanced: boolean
}

/** When a server may join a chain again. */
interface Backoff {
  readonly untilMs: Millis
  /**
   * Applies while one member carries the chain alone: a server that was demoted for a suspicion may be well,
   * and a second copy matters more.
   */
  readonly whileAloneMs: Millis
}

/** The memory of one manager between rounds. Losing it is harmless: suspicions and backoffs start again. */
export interface PlannerState {
  readonly limits: PlannerLimits
  /**
   * While chains are missing: since when there have been servers, how many there are, and since when that
   * many.
   */
  gathering: { readonly sinceMs: number; readonly count: number; readonly quietSinceMs: number } | null
  /** When this manager last proposed to end a move of slots. */
  moveEndedMs: number
  /** Since when each chain has had a member whose session has ended. */
  readonly missingSinceMs: Map<ChainId, number>
  /** Since when each chain that is to be removed has had no slots. */
  readonly emptySinceMs: Map<ChainId, number>
  /** `chain/by/suspect` -> since when. */
  readonly suspicions: Map<string, number>
  /** `chain/server` -> not to join before. */
  readonly backoffs: Map<string, Backoff>
  /** When a demoted member was last seen leaving. */
  readonly demotions: Map<ChainId, number>
  /** The member that each chain was asked to do without, although nothing is wrong with it. */
  readonly releases: Map<ChainId, ServerId>
  /** Since when each chain has had a head that is to yield. */
  readonly yieldingSinceMs: Map<ChainId, number>
  /** Until when each chain that has failed to rotate does not try again. */
  readonly rotationBackoffs: Map<ChainId, number>
}

export const newPlannerState = (limits: Partial<PlannerLimits> = {}): PlannerState => ({
  limits: { ...PLANNER_LIMITS, ...limits },
  gathering: null,
  moveEndedMs: Number.NEGATIVE_INFINITY,
  missingSinceMs: new Map(),
  emptySinceMs: new Map(),
  suspicions: new Map(),
  backoffs: new Map(),
  demotions: new Map(),
  releases: new Map(),
  yieldingSinceMs: new Map(),
  rotationBackoffs: new Map(),
})

export const isDraining = (view: ManagerView, server: ServerId) =>
  view.drains.has(server) || view.servers.get(server)?.draining === true

/**
 * Whether the server holds data of another cluster. Then nothing of it may be touched, whatever it has
 * registered for.
 */
export const isOfOtherCluster = ({ options }: ManagerView, { clusterId }: ServerRegistration): boolean =>
  clusterId !== undefined && clusterId !== options.clusterId

/**
 * The time within which the session of a dead server ends. Servers that run have the length from when their
 * sessions began, although an operator may have changed it since.
 */
export const sessionTimeoutOf = ({ options, servers }: ManagerView): number =>
  Math.max(options.sessionTimeoutMs, ...[...servers.values()].map((server) => server.sessionTimeoutMs ?? 0))

/** Whether the manager is so new that servers may not have renewed their registrations yet. */
export const isInGrace = (view: ManagerView, { limits }: Pick<PlannerState, 'limits'>): boolean =>
  view.nowMs - view.electedAtMs < (limits.graceMs ?? sessionTimeoutOf(view))

/** Whether a member's session is alive, and it is still the incarnation that was admitted. */
export const isLive = (
  view: ManagerView,
  who: { readonly server: ServerId; readonly incarnation: Incarnation },
) => view.servers.get(who.server)?.incarnation === who.incarnation

/** The newest epoch of a chain that this server knows of; 0: it knows of none. */
export const newestSeen = ({ holds, seen }: ServerRegistration, chain: ChainId): number =>
  Math.max(holds[chain]?.epoch ?? 0, seen?.[chain] ?? 0)

/** Whether a server knows a newer configuration than the tree: the coordinators may have lost changes. */
export const isOutdated = ({ servers, chains }: ManagerView): boolean =>
  [...servers.values()].some((server) =>
    [...chains].some(([chain, { config }]) => config !== null && newestSeen(server, chain) > config.epoch),
  )

/** Returns the report of this incarnation about this epoch. Every other report is void (trap 14). */
export const validReport = (
  reports: readonly ReplicaReport[],
  config: ChainConfig,
  who: { readonly server: ServerId; readonly incarnation: Incarnation },
): ReplicaReport | null =>
  reports.find(
    (report) =>
      report.server === who.server && report.incarnation === who.incarnation && report.epoch === config.epoch,
  ) ?? null

/** Order of ids and of tuples, the same on every machine (`localeCompare` is not). */
export function compareKeys(a: readonly (number | string)[], b: readonly (number | string)[]): number {
  for (const [i, x] of a.entries()) {
    const y = b[i]
    if (y === undefined || x > y) return 1
    if (x < y) return -1
  }
  return 0
}
