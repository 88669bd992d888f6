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
    const hasNoSlots = before?.slots.length === 0 && before.moving === undefined
    invariant('OneOwner', hasNoSlots, () => `a chain with slots is removed: ${describeProposal(proposal)}`)
    return
  }
  const isCreationOrReset = proposal.step === 'create' || proposal.step === 'reset'
  checkEnoughMembersServe(view, proposal)
  invariant(
    'AckOnTwoDisks',
    !after.needsTwoCopies || lastMembersOf(after).length >= 2,
    () => `only one server is to have the acknowledged writes: ${describeProposal(proposal)}`,
  )
  const epochIncrease = after.epoch - (before?.epoch ?? 0)
  // If one member continues the chain without the other last members, its epoch may skip those that the
  // absent members could have seen.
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
  checkServingContinues(view, proposal, before)
  checkSlotOwnership(view, proposal, before)
  checkSlotHandover(view, proposal, before)
}

/** Checks that a serving member stays in the chain, and that two live ones stay after a demotion. */
function checkEnoughMembersServe(view: ManagerClusterView, proposal: ChainConfigProposal): void {
  const after = proposal.config
  invariant('ServingNeverEmpty', servingMembers(after).length > 0, () => describeProposal(proposal))
  const isAnyoneStaying = servingMembers(after).some(({ leaving }) => !leaving)
  invariant(
    'ServingNeverEmpty',
    isAnyoneStaying,
    () => `every serving member is marked as leaving: ${describeProposal(proposal)}`,
  )
  const aliveAndStaying = servingMembers(after).filter(
    (member) => !member.leaving && isMemberAlive(view, member),
  )
  invariant('TwoServeOn', proposal.step !== 'demote' || aliveAndStaying.length >= 2, () =>
    describeProposal(proposal),
  )
}

/** Checks that no member or joiner holds data of another cluster. */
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
    const hasHandoff = previous !== null && currentReplicaReport(reports, before, member)?.state === 'serving'
    invariant('HandoffBeforeServing', hasHandoff || isReturningMember(view, before, member), () =>
      describeProposal(proposal),
    )
  }
}

/** Checks that the handover of slots begins only after their copy at the receiving chain has caught up. */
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
      () => `the handover of slots begins before their copy has caught up: ${describeProposal(proposal)}`,
    )
  }
}

/**
 * Checks that a chain keeps its list of last members while it waits for a second member. The list may change
 * only when two members serve, or when one member continues the chain without the other last members.
 */
function checkLastMembers(proposal: ChainConfigProposal, before: ChainConfig): void {
  const { config: after, step } = proposal
  if (!awaitsSecondMember(before) && !awaitsSecondMember(after)) return
  const isKept = after.lastMembers?.join() === lastMembersOf(before).join() && awaitsSecondMember(after)
  const goesAlone = (step === 'go-alone' || step === 'return') && after.lastMembers?.length === 1
  invariant('SecondCopyFirst', isKept || goesAlone || servingMembers(after).length >= 2, () =>
    describeProposal(proposal),
  )
}

/** Checks that the fence of each dropped member is raised, and that the proposal depends on its version. */
export function checkDroppedMembersAreFenced(view: ManagerClusterView, proposal: ChainConfigProposal): void {
  for (const server of serversDroppedBy(view, proposal)) {
    const fence = view.fences.get(server)
    const expectedFence = proposal.fenced?.find((fenced) => fenced.server === server)
    const isFenced = fence?.isRaised === true && expectedFence?.version === fence.version
    invariant(
      'ReadUnderLease',
      isFenced,
      () => `${server} is dropped without a check that its fence is raised: ${describeProposal(proposal)}`,
    )
  }
}

/**
 * Checks the rules for moving hash slots:
 * - Slots change only in a proposal that writes two chains at once.
 * - The two chains together own the same slots as before.
 * - The members of both chains stay the same.
 */
function checkSlotOwnership(
  view: ManagerClusterView,
  proposal: ChainConfigProposal,
  before: ChainConfig,
): void {
  const { config: after, pair } = proposal
  const pairBefore = pair === undefined ? null : (view.chains.get(pair.chain)?.config ?? null)
  // Count the moving hash slots as owned by the two chains of the move. After a recovery, one chain's
  // configuration may be from before the end of the move and the other's from after it. Then neither lists
  // these slots.
  const movingSlots = pair === undefined ? [] : (before.moving?.slots ?? pairBefore?.moving?.slots ?? [])
  const slotsBefore = mergeRanges([...before.slots, ...(pairBefore?.slots ?? []), ...movingSlots])
  const slotsAfter = mergeRanges([...after.slots, ...(pair?.config.slots ?? [])])
  const areDisjoint =
    countSlots(slotsAfter) === countSlots(after.slots) + countSlots(pair?.config.slots ?? [])
  const areSameSlots = JSON.stringify(slotsBefore) === JSON.stringify(slotsAfter)
  invariant(
    'OneOwner',
    areSameSlots && areDisjoint,
    () => `slots are lost or owned twice: ${describeProposal(proposal)}`,
  )
  if (pair === undefined) {
    const keepsSlots = JSON.stringify(after.slots) === JSON.stringify(before.slots)
    invariant(
      'OneOwner',
      keepsSlots,
      () => `the slots of only one chain change: ${describeProposal(proposal)}`,
    )
    return
  }
  const areSameMembers =
    JSON.stringify([after.members, pair.config.members]) ===
    JSON.stringify([before.members, pairBefore?.members])
  invariant(
    'OneOwner',
    areSameMembers,
    () => `members and slots change in one proposal: ${describeProposal(proposal)}`,
  )
}

