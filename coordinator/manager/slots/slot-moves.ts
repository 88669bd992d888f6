/**
 * Moves slots between chains, as operators have ordered (docs/internals/shards.md). The chains copy the
 * keys themselves. The planner begins a move, starts the handover, and finishes the move in one of two ways:
 * - It *ends* the move: the target chain (`to`) owns the slots.
 * - It *cancels* the move: the source chain (`from`) keeps them. Operators are told that it is "undone".
 *
 * To begin and to finish, it writes the configurations of both chains in one transaction, so a slot always
 * belongs to exactly one chain.
 */

import {
  type ChainConfig,
  headOf,
  lastSlotMoveNumber,
  type SlotMove,
  servingMembers,
} from '../../../protocol/chain-config.ts'
import { isChainMeantToExist } from '../../../protocol/cluster.ts'
import { asEpoch, type ChainId } from '../../../protocol/ids.ts'
import type { ChainStatusNote, SlotMoveOrder } from '../../../protocol/orders.ts'
import { REPLICATION_PROTOCOLS, supportsFeature } from '../../../protocol/replication.ts'
import {
  countSlots,
  intersectRanges,
  mergeRanges,
  rangesContainRanges,
  subtractRanges,
} from '../../../protocol/slots.ts'
import { wantsTwoCopies } from '../../../protocol/two-copies.ts'
import { SERVING_MEMBERS_MIN } from '../chain-context.ts'
import {
  type ChainConfigChangeKind,
  type ChainConfigProposal,
  currentReplicaReport,
  isMemberAlive,
  type ManagerClusterView,
} from '../view.ts'
import { describeSlotMove } from './move-progress.ts'

/**
 * The value of `givenUpTo` if no member reports the version of the handover, as after a recovery. It is so
 * high that no client wrongly concludes that it has seen all changes of the source chain.
 */
const UNKNOWN_HANDOVER_VERSION = Number.MAX_SAFE_INTEGER - 1

interface SlotPlan {
  readonly proposal: ChainConfigProposal | null
  readonly waiting: ChainStatusNote | null
  /** The orders that are done: each has been carried out, or its target chain is being removed. */
  readonly done: readonly SlotMoveOrder[]
}

/** A stored configuration, and the dataVersion that its znode must still have when it is replaced. */
interface VersionedConfig {
  readonly config: ChainConfig
  readonly expectedVersion: number
}

/**
 * Plans the next step of moving hash slots between chains. Only one move runs at a time.
 *
 * @param isOverdue - whether the present move has stalled until its deadline (`move-progress.ts`).
 */
export function planSlotMoves(view: ManagerClusterView, isOverdue: boolean): SlotPlan {
  const chains = new Map<ChainId, VersionedConfig>()
  for (const [chain, { config, dataVersion }] of view.chains)
    if (config !== null) chains.set(chain, { config, expectedVersion: dataVersion })
  const moves = [...chains.values()].flatMap(({ config }) => config.moving ?? [])
  const [move] = moves.sort((a, b) => a.number - b.number)
  return move === undefined ? beginNextMove(view, chains) : continueMove(view, chains, move, isOverdue)
}

const waitingPlan = (chain: ChainId, reason: string): SlotPlan => ({
  proposal: null,
  waiting: { chain, reason },
  done: [],
})

const proposingPlan = (proposal: ChainConfigProposal | null): SlotPlan => ({
  proposal,
  waiting: null,
  done: [],
})

/** Returns the operators' orders, followed by the manager's own. */
const allOrders = (
  view: ManagerClusterView,
  chains: ReadonlyMap<ChainId, VersionedConfig>,
): SlotMoveOrder[] => [...(view.slotOrders ?? []), ...ordersForRemainingSlots(view, chains)]

