/** Reads the servers' health reports. A missing report or link is unknown, and counts as healthy. */
import type { ChainConfig, Joiner, Member } from '../../protocol/chain-config.ts'
import type { HealthReport, LinkHealth } from '../../protocol/health.ts'
import type { ServerId } from '../../protocol/ids.ts'
import { isLive, type ManagerView } from './view.ts'

export const healthOf = (view: ManagerView, server: ServerId): HealthReport | undefined =>
  view.health?.get(server)

/** Returns what `from` has measured on its link to the registered incarnation of `to`. */
export function linkOf(view: ManagerView, from: ServerId, to: ServerId): LinkHealth | undefined {
  const link = healthOf(view, from)?.links[to]
  const isCurrent = link?.incarnation === view.servers.get(to)?.incarnation
  return isCurrent ? link : undefined
}

/** Whether `by` reports that `accused` is silent or refuses connections. */
export const accuses = (view: ManagerView, by: ServerId, accused: ServerId): boolean =>
  (linkOf(view, by, accused)?.state ?? 'answers') !== 'answers'

/** Whether either of two servers reports that it cannot reach the other. */
export const isCut = (view: ManagerView, { server: a }: Joiner, { server: b }: Joiner): boolean =>
  accuses(view, a, b) || accuses(view, b, a)

export const isHung = (view: ManagerView, { server }: Joiner): boolean =>
  healthOf(view, server)?.isDiskHung === true

/** Returns the members that are registered and were not asked to leave, head first. */
export const activeMembers = (view: ManagerView, { members }: ChainConfig): Member[] =>
  members.filter((member) => !member.leaving && isLive(view, member))

/** Whether the reports show that the chain commits nothing, because of a hung disk or a cut. */
export function isStalled(view: ManagerView, config: ChainConfig): boolean {
  const members = activeMembers(view, config)
  return members.some((one) => isHung(view, one) || members.some((other) => isCut(view, one, other)))
}
