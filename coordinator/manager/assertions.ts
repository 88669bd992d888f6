import {
  awaitsSecondMember,
  type ChainConfig,
  lastMembersOf,
  type Member,
  rotateHeadToTail,
  servingMembers,
} from '../../protocol/chain-config.ts'
import { NO_EPOCH } from '../../protocol/ids.ts'
import { invariant } from '../../protocol/invariants.ts'
import { countSlots, mergeRanges } from '../../protocol/slots.ts'
import { isOutOfService } from './assess/reports.ts'
import {
  type ChainConfigProposal,
  currentReplicaReport,
  isMemberAlive,
  isServerOfOtherCluster,
  type ManagerClusterView,
  serversDroppedBy,
  wasNeverUsed,
} from './view.ts'

/**
 * Checks a proposed chain configuration against the safety rules. The check shares no state with the planner:
 * it uses only the old configuration, the new one, and the manager's view of the cluster. A proposal that
 * fails is a bug, and must never be written.
 */
export function checkConfigProposalSafety(view: ManagerClusterView, proposal: ChainConfigProposal): void {
  const before = view.chains.get(proposal.chain)?.config ?? null
  const after = proposal.config
  if (after.removed) {
    const isEmpty = before?.slots.length === 0 && before.moving === undefined
    invariant('OneOwner', isEmpty, () => `a chain with slots is removed: ${describeProposal(proposal)}`)
    return
  }
  const isCreationOrReset = proposal.step === 'create' || proposal.step === 'reset'
  checkEnoughMembersServe(view, proposal)
  const epochIncrease = after.epoch - (before?.epoch ?? 0)
  // A member that goes on alone may skip the epochs that an absent server could have seen.
  const maySkipEpochs = after.wentOnAlone?.epoch === after.epoch
  invariant(
    'EpochFence',
    isCreationOrReset || epochIncrease === 1 || (maySkipEpochs && epochIncrease > 1),
    () => describeProposal(proposal),
  )
  checkServersAreOurs(view, proposal)
  if (!before || isCreationOrReset) {
    checkCreationOrReset(view, proposal, before)
    return
  }
  checkHandoffs(view, proposal, before)
  checkLastMembers(proposal, before)
  checkOrderAndDrops(view, proposal, before)
  checkSlots(view, proposal, before)
  checkSlotHandover(view, proposal, before)
}

function checkEnoughMembersServe(view: ManagerClusterView, proposal: ChainConfigProposal): void {
  const after = proposal.config
  invariant('ServingNeverEmpty', servingMembers(after).length > 0, () => describeProposal(proposal))
  const isAnyoneStaying = servingMembers(after).some(({ leaving }) => !leaving)
  invariant(
    'ServingNeverEmpty',
    isAnyoneStaying,
    () => `all who serve were asked to leave: ${describeProposal(proposal)}`,
  )
  const aliveAndStaying = servingMembers(after).filter(
    (member) => !member.leaving && isMemberAlive(view, member),
  )
  invariant('TwoServeOn', proposal.step !== 'demote' || aliveAndStaying.length >= 2, () =>
    describeProposal(proposal),
  )
}

function checkServersAreOurs(view: ManagerClusterView, proposal: ChainConfigProposal): void {
  const after = proposal.config
  for (const { server } of [...after.members, ...(after.joining ? [after.joining] : [])]) {
    const registration = view.servers.get(server)
    const isOurs = registration === undefined || !isServerOfOtherCluster(view, registration)
    invariant(
      'OneCluster',
      isOurs,
      () => `${server} holds data of another cluster: ${describeProposal(proposal)}`,
    )
  }
}

/** Checks that a member begins to serve only after its handoff, or as a last member that has returned. */
function checkHandoffs(view: ManagerClusterView, proposal: ChainConfigProposal, before: ChainConfig): void {
  const after = proposal.config
  const reports = view.chains.get(proposal.chain)?.reports ?? []
  for (const member of after.members) {
    const previous = findSameIncarnation(before, member)
    if (!member.serving || previous?.serving) continue
    const handedOff = previous !== null && currentReplicaReport(reports, before, member)?.state === 'serving'
    invariant('HandoffBeforeServing', handedOff || isReturningMember(view, before, member), () =>
      describeProposal(proposal),
    )
  }
}

