/**
 * The decisions of the chain manager: `(view) -> next configurations` (docs/internals/manager.md). The
 * planner is pure: time arrives in the view. It decides who forms each chain, and does not know how a
 * configuration is written, watched or obeyed. Its proposals are written by compare-and-set, so a manager
 * with an old view, or two managers at once, can do no harm.
 *
 * Each chain passes three stages:
 * 1. assess/ turns the reports into grades (grades.ts). Only this stage reads the health measurements.
 * 2. choose/ finds the best chain for those grades, by a list of aims (cost.ts).
 * 3. step/ moves the chain one configuration towards that, by a table (steps.ts).
 */

import { type ChainConfig, headOf, toServerIds } from '../../protocol/chain-config.ts'
import { asChainId, asEpoch, type ChainId, type ServerId } from '../../protocol/ids.ts'
import type { ChainStatusNote, SlotMoveOrder } from '../../protocol/orders.ts'
import { hasFixedMembers } from '../../protocol/replication.ts'
import { highestFloor } from '../../protocol/version-floor.ts'
import { checkConfigProposalSafety } from './assertions.ts'
import { assessChain } from './assess/assess.ts'
import { countJoin } from './assess/copies.ts'
import type { AssessedChain } from './assess/grades.ts'
import { beginProbation, describeProbations, liftedProbations } from './assess/probation.ts'
import { type ChainConfigChange, type ChainContext, chainContext } from './chain-context.ts'
import { nextBalancingMove } from './choose/balance.ts'
import {
  buildInitialChainConfig,
  chainIdsForCount,
  serversEligibleForNewChain,
  sitePlacementWarning,
  wouldMoreServersHelpPlacement,
  zoneSpreadWarning,
} from './choose/placement.ts'
import { underfilledSites } from './choose/sites.ts'
import { deferDropsUntilLeasesExpire, recordLeaseFenceTimes } from './fences.ts'
import { newPlannerState, type PlannerState } from './planner-state.ts'
import { updatePlannerTimers } from './planner-timers.ts'
import { compareTuples } from './ranking.ts'
import { isChainDown } from './restore/last-member.ts'
import { FORCED_RECOVERY_EPOCH_JUMP } from './restore/recovery.ts'
import { planForcedChainReset } from './restore/reset.ts'
import { ServerLoads } from './server-loads.ts'
import {
  currentSlotMoveStatus,
  isSlotMoveOverdue,
  trackSlotMoveProgress,
  whySlotMoveMustWait,
} from './slots/move-progress.ts'
import { planChainRemoval } from './slots/removal.ts'
import { planSlotMoves } from './slots/slot-moves.ts'
import { describeRunningJoin, joinStep } from './step/joining.ts'
import { mayDropLeavers } from './step/leaving.ts'
import { describeRotationBackoff, mustYield, whyHeadRequestEnds } from './step/reordering.ts'
import { nextChainConfigChange } from './step/steps.ts'
import { withRuleOfTwoCopies } from './two-copies.ts'
import {
  type ChainConfigProposal,
  type ChainView,
  type ClusterChangePlan,
  formatServerIds,
  isChainSteady,
  isInManagerElectionGracePeriod,
  isLoadBalancingEnabled,
  isServerOfOtherCluster,
  isStoredEpochStale,
  type ManagerClusterView,
  MISSING_ZNODE_VERSION,
  mayZnodesBeStale,
  newestEpochSeen,
  type SlotMoveStatusNote,
} from './view.ts'

/**
 * Advice for operators when the coordinators have lost a chain's configuration. It suggests `recover`, which
 * loses no data, and not a reset, which may lose data.
 */
const RECOVERY_ADVICE = '`catenary coordinator recover --from-servers ...` brings the configuration back'

/** The plan while it is being made. Most fields are those of `ClusterChangePlan`. */
interface Draft {
  /** The chains that have passed the first stage. Balancing chooses among them. */
  readonly assessed: AssessedChain[]
  readonly proposals: ChainConfigProposal[]
  /** The servers that are marked as leaving, and so are to be fenced. */
  readonly leaving: ServerId[]
  readonly waiting: ChainStatusNote[]
  readonly joins: ChainStatusNote[]
  readonly misplaced: ChainStatusNote[]
  readonly refusedResets: ChainStatusNote[]
  move: SlotMoveStatusNote | null
  readonly doneSlotOrders: SlotMoveOrder[]
  readonly endedHeadOrders: ChainStatusNote[]
  isBalanced: boolean
}

