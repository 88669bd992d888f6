/** What the rules for one chain look at, and the changes that they may propose. */
import type { ChainConfig, Joiner, Member } from '../../protocol/chain-config.ts'
import { membersWanted, type ReplicaReport } from '../../protocol/cluster.ts'
import type { Load, SpareSearch } from './placement.ts'
import {
  isDraining,
  isLive,
  type ManagerView,
  type PlannerState,
  type ProposalStep,
  validReport,
} from './view.ts'

/** One chain, as the rules look at it. */
export interface ChainCase {
  readonly view: ManagerView
  readonly state: PlannerState
  readonly load: Load
  readonly config: ChainConfig
  readonly reports: readonly ReplicaReport[]
  readonly liveServing: readonly Member[]
  /** The manager is so new that it removes nobody yet. */
  readonly inGrace: boolean
  /** Says what the chain waits for. */
  readonly wait: (reason: string) => void
  /** Ends the order to move the head of this chain, and says why. */
  readonly endMove: (reason: string) => void
}

export interface Change {
  /** Absent: the members stay as they are. */
  readonly members?: readonly Member[]
  readonly joining?: Joiner | null
  readonly protocolVersion?: number
  readonly step: ProposalStep
  readonly reason: string
}

export const stateOf = ({ config, reports }: ChainCase, who: Joiner) =>
  validReport(reports, config, who)?.state
const isStaying = ({ view }: ChainCase, member: Member) =>
  isLive(view, member) && !member.leaving && !isDraining(view, member.server)
export const without = (config: ChainConfig, gone: readonly Member[]) =>
  config.members.filter((member) => !gone.includes(member))
export const withMember = (config: ChainConfig, old: Member, changes: Partial<Member>) =>
  config.members.map((member) => (member === old ? { ...member, ...changes } : member))
/** The other members that would go on serving if `member` went. */
export const othersServing = (chain: ChainCase, member: Member) =>
  chain.liveServing.filter((other) => other !== member && !other.leaving)

export const leave = ({ config }: ChainCase, member: Member, why: string): Change => ({
  step: 'leave',
  members: withMember(config, member, { leaving: true }),
  reason: `${member.server} ${why}: asked to leave ${config.chain}`,
})
/** Asks a member to leave that may come back at once. */
export function release(chain: ChainCase, member: Member, why: string): Change {
  chain.state.releases.set(chain.config.chain, member.server)
  return leave(chain, member, why)
}
export const join = ({ server, incarnation }: Joiner, reason: string): Change => ({
  step: 'join',
  joining: { server, incarnation },
  reason,
})
export const someoneLeaves = ({ config }: ChainCase) => config.members.some(({ leaving }) => leaving)

export const searchOf = (chain: ChainCase): SpareSearch => ({
  ...chain,
  staying: stayingMembers(chain),
})

/** Members that are to remain in the chain. */
export const stayingMembers = (chain: ChainCase): Member[] =>
  chain.config.members.filter((member) => isStaying(chain, member))

/** Number of members that the chain should have. */
export const wantedOf = ({ view, config }: ChainCase): number => membersWanted(view.options, config.chain)
