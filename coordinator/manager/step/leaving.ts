/**
 * The rules that take a member out of a chain (docs/architecture/failover.md). First a configuration marks
 * the member as leaving. The mark makes the manager raise the fence of the member's server (see fences.ts),
 * and it asks the other members for a sign of life. A later configuration drops the member.
 */
import type { Member } from '../../../protocol/chain-config.ts'
import { BASE_LEASE_MS } from '../../../protocol/leases.ts'
import { hasHungDisk, registeredMembersNotLeaving, reportsUnreachable } from '../assess/reports.ts'
import {
  areAllServingDisksHung,
  type ChainConfigChange,
  type ChainPlanningContext,
  membersWithout,
  proposeGracefulLeave,
  reportedReplicaState,
} from '../chain-context.ts'
import { hasFencedLeaseExpired } from '../fences.ts'
import { formatServerIds, isMemberAlive, isServerDraining, longestSessionTimeoutMs } from '../view.ts'

/**
 * If all live serving members have been asked to leave, withdraws the request, so that the chain keeps
 * serving. This can happen when an operator asks one member to leave and the other members then die.
 */
export function cancelLeavesIfAllMembersLeave({
  config,
  liveServing,
}: ChainPlanningContext): ChainConfigChange | null {
  if (!liveServing.every(({ leaving }) => leaving)) return null
  return {
    step: 'stay',
    members: config.members.map((one) => (liveServing.includes(one) ? { ...one, leaving: false } : one)),
    reason: `${formatServerIds(liveServing)} must stay: nobody else serves ${config.chain}`,
  }
}

/** Marks the members whose sessions have ended, or whose servers have begun a new incarnation. */
export function markDeadMembersAsLeaving(chain: ChainPlanningContext): ChainConfigChange | null {
  const { config, view } = chain
  const gone = config.members.filter((member) => !member.leaving && !isMemberAlive(view, member))
  if (gone.length === 0) return null
  return {
    step: 'leave',
    members: config.members.map((member) => (gone.includes(member) ? { ...member, leaving: true } : member)),
    reason: `${formatServerIds(gone)} ${whyGone(chain, gone)}: to be dropped from ${config.chain}`,
  }
}

const whyGone = ({ view }: ChainPlanningContext, gone: readonly Member[]): string =>
  gone.every(({ server }) => view.servers.has(server))
    ? 'restarted, or lost its session'
    : 'has lost its session'

export function evictFailedNewMember(chain: ChainPlanningContext): ChainConfigChange | null {
  const failed = chain.config.members.find(
    (member) => !member.serving && !member.leaving && reportedReplicaState(chain, member) === 'failed',
  )
  return failed ? proposeGracefulLeave(chain, failed, 'cannot take part') : null
}

/**
 * Drops the leaving members whose leases are over, once the other members have given a sign of life. While
 * the disks of all others hang, a leaving member is kept, because it may yet carry the chain.
 */
export function dropLeavingMembers(chain: ChainPlanningContext): ChainConfigChange | null {
  const { config, state, view } = chain
  const dropped = config.members.filter(
    (member) =>
      member.leaving && hasFencedLeaseExpired(view, state, member.server) && !endsItsWork(chain, member),
  )
  if (dropped.length === 0 || areAllServingDisksHung(chain)) return null
  const waitedMs = Math.min(...dropped.map((member) => leavingForMs(chain, member)))
  const silent = dropped.some(({ serving }) => serving) ? silentMembers(chain, waitedMs) : []
  if (silent.length > 0) {
    if (waitedMs >= BASE_LEASE_MS)
      chain.wait(
        `${config.chain} goes on without ${formatServerIds(dropped)} once the manager has heard from ${formatServerIds(silent)}`,
      )
    return null
  }
  const members = membersWithout(config, dropped)
  const areGone = dropped.every((member) => !isMemberAlive(view, member))
  const why = areGone ? whyGone(chain, dropped) : 'has no lease any more'
  return {
    step: areGone ? 'drop-gone' : 'drop-left',
    members,
    joining: config.joining && isMemberAlive(view, config.joining) ? config.joining : null,
    reason: `${formatServerIds(dropped)} ${why}: dropped from ${config.chain}; ${formatServerIds(members, ' -> ')} remain`,
  }
}

const leavingForMs = ({ view, state, config }: ChainPlanningContext, { server }: Member): number =>
  view.nowMs - (state.leavingSinceMs.get(`${config.chain}/${server}`) ?? view.nowMs)

/**
 * Whether a member that leaves on purpose still gets time to report `left`. A head first finishes its writes,
 * so that no client is left in doubt. One that is dead, cut off or hung cannot. Safety does not rest on this
 * wait.
 */
function endsItsWork(chain: ChainPlanningContext, member: Member): boolean {
  const { config, state, view } = chain
  const isOnPurpose =
    isServerDraining(view, member.server) || state.releases.get(config.chain) === member.server
  const said = reportedReplicaState(chain, member)
  if (!isOnPurpose || !isMemberAlive(view, member) || said === 'left' || said === 'failed') return false
  const isAccused = registeredMembersNotLeaving(view, config).some(({ server }) =>
    reportsUnreachable(view, server, member.server),
  )
  if (isAccused || hasHungDisk(view, member)) return false
  // Mutant: leaver-not-awaited
  return leavingForMs(chain, member) < state.limits.leaveMs
}

/**
 * Returns the staying members that may have died together with the leaving ones. A sign of life is a report
 * in the present epoch, because that epoch began with the mark or after it. While this list is not empty, the
 * manager drops no member, because a dropped member is not allowed to restore the chain. For example:
 * 1. n1, n2 and n3 are killed at the same moment. The session of n1 expires first.
 * 2. Without n1, the chain would be n2 -> n3, and soon n3 alone. Then only n3 could restore it.
 * 3. If all three stay in the chain, any of them can restore it, because each has every acknowledged write.
 *
 * The manager waits for at most two session timeouts. A session that lasts longer belongs to a live server.
 */
function silentMembers(chain: ChainPlanningContext, waitedMs: number): Member[] {
  if (waitedMs >= (chain.state.limits.signOfLifeMs ?? 2 * longestSessionTimeoutMs(chain.view))) return []
  // Mutant: no-sign-of-life
  return chain.liveServing.filter(
    (member) => !member.leaving && reportedReplicaState(chain, member) === undefined,
  )
}
