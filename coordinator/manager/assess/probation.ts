/**
 * Keeps a demoted server out of its chain until it has proved to be healthy (docs/internals/health.md). The
 * records are stored at the coordinators. The timers are not: a new manager starts them again, so a change of
 * the manager can only make a probation longer.
 *
 * A server is *well* while it has no condition that keeps its probation from ending (`preventsRecovery`).
 */

import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { desiredChainLength } from '../../../protocol/cluster.ts'
import type { ChainId, ServerId } from '../../../protocol/ids.ts'
import type { ChainStatusNote } from '../../../protocol/orders.ts'
import type { DemotionCause, ServerDemotionRecord } from '../../../protocol/probation.ts'
import type { ChainContext } from '../chain-context.ts'
import type { PlannerLimits } from '../limits.ts'
import type { PlannerState, ProbationTimers } from '../planner-state.ts'
import type { ManagerClusterView } from '../view.ts'
import { noteHang, noteRecovery, waitAfterStreakMs } from './futile-replacements.ts'
import type { Condition, ServerInRole } from './grades.ts'
import { hasHungDisk, registeredMembersNotLeaving } from './reports.ts'
import { haveMembersAmpleRoom } from './room.ts'

/** The evidence of a demotion is cut to this many characters, because all records must fit into one znode. */
const WHY_LENGTH_MAX = 400
/** A probation ends only if the server was well during this final share of it. See `isCompleted`. */
const WELL_SHARE = 1 / 4

const keyOf = (chain: ChainId, server: ServerId) => `${chain}/${server}`

/** Begins a server's probation. If it has had one recently, the new one is twice as long. */
export function beginProbation(
  view: ManagerClusterView,
  { probations, limits }: PlannerState,
  demotion: Pick<ServerDemotionRecord, 'chain' | 'server' | 'cause' | 'why'>,
): void {
  const key = keyOf(demotion.chain, demotion.server)
  const previous = probations.get(key)?.record
  // A probation for a full disk is not shortened while the chain lacks a member. So it must not inherit the
  // length of a probation with another cause.
  const inherited = demotion.cause === 'full' && previous?.cause !== 'full' ? undefined : previous
  // If the last probation still runs, this is the same demotion again, because its write has failed.
  const doubledMs = (inherited?.lengthMs ?? 0) * (inherited?.isOver ? 2 : 1)
  const firstMs = demotion.cause === 'slow' ? limits.slowProbationMs : limits.probationMs
  const lengthMs = Math.max(firstMs, doubledMs)
  probations.set(
    key,
    startTimers(view, clampRecord(limits, { ...previous, ...demotion, lengthMs, isOver: false })),
  )
}

/** Applies the limits to a new record, or to a stored one, which anybody may have written. */
const clampRecord = (
  { probationMaxMs }: PlannerLimits,
  record: ServerDemotionRecord,
): ServerDemotionRecord => ({
  ...record,
  why: record.why.slice(0, WHY_LENGTH_MAX),
  lengthMs: Math.min(record.lengthMs, probationMaxMs),
})

const startTimers = ({ nowMs }: ManagerClusterView, record: ServerDemotionRecord): ProbationTimers => ({
  record,
  sinceMs: nowMs,
  well: null,
  hasLeft: false,
  awaitsRecovery: false,
  slowMembers: [],
})

/**
 * Takes over the stored probations in the first plan. Forgets old ones, and those that an operator has
 * lifted.
 */
export function updateProbations(view: ManagerClusterView, state: PlannerState): void {
  const { probations, limits } = state
  if (!state.hasReadProbations)
    for (const record of view.probations ?? [])
      probations.set(keyOf(record.chain, record.server), startTimers(view, clampRecord(limits, record)))
  state.hasReadProbations = true
  for (const [key, { record, sinceMs }] of probations) {
    const config = view.chains.get(record.chain)?.config
    const isInactive = record.isOver || !view.servers.has(record.server) || !config || config.removed
    const retentionMs = limits.probationForgottenMs + waitAfterStreakMs(limits, record)
    const isOld = view.nowMs - sinceMs >= retentionMs + (record.isOver ? 0 : record.lengthMs)
    if ((isInactive && isOld) || view.orders.lifts?.includes(record.server)) probations.delete(key)
  }
}

/**
 * Returns the servers whose orders to lift a probation are done. An order stays until the stored records are
 * deleted, because the next manager would otherwise continue those probations.
 */
export const liftedProbations = ({ orders, probations = [] }: ManagerClusterView): ServerId[] =>
  (orders.lifts ?? []).filter((server) => !probations.some((record) => record.server === server))

/**
 * Ends a server's probation if its time has passed and the server has been well during its last part, or if
 * the chain has taken the server back. It also times the server's hangs and its recovery, for the chain's
 * streak (futile-replacements.ts).
 *
 * @returns the cause of the probation, or null if none holds now.
 */