function beginNextMove(view: ManagerClusterView, chains: ReadonlyMap<ChainId, VersionedConfig>): SlotPlan {
  const done: SlotMoveOrder[] = []
  for (const order of allOrders(view, chains)) {
    const to = chains.get(order.to)
    if (to === undefined)
      return { ...waitingPlan(order.to, `${order.to} is to get slots, but does not exist`), done }
    const from = [...chains.values()].find(
      ({ config }) => config.chain !== order.to && intersectRanges(config.slots, order.slots).length > 0,
    )
    if (from === undefined || !mayOwnSlots(view, to.config)) {
      done.push(order)
      continue
    }
    const lastMoveNumber = Math.max(...[...chains.values()].map(({ config }) => lastSlotMoveNumber(config)))
    const obstacle = whySlotsCannotMove(view) ?? describeLaggingMember(view, chains, lastMoveNumber)
    if (obstacle !== null) return { ...waitingPlan(order.to, obstacle), done }
    const slots = intersectRanges(from.config.slots, order.slots)
    const move = { number: lastMoveNumber + 1, from: from.config.chain, to: order.to, slots }
    const withMove = ({ config }: VersionedConfig) => ({ ...config, moving: move })
    const reason = `${describeSlotMove(move)}: the copying begins`
    return {
      proposal: proposeForBothChains(from, to, withMove(from), withMove(to), 'begin-move', reason),
      waiting: null,
      done,
    }
  }
  return { proposal: null, waiting: null, done }
}

/** Whether a chain may own slots: it is neither removed, nor to be removed. */
const mayOwnSlots = ({ options }: ManagerClusterView, { chain, removed }: ChainConfig): boolean =>
  !removed && isChainMeantToExist(options, chain)

/**
 * Returns an order that takes the remaining hash slots away from chains that are to be removed. The slots go
 * to the surviving chain that has the fewest. This is a fallback, in case the operator's orders were lost or
 * left out some slots.
 */
function ordersForRemainingSlots(
  view: ManagerClusterView,
  chains: ReadonlyMap<ChainId, VersionedConfig>,
): SlotMoveOrder[] {
  const configs = [...chains.values()].map(({ config }) => config)
  const slots = mergeRanges(configs.flatMap((config) => (mayOwnSlots(view, config) ? [] : config.slots)))
  const [smallest] = configs
    .filter((config) => mayOwnSlots(view, config))
    .sort((a, b) => countSlots(a.slots) - countSlots(b.slots))
  return slots.length === 0 || smallest === undefined
    ? []
    : [{ name: 'left-behind', to: smallest.chain, slots }]
}

/** Returns the reason why slots cannot move in this cluster, or null if they can. */
export function whySlotsCannotMove({ options }: ManagerClusterView): string | null {
  if (supportsFeature(REPLICATION_PROTOCOLS[options.replication], 'slot-moves')) return null
  return `slots only move between chains, and this cluster has --replication ${options.replication}`
}

/**
 * Returns a message if a member has not yet seen that the last slot move has finished, otherwise null. The
 * next move must wait for that member. Moves are numbered, and a client that scans all keys compares these
 * numbers to detect that it has missed moved keys. After a further move, the client might not notice that
 * this member is behind.
 */
function describeLaggingMember(
  view: ManagerClusterView,
  chains: ReadonlyMap<ChainId, VersionedConfig>,
  lastMoveNumber: number,
): string | null {
  if (lastMoveNumber === 0) return null // no slots have moved yet
  for (const [chain, { config }] of chains) {
    if (lastSlotMoveNumber(config) !== lastMoveNumber) continue
    const reports = view.chains.get(chain)?.reports ?? []
    const lagging = config.members.find((member) => currentReplicaReport(reports, config, member) === null)
    if (lagging !== undefined) return `${lagging.server} has not seen the end of move ${lastMoveNumber} yet`
  }
  return null
}

