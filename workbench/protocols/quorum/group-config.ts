/**
 * Presents a Raft group to clients as a chain configuration. The leader is the first member, because clients
 * send writes there.
 */
import type { RaftMemberId } from '../../../coordinator/raft/ids.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { asEpoch, type Epoch, type ServerId } from '../../../protocol/ids.ts'

/**
 * Converts a Raft term to the epoch of the configuration that clients get. Clients accept only a higher
 * epoch, so the result grows with the term, and is above the epoch of the manager's own configuration.
 */
export const termToEpoch = (term: number): Epoch => asEpoch(1 + term)

export function configWithLeader(group: ChainConfig, leader: RaftMemberId, epoch: Epoch): ChainConfig {
  const isLeader = ({ server }: { readonly server: ServerId }) => (server as string) === leader
  const members = [...group.members.filter(isLeader), ...group.members.filter((one) => !isLeader(one))]
  return { ...group, epoch, members: members.map((member) => ({ ...member, serving: true, leaving: false })) }
}
