/** The input of every stage of the manager for one chain, and the output of the last stage. */

import type { ChainConfig, Member, ServerIncarnation } from '../../protocol/chain-config.ts'
import { desiredChainLength, type ReplicaReport } from '../../protocol/cluster.ts'
import type { LogPosition, ServerId } from '../../protocol/ids.ts'
import type { ChainStatusNote } from '../../protocol/orders.ts'
import type { ServerDemotionRecord } from '../../protocol/probation.ts'
import type { PlannerState } from './planner-state.ts'
import type { ServerLoads } from './server-loads.ts'
import { type ChainConfigChangeKind, currentReplicaReport, type ManagerClusterView } from './view.ts'

/** Neither speed nor room is worth leaving a chain with fewer serving members than this. */
export const SERVING_MEMBERS_MIN = 2

export interface ChainContext {
  readonly view: ManagerClusterView
  readonly state: PlannerState
  readonly loads: ServerLoads
  readonly config: ChainConfig
  readonly reports: readonly ReplicaReport[]
  /** The number of members that the chain should have. */
  readonly wanted: number
  /** Collects why the chain is waiting, for operators. */
  readonly waiting: (string | ChainStatusNote)[]
}

export const chainContext = (
  { view, state, loads }: Pick<ChainContext, 'view' | 'state' | 'loads'>,
  config: ChainConfig,
): ChainContext => ({
  view,
  state,
  loads,
  config,
  reports: view.chains.get(config.chain)?.reports ?? [],
  wanted: desiredChainLength(view.options, config.chain),
  waiting: [],
})

export type Demotion = Pick<ServerDemotionRecord, 'server' | 'cause' | 'why'>

/** One step of a chain. The planner turns it into a configuration, and remembers what follows from it. */
export interface ChainConfigChange {
  readonly step: ChainConfigChangeKind
  readonly reason: string
  /** The new members. Absent if the members do not change. */
  readonly members?: readonly Member[]
  /** The new joiner, or null for none. Absent if it does not change. */
  readonly joining?: ServerIncarnation | null
  /** The chain's new protocol version. Absent if it does not change. */
  readonly protocolVersion?: number
  /** The new list of last members. Absent if it does not change. It is removed once two members serve. */
  readonly lastMembers?: readonly ServerId[]
  /** The end of the log from which the chain goes on, although that log may lack committed entries. */
  readonly aloneFrom?: LogPosition
  /** Set if the wait for other members has ended without them. That counts as a reset. */
  readonly endsWait?: true
  /** Set if an absent server may have seen epochs that the coordinators have lost. They are skipped. */
  readonly skipsEpochs?: true
  /** The servers whose probations begin with this step. */
  readonly demotions?: readonly Demotion[]
  /** The member that leaves only to join again at the tail. */
  readonly rejoins?: ServerId
  /** Set if the step gives up a rotation. */
  readonly abortsRotation?: true
}

export const reportedReplicaState = ({ config, reports }: ChainContext, who: ServerIncarnation) =>
  currentReplicaReport(reports, config, who)?.state

/**
 * Records that this plan has made a finding about an incarnation, and returns whether it has lasted for
 * `waitMs`. The time starts again after a plan that does not make this call.
 *
 * @param finding - any name that distinguishes this finding from others about the same incarnation.
 */
export function hasLasted(
  { view, state, config }: ChainContext,
  who: ServerIncarnation,
  finding: string,
  waitMs: number,
): boolean {
  const key = findingKey(config, who, finding)
  const sinceMs = state.findings.get(key)?.sinceMs ?? view.nowMs
  state.findings.set(key, { sinceMs, isRenewed: true })
  return view.nowMs - sinceMs >= waitMs
}

/**
 * Times a finding as `hasLasted` does. In the first plan that no longer makes the finding, it returns how
 * long the finding has lasted. In all other plans it returns null.
 */
export function endedAfterMs(
  chain: ChainContext,
  who: ServerIncarnation,
  finding: string,
  isFound: boolean,
): number | null {
  if (isFound) {
    hasLasted(chain, who, finding, 0)
    return null
  }
  const timer = chain.state.findings.get(findingKey(chain.config, who, finding))
  return timer ? chain.view.nowMs - timer.sinceMs : null
}

const findingKey = ({ chain }: ChainConfig, { server, incarnation }: ServerIncarnation, finding: string) =>
  `${chain}/${server}/${incarnation}/${finding}`
