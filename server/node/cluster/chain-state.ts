/** Derives the state of the chains from what the data servers report. A silent server's status is null. */
import { chainIdsForCount } from '../../../coordinator/manager/choose/placement.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { DataServerStatus } from '../../../protocol/status.ts'

type Statuses = readonly (DataServerStatus | null)[]

/** Returns the newest configuration of each chain that any of the servers knows. */
export function newestChainConfigs(statuses: Statuses): Map<string, ChainConfig> {
  const all = statuses.flatMap((status) => status?.configurations ?? [])
  return new Map(all.sort((a, b) => a.epoch - b.epoch).map((config) => [config.chain, config]))
}

/**
 * Whether every chain has exactly `memberCount` members and no joiner. Each member must itself report that
 * it serves in the chain's newest epoch.
 */
export function areAllChainsFullyReplicated(
  statuses: Statuses,
  { chainCount, memberCount }: { readonly chainCount: number; readonly memberCount: number },
): boolean {
  const known = newestChainConfigs(statuses)
  for (const chain of new Set([...chainIdsForCount(chainCount), ...known.keys()])) {
    if (known.get(chain)?.removed) continue
    const replicas = statuses.flatMap(
      (status) => status?.replicas.filter((replica) => replica.chain === chain) ?? [],
    )
    const epoch = Math.max(0, ...replicas.map((replica) => replica.epoch))
    const serving = replicas.filter((replica) => replica.epoch === epoch && replica.serving)
    const first = serving[0]
    if (first === undefined || first.members.length !== memberCount || serving.length !== memberCount)
      return false
    if (!first.members.every((member) => member.serving) || first.joining) return false
  }
  return true
}

/** Whether every chain has a member that serves. */
export function areAllChainsServing(statuses: Statuses): boolean {
  const chains = [...newestChainConfigs(statuses).values()].filter(({ removed }) => !removed)
  const replicas = statuses.flatMap((status) => status?.replicas ?? [])
  return (
    chains.length > 0 &&
    chains.every(({ chain }) => replicas.some((replica) => replica.chain === chain && replica.serving))
  )
}