/** Checks that a chain is ordered to give slots up only after their copy has caught up. */
function checkSlotHandover(
  view: ManagerClusterView,
  proposal: ChainConfigProposal,
  before: ChainConfig,
): void {
  const after = proposal.config
  const reports = view.chains.get(proposal.chain)?.reports ?? []
  if (after.moving?.handover && !before.moving?.handover) {
    const isCaughtUp = reports.some(
      ({ epoch, caughtUp }) => epoch === before.epoch && caughtUp === after.moving?.number,
    )
    invariant(
      'HandoverOnOrder',
      isCaughtUp,
      () => `the copy has not caught up: ${describeProposal(proposal)}`,
    )
  }
}

/**
 * Checks that a chain keeps its list of last members while it waits for a second member. The list may change
 * only when two members serve, or when one member goes on alone.
 */
function checkLastMembers(proposal: ChainConfigProposal, before: ChainConfig): void {
  const { config: after, step } = proposal
  if (!awaitsSecondMember(before) && !awaitsSecondMember(after)) return
  const isKept = lastMembersOf(after).join() === lastMembersOf(before).join() && awaitsSecondMember(after)
  const goesAlone = (step === 'go-alone' || step === 'return') && after.lastMembers?.length === 1
  invariant('SecondCopyFirst', isKept || goesAlone || servingMembers(after).length >= 2, () =>
    describeProposal(proposal),
  )
}

/** Checks that a proposal drops a member only while that server's fence is raised. */
export function checkDroppedMembersAreFenced(view: ManagerClusterView, proposal: ChainConfigProposal): void {
  for (const server of serversDroppedBy(view, proposal)) {
    const fence = view.fences.get(server)
    const expectedFence = proposal.fenced?.find((one) => one.server === server)
    const isFenced = fence?.isRaised === true && expectedFence?.version === fence.version
    invariant(
      'ReadUnderLease',
      isFenced,
      () => `${server} is dropped without its fence: ${describeProposal(proposal)}`,
    )
  }
}

/**
 * Checks the rules for moving hash slots:
 * - Slots change only in a proposal that writes two chains at once.
 * - The two chains together own the same slots as before.
 * - The members of both chains stay the same.
 */
function checkSlots(view: ManagerClusterView, proposal: ChainConfigProposal, before: ChainConfig): void {
  const { config, pair } = proposal
  const partner = pair === undefined ? null : (view.chains.get(pair.chain)?.config ?? null)
  // Count the moving hash slots as owned by the two chains of the move. After a recovery, one chain's
  // configuration may be from before the end of the move and the other's from after it. Then neither lists
  // these slots.
  const moving = pair === undefined ? [] : (before.moving?.slots ?? partner?.moving?.slots ?? [])
  const slotsBefore = mergeRanges([...before.slots, ...(partner?.slots ?? []), ...moving])
  const slotsAfter = mergeRanges([...config.slots, ...(pair?.config.slots ?? [])])
  const areDisjoint =
    countSlots(slotsAfter) === countSlots(config.slots) + countSlots(pair?.config.slots ?? [])
  const areSameSlots = JSON.stringify(slotsBefore) === JSON.stringify(slotsAfter)
  invariant(
    'OneOwner',
    areSameSlots && areDisjoint,
    () => `slots are lost or owned twice: ${describeProposal(proposal)}`,
  )
  if (pair === undefined) {
    const keepsSlots = JSON.stringify(config.slots) === JSON.stringify(before.slots)
    invariant('OneOwner', keepsSlots, () => `slots change alone: ${describeProposal(proposal)}`)
    return
  }
  const sameMembers =
    JSON.stringify([config.members, pair.config.members]) ===
    JSON.stringify([before.members, partner?.members])
  invariant('OneOwner', sameMembers, () => `members change with the slots: ${describeProposal(proposal)}`)
}