/**
 * Computes at most one next configuration for each chain. Mutates `state` and nothing else. The same view and
 * state always give the same plan.
 *
 * @example
 * const { proposals } = planClusterChanges(view, state)
 * for (const { chain, config, expectedVersion } of proposals) await write(chain, config, expectedVersion)
 */
export function planClusterChanges(
  unfilteredView: ManagerClusterView,
  state: PlannerState = newPlannerState(),
): ClusterChangePlan {
  const draft: Draft = {
    assessed: [],
    proposals: [],
    leaving: [],
    waiting: [],
    joins: [],
    misplaced: [],
    refusedResets: [],
    move: null,
    doneSlotOrders: [],
    endedHeadOrders: [],
    isBalanced: false,
  }
  const view = withoutOtherClustersServers(unfilteredView, draft)
  updatePlannerTimers(view, state)
  recordLeaseFenceTimes(view, state)
  planChains(view, state, draft)

  // Move no hash slots or members and remove no chains if the coordinators have lost changes. Their
  // configurations may then be wrong about which chain owns which slots.
  const isTrusted = !isStoredEpochStale(view) && !mayZnodesBeStale(view, state)
  if (isTrusted) {
    planSlotMoveStep(view, state, draft)
    planRemovals(view, state, draft)
  }
  if (isTrusted && isLoadBalancingEnabled(view) && draft.proposals.length === 0)
    planBalance(view, state, draft)

  const probations = [...state.probations.values()].map(({ record }) => record)
  const { assessed: _, leaving, proposals, ...finished } = draft
  return {
    probations,
    lifted: liftedProbations(view),
    demoted: describeProbations(view, state),
    ...finished,
    ...deferDropsUntilLeasesExpire(view, state, { proposals, leaving }),
  }
}

const MISSING_CHAIN: ChainView = {
  config: null,
  dataVersion: MISSING_ZNODE_VERSION,
  reports: [],
  reset: null,
}

/** Plans the reset, the next change or the creation of each chain. */
function planChains(view: ManagerClusterView, state: PlannerState, draft: Draft): void {
  const loads = new ServerLoads(view)
  const wantedChains = chainIdsForCount(view.options.chainCount)
  const others = [...view.chains.keys()]
    .filter((chain) => !wantedChains.includes(chain))
    .sort((a, b) => compareTuples([a], [b]))
  const viewOf = (chain: ChainId) => view.chains.get(chain) ?? MISSING_CHAIN
  const isMissing = (chain: ChainId) => viewOf(chain).dataVersion === MISSING_ZNODE_VERSION
  const isAnyMissing = wantedChains.some(isMissing)
  if (isAnyMissing) trackGatheringServers(view, state)
  const readyToCreate = isAnyMissing && isDoneWaitingForServers(view, state)

  // The index of a chain decides its first servers and slots, if the chain must be created or reset.
  for (const [index, chain] of [...wantedChains, ...others].entries()) {
    const chainView = viewOf(chain)
    const { config, reset } = chainView
    if (reset) {
      planReset(view, chain, chainView, index, draft)
    } else if (config) {
      const mayChange = !config.removed && !hasFixedMembers(view.options.replication)
      if (mayChange) planChange(chainContext({ view, state, loads }, config), draft)
    } else if (isMissing(chain)) {
      planCreation(view, loads, chain, index, readyToCreate, draft)
    } else {
      draft.waiting.push({ chain, reason: `${chain}: its znode holds no readable configuration` })
    }
  }
}

/**
 * Moves one member to balance the servers' load, if all chains are steady. If no move helps, an operator's
 * order to balance is done, unless a chain still waits to repeat an aborted rotation.
 */
function planBalance(view: ManagerClusterView, state: PlannerState, draft: Draft): void {
  const isSteady = ({ config }: ChainView) =>
    config !== null && (config.removed || isChainSteady(view, config))
  if (hasFixedMembers(view.options.replication) || ![...view.chains.values()].every(isSteady)) return
  // A hearing (assess/blame.ts) may soon remove a member.
  if (draft.assessed.some(({ isInHearing }) => isInHearing)) return
  const move = nextBalancingMove(draft.assessed)
  const chain = draft.assessed.find(({ config }) => config.chain === move?.chain)
  if (move && chain) {
    const { reason } = move
    return propose(chain, 'head' in move ? { step: 'yield', reason } : joinStep(move.joins, reason), draft)
  }
  for (const id of state.rotationBackoffs.keys())
    draft.waiting.push({ chain: id, reason: describeRotationBackoff(id, state) })
  draft.isBalanced = view.orders.balance && state.rotationBackoffs.size === 0
}

