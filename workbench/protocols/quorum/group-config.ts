/**
 * Presents a Raft group to clients as a chain configuration. The leader is the first member, because clients
 * send writes there.
 */
import { asRaftMemberId, type RaftMemberId } from '../../../coordinator/raft/ids.ts'
import type { ChainConfig, Member } from '../../../protocol/chain-config.ts'
import { asEpoch, type Epoch } from '../../../protocol/ids.ts'

/**
 * Converts a Raft term to the epoch of the configuration that clients get. A client replaces a configuration
 * only by one with a higher epoch. The manager's configuration has epoch 1, so term 1 must give epoch 2.
 */
export const termToEpoch = (term: number): Epoch => asEpoch(1 + term)

/** Returns the group's configuration with the leader first, and with all members marked as serving. */
export function configWithLeader(group: ChainConfig, leader: RaftMemberId, epoch: Epoch): ChainConfig {
  const isLeader = ({ server }: Member) => asRaftMemberId(server) === leader
  const members = [...group.members.filter(isLeader), ...group.members.filter((one) => !isLeader(one))]
  return { ...group, epoch, members: members.map((member) => ({ ...member, serving: true, leaving: false })) }
}