/** Ends a move, cancels it if it is overdue or no longer ordered, or starts its handover. */
function continueMove(
  view: ManagerClusterView,
  chains: ReadonlyMap<ChainId, VersionedConfig>,
  move: SlotMove,
  isOverdue: boolean,
): SlotPlan {
  const from = chains.get(move.from)
  const to = chains.get(move.to)
  if (from === undefined || to === undefined)
    return waitingPlan(move.to, `${describeSlotMove(move)}, and one of the two has no configuration`)
  const isOrdered =
    mayOwnSlots(view, to.config) &&
    allOrders(view, chains).some(
      (order) => order.to === move.to && rangesContainRanges(order.slots, move.slots),
    )
  const earlierOutcome = outcomeAtOneChain(from.config, to.config, move)
  if (earlierOutcome === 'end') return proposingPlan(proposeEnd(view, from, to, move))
  if (earlierOutcome === 'cancel' || !isOrdered)
    return proposingPlan(proposeCancel(from, to, move, isOverdue))
  // Mutant: slots-move-to-one-disk
  const lacksCopy = lacksSecondCopy(view, from.config, to.config)
  if (!lacksCopy && isHandoverDurable(view, from.config, to.config, move))
    return proposingPlan(proposeEnd(view, from, to, move))
  // Mutant: stalled-move-stays
  const cancellation = isOverdue ? proposeCancel(from, to, move, isOverdue) : null
  if (cancellation === null && lacksCopy)
    return waitingPlan(move.to, `${describeSlotMove(move)}: it waits until two members serve ${move.to}`)
  return proposingPlan(cancellation ?? proposeHandover(view, from, to.config, move))
}

/**
 * Whether the target would have the moved keys on one disk, against the rule of two copies. The source's rule
 * counts, too, because a new target may not have had two members yet.
 */
const lacksSecondCopy = ({ options }: ManagerClusterView, from: ChainConfig, to: ChainConfig): boolean =>
  servingMembers(to).length < SERVING_MEMBERS_MIN &&
  (to.needsTwoCopies ?? from.needsTwoCopies) === true &&
  wantsTwoCopies(options, to.chain)

function proposeEnd(
  view: ManagerClusterView,
  from: VersionedConfig,
  to: VersionedConfig,
  move: SlotMove,
): ChainConfigProposal {
  const nextFrom = withMoveFinished(withGivenUpTo(view, from.config, move), move, slotsWithout(from, move))
  const nextTo = withMoveFinished(to.config, move, slotsWith(to, move))
  const reason = `${describeSlotMove(move)}: ${move.to} has them now`
  return proposeForBothChains(from, to, nextFrom, nextTo, 'end-move', reason)
}

function proposeCancel(
  from: VersionedConfig,
  to: VersionedConfig,
  move: SlotMove,
  isOverdue: boolean,
): ChainConfigProposal {
  const nextFrom = withMoveFinished(from.config, move, slotsWith(from, move))
  const nextTo = withMoveFinished(to.config, move, slotsWithout(to, move))
  const reason = `${describeSlotMove(move)}: undone${isOverdue ? ' because it has stalled' : ''}, ${move.from} keeps them`
  return proposeForBothChains(from, to, nextFrom, nextTo, 'cancel-move', reason)
}

function slotsWithout({ config }: VersionedConfig, move: SlotMove): ChainConfig['slots'] {
  return subtractRanges(config.slots, move.slots)
}

function slotsWith(chain: VersionedConfig, move: SlotMove): ChainConfig['slots'] {
  return mergeRanges([...slotsWithout(chain, move), ...move.slots])
}

/**
 * Proposes that the source chain hands the slots over, or returns null if that is not due. Writes to the
 * slots wait from then on, so the move must be able to end soon: the copy has caught up, and no member of
 * either chain is about to change.
 */
