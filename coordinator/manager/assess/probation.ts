/**
 * Keeps a demoted server out of its chain until it has proved to be well (docs/architecture/health.md). The
 * records are stored at the coordinators. The clocks are not: a new manager starts them again, so a change of
 * the manager can only make a probation longer.
 */
import {
  awaitsSecondMember,
  type ChainConfig,
  type ServerIncarnation,
} from '../../../protocol/chain-config.ts'
import { desiredChainLength } from '../../../protocol/cluster.ts'
import type { ChainId, ServerId } from '../../../protocol/ids.ts'
import type { ChainStatusNote } from '../../../protocol/orders.ts'
import type { DemotionCause, ServerDemotionRecord } from '../../../protocol/probation.ts'
import type { PlannerLimits } from '../limits.ts'
import {
  isServerDraining,
  type ManagerClusterView,
  type PlannerState,
  type RejoinProbationTimers,
} from '../view.ts'
import { isSlowMemberEvictionEnabled, wouldJoinerSlowChain } from './delays.ts'
import { hasHungDisk, isChainStalled, isLinkCut, registeredMembersNotLeaving } from './reports.ts'
import { hasEnoughAmpleMembers } from './room.ts'

/** Slowness never leaves a chain with fewer serving members than this. */
export const SERVING_MEMBERS_MIN = 2

/** The evidence of a demotion is cut to this many characters, because all records must fit into one znode. */
const WHY_LENGTH_MAX = 400

const keyOf = (chain: ChainId, server: ServerId) => `${chain}/${server}`

/** Begins a server's probation, which is twice as long as its last one. */
export function beginRejoinProbation(
  view: ManagerClusterView,
  { probations, limits }: PlannerState,
  demotion: Pick<ServerDemotionRecord, 'chain' | 'server' | 'cause' | 'why'>,
): void {
  const key = keyOf(demotion.chain, demotion.server)
  const known = probations.get(key)?.record
  // A probation for a full disk holds even while the chain lacks a member, so only a full disk doubles it.
  const last = demotion.cause === 'full' && known?.cause !== 'full' ? undefined : known
  // If the last probation still runs, this is the same demotion again, because its write has failed.
  const doubledMs = (last?.lengthMs ?? 0) * (last?.isOver ? 2 : 1)
  const firstMs = demotion.cause === 'slow' ? limits.slowProbationMs : limits.probationMs
  const lengthMs = Math.max(firstMs, doubledMs)
  probations.set(key, timed(view, bounded(limits, { ...demotion, lengthMs, isOver: false })))
}

/** Applies the limits to a new record, or to a stored one, which anybody may have written. */
const bounded = ({ probationMaxMs }: PlannerLimits, record: ServerDemotionRecord): ServerDemotionRecord => ({
  ...record,
  why: record.why.slice(0, WHY_LENGTH_MAX),
  lengthMs: Math.min(record.lengthMs, probationMaxMs),
})

const timed = ({ nowMs }: ManagerClusterView, record: ServerDemotionRecord): RejoinProbationTimers => ({
  record,
  sinceMs: nowMs,
  well: null,
  hasLeft: false,
})

/**
 * Takes over the stored probations in the first plan, ends those that are served, and forgets old ones and
 * those that an operator has lifted.
 */
export function updateRejoinProbations(view: ManagerClusterView, state: PlannerState): void {
  const { probations, limits } = state
  if (!state.hasReadProbations)
    for (const record of view.probations ?? [])
      probations.set(keyOf(record.chain, record.server), timed(view, bounded(limits, record)))
  state.hasReadProbations = true
  for (const [key, probation] of probations) {
    const { record, sinceMs } = probation
    if (view.orders.lifts?.includes(record.server)) {
      probations.delete(key)
      continue
    }
    const config = view.chains.get(record.chain)?.config
    const server = view.servers.get(record.server)
    if (record.isOver || !server || !config || config.removed) {
      probation.well = null
      if (view.nowMs - sinceMs >= limits.probationForgottenMs + (record.isOver ? 0 : record.lengthMs))
        probations.delete(key)
      continue
    }
    const hasRejoined = registeredMembersNotLeaving(view, config).some(
      (member) => member.server === record.server,
    )
    if (isServed(view, state, config, probation, server) || (hasRejoined && probation.hasLeft))
      probations.set(key, timed(view, { ...record, isOver: true }))
    else if (!hasRejoined) probation.hasLeft = true
  }
}

/**
 * Returns the servers whose orders to lift a probation are done. An order stays until the stored records are
 * gone, because the next manager would continue those.
 */
export const liftedProbations = ({ orders, probations = [] }: ManagerClusterView): ServerId[] =>
  (orders.lifts ?? []).filter((server) => !probations.some((record) => record.server === server))