/**
 * Plans the next step of moving hash slots between two chains. The step is skipped if this plan already
 * changes one of the two chains, because both changes would write the same znode.
 */
function planSlotMoveStep(view: ManagerClusterView, state: PlannerState, draft: Draft): void {
  trackSlotMoveProgress(view, state)
  const { proposal, waiting, done } = planSlotMoves(view, isSlotMoveOverdue(state))
  draft.doneSlotOrders.push(...done)
  if (waiting !== null) draft.waiting.push(waiting)
  const next = proposal?.step === 'begin-move' ? proposal.config.moving : undefined
  const pause = next === undefined ? null : whySlotMoveMustWait(view, state, next)
  draft.move = pause ?? currentSlotMoveStatus(state)
  if (draft.move?.isStalled) draft.waiting.push({ chain: draft.move.chain, reason: draft.move.reason })
  if (pause !== null) return

  // The operator has cancelled all orders, so a new order need not wait.
  if (draft.move === null && proposal === null && waiting === null) state.moveBackoff = null
  if (proposal !== null) proposeSlotMoveIfDue(view, state, proposal, draft)
}

function proposeSlotMoveIfDue(
  view: ManagerClusterView,
  state: PlannerState,
  proposal: ChainConfigProposal,
  draft: Draft,
): void {
  const chains = [proposal.chain, proposal.pair?.chain]
  if (draft.proposals.some(({ chain }) => chains.includes(chain))) return
  if (proposal.step === 'begin-move' && isInManagerElectionGracePeriod(view, state)) return
  // If one of the two chains is changing its head, let that finish before moving hash slots.
  if (proposal.config.yielding || proposal.pair?.config.yielding) return
  if (proposal.step === 'end-move') state.moveEndedMs = view.nowMs
  if (proposal.step === 'begin-move' && view.nowMs - state.moveEndedMs < state.limits.betweenMovesMs) {
    const reason = 'clients are still learning of the last move of slots'
    draft.move = { chain: proposal.chain, reason, copiedBytes: 0, isStalled: false }
    return
  }
  addProposal(view, proposal, draft)
}

function planRemovals(view: ManagerClusterView, state: PlannerState, draft: Draft): void {
  for (const [chain, chainView] of view.chains) {
    const next = planChainRemoval(view, state, chainView)
    // The call above also times how long the chain has been empty, so it runs during the grace period, too.
    if (next === null || isInManagerElectionGracePeriod(view, state)) continue
    if (draft.proposals.some((one) => one.chain === chain || one.pair?.chain === chain)) continue
    if (next.type === 'wait') draft.waiting.push({ chain, reason: next.reason })
    else addProposal(view, next.proposal, draft)
  }
}

function addProposal(view: ManagerClusterView, proposal: ChainConfigProposal, draft: Draft): void {
  checkConfigProposalSafety(view, proposal)
  draft.proposals.push(proposal)
}

/** Returns the view without the servers of another cluster, and adds a note about each of them to `draft`. */
function withoutOtherClustersServers(view: ManagerClusterView, draft: Draft): ManagerClusterView {
  const servers = [...view.servers.values()]
  const foreign = servers.filter((server) => isServerOfOtherCluster(view, server))
  if (foreign.length === 0) return view
  for (const { server, clusterId } of foreign) {
    const reason = `${server} holds data of cluster "${clusterId}", not of "${view.options.clusterId}": no chain uses it`
    // Every note belongs to a chain. This one concerns the whole cluster, so it is filed under the first.
    draft.waiting.push({ chain: asChainId('c0'), reason })
  }
  const own = servers.filter((server) => !foreign.includes(server))
  return { ...view, servers: new Map(own.map((server) => [server.server, server])) }
}

/** Updates `state.gathering`, which times the wait for servers before chains are created. */
function trackGatheringServers(view: ManagerClusterView, state: PlannerState): void {
  const count = serversEligibleForNewChain(view).length
  const { gathering } = state
  const sinceMs = gathering?.sinceMs ?? view.nowMs
  const quietSinceMs = gathering?.count === count ? gathering.quietSinceMs : view.nowMs
  state.gathering = count === 0 ? null : { sinceMs, count, quietSinceMs }
}

