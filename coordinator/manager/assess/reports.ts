/** Reads the servers' health reports. A missing report or link is unknown, and counts as healthy. */
import {
  awaitsSecondMember,
  type ChainConfig,
  type Member,
  type ServerIncarnation,
} from '../../../protocol/chain-config.ts'
import type { HealthReport, LinkHealth } from '../../../protocol/health.ts'
import type { ServerId } from '../../../protocol/ids.ts'
import { isMemberAlive, type ManagerClusterView, reportedDamage } from '../view.ts'

export const reportedHealth = (view: ManagerClusterView, server: ServerId): HealthReport | undefined =>
  view.health?.get(server)

/** Returns what `from` has measured on its link to the registered incarnation of `to`. */
export function reportedLinkHealth(
  view: ManagerClusterView,
  from: ServerId,
  to: ServerId,
): LinkHealth | undefined {
  const link = reportedHealth(view, from)?.links[to]
  const isCurrent = link?.incarnation === view.servers.get(to)?.incarnation
  return isCurrent ? link : undefined
}

/** Whether `by` reports that `accused` is silent or refuses connections. */
export const reportsUnreachable = (view: ManagerClusterView, by: ServerId, accused: ServerId): boolean =>
  (reportedLinkHealth(view, by, accused)?.state ?? 'answers') !== 'answers'

/** Whether either of two servers reports that it cannot reach the other. */
export const isLinkCut = (
  view: ManagerClusterView,
  { server: a }: ServerIncarnation,
  { server: b }: ServerIncarnation,
): boolean => reportsUnreachable(view, a, b) || reportsUnreachable(view, b, a)

export const hasHungDisk = (view: ManagerClusterView, { server }: ServerIncarnation): boolean =>
  reportedHealth(view, server)?.isDiskHung === true

/**
 * Whether another server may be put in the place of a serving member without a handoff. That is so if the
 * member is dead, hung or damaged, or if its chain serves no client because it waits for a second member.
 *
 * The safety checks and an operator's reset call this, so it uses no assessment and no state of the planner.
 */
export const isOutOfService = (view: ManagerClusterView, config: ChainConfig, member: Member): boolean =>
  !isMemberAlive(view, member) ||
  hasHungDisk(view, member) ||
  reportedDamage(view.chains.get(config.chain)?.reports ?? [], member) !== null ||
  view.servers.get(member.server)?.holds[config.chain]?.damage !== undefined ||
  awaitsSecondMember(config)

/** Returns the members that are registered and were not asked to leave, head first. */
export const registeredMembersNotLeaving = (view: ManagerClusterView, { members }: ChainConfig): Member[] =>
  members.filter((member) => !member.leaving && isMemberAlive(view, member))
