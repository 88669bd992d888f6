/** The input and output types of the rules that decide a chain's next configuration (see chain-rules.ts). */
import type { ChainConfig, Member, ServerIncarnation } from '../../protocol/chain-config.ts'
import { desiredChainLength, type ReplicaReport } from '../../protocol/cluster.ts'
import type { LogPosition, ServerId } from '../../protocol/ids.ts'
import { hasHungDisk } from './assess/reports.ts'
import type { ServerRoleCounts, SpareServerCriteria } from './choose/placement.ts'
import {
  type ChainConfigChangeKind,
  currentReplicaReport,
  isMemberAlive,
  isServerDraining,
  type ManagerClusterView,
  type PlannerState,
  reportedDamage,
} from './view.ts'

/** Everything that the manager needs to know to decide the next configuration of one chain. */
export interface ChainPlanningContext {
  readonly view: ManagerClusterView
  readonly state: PlannerState
  readonly load: ServerRoleCounts
  readonly config: ChainConfig
  readonly reports: readonly ReplicaReport[]
  readonly liveServing: readonly Member[]
  /** Whether the manager was elected so recently that some servers may not have registered yet. */
  readonly inGrace: boolean
  /** Records why the chain is waiting, for operators. */
  readonly wait: (reason: string) => void
  /** Ends the operator's order to move this chain's head, and records why. */
  readonly endMove: (reason: string) => void
}

export interface ChainConfigChange {
  /** The new members. Absent if the members do not change. */
  readonly members?: readonly Member[]
  readonly joining?: ServerIncarnation | null
  readonly protocolVersion?: number
  /** The new list of last members. Absent if it does not change. It ends by itself when two members serve. */
  readonly lastMembers?: readonly ServerId[]
  /** Where the log of a member ends that goes on alone although it may lack acknowledged writes. */
  readonly aloneFrom?: LogPosition
  /**
   * Set if an absent server may have seen epochs that the coordinators have lost. They are not used again.
   */
  readonly skipsEpochs?: true
  readonly step: ChainConfigChangeKind
  readonly reason: string
}

export const reportedReplicaState = ({ config, reports }: ChainPlanningContext, who: ServerIncarnation) =>
  currentReplicaReport(reports, config, who)?.state
export const isDamaged = ({ reports }: ChainPlanningContext, who: ServerIncarnation): boolean =>
  reportedDamage(reports, who) !== null
const isStaying = (chain: ChainPlanningContext, member: Member) =>
  isMemberAlive(chain.view, member) &&
  !member.leaving &&
  !isServerDraining(chain.view, member.server) &&
  !awaitsReplacement(chain, member)
/** Whether a member is slow. In a chain that is to have one member, no replacement is needed. */
const awaitsReplacement = (chain: ChainPlanningContext, { server }: Member) =>
  targetMemberCount(chain) > 1 && chain.state.drags.get(chain.config.chain)?.get(server)?.isProven === true
export const membersWithout = (config: ChainConfig, gone: readonly Member[]) =>
  config.members.filter((member) => !gone.includes(member))
export const withMemberChanged = (config: ChainConfig, old: Member, changes: Partial<Member>) =>
  config.members.map((member) => (member === old ? { ...member, ...changes } : member))
/** Returns the other members that would keep serving with whole data if `member` left. */
export const otherServingMembers = (chain: ChainPlanningContext, member: Member) =>
  chain.liveServing.filter((other) => other !== member && !other.leaving && !isDamaged(chain, other))

/** Returns the live serving members that were not asked to leave. */
export const servingMembersNotLeaving = ({ liveServing }: ChainPlanningContext): Member[] =>
  liveServing.filter(({ leaving }) => !leaving)
/** Whether the disks of all members that serve on hang, so that no drop would let the chain commit again. */
export function areAllServingDisksHung(chain: ChainPlanningContext): boolean {
  const members = servingMembersNotLeaving(chain)
  return members.length > 0 && members.every((member) => hasHungDisk(chain.view, member))
}

/** Whether every plan of the last `waitMs` milliseconds has found this incarnation of a server in this state. */
export function hasLasted(
  { view, state, config }: ChainPlanningContext,
  { server, incarnation }: ServerIncarnation,
  what: string | null,
  waitMs: number,
): boolean {
  const key = `${config.chain}/${server}/${incarnation}/${what}`
  const sinceMs = state.hearings.get(key)?.sinceMs ?? view.nowMs
  state.hearings.set(key, { sinceMs, isOpen: true })
  return view.nowMs - sinceMs >= waitMs
}

export const proposeMemberLeave = (
  { config }: ChainPlanningContext,
  member: Member,
  why: string,
): ChainConfigChange => ({
  step: 'leave',
  members: withMemberChanged(config, member, { leaving: true }),
  reason: `${member.server} ${why}: asked to leave ${config.chain}`,
})
/** Asks a working member to leave the chain. It gets time to finish its writes. */
export function proposeGracefulLeave(
  chain: ChainPlanningContext,
  member: Member,
  why: string,
): ChainConfigChange {
  chain.state.releases.set(chain.config.chain, member.server)
  return proposeMemberLeave(chain, member, why)
}
export const proposeServerJoin = (
  { server, incarnation }: ServerIncarnation,
  reason: string,
): ChainConfigChange => ({
  step: 'join',
  joining: { server, incarnation },
  reason,
})
export const hasLeavingMember = ({ config }: ChainPlanningContext) =>
  config.members.some(({ leaving }) => leaving)

export const toSpareServerCriteria = (chain: ChainPlanningContext): SpareServerCriteria => ({
  ...chain,
  staying: stayingMembers(chain),
})

/**
 * Returns the members that will remain in the chain: they are alive, are neither leaving nor slow, and no
 * operator is draining their server.
 */
export const stayingMembers = (chain: ChainPlanningContext): Member[] =>
  chain.config.members.filter((member) => isStaying(chain, member))

/** Number of members that the chain should have. */
export const targetMemberCount = ({ view, config }: ChainPlanningContext): number =>
  desiredChainLength(view.options, config.chain)