/**
 * Whether chains may be created now. Chains stay where they are first placed, so the manager waits for more
 * servers, until none has registered for `quietMs`. It waits only if more servers could improve the
 * placement. A cluster with one chain and no zones does not wait.
 */
function isDoneWaitingForServers(view: ManagerClusterView, { limits, gathering }: PlannerState): boolean {
  if (gathering === null) return false // no eligible server has registered
  const { sinceMs, quietSinceMs } = gathering
  const { nowMs } = view
  const isLate = nowMs - sinceMs >= limits.gatherMs
  if (describeMissingServers(view) !== null) return isLate && !hasFixedMembers(view.options.replication)
  return isLate || nowMs - quietSinceMs >= limits.quietMs || !wouldMoreServersHelpPlacement(view)
}

/** Says how many servers a new chain needs, and where. Returns null if they have registered. */
function describeMissingServers(view: ManagerClusterView): string | null {
  const servers = toServerIds(serversEligibleForNewChain(view))
  const { replicationFactor } = view.options
  if (servers.length < replicationFactor) return `${replicationFactor} servers`
  const [underfilled] = underfilledSites(view, servers)
  return underfilled === undefined ? null : `${underfilled.wanted} of its servers in site ${underfilled.site}`
}

/** Proposes a chain's first configuration, or notes why the chain must wait for it. */
function planCreation(
  view: ManagerClusterView,
  loads: ServerLoads,
  chain: ChainId,
  index: number,
  readyToCreate: boolean,
  draft: Draft,
): void {
  const holders = [...view.servers.values()].filter(
    (one) => one.holds[chain] || newestEpochSeen(one, chain) > 0,
  )
  if (holders.length > 0) {
    // Do not create the chain. A first configuration is safe only on empty servers, but these servers have
    // data of the chain. So the chain existed, and the coordinators have lost its configuration.
    const reason = `${chain} has no configuration, but ${formatServerIds(holders)} ${holders.length > 1 ? 'hold' : 'holds'} data of it: ${RECOVERY_ADVICE}`
    draft.waiting.push({ chain, reason })
    return
  }
  if (!readyToCreate) {
    const missing = describeMissingServers(view)
    const reason =
      missing === null
        ? `${chain} waits a moment for more servers, to be spread over them`
        : `${chain} waits for ${missing} to register`
    const needsServers = serversEligibleForNewChain(view).length < view.options.replicationFactor
    draft.waiting.push({ chain, reason, ...(needsServers && { needsServers }) })
    return
  }
  const first = buildInitialChainConfig(view, loads, index)
  const config = withRuleOfTwoCopies(view.options, { before: first, next: first })
  loads.add(config)
  const reason = `${chain} is created: ${formatServerIds(config.members, ' -> ')}, head first`
  const proposal: ChainConfigProposal = {
    chain,
    config,
    expectedVersion: MISSING_ZNODE_VERSION,
    step: 'create',
    reason,
  }
  addProposal(view, proposal, draft)
}

/** Proposes the reset that an operator has ordered, or notes why it is refused. */
function planReset(
  view: ManagerClusterView,
  chain: ChainId,
  chainView: ChainView,
  index: number,
  draft: Draft,
): void {
  const outcome = planForcedChainReset(view, chain, chainView, index)
  if ('refused' in outcome) {
    draft.refusedResets.push({ chain, reason: outcome.refused })
    return
  }
  const { config, reason } = outcome
  const proposal: ChainConfigProposal = {
    chain,
    config,
    expectedVersion: chainView.dataVersion,
    step: 'reset',
    reason,
  }
  addProposal(view, proposal, draft)
}

