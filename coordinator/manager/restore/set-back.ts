/**
 * Looks for signs that the list of a chain's last members is old (docs/internals/failover.md). A node is
 * *set back* if its disk returns to an earlier state. That affects its coordinator together with its server:
 * 1. n3 stops. The chain drops it, and n1 and n2 acknowledge more writes. Then they stop, too.
 * 2. n2 returns from an older disk snapshot, together with n3. Their coordinators are a majority, and neither
 *    has heard of the drop. So n2 and n3 look like two last members, but only n1 has the writes.
 *
 * The coordinators cannot notice that. Only the data of n2 can show it.
 */
import {
  awaitsSecondMember,
  type ChainConfig,
  findMember,
  hasNeverOwnedSlots,
  lastMembersOf,
} from '../../../protocol/chain-config.ts'
import type { ServerRegistration, StoredChainData } from '../../../protocol/cluster.ts'
import { asChainId, NO_EPOCH } from '../../../protocol/ids.ts'
import { rebuildsDamagedMembers } from '../../../protocol/replication.ts'
import { isMemberAlive, type ManagerClusterView, reportedDamage } from '../view.ts'

/** Returns the last members that have registered at the coordinators, in the order of the chain. */
const registeredLastMembers = (view: ManagerClusterView, config: ChainConfig): ServerRegistration[] =>
  lastMembersOf(config).flatMap((server) => view.servers.get(server) ?? [])

/** Returns the last members that count as back, in the order of the chain. */
export const lastMembersBack = (view: ManagerClusterView, config: ChainConfig): ServerRegistration[] =>
  registeredLastMembers(view, config).filter((registration) => !mayHaveLongerLog(config, registration))

/**
 * Whether a former member may have more entries than its registration says. A registration lags behind the log,
 * and outlives a crashed server until its session ends. It is complete once it shows that the server has seen a
 * configuration without itself.
 */
// Mutant: dropped-partner-counts-as-back
function mayHaveLongerLog(config: ChainConfig, { server, seen }: ServerRegistration): boolean {
  if (seen === undefined || findMember(config, server) !== null) return false
  const leftByEpoch = config.lone?.since ?? (awaitsSecondMember(config) ? config.epoch : NO_EPOCH)
  return (seen[config.chain] ?? NO_EPOCH) < leftByEpoch
}

/**
 * Returns why the registered last members may all lack writes that an absent one has, or null. All chains
 * of these servers are searched, because a machine is set back as a whole, and an idle chain shows no sign.
 */
// Mutant: set-back-node-restores
export function whyLastMembersMayBeOld(view: ManagerClusterView, config: ChainConfig): string | null {
  const registered = lastMembersBack(view, config)
  if (registered.length === lastMembersOf(config).length) return null
  if (!rebuildsDamagedMembers(view.options.replication)) return null
  for (const chain of new Set([config.chain, ...registered.flatMap(({ holds }) => Object.keys(holds))])) {
    const searchedConfig = view.chains.get(asChainId(chain))?.config
    if (!searchedConfig) continue
    for (const registration of registered) {
      const sign = findSignOfOldData(view, searchedConfig, registration)
      if (sign !== null) return sign
    }
  }
  return null
}

/**
 * Returns a sign that a last member has returned with less data than it had when it stopped. Returns null if
 * there is none, or if the server is not a last member of this chain.
 */
function findSignOfOldData(
  view: ManagerClusterView,
  config: ChainConfig,
  registration: ServerRegistration,
): string | null {
  const { chain } = config
  const { server, holds } = registration
  if (!lastMembersOf(config).includes(server)) return null
  const member = findMember(config, server)
  // Skip a member that still serves clients: it never stopped, and its registration lags behind its log.
  if (member !== null && isMemberAlive(view, member) && !awaitsSecondMember(config)) return null
  const held = holds[chain]
  if (held === undefined) return hasNeverOwnedSlots(config) ? null : `${server} has no data of ${chain}`
  const reports = view.chains.get(chain)?.reports ?? []
  const damage = held.damage ?? held.unreadable ?? reportedDamage(reports, registration)
  if (damage !== null) return `${server} has damaged data of ${chain}`
  // A lone member commits entries that its partners never got.
  const ahead = registeredLastMembers(view, config).find(
    (other) => other.server !== config.lone?.server && lacksCommitOf(held, other.holds[chain]),
  )
  return ahead === undefined ? null : `${server} lacks writes of ${chain} that ${ahead.server} has committed`
}

/**
 * Whether the log `held` lacks an entry that `other` has committed. That is so if it is too short, or if it
 * ends in an earlier epoch than the committed last entry of `other`.
 */
const lacksCommitOf = (held: StoredChainData, other: StoredChainData | undefined): boolean =>
  other !== undefined &&
  (held.last < other.commit ||
    (other.commit === other.last && (held.lastEpoch ?? held.epoch) < (other.lastEpoch ?? 0)))