export function reviewProbation(
  chain: ChainContext,
  who: ServerInRole,
  condition: Condition | null,
): DemotionCause | null {
  const { view, config, state } = chain
  const key = keyOf(config.chain, who.server)
  const probation = state.probations.get(key)
  const running = probation?.record.isOver ? undefined : probation
  noteHang(chain, who, running)
  if (running === undefined) return null
  trackRecovery(chain, who, condition, running)
  const isMember = who.role === 'member' && !who.leaving
  running.hasLeft ||= !isMember
  const isTakenBack = isMember && running.hasLeft
  if (isTakenBack || isCompleted(chain, running)) {
    state.probations.set(key, startTimers(view, { ...running.record, isOver: true }))
    return null
  }
  const { cause } = running.record
  return who.role === 'spare' && isSuspended(chain, cause) ? null : cause
}

/** Records since when a server on probation has been well. Its first recovery may extend the streak. */
function trackRecovery(
  chain: ChainContext,
  { incarnation, role, leaving }: ServerInRole,
  condition: Condition | null,
  probation: ProbationTimers,
): void {
  const isWell = !preventsRecovery(condition, probation.record.cause)
  if (!isWell) probation.well = null
  else if (probation.well?.incarnation !== incarnation)
    probation.well = { incarnation, sinceMs: chain.view.nowMs }
  if (leaving) probation.awaitsRecovery = true
  else if (probation.awaitsRecovery && role !== 'member' && isWell) {
    probation.awaitsRecovery = false
    noteRecovery(chain, probation)
  }
}

function isCompleted(
  { view, config, state }: ChainContext,
  { record, sinceMs, well }: ProbationTimers,
): boolean {
  const { limits } = state
  const lengthMs = presentLengthMs(view, limits, config, record)
  const requiredWellMs = Math.min(limits.goodProbesMaxMs, Math.max(limits.probationMs, lengthMs * WELL_SHARE))
  const wellMs = well === null ? 0 : view.nowMs - well.sinceMs
  return view.nowMs - sinceMs >= lengthMs && wellMs >= requiredWellMs
}

/** Whether a condition keeps a probation from ending. Slowness counts only if it caused that probation. */
function preventsRecovery(condition: Condition | null, probationCause: DemotionCause): boolean {
  if (condition?.cause === 'slow') return probationCause === 'slow'
  return !['fine', 'refuses-writes', 'cannot-join'].includes(condition?.grade ?? 'fine')
}

export const hasRunningProbation = ({ state, config }: ChainContext): boolean =>
  [...state.probations.values()].some(({ record }) => record.chain === config.chain && !record.isOver)

/**
 * Whether a probation is ignored for now: all members have hung disks, the demotion of slow members is turned
 * off, or the members are short of room, too.
 */
const isSuspended = (chain: ChainContext, cause: DemotionCause): boolean =>
  registeredMembersNotLeaving(chain.view, chain.config).every((member) => hasHungDisk(chain.view, member)) ||
  (cause === 'slow' && chain.view.options.demoteSlow === false) ||
  (cause === 'full' && !haveMembersAmpleRoom(chain))

/**
 * Returns how long a probation lasts in the chain as it is now. Redundancy comes first: if no spare has taken
 * the server's place, even a probation that has doubled many times lasts at most `slowProbationMs`. A
 * probation for a full disk is never shortened.
 */
function presentLengthMs(
  view: ManagerClusterView,
  limits: PlannerLimits,
  config: ChainConfig,
  { lengthMs, cause }: ServerDemotionRecord,
): number {
  const count = registeredMembersNotLeaving(view, config).length + Number(config.joining !== null)
  const lacksMembers = count < desiredChainLength(view.options, config.chain)
  const isShortened = lacksMembers && cause !== 'full'
  return isShortened ? Math.min(lengthMs, limits.slowProbationMs) : lengthMs
}

/** Tells operators which of the running servers are on probation, and why. */
export const describeProbations = (
  view: ManagerClusterView,
  { probations, limits }: PlannerState,
): ChainStatusNote[] =>
  [...probations.values()].flatMap(({ record }) => {
    const { chain, server, cause, why, isOver } = record
    const config = view.chains.get(chain)?.config
    if (isOver || !view.servers.has(server) || config?.removed) return []
    const lengthMs = config ? presentLengthMs(view, limits, config, record) : record.lengthMs
    const requirement = cause === 'full' ? 'it has room' : 'its probes are good'
    const reason =
      `${server} was demoted from ${chain}, because it ${why}. It may return after ${lengthMs / 1000} s, ` +
      `once ${requirement}. \`catenary chain add ${server}\` lifts this probation`
    return [{ chain, reason }]
  })
