/** The input and output types of the rules that decide a chain's next configuration (see chain-rules.ts). */
import type { ChainConfig, Joiner, Member } from '../../protocol/chain-config.ts'
import { membersWanted, type ReplicaReport } from '../../protocol/cluster.ts'
import { isHung } from './evidence.ts'
import type { Load, SpareSearch } from './placement.ts'
import {
  isDraining,
  isLive,
  type ManagerView,
  type PlannerState,
  type ProposalStep,
  validReport,
} from './view.ts'

/** Everything that the manager needs to know to decide the next configuration of one chain. */
export interface ChainCase {
  readonly view: ManagerView
  readonly state: PlannerState
  readonly load: Load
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

export interface Change {
  /** The new members. Absent if the members do not change. */
  readonly members?: readonly Member[]
  readonly joining?: Joiner | null
  readonly protocolVersion?: number
  readonly step: ProposalStep
  readonly reason: string
}

export const stateOf = ({ config, reports }: ChainCase, who: Joiner) =>
  validReport(reports, config, who)?.state
const isStaying = (chain: ChainCase, member: Member) =>
  isLive(chain.view, member) &&
  !member.leaving &&
  !isDraining(chain.view, member.server) &&
  !awaitsReplacement(chain, member)
/** Whether a member is slow. In a chain that is to have one member, no replacement is needed. */
const awaitsReplacement = (chain: ChainCase, { server }: Member) =>
  wantedOf(chain) > 1 && chain.state.drags.get(chain.config.chain)?.get(server)?.isProven === true
export const without = (config: ChainConfig, gone: readonly Member[]) =>
  config.members.filter((member) => !gone.includes(member))
export const withMember = (config: ChainConfig, old: Member, changes: Partial<Member>) =>
  config.members.map((member) => (member === old ? { ...member, ...changes } : member))
/** Returns the other members that would keep serving if `member` left. */
export const othersServing = (chain: ChainCase, member: Member) =>
  chain.liveServing.filter((other) => other !== member && !other.leaving)

/** Returns the live serving members that were not asked to leave. */
export const servingOn = ({ liveServing }: ChainCase): Member[] =>
  liveServing.filter(({ leaving }) => !leaving)
/** Whether the disks of all members that serve on hang, so that no drop would let the chain commit again. */
export function restsOnHungDisks(chain: ChainCase): boolean {
  const members = servingOn(chain)
  return members.length > 0 && members.every((member) => isHung(chain.view, member))
}

export const leave = ({ config }: ChainCase, member: Member, why: string): Change => ({
  step: 'leave',
  members: withMember(config, member, { leaving: true }),
  reason: `${member.server} ${why}: asked to leave ${config.chain}`,
})
/** Asks a working member to leave the chain. It gets time to finish its writes. */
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

/**
 * Returns the members that will remain in the chain: they are alive, are neither leaving nor slow, and no
 * operator is draining their server.
 */
export const stayingMembers = (chain: ChainCase): Member[] =>
  chain.config.members.filter((member) => isStaying(chain, member))

/** Number of members that the chain should have. */
export const wantedOf = ({ view, config }: ChainCase): number => membersWanted(view.options, config.chain)