/**
 * Checks two rules:
 * - The order of members changes only by a rotation, in which the head becomes the tail.
 * - A dropped member is dead, or was marked as leaving, or is out of service and a last member replaces it.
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
  const keepsOrder = keptInOldOrder.every((member, i) => keptInNewOrder[i]?.server === member.server)
  const isRotation =
    before.yielding === true &&
    before.members.every((member) => currentReplicaReport(reports, before, member) !== null) &&
    JSON.stringify(after.members) === JSON.stringify(rotateHeadToTail(before.members))
  invariant(
    'UpdatePropagation',
    keepsOrder || isRotation,
    () => `members changed positions: ${describeProposal(proposal)}`,
  )
  for (const member of before.members) {
    const isReplacedByReturn = proposal.step === 'return' && isOutOfService(view, before, member)
    const isKeptOrDroppable =
      keptInOldOrder.includes(member) || member.leaving || !isMemberAlive(view, member) || isReplacedByReturn
    invariant(
      'ReadUnderLease',
      isKeptOrDroppable,
      () => `${member.server} is dropped although it is alive and not leaving: ${describeProposal(proposal)}`,
    )
  }
}

/** Checks that a member that served before still serves, or else that a last member returns. */
function checkServingContinues(
  view: ManagerClusterView,
  proposal: ChainConfigProposal,
  before: ChainConfig,
): void {
  const after = proposal.config
  const keepsServingMember = servingMembers(before).some(
    (member) => findSameIncarnation(after, member)?.serving === true,
  )
  const hasReturningMember = servingMembers(after).some((member) => isReturningMember(view, before, member))
  invariant(
    'ServingNeverEmpty',
    keepsServingMember || hasReturningMember,
    () => `no serving member stays, and no last member returns: ${describeProposal(proposal)}`,
  )
}

/**
 * Whether `member` is a last member that has come back, for example after a restart, while no serving member
 * can serve the chain. Only then may it serve without a handoff from a predecessor.
 */
function isReturningMember(view: ManagerClusterView, before: ChainConfig, member: Member): boolean {
  const storedData = view.servers.get(member.server)?.holds[before.chain]
  // A member without data may return only if the chain has never acknowledged a write.
  const hasUsableData = storedData === undefined ? wasNeverUsed(view, before) : storedData.epoch > NO_EPOCH
  return (
    lastMembersOf(before).includes(member.server) &&
    servingMembers(before).every((other) => isOutOfService(view, before, other)) &&
    isMemberAlive(view, member) &&
    hasUsableData
  )
}

/**
 * Checks that a chain is created or reset only while none of its members can serve it, unless it is reset to
 * its lone member. A creation also requires that no server holds data of the chain. An operator's reset does not.
 */
function checkCreationOrReset(
  view: ManagerClusterView,
  proposal: ChainConfigProposal,
  before: ChainConfig | null,
): void {
  const isLoneAndKept = (member: Member) =>
    before?.lone?.server === member.server && findSameIncarnation(proposal.config, member) !== null
  const areAllOutOfService =
    before === null ||
    servingMembers(before).every((member) => isOutOfService(view, before, member) || isLoneAndKept(member))
  invariant(
    'ServingNeverEmpty',
    areAllOutOfService,
    () => `the chain is created or reset although a member can still serve it: ${describeProposal(proposal)}`,
  )
  if (proposal.step === 'reset') return
  const areAllEmpty = [...view.servers.values()].every(({ holds }) => holds[proposal.chain] === undefined)
  invariant(
    'ServingNeverEmpty',
    areAllEmpty,
    () => `the chain is created although a server holds its data: ${describeProposal(proposal)}`,
  )
}

const findSameIncarnation = (config: ChainConfig, { server, incarnation }: Member): Member | null =>
  config.members.find((member) => member.server === server && member.incarnation === incarnation) ?? null

const describeProposal = ({ chain, config, step, reason }: ChainConfigProposal) =>
  `${chain}@${config.epoch} ${step}: ${reason}`
