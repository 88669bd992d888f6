/**
 * Decides which version of the protocol a chain may use (PROTOCOL, "Versions"). The version is part of the
 * configuration, because an entry must be readable by every member, also by one that joins later.
 */

import { protocolVersionOf } from '../../protocol/chain-config.ts'
import { isSteady } from './balance.ts'
import { type ChainCase, type Change, wantedOf } from './chain-case.ts'

/**
 * Raises a chain's version when a rolling upgrade is over. `sparesFor` keeps older servers out afterwards.
 *
 * While the last old server restarts, all registered servers are new. But that server may come back with its
 * old release, so the version is raised only if the chain has all its members.
 */
export function raiseProtocolVersion(chain: ChainCase): Change | null {
  const { view, state, config } = chain
  const ofServers = [...view.servers.values()].map(protocolVersionOf)
  const protocolVersion = Math.min(state.limits.protocolVersionMax, ...ofServers)
  if (protocolVersion <= protocolVersionOf(config)) return null
  if (chain.inGrace || config.members.length < wantedOf(chain) || !isSteady(view, chain)) return null
  const reason = `all servers speak version ${protocolVersion} of the protocol: ${config.chain} uses it from now on`
  return { step: 'raise-version', protocolVersion, reason }
}