/**
 * Checks two rules. The order of members changes only by a rotation, in which the head becomes the tail. And
 * each dropped member is dead, was marked as leaving, or is out of service and gives way to one that returns.
 */
function checkOrderAndDrops(
  view: ManagerClusterView,
  proposal: ChainConfigProposal,
  before: ChainConfig,
): void {
  const after = proposal.config
  const reports = view.chains.get(proposal.chain)?.reports ?? []
  const keptInOldOrder = before.members.filter((member) => findSameIncarnation(after, member) !== null)
  const keptInNewOrder = after.members.filter((member) => findSameIncarnation(before, member) !== null)
  const inOrder = keptInOldOrder.every((member, i) => keptInNewOrder[i]?.server === member.server)
  const isRotation =
    before.yielding === true &&
    before.members.every((member) => currentReplicaReport(reports, before, member) !== null) &&
    JSON.stringify(after.members) === JSON.stringify(rotateHeadToTail(before.members))
  invariant(
    'UpdatePropagation',
    inOrder || isRotation,
    () => `members changed positions: ${describeProposal(proposal)}`,
  )
  for (const member of before.members) {
    const isReplacedByReturn = proposal.step === 'return' && isOutOfService(view, before, member)
    const isKeptOrDroppable =
      keptInOldOrder.includes(member) || member.leaving || !isMemberAlive(view, member) || isReplacedByReturn
    invariant(
      'ReadUnderLease',
      isKeptOrDroppable,
      () => `${member.server} was not asked to leave: ${describeProposal(proposal)}`,
    )
  }
  const keepsServingMember = servingMembers(before).some(
    (member) => findSameIncarnation(after, member)?.serving === true,
  )
  const hasReturningMember = servingMembers(after).some((member) => isReturningMember(view, before, member))
  invariant(
    'ServingNeverEmpty',
    keepsServingMember || hasReturningMember,
    () => `nobody serves on: ${describeProposal(proposal)}`,
  )
}

/**
 * Whether `member` is a last member that has come back, for example after a restart, while no serving member
 * can serve the chain. Only then may it serve without a handoff from a predecessor.
 */
function isReturningMember(view: ManagerClusterView, before: ChainConfig, member: Member): boolean {
  const held = view.servers.get(member.server)?.holds[before.chain]
  return (
    lastMembersOf(before).includes(member.server) &&
    servingMembers(before).every((other) => isOutOfService(view, before, other)) &&
    isMemberAlive(view, member) &&
    (held === undefined ? wasNeverUsed(view, before) : held.epoch > NO_EPOCH)
  )
}

/**
 * Checks that a chain is created only on empty servers or by an operator's reset, and never while a serving
 * member can serve it.
 */
function checkCreationOrReset(
  view: ManagerClusterView,
  proposal: ChainConfigProposal,
  before: ChainConfig | null,
): void {
  const areAllOutOfService =
    before === null || servingMembers(before).every((member) => isOutOfService(view, before, member))
  invariant(
    'ServingNeverEmpty',
    areAllOutOfService,
    () => `a seed beside a living member: ${describeProposal(proposal)}`,
  )
  if (proposal.step === 'reset') return
  const areAllEmpty = [...view.servers.values()].every(({ holds }) => holds[proposal.chain] === undefined)
  invariant(
    'ServingNeverEmpty',
    areAllEmpty,
    () => `created although somebody holds its data: ${describeProposal(proposal)}`,
  )
}

const findSameIncarnation = (config: ChainConfig, { server, incarnation }: Member): Member | null =>
  config.members.find((member) => member.server === server && member.incarnation === incarnation) ?? null

const describeProposal = ({ chain, config, step, reason }: ChainConfigProposal) =>
  `${chain}@${config.epoch} ${step}: ${reason}`
