/**
 * Decides which version of the protocol a chain may use (PROTOCOL, "Versions"). The version is part of the
 * configuration, because an entry must be readable by every member, also by one that joins later.
 */

import { protocolVersionOf } from '../../protocol/chain-config.ts'
import type { ChainConfigChange, ChainPlanningContext } from './chain-context.ts'
import { isChainSteady } from './choose/balance.ts'

/**
 * Gives a chain the cluster's protocol version, after an operator has finished an upgrade. From then on,
 * servers with an older release cannot join the chain (see `eligibleSpareServers`).
 *
 * The members are checked again, because one may have gone back while the operator's command was on its way.
 */
export function proposeProtocolVersionUpgrade(chain: ChainPlanningContext): ChainConfigChange | null {
  const { view, config } = chain
  const protocolVersion = protocolVersionOf(view.options)
  if (protocolVersion <= protocolVersionOf(config) || !isChainSteady(view, chain)) return null
  const versions = config.members.map(({ server }) => protocolVersionOf(view.servers.get(server) ?? {}))
  if (Math.min(...versions) < protocolVersion) return null
  const reason = `the upgrade is finished: ${config.chain} uses version ${protocolVersion} of the protocol from now on`
  return { step: 'raise-version', protocolVersion, reason }
}