function proposeHandover(
  view: ManagerClusterView,
  from: VersionedConfig,
  to: ChainConfig,
  move: SlotMove,
): ChainConfigProposal | null {
  const { config, expectedVersion } = from
  const { chain, epoch, moving, members } = config
  const head = headOf(config)
  if (moving?.handover || head === null) return null
  // Mutant: handover-before-caught-up
  const isCaughtUp =
    currentReplicaReport(view.chains.get(chain)?.reports ?? [], config, head)?.caughtUp === move.number
  const areReady = [...members, ...to.members].every(
    (member) => member.serving && !member.leaving && isMemberAlive(view, member),
  )
  if (!isCaughtUp || !areReady) return null
  return {
    chain,
    config: { ...config, epoch: asEpoch(epoch + 1), moving: { ...move, handover: true } },
    expectedVersion,
    step: 'hand-over',
    reason: `${describeSlotMove(move)}: the copy has caught up, so ${chain} is to give them up`,
  }
}

/**
 * If only one of the two chains has finished a move of hash slots, returns the outcome there. Normally
 * both configurations are written together. They can differ only after a recovery from the servers, which may
 * find a newer configuration for one chain than for the other.
 */
function outcomeAtOneChain(from: ChainConfig, to: ChainConfig, move: SlotMove): 'end' | 'cancel' | null {
  if (from.moving?.number === move.number && to.moving?.number === move.number) return null
  // Only one chain still lists the move. If that is the source, the target has finished it.
  const hasTargetFinished = from.moving?.number === move.number
  const finished = hasTargetFinished ? to : from
  // A configuration from before the move does not list it either. Then the move is cancelled.
  if (lastSlotMoveNumber(finished) < move.number) return 'cancel'
  const ownsSlots = intersectRanges(finished.slots, move.slots).length > 0
  const haveSlotsMoved = hasTargetFinished ? ownsSlots : !ownsSlots
  return haveSlotsMoved ? 'end' : 'cancel'
}

/**
 * Whether a move of hash slots can end: every member of both chains reports that it has the handover of the
 * slots on its disk (`took`). The reports count only if the source chain's epoch has not changed since the
 * handover. Otherwise that chain may have lost it in a power cut, and accepted more writes to those slots.
 */
// Mutant: moved-before-whole
const isHandoverDurable = (
  view: ManagerClusterView,
  from: ChainConfig,
  to: ChainConfig,
  move: SlotMove,
): boolean =>
  [from, to].every((config) =>
    config.members.every((member) => {
      const took = currentReplicaReport(view.chains.get(config.chain)?.reports ?? [], config, member)?.took
      if (took?.move !== move.number) return false
      // Mutant: map-without-epoch
      return took.epoch === from.epoch
    }),
  )

/**
 * Sets `givenUpTo` in the configuration of a chain that has given hash slots away. It is the version of the
 * log entry that handed the slots over. If the chain is removed later, a client that watches it uses this
 * version to tell whether it has seen all of the chain's changes.
 */
function withGivenUpTo(view: ManagerClusterView, from: ChainConfig, move: SlotMove): ChainConfig {
  if (lastSlotMoveNumber(from) >= move.number) return from
  const { took } =
    view.chains
      .get(move.to)
      ?.reports.find((one) => one.took?.move === move.number && one.took.epoch === from.epoch) ?? {}
  return { ...from, givenUpTo: took?.version ?? UNKNOWN_HANDOVER_VERSION }
}

function withMoveFinished(
  config: ChainConfig,
  { number, from, to }: SlotMove,
  slots: ChainConfig['slots'],
): ChainConfig {
  const { moving: _, ...rest } = config
  return { ...rest, slots, moved: { number, with: config.chain === from ? to : from } }
}

/** Proposes the next epoch of both chains, to be written in one transaction. */
function proposeForBothChains(
  from: VersionedConfig,
  to: VersionedConfig,
  nextFrom: ChainConfig,
  nextTo: ChainConfig,
  step: ChainConfigChangeKind,
  reason: string,
): ChainConfigProposal {
  const write = ({ config: { chain, epoch }, expectedVersion }: VersionedConfig, config: ChainConfig) => ({
    chain,
    config: { ...config, epoch: asEpoch(epoch + 1) },
    expectedVersion,
  })
  return { ...write(from, nextFrom), pair: write(to, nextTo), step, reason }
}
