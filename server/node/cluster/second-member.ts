/** Keeps an operator from taking away a server without which a chain would take no writes. */
import { findMember, lastMembersOf, servingMembers } from '../../../protocol/chain-config.ts'
import { asServerId } from '../../../protocol/ids.ts'
import { wantsTwoCopies } from '../../../protocol/two-copies.ts'
import type { ClusterMetadata } from './cluster-metadata.ts'

/**
 * Checks that two other members go on serving each chain that needs two copies, and of which this server has
 * one. A server that is down passes, because its chains lack it already, and it must make room for a new one.
 * @throws if fewer than two others are alive and stay.
 */
export function checkTwoMembersStay(
  { chains, servers, drains, options }: ClusterMetadata,
  name: string,
): void {
  if (!servers.has(name)) return
  const leaver = asServerId(name)
  for (const { config } of chains) {
    // After `catenary scale`, the options end the rule a moment before the configuration does.
    if (!config?.needsTwoCopies || !wantsTwoCopies(options, config.chain)) continue
    if (findMember(config, leaver) === null && !lastMembersOf(config).includes(leaver)) continue
    const staying = servingMembers(config).filter(
      ({ server, incarnation, leaving }) =>
        server !== leaver &&
        !leaving &&
        !drains.includes(server) &&
        servers.get(server)?.incarnation === incarnation,
    )
    if (staying.length >= 2) continue
    const left = staying[0] === undefined ? 'no member' : `only ${staying[0].server}`
    throw new Error(
      `without ${name}, ${left} would serve ${config.chain}, which takes a write only if two disks have it. Nothing was changed. First start another node, and wait until it serves. To write to one disk instead, first run \`catenary scale --replicas 2 --yes\``,
    )
  }
}
