import { FORCED_RECOVERY_EPOCH_JUMP } from '../../../coordinator/manager/restore/recovery.ts'
import {
  awaitsSecondMember,
  type ChainConfig,
  lastMembersOf,
  type Member,
  rotateHeadToTail,
  servingMembers,
} from '../../../protocol/chain-config.ts'
import { assertInvariant } from './violation.ts'

interface Transition {
  readonly before: ChainConfig
  readonly after: ChainConfig
  /** The chain's name, for the report of a violation. */
  readonly who: string
  readonly describe: () => string
}

/**
 * Checks that a chain's configuration `after` may follow `before` (docs/internals/failover.md).
 * `isReset` means that an operator has ordered a reset of the chain, which may skip epochs and replace all
 * members.
 */
export function checkConfigTransition(before: ChainConfig | null, after: ChainConfig, isReset = false): void {
  const who = after.chain
  const describe = () => `${describeChainConfig(before)} is followed by ${describeChainConfig(after)}`
  // A chain may be removed only after it has given up all its slots.
  if (after.removed) {
    assertInvariant(
      'OneOwner',
      before === null || (before.slots.length === 0 && before.moving === undefined),
      who,
      describe,
    )
    return
  }
  assertInvariant('ServingNeverEmpty', servingMembers(after).length > 0, who, describe)
  if (before === null) return
  // Epochs normally grow by one. They may jump when the operator forces the recovery of a chain that owns no
  // slots, and when a chain gives up waiting for its last members.
  const mayJump = after.slots.length === 0 || after.wentOnAlone?.epoch === after.epoch
  const isForced = mayJump && after.epoch >= before.epoch + FORCED_RECOVERY_EPOCH_JUMP
  const isNext = isReset || isForced ? after.epoch > before.epoch : after.epoch === before.epoch + 1
  assertInvariant('EpochFence', isNext, who, describe)
  if (isReset) return

  const transition = { before, after, who, describe }
  checkServingMembers(transition)
  checkSecondCopyFirst(transition)
  checkMemberOrder(transition)
}

/**
 * Checks that a serving member goes on serving, or else that a last member restores the chain in a new
 * history.
 */
function checkServingMembers({ before, after, who, describe }: Transition): void {
  const hasServingSurvivor = servingMembers(before).some(
    (member) => findMemberByIncarnation(after, member)?.serving === true,
  )
  assertInvariant(
    'ServingNeverEmpty',
    hasServingSurvivor || isRestoredByLastMember(before, after),
    who,
    describe,
  )
  const history = after.histories?.at(-1)
  const isNewHistory = history?.since === after.epoch && history.id !== before.histories?.at(-1)?.id
  assertInvariant('NewHistoryAfterOutage', hasServingSurvivor || isNewHistory, who, describe)
  for (const member of servingMembers(after)) {
    const previous = findMemberByIncarnation(before, member)
    // A server may serve only if it was already a member in the previous epoch, so that it could receive the
    // data from its predecessor. The exception is a last member that restores the chain after an outage.
    assertInvariant(
      'HandoffBeforeServing',
      previous !== null || (!hasServingSurvivor && isRestoredByLastMember(before, after)),
      who,
      describe,
    )
  }
}

/**
 * Checks a chain that waits for a second member after an outage. It keeps its list of last members meanwhile,
 * and ends the wait only when two members serve.
 */
function checkSecondCopyFirst({ before, after, who, describe }: Transition): void {
  const isListKept = !awaitsSecondMember(after) || after.lastMembers?.join() === lastMembersOf(before).join()
  const endsWait = awaitsSecondMember(before) && after.lastMembers === undefined
  assertInvariant(
    'SecondCopyFirst',
    isListKept && (!endsWait || servingMembers(after).length > 1),
    who,
    describe,
  )
}

/** Checks that the remaining members keep their order, unless the head has moved to the tail on purpose. */
function checkMemberOrder({ before, after, who, describe }: Transition): void {
  const inOldOrder = before.members.filter((member) => findMemberByIncarnation(after, member) !== null)
  const inNewOrder = after.members.filter((member) => findMemberByIncarnation(before, member) !== null)
  const inOrder = inOldOrder.every((member, i) => inNewOrder[i]?.server === member.server)
  const isRotation =
    before.yielding === true &&
    rotateHeadToTail(before.members).every((member, i) => inNewOrder[i]?.server === member.server)
  assertInvariant('UpdatePropagation', inOrder || isRotation, who, describe)
}

/**
 * Whether one of the last members has restarted and is now the only serving member. This is the only case
 * in which a restarted server may serve without first receiving the data from a predecessor.
 */
function isRestoredByLastMember(before: ChainConfig, after: ChainConfig): boolean {
  const [alone, ...others] = servingMembers(after)
  return alone !== undefined && others.length === 0 && lastMembersOf(before).includes(alone.server)
}

export const findMemberByIncarnation = (
  config: ChainConfig,
  { server, incarnation }: Pick<Member, 'server' | 'incarnation'>,
): Member | null =>
  config.members.find((member) => member.server === server && member.incarnation === incarnation) ?? null

/**
 * Formats a configuration as `c0@7: n1/3 -> n2/1*, joining n3/2`, with the incarnation after each server.
 * `*` marks a member that is not serving, and `-` one that is leaving.
 */
export function describeChainConfig(config: ChainConfig | null): string {
  if (config === null) return 'nothing'
  const members = config.members.map(
    (one) => `${one.server}/${one.incarnation}${one.serving ? '' : '*'}${one.leaving ? '-' : ''}`,
  )
  const joining =
    config.joining === null ? '' : `, joining ${config.joining.server}/${config.joining.incarnation}`
  return `${config.chain}@${config.epoch}: ${members.join(' -> ')}${joining}`
}