/** Whether the time of a probation has passed, and the probes have been good for the last part of it. */
function isServed(
  view: ManagerClusterView,
  state: PlannerState,
  config: ChainConfig,
  probation: RejoinProbationTimers,
  server: ServerIncarnation,
): boolean {
  const { record, sinceMs } = probation
  const { probationMs, goodProbesMaxMs } = state.limits
  const { incarnation } = server
  const flaw = flawOf(view, state, config, server)
  const isWell = flaw === null || (flaw === 'slow' && record.cause !== 'slow')
  if (!isWell) probation.well = null
  else if (probation.well?.incarnation !== incarnation) probation.well = { incarnation, sinceMs: view.nowMs }
  const lengthMs = presentLengthMs(view, state.limits, config, record)
  const goodMs = Math.min(goodProbesMaxMs, Math.max(probationMs, lengthMs / 4))
  const hasGoodProbes = probation.well !== null && view.nowMs - probation.well.sinceMs >= goodMs
  return hasGoodProbes && view.nowMs - sinceMs >= lengthMs
}

/**
 * Returns how long a probation lasts in the chain as it is now. Redundancy comes first: if no spare has taken
 * the server's place, even a probation that has doubled many times lasts only as long as a first one.
 */
function presentLengthMs(
  view: ManagerClusterView,
  limits: PlannerLimits,
  config: ChainConfig,
  { lengthMs, cause }: ServerDemotionRecord,
): number {
  const count = registeredMembersNotLeaving(view, config).length + Number(config.joining !== null)
  const isShort = count < desiredChainLength(view.options, config.chain)
  const isCut = isShort && cause !== 'full'
  return isCut ? Math.min(lengthMs, limits.slowProbationMs) : lengthMs
}

/** Returns what the probes now show against a server as a member of the chain, or null if they are good. */
function flawOf(
  view: ManagerClusterView,
  { limits }: PlannerState,
  config: ChainConfig,
  server: ServerIncarnation,
): DemotionCause | null {
  const members = registeredMembersNotLeaving(view, config).filter(
    (member) => member.server !== server.server,
  )
  if (hasHungDisk(view, server)) return 'hung'
  if (members.some((member) => isLinkCut(view, member, server))) return 'unreachable'
  return wouldJoinerSlowChain(view, limits, members, server) ? 'slow' : null
}

/**
 * Returns why a server must not join a chain, or null if it may. A chain that commits nothing ignores
 * probations. A chain with one serving member ignores them and slowness if it needs a second copy, because a
 * slow or unsteady one is better than none.
 */
export function whyUnfitToJoin(
  view: ManagerClusterView,
  state: PlannerState,
  config: ChainConfig,
  server: ServerIncarnation,
): DemotionCause | 'on probation' | null {
  const serving = registeredMembersNotLeaving(view, config).filter((member) => member.serving)
  const needsCopy =
    desiredChainLength(view.options, config.chain) > 1 ||
    serving.some((one) => isServerDraining(view, one.server))
  const lacksSecondCopy = serving.length < SERVING_MEMBERS_MIN && needsCopy
  const takesSlow = lacksSecondCopy || !isSlowMemberEvictionEnabled(view)
  const flaw = flawOf(view, state, config, server)
  if (flaw === 'hung' || flaw === 'unreachable') return flaw
  if (isChainStalled(view, config) || awaitsSecondMember(config)) return null
  const probation = runningProbation(state, config.chain, server.server)
  // Mutant: probation-before-redundancy
  const isExcused =
    probation?.cause === 'full'
      ? !hasEnoughAmpleMembers(view, config)
      : lacksSecondCopy || (probation?.cause === 'slow' && takesSlow)
  if (probation !== null && !isExcused) return 'on probation'
  return takesSlow ? null : flaw
}

function runningProbation({ probations }: PlannerState, chain: ChainId, server: ServerId) {
  const record = probations.get(keyOf(chain, server))?.record
  return record === undefined || record.isOver ? null : record
}

/** Tells operators which of the running servers are on probation, and why. */
export const describeRejoinProbations = (
  view: ManagerClusterView,
  { probations, limits }: PlannerState,
): ChainStatusNote[] =>
  [...probations.values()].flatMap(({ record }) => {
    const { chain, server, cause, why, isOver } = record
    const config = view.chains.get(chain)?.config
    if (isOver || !view.servers.has(server) || config?.removed) return []
    const lengthMs = config ? presentLengthMs(view, limits, config, record) : record.lengthMs
    const reason = `${server} was demoted from ${chain}, because it ${why}. It may return after ${lengthMs / 1000} s, once ${cause === 'full' ? 'it has room' : 'its probes are good'}. \`catenary chain add ${server}\` lifts this probation`
    return [{ chain, reason }]
  })
