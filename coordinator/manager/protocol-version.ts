/**
 * Decides which version of the protocol a chain may use (PROTOCOL, "Versions"). The version is part of the
 * configuration, because an entry must be readable by every member, also by one that joins later.
 */

import { protocolVersionOf } from '../../protocol/chain-config.ts'
import { isChainSteady } from './balance.ts'
import { type ChainConfigChange, type ChainPlanningContext, targetMemberCount } from './chain-context.ts'

/**
 * Raises a chain's protocol version when a rolling upgrade is over. After that, servers with an older release
 * cannot join the chain (see `eligibleSpareServers`).
 *
 * The version is raised only if the chain has all its members. It is not enough that all registered servers
 * are upgraded: a server that is restarting is not registered, and may come back with its old release.
 */
export function proposeProtocolVersionUpgrade(chain: ChainPlanningContext): ChainConfigChange | null {
  const { view, config } = chain
  const ofServers = [...view.servers.values()].map(protocolVersionOf)
  const protocolVersion = Math.min(protocolVersionOf(view.options), ...ofServers)
  if (protocolVersion <= protocolVersionOf(config)) return null
  if (chain.inGrace || config.members.length < targetMemberCount(chain) || !isChainSteady(view, chain))
    return null
  const reason = `all servers speak version ${protocolVersion} of the protocol: ${config.chain} uses it from now on`
  return { step: 'raise-version', protocolVersion, reason }
}
