import {
  awaitsSecondMember,
  type ChainConfig,
  lastMembersOf,
  protocolVersionOf,
  toServerIds,
} from '../../../protocol/chain-config.ts'
import type { ServerRegistration } from '../../../protocol/cluster.ts'
import { asEpoch, type ChainId } from '../../../protocol/ids.ts'
import { hasFixedMembers, isLeaderless, rebuildsDamagedMembers } from '../../../protocol/replication.ts'
import { isOutOfService } from '../assess/reports.ts'
import { initialHashSlots } from '../choose/placement.ts'
import { type ChainView, isMemberAlive, type ManagerClusterView, newestEpochSeen } from '../view.ts'
import { lastEntryOf } from './last-member.ts'
import { FORCED_RECOVERY_EPOCH_JUMP } from './recovery.ts'
import { whyLastMembersMayBeOld } from './set-back.ts'

type ResetOutcome = { readonly config: ChainConfig; readonly reason: string } | { readonly refused: string }

/**
 * Carries out an operator's reset: the named server goes on alone, with whatever it holds. This is the only
 * way to restore a chain from a damaged server, or from one that was not among its last members. Data that
 * only the replaced members had is lost. A reset is refused while another member can serve the chain, because
 * that member may have newer data. A reset to a lone member loses nothing, and lets it take writes. Like every drop, a reset waits until the former members' leases have expired.
 *
 * @param index - the chain's position among all chains. It decides which slots the chain gets if its
 * configuration is lost.
 */
export function planForcedChainReset(
  view: ManagerClusterView,
  chain: ChainId,
  chainView: ChainView,
  index: number,
): ResetOutcome {
  const { config, reset } = chainView
  if (!reset) return { refused: `${chain}: no reset was ordered` }
  if (config?.removed) return { refused: `reset of ${chain}: the chain has been removed` }
  // Without a leader, the old members of a quorum would go on serving beside the new member.
  if (hasFixedMembers(view.options.replication) && isLeaderless(view.options.replication))
    return { refused: `reset of ${chain}: the members of a quorum without a leader never change` }

  const target = view.servers.get(reset.server)
  if (!target) return { refused: `reset of ${chain}: ${reset.server} is not registered` }
  if (reset.incarnation !== null && reset.incarnation !== target.incarnation) {
    return {
      refused: `reset of ${chain}: ${reset.server} has restarted since (incarnation ${target.incarnation}, not ${reset.incarnation})`,
    }
  }
  if (protocolVersionOf(target) < protocolVersionOf(view.options))
    return { refused: `reset of ${chain}: ${target.server} runs an earlier release; upgrade it first` }

  // Any live member forbids the reset, with two exceptions: the target itself if it does not serve yet or is
  // the lone member, and a member that is out of service if the target is a last member.
  const isLastMember = config !== null && lastMembersOf(config).includes(target.server)
  const liveMember = config?.members.find(
    (member) =>
      isMemberAlive(view, member) &&
      !(member.server === target.server && (!member.serving || config.lone?.server === member.server)) &&
      !(isLastMember && isOutOfService(view, config, member)),
  )
  if (liveMember)
    return { refused: `reset of ${chain}: member ${liveMember.server} is alive; stop or drain it instead` }
  return resetToServer(view, target, { chain, config, index })
}

/** Builds the configuration in which `target` is the only member, and the reason that is logged with it. */
function resetToServer(
  view: ManagerClusterView,
  target: ServerRegistration,
  { chain, config, index }: { chain: ChainId; config: ChainConfig | null; index: number },
): ResetOutcome {
  const held = target.holds[chain]
  const dataDescription = held ? `epoch ${held.epoch}, last ${held.last}, commit ${held.commit}` : 'NO DATA'

  // Choose an epoch above every epoch that any server has seen, in case the coordinators have lost
  // changes. If the list of last members may be old, also skip the epochs that an absent one may have seen.
  const epochs = [...view.servers.values()].map((server) => newestEpochSeen(server, chain))
  const mayLastMembersBeOld = config !== null && whyLastMembersMayBeOld(view, config) !== null
  const epoch = asEpoch(
    Math.max(config?.epoch ?? 0, ...epochs) + (mayLastMembersBeOld ? FORCED_RECOVERY_EPOCH_JUMP : 1),
  )

  const formerMembers =
    config === null ? [] : [...new Set([...lastMembersOf(config), ...toServerIds(config.members)])]
  const replacedMembers = formerMembers.filter((server) => server !== target.server).join(', ') || 'nobody'
  // The target has every acknowledged write if it is a live, serving member. Otherwise record where its log
  // ends, so that a former member with a newer log keeps its data aside when it joins.
  const hasAllWrites = config?.members.some(
    (member) => member.serving && member.server === target.server && isMemberAlive(view, member),
  )
  const wentOnAlone = hasAllWrites
    ? config?.wentOnAlone
    : ({ epoch, last: lastEntryOf(held), isReset: true } as const)
  const servesAlone = hasAllWrites && config?.lone !== undefined && !awaitsSecondMember(config)
  const effect = servesAlone
    ? `${target.server} takes writes, although no second member serves`
    : `it restarts from ${target.server}, which has ${dataDescription}; writes that only its former members (${replacedMembers}) had are lost`
  return {
    config: {
      chain,
      epoch,
      members: [{ server: target.server, incarnation: target.incarnation, serving: true, leaving: false }],
      joining: null,
      slots: config?.slots ?? initialHashSlots(view, index),
      ...(rebuildsDamagedMembers(view.options.replication) && {
        lastMembers: [target.server],
        ...(wentOnAlone && { wentOnAlone }),
      }),
      ...(config?.protocolVersion !== undefined && { protocolVersion: config.protocolVersion }),
      ...(config?.histories !== undefined && { histories: config.histories }),
      ...(config?.versionFloor !== undefined && { versionFloor: config.versionFloor }),
      ...(config?.moving !== undefined && { moving: config.moving }),
      ...(config?.moved !== undefined && { moved: config.moved }),
      ...(config?.givenUpTo !== undefined && { givenUpTo: config.givenUpTo }),
    },
    reason: `OPERATOR RESET of ${chain}: ${effect}`,
  }
}