/** Runs the three stages for an existing chain, and adds its proposal, notes and leavers to `draft`. */
function planChange(context: ChainContext, draft: Draft): void {
  const { view, state, config } = context
  const ahead = [...view.servers.values()].filter(
    (server) => newestEpochSeen(server, config.chain) > config.epoch,
  )
  if (ahead.length > 0) {
    // Some servers have seen a newer epoch, so our configuration is outdated. Change nothing: the members
    // that it lists may lack recent writes. They would serve stale data, or overwrite the newer data.
    const reason = `${config.chain}: ${formatServerIds(ahead)} ${ahead.length > 1 ? 'have' : 'has'} seen a newer epoch than the configuration (${config.epoch}): the coordinators have lost changes. ${RECOVERY_ADVICE}. For nodes, see "A node was set back" in docs/operating/OUTAGES.md`
    draft.waiting.push({ chain: config.chain, reason })
    return
  }
  if (mayZnodesBeStale(view, state)) return
  const chain = assessChain(context)
  const change = nextChainConfigChange(chain)
  const addNote = (notes: ChainStatusNote[], reason: string | null) => {
    if (reason !== null) notes.push({ chain: config.chain, reason })
  }
  draft.assessed.push(chain)
  for (const note of chain.waiting)
    draft.waiting.push(typeof note === 'string' ? { chain: config.chain, reason: note } : note)
  draft.leaving.push(...serversToFence(chain, change))
  if (change) return propose(chain, change, draft)
  addNote(draft.joins, describeRunningJoin(chain))
  addNote(draft.endedHeadOrders, whyHeadRequestEnds(chain))
  addNote(draft.misplaced, sitePlacementWarning(view, config) ?? zoneSpreadWarning(view, config))
}

/**
 * Returns the leaving members whose leases are to end. None is fenced while the chain may still need it. The
 * step `stay` may have chosen other members to leave, so the `leaving` flags of the new configuration count.
 */
function serversToFence(chain: AssessedChain, change: ChainConfigChange | null): ServerId[] {
  if (isChainDown(chain) || !(change?.step === 'stay' || mayDropLeavers(chain))) return []
  return toServerIds((change?.members ?? chain.config.members).filter(({ leaving }) => leaving))
}

/** Proposes the configuration that a step leads to, and remembers what follows from that step. */
function propose(chain: AssessedChain, change: ChainConfigChange, draft: Draft): void {
  const { view, state, config } = chain
  const { step, reason, demotions = [], rejoins } = change
  const applied = applyChange(config, change)
  // As after a reset, the rule returns with the second member.
  const before = change.endsWait ? applied : config
  const changed = withRuleOfTwoCopies(view.options, { before, next: applied })
  // Every step copies the floor, so that a chain which is down has it when it serves again.
  const versionFloor = highestFloor(config, view.options)
  const next = versionFloor === 0 ? changed : { ...changed, versionFloor }
  // If this change makes a member the head that may not be one, a rotation begins before it takes a write.
  // Mutant: wrong-clock-takes-over
  const yields = headOf(next)?.server !== headOf(config)?.server && mustYield(chain, next)
  const proposal: ChainConfigProposal = {
    chain: config.chain,
    config: yields ? { ...next, yielding: true } : next,
    expectedVersion: view.chains.get(config.chain)?.dataVersion ?? MISSING_ZNODE_VERSION,
    step,
    reason,
  }
  addProposal(view, proposal, draft)
  chain.loads.add(next)
  for (const demotion of demotions) beginProbation(view, state, { chain: config.chain, ...demotion })
  if (step === 'join' && next.joining) countJoin(chain, next.joining.server)
  if (rejoins !== undefined) state.rejoins.set(config.chain, rejoins)
  if (change.abortsRotation)
    state.rotationBackoffs.set(config.chain, view.nowMs + state.limits.rotationBackoffMs)
}

/**
 * Returns the next configuration, without the fields of the rule of two copies. A rotation that is under way
 * ends, unless this change begins it.
 */
function applyChange(before: ChainConfig, change: ChainConfigChange): ChainConfig {
  const { yielding: _, needsTwoCopies: __, lone: ___, lastMembers: listed, ...config } = before
  const { members = config.members, lastMembers = listed, aloneFrom } = change
  const epoch = asEpoch(config.epoch + (change.skipsEpochs ? FORCED_RECOVERY_EPOCH_JUMP : 1))
  const areTwoServing = members.filter(({ serving }) => serving).length >= 2
  return {
    ...config,
    ...(change.step === 'yield' && { yielding: true }),
    ...(change.protocolVersion !== undefined && { protocolVersion: change.protocolVersion }),
    ...(lastMembers !== undefined && !areTwoServing && { lastMembers }),
    ...(aloneFrom !== undefined && {
      wentOnAlone: { epoch, last: aloneFrom },
    }),
    epoch,
    members,
    joining: change.joining === undefined ? config.joining : change.joining,
  }
}
